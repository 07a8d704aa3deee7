//! Reads position delete files, and applies them to a snapshot's data files.

use std::collections::HashMap;
use std::ops::Range;

use arrow::array::{Array, AsArray, RecordBatch};
use arrow::compute::cast;
use arrow::datatypes::{DataType, Int64Type};
use bytes::Bytes;
use parquet::arrow::ProjectionMask;
use parquet::arrow::arrow_reader::ParquetRecordBatchReaderBuilder;
use shoal_arrow::parquet_footer::read_arrow_footer;
use shoal_arrow::parquet_pages::guarded_batches;

use crate::avro::DecodeResult;

/// Runs of deleted positions, for each data file that a delete file names.
pub(crate) type Positions = Vec<(String, Vec<Range<u64>>)>;

/// The deleted rows of a snapshot's data files.
pub(crate) struct DeletedRows {
    /// By the name of a data file: its sequence number, and its runs in no order.
    files: HashMap<String, (i64, Vec<Range<u64>>)>,
    pub runs: usize,
}

impl DeletedRows {
    /// Takes the name and the sequence number of each data file.
    pub(crate) fn new(files: impl Iterator<Item = (String, i64)>) -> Self {
        Self { files: files.map(|(name, sequence_number)| (name, (sequence_number, Vec::new()))).collect(), runs: 0 }
    }

    /// A delete file applies to the data files of its own commit and of earlier ones.
    pub(crate) fn add(&mut self, name: &str, runs: Vec<Range<u64>>, sequence_number: i64) {
        if let Some((added, deleted)) = self.files.get_mut(name)
            && *added <= sequence_number
        {
            self.runs += runs.len();
            deleted.extend(runs);
        }
    }

    /// Returns the deleted rows of a file of `rows` rows, in ascending runs that do not overlap.
    pub(crate) fn of(&self, name: &str, rows: u64) -> Vec<Range<u64>> {
        let mut runs = self.files.get(name).map(|(_, runs)| runs.clone()).unwrap_or_default();
        runs.sort_unstable_by_key(|run| run.start);
        let mut merged: Vec<Range<u64>> = Vec::new();
        for run in runs.into_iter().take_while(|run| run.start < rows) {
            let end = run.end.min(rows);
            match merged.last_mut() {
                Some(last) if run.start <= last.end => last.end = last.end.max(end),
                _ => merged.push(run.start..end),
            }
        }
        merged
    }
}

/// Reads a position delete file. Returns `None` if it has more than `runs_max` runs.
pub(crate) fn parse_positions(bytes: Bytes, runs_max: usize) -> DecodeResult<Option<Positions>> {
    let footer = read_arrow_footer(&bytes, Default::default()).map_err(|error| error.to_string())?;
    let builder = ParquetRecordBatchReaderBuilder::new_with_metadata(bytes, footer);
    let columns = ProjectionMask::columns(builder.parquet_schema(), ["file_path", "pos"]);
    let (mut positions, mut count) = (Positions::new(), 0);
    for batch in guarded_batches(builder.with_projection(columns).build().map_err(|error| error.to_string())?) {
        count += add_batch(&mut positions, &batch.map_err(|error| error.to_string())?)?;
        if count > runs_max {
            return Ok(None);
        }
    }
    Ok(Some(positions))
}

/// Returns the number of new runs.
fn add_batch(positions: &mut Positions, batch: &RecordBatch) -> DecodeResult<usize> {
    let column = |name: &str, data_type: DataType| {
        let values = batch.column_by_name(name).and_then(|values| cast(values, &data_type).ok());
        values.filter(|values| values.null_count() == 0).ok_or_else(|| format!("its column {name} is not complete"))
    };
    let (paths, rows) = (column("file_path", DataType::Utf8)?, column("pos", DataType::Int64)?);
    let mut count = 0;
    for (path, row) in paths.as_string::<i32>().iter().flatten().zip(rows.as_primitive::<Int64Type>().values()) {
        let row = u64::try_from(*row).map_err(|_| "a position is negative")?;
        if positions.last().is_none_or(|(last, _)| last != path) {
            positions.push((path.to_owned(), Vec::new()));
        }
        let Some((_, runs)) = positions.last_mut() else { continue };
        match runs.last_mut() {
            Some(run) if run.end == row => run.end += 1,
            _ => {
                runs.push(row..row + 1);
                count += 1;
            }
        }
    }
    Ok(count)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_row_is_deleted_once_and_only_by_a_commit_that_is_not_older() {
        let mut deleted = DeletedRows::new([("a".to_owned(), 5)].into_iter());
        deleted.add("a", vec![0..1, 7..8], 4);
        deleted.add("a", vec![2..5, 9..12], 5);
        deleted.add("a", vec![1..3, 3..4, 20..21], 6);
        deleted.add("gone", vec![0..1, 7..8], 6);
        assert_eq!(deleted.of("a", 10), [1..5, 9..10]);
    }
}
