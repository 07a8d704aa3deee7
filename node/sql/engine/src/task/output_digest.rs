//! Hashes the output of a task for verification, leaving out what may differ between two sound peers.

use std::collections::BTreeSet;
use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, RecordBatch};
use arrow::compute::kernels::length::length;
use arrow::compute::{filter, is_not_null};
use arrow::error::ArrowError;
use arrow::ipc::reader::StreamReader;
use datafusion::physical_plan::ExecutionPlan;
use shoal_arrow::fingerprint::{Fingerprinter, plain_type};
use shoal_exec::programs::{ProgramExec, ProgramWork, StepOutput};
use shoal_types::{Error, Result};

/// What the rows of a task stand for.
enum Content {
    Rows,
    /// Bytes of objects. They are cut as they came through a pipe.
    Pieces,
    /// Arrow streams. Their padding, and the bytes behind their nulls, are arbitrary.
    Streams,
}

/// Accumulates the digest of one task.
pub(super) struct OutputDigest {
    content: Content,
    rows: Fingerprinter,
    /// The place, name and type of each column of the streams. The same bits may be seconds or milliseconds.
    columns: BTreeSet<String>,
    /// The object of the last piece, and the hash of its name and its bytes so far.
    object: Option<(String, blake3::Hasher)>,
    /// The sum over the objects before it.
    objects: u128,
}

impl OutputDigest {
    /// Returns `None` for the answer of a query, whose fingerprint serves as it is.
    pub(super) fn of(plan: &dyn ExecutionPlan, is_answer: bool) -> Option<Self> {
        let content = match plan.downcast_ref::<ProgramExec>().map(|exec| exec.work.as_ref()) {
            Some(ProgramWork::Program(step)) => match step.output {
                StepOutput::Records => Content::Rows,
                StepOutput::Pieces(_) | StepOutput::Parquet => Content::Pieces,
                StepOutput::Streams => Content::Streams,
            },
            _ if is_answer => return None,
            _ => Content::Rows,
        };
        Some(Self { content, rows: Fingerprinter::default(), columns: BTreeSet::new(), object: None, objects: 0 })
    }

    pub(super) fn add(&mut self, batch: &RecordBatch) -> Result<()> {
        match self.content {
            Content::Rows => split_states(batch).map_err(failed)?.iter().try_for_each(|part| self.rows.add(part)),
            Content::Pieces => self.add_pieces(batch),
            Content::Streams => self.add_streams(batch),
        }
    }

    /// Returns the digest. That of a shuffle covers how many rows each bucket got.
    pub(super) fn finish(self, bucket_rows: &[u64]) -> u128 {
        let mut last = self.object.map(|(_, hasher)| hasher).unwrap_or_default();
        if matches!(self.content, Content::Rows) {
            for rows in bucket_rows {
                last.update(&rows.to_le_bytes());
            }
        }
        for column in &self.columns {
            last.update(column.as_bytes());
        }
        self.rows.sum.sum.wrapping_add(self.objects).wrapping_add(number_of(&last))
    }

    fn add_pieces(&mut self, batch: &RecordBatch) -> Result<()> {
        let columns = batch.column(0).as_string_opt::<i32>().zip(batch.column(1).as_binary_opt::<i32>());
        let (names, pieces) = columns.ok_or_else(|| Error::bug("pieces of other types than they have"))?;
        for (name, piece) in names.iter().flatten().zip(pieces.iter().flatten()) {
            if let Some((_, ended)) = self.object.take_if(|(object, _)| object != name) {
                self.objects = self.objects.wrapping_add(number_of(&ended));
            }
            let begin = || (name.to_owned(), blake3::Hasher::new_keyed(blake3::hash(name.as_bytes()).as_bytes()));
            self.object.get_or_insert_with(begin).1.update(piece);
        }
        Ok(())
    }

    fn add_streams(&mut self, batch: &RecordBatch) -> Result<()> {
        let streams = batch.column(0).as_binary_opt::<i32>().ok_or_else(|| Error::bug("streams that are no bytes"))?;
        for stream in streams.iter().flatten() {
            let reader = StreamReader::try_new(stream, None).map_err(failed)?;
            for (at, field) in reader.schema().fields().iter().enumerate() {
                self.columns.insert(format!("{at} {:?} {}\n", field.name(), plain_type(field.data_type())));
            }
            for rows in reader {
                self.rows.add(&rows.map_err(failed)?)?;
            }
        }
        Ok(())
    }
}

/// Makes the items of aggregates' states rows of their own, and leaves their number in their place. The state of a
/// `DISTINCT` aggregate lists a hash set, whose order differs between processes.
fn split_states(batch: &RecordBatch) -> Result<Vec<RecordBatch>, ArrowError> {
    let (mut parts, mut columns) = (Vec::new(), Vec::<ArrayRef>::new());
    for (field, column) in batch.schema_ref().fields().iter().zip(batch.columns()) {
        // States have names such as `sum(x)[sum]`.
        if column.as_list_opt::<i32>().is_none() || !field.name().ends_with(']') {
            columns.push(Arc::clone(column));
            continue;
        }
        let lists = filter(column, &is_not_null(column)?)?;
        let (items, offsets) = (lists.as_list::<i32>().values(), lists.as_list::<i32>().value_offsets());
        let (start, end) = (offsets[0] as usize, offsets[offsets.len() - 1] as usize);
        parts.push(RecordBatch::try_from_iter([("", items.slice(start, end - start))])?);
        columns.push(length(column)?);
    }
    parts.push(match parts.is_empty() {
        true => batch.clone(),
        false => RecordBatch::try_from_iter(columns.into_iter().map(|column| ("", column)))?,
    });
    Ok(parts)
}

fn number_of(hasher: &blake3::Hasher) -> u128 {
    let mut bytes = [0; 16];
    hasher.finalize_xof().fill(&mut bytes);
    u128::from_le_bytes(bytes)
}

fn failed(error: ArrowError) -> Error {
    Error::bug(format!("hashing the output of a task: {error}"))
}
