//! Looks up the rows of a log by any of its columns, with values that come from other rows.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, BooleanArray, RecordBatch, UInt32Array, UInt64Array, new_null_array};
use arrow::compute::kernels::cmp::gt;
use arrow::compute::{cast, filter_record_batch, take_record_batch};
use arrow::datatypes::{Field, SchemaRef};
use arrow::error::ArrowError;
use arrow::row::{RowConverter, SortField};
use shoal_arrow::batches::BATCH_ROWS;
use shoal_sql::APPEND_COLUMN;
use shoal_tables::table::IpcStreamFile;
use shoal_types::Result;

use super::{FOUND_BYTES_MAX, KeyRows, with_rows};
use crate::catalog::Catalog;
use crate::planner::live::blocks::{RowsWriter, failed};
use crate::planner::live::change_log::key_columns;
use crate::planner::live::facts::columns_of;
use crate::planner::live::snapshot::LiveSnapshot;
use crate::state::key_indexes::KeyIndex;

/// The values of some columns, in Arrow's row format.
pub(crate) type KeySet = BTreeSet<Vec<u8>>;

/// Rows, with the place of their segment.
pub(crate) type FoundRows = Vec<(usize, RecordBatch)>;

/// The segments of a log. A lookup gives `None` if it finds too many rows.
pub(crate) struct IndexedLog<'a> {
    catalog: &'a Catalog<'a>,
    segments: &'a [IpcStreamFile],
    schema: SchemaRef,
    /// Empty if its rows are only appended.
    key: Vec<String>,
}

impl<'a> IndexedLog<'a> {
    pub(crate) fn new(catalog: &'a Catalog<'a>, log: &'a LiveSnapshot) -> Result<Self> {
        let (schema, key) = (columns_of(&log.definition)?, key_columns(&log.definition));
        Ok(Self { catalog, segments: &log.segments, schema, key })
    }

    /// The values that `rows` have in the columns `from`, to look for in this log's `columns`.
    pub(crate) fn keys(&self, columns: &[String], rows: &FoundRows, from: &[String]) -> Result<KeySet> {
        let (fields, mut keys) = (self.fields(columns)?, KeySet::new());
        for (_, batch) in rows {
            keys.extend(values(batch, from, &fields).and_then(|values| encode(&values)).map_err(failed)?);
        }
        Ok(keys)
    }

    /// The same without the values that have a NULL, and so equal none.
    pub(crate) fn join_keys(&self, columns: &[String], rows: &FoundRows, from: &[String]) -> Result<KeySet> {
        let (fields, mut keys) = (self.fields(columns)?, KeySet::new());
        for (_, batch) in rows {
            let values = values(batch, from, &fields).map_err(failed)?;
            let all = encode(&values).map_err(failed)?.into_iter().enumerate();
            keys.extend(all.filter(|(row, _)| values.iter().all(|it| it.is_valid(*row))).map(|(_, key)| key));
        }
        Ok(keys)
    }

    /// Rows with all values of `columns` that have come or gone after an append. Later ones begin in segment `first`.
    pub(crate) async fn changed(&self, columns: &[String], first: usize, after: u64) -> Result<Option<FoundRows>> {
        let mut new = FoundRows::new();
        for at in first..self.segments.len() {
            let mut rows = self.index(at, if self.key.is_empty() { columns } else { &self.key }).await?.rows.clone();
            if let Some(appends) = rows.column_by_name(APPEND_COLUMN) {
                let is_new = gt(appends, &UInt64Array::new_scalar(after)).map_err(failed)?;
                rows = filter_record_batch(&rows, &is_new).map_err(failed)?;
            }
            new.push((at, rows));
            if bytes_of(&new) > FOUND_BYTES_MAX {
                return Ok(None);
            }
        }
        if self.never_changes(columns) {
            return Ok(Some(new));
        }
        let keys = self.keys(&self.key, &new, &self.key)?;
        let earlier = self.find(0..first, &self.key, &keys, KeyRows::Last).await?;
        let later = self.find(first..self.segments.len(), &self.key, &keys, KeyRows::All).await?;
        let Some((earlier, later)) = earlier.zip(later) else { return Ok(None) };
        let has_values =
            |rows: &RecordBatch| Ok(rows.column(0).as_boolean().iter().map(|deleted| deleted != Some(true)).collect());
        retain([earlier, later].concat(), has_values).map(Some)
    }

    /// All rows that have these values, overwritten or not.
    pub(crate) async fn all(&self, columns: &[String], keys: &KeySet) -> Result<Option<FoundRows>> {
        self.find(0..self.segments.len(), columns, keys, KeyRows::All).await
    }

    /// A log that stands for exactly those present rows that have these values.
    pub(crate) async fn present(&self, columns: &[String], keys: &KeySet) -> Result<Option<FoundRows>> {
        let segments = 0..self.segments.len();
        if columns == self.key {
            return self.find(segments, columns, keys, KeyRows::Last).await;
        }
        let owners = match self.all(columns, keys).await? {
            Some(rows) if !self.never_changes(columns) => self.keys(&self.key, &rows, &self.key)?,
            rows => return Ok(rows),
        };
        let Some(last) = self.find(segments, &self.key, &owners, KeyRows::Last).await? else { return Ok(None) };
        let fields = self.fields(columns)?;
        retain(last, |rows| Ok(encode(&values(rows, columns, &fields)?)?.iter().map(|it| keys.contains(it)).collect()))
            .map(Some)
    }

    /// Segments that have nothing but these rows.
    pub(crate) fn segments_of(&self, rows: &FoundRows) -> Result<Vec<IpcStreamFile>> {
        let write = |(at, rows): &(usize, RecordBatch)| {
            let mut writer = RowsWriter::new(rows.schema_ref())?;
            for start in (0..rows.num_rows()).step_by(BATCH_ROWS) {
                writer.push(rows.slice(start, BATCH_ROWS.min(rows.num_rows() - start)))?;
            }
            with_rows(&self.segments[*at], writer.finish()?)
        };
        rows.iter().filter(|(_, rows)| rows.num_rows() > 0).map(write).collect()
    }

    fn never_changes(&self, columns: &[String]) -> bool {
        self.key.is_empty() || columns.iter().all(|column| self.key.contains(column))
    }

    async fn find(
        &self,
        segments: Range<usize>,
        columns: &[String],
        keys: &KeySet,
        wanted: KeyRows,
    ) -> Result<Option<FoundRows>> {
        let mut keys: Vec<&[u8]> = keys.iter().map(Vec::as_slice).collect();
        let (mut found, mut bytes) = (FoundRows::new(), 0);
        for at in segments.rev() {
            if keys.is_empty() {
                break;
            }
            let index = self.index(at, columns).await?;
            let mut places = index.find(&mut keys, wanted);
            if !places.is_empty() {
                places.sort_unstable();
                found.insert(0, (at, take_record_batch(&index.rows, &UInt32Array::from(places)).map_err(failed)?));
                bytes += bytes_of(&found[..1]);
            }
            if bytes > FOUND_BYTES_MAX {
                return Ok(None);
            }
        }
        Ok(Some(found))
    }

    async fn index(&self, segment: usize, columns: &[String]) -> Result<Arc<KeyIndex>> {
        let (file, fields) = (&self.segments[segment], self.fields(columns)?);
        if columns == self.key {
            return self.catalog.key_index(file, columns).await;
        }
        // A block does not tell the type of a column that it lacks.
        let name = fields.iter().flat_map(|field| [field.name().clone(), field.data_type().to_string()]).collect();
        self.catalog.cached_index(file, name, |rows| values(rows, columns, &fields)).await
    }

    fn fields(&self, columns: &[String]) -> Result<Vec<&Field>> {
        columns.iter().map(|name| self.schema.field_with_name(name).map_err(failed)).collect()
    }
}

/// Some columns, with the types of `fields`. One that was added after the rows is NULL, as is a value out of range.
fn values(rows: &RecordBatch, columns: &[String], fields: &[&Field]) -> Result<Vec<ArrayRef>, ArrowError> {
    let column = |(name, field): (&String, &&Field)| match rows.column_by_name(name) {
        Some(column) => cast(column, field.data_type()),
        None => Ok(new_null_array(field.data_type(), rows.num_rows())),
    };
    columns.iter().zip(fields).map(column).collect()
}

fn encode(values: &[ArrayRef]) -> Result<Vec<Vec<u8>>, ArrowError> {
    let converter = RowConverter::new(values.iter().map(|it| SortField::new(it.data_type().clone())).collect())?;
    Ok(converter.convert_columns(values)?.iter().map(|row| row.data().to_vec()).collect())
}

fn retain(found: FoundRows, is_kept: impl Fn(&RecordBatch) -> Result<Vec<bool>, ArrowError>) -> Result<FoundRows> {
    let kept = |(at, rows)| Ok((at, filter_record_batch(&rows, &BooleanArray::from(is_kept(&rows)?))?));
    found.into_iter().map(kept).collect::<Result<_, ArrowError>>().map_err(failed)
}

fn bytes_of(found: &[(usize, RecordBatch)]) -> u64 {
    let columns = found.iter().flat_map(|(_, rows)| rows.columns());
    columns.map(|column| column.to_data().get_slice_memory_size().unwrap_or(0) as u64).sum()
}
