//! Finds the rows of some keys in segments or runs, so that a step costs what has changed.
//!
//! Blocks never change. So a peer sorts the keys of a block once, and keeps it in memory while there is room.

mod indexed_log;

use std::ops::Range;
use std::sync::Arc;

use arrow::array::AsArray;
use arrow::array::{Array, ArrayRef, Int64Array, RecordBatch, UInt32Array};
use arrow::compute::{concat_batches, sort_to_indices, take, take_record_batch};
use arrow::error::ArrowError;
use arrow::ipc::reader::StreamReader;
use arrow::row::{RowConverter, SortField};
use shoal_ports::Rows;
use shoal_tables::snapshot::{ByteSource, SnapshotSource, SnapshotStore};
use shoal_tables::table::{AlteredColumns, IpcStreamFile};
use shoal_types::{Block, Error, Manifest, Result};

pub(super) use self::indexed_log::{FoundRows, IndexedLog, KeySet};
use crate::catalog::Catalog;
use crate::planner::live::blocks::{RowsWriter, failed};
use crate::planner::live::facts::WindowEnds;
use crate::state::key_indexes::KeyIndex;

/// The keys of more bytes than this are not looked up: a scan of everything is as good.
const CHANGED_BYTES_MAX: u64 = 64 << 20;

/// The rows that are found travel in a plan.
const FOUND_BYTES_MAX: u64 = 8 << 20;

/// The keys that some files have.
pub(super) struct ChangedKeys(Vec<Arc<KeyIndex>>);

/// Which rows of a key are looked for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum KeyRows {
    All,
    Last,
}

impl ChangedKeys {
    pub(super) fn and(self, other: Self) -> Self {
        Self([self.0, other.0].concat())
    }
}

impl KeyIndex {
    fn new(
        stream: &[u8],
        altered: Option<&AlteredColumns>,
        key: impl FnOnce(&RecordBatch) -> Result<Vec<ArrayRef>, ArrowError>,
    ) -> Result<Self, ArrowError> {
        let reader = StreamReader::try_new(stream, None)?;
        let rows = concat_batches(&reader.schema(), &reader.collect::<Result<Vec<_>, _>>()?)?;
        let rows = altered.map(|altered| altered.apply(&rows)).unwrap_or(Ok(rows))?;
        let key = key(&rows)?;
        let fields = key.iter().map(|column| SortField::new(column.data_type().clone()));
        let keys = RowConverter::new(fields.collect())?.convert_columns(&key)?.try_into_binary()?;
        let places = sort_to_indices(&keys, None, None)?;
        Ok(Self { keys: take(&keys, &places, None)?.as_binary().clone(), rows, places })
    }

    /// The first place within a range whose key is not before what is looked for.
    fn search(&self, mut within: Range<usize>, is_before: impl Fn(&[u8]) -> bool) -> usize {
        while !within.is_empty() {
            let middle = within.start.midpoint(within.end);
            within = if is_before(self.keys.value(middle)) { middle + 1..within.end } else { within.start..middle };
        }
        within.start
    }

    /// The rows that have the key at this place, which is its first.
    fn rows_at(&self, start: usize) -> &[u32] {
        let count = (start..self.keys.len()).take_while(|at| self.keys.value(*at) == self.keys.value(start)).count();
        &self.places.values()[start..start + count]
    }

    /// Finds the rows of sorted keys. A key whose last row is found is looked for no further.
    fn find(&self, keys: &mut Vec<&[u8]>, wanted: KeyRows) -> Vec<u32> {
        let (mut found, mut at) = (Vec::new(), 0);
        keys.retain(|key| {
            at = self.search(at..self.keys.len(), |other| other < *key);
            let is_here = at < self.keys.len() && self.keys.value(at) == *key;
            match wanted {
                _ if !is_here => {}
                KeyRows::All => found.extend(self.rows_at(at)),
                KeyRows::Last => found.extend(self.rows_at(at).iter().max()),
            }
            !is_here || wanted == KeyRows::All
        });
        found
    }

    /// Writes some rows, in the order that they have.
    fn write(&self, mut rows: Vec<u32>) -> Result<Rows> {
        rows.sort_unstable();
        let mut writer = RowsWriter::new(self.rows.schema_ref())?;
        for rows in rows.chunks(shoal_arrow::batches::BATCH_ROWS) {
            writer.push(take_record_batch(&self.rows, &UInt32Array::from(rows.to_vec())).map_err(failed)?)?;
        }
        writer.finish()
    }
}

/// Keeps the last change of each key. The places of `key` do not count `_deleted`.
pub(crate) fn last_changes(key: &[usize], changes: Rows) -> Result<Rows> {
    let index = index_changes(key, &changes)?;
    let (mut last, mut at) = (Vec::new(), 0);
    while at < index.keys.len() {
        let rows = index.rows_at(at);
        last.extend(rows.iter().max());
        at += rows.len();
    }
    if last.len() == at { Ok(changes) } else { index.write(last) }
}

/// Whether two streams of changes have a key in common.
pub(crate) fn share_a_key(key: &[usize], [one, other]: &[Rows; 2]) -> Result<bool> {
    let (one, other) = (index_changes(key, one)?, index_changes(key, other)?);
    Ok(!other.find(&mut one.keys.iter().flatten().collect(), KeyRows::Last).is_empty())
}

fn index_changes(key: &[usize], changes: &Rows) -> Result<KeyIndex> {
    let places: Vec<usize> = key.iter().map(|at| at + 1).collect();
    KeyIndex::new(&changes.bytes, None, |rows| Ok(rows.project(&places)?.columns().to_vec())).map_err(failed)
}

impl Catalog<'_> {
    /// The values of some columns in these files; `None` if they are too many.
    pub(super) async fn keys_in(&self, files: &[IpcStreamFile], columns: &[String]) -> Result<Option<ChangedKeys>> {
        if files.iter().map(|file| file.snapshot.bytes).sum::<u64>() > CHANGED_BYTES_MAX {
            return Ok(None);
        }
        let mut indexes = Vec::new();
        for file in files {
            indexes.push(self.key_index(file, columns).await?);
        }
        Ok(Some(ChangedKeys(indexes)))
    }

    /// The same files with nothing but the rows of these keys; `None` if those are too many.
    pub(super) async fn narrow(
        &self,
        files: &[IpcStreamFile],
        columns: &[String],
        keys: &ChangedKeys,
        wanted: KeyRows,
    ) -> Result<Option<Vec<IpcStreamFile>>> {
        let mut keys: Vec<&[u8]> = keys.0.iter().flat_map(|index| index.keys.iter().flatten()).collect();
        keys.sort();
        keys.dedup();
        let (mut narrowed, mut bytes) = (Vec::new(), 0);
        for file in files.iter().rev() {
            if keys.is_empty() {
                break;
            }
            let index = self.key_index(file, columns).await?;
            let found = index.find(&mut keys, wanted);
            if !found.is_empty() {
                let rows = index.write(found)?;
                bytes += rows.bytes.len() as u64;
                narrowed.insert(0, with_rows(file, rows)?);
            }
            if bytes > FOUND_BYTES_MAX {
                return Ok(None);
            }
        }
        Ok(Some(narrowed))
    }

    /// The same files with nothing but the rows in which a column of µs is within `ends`; `None` if those are too many.
    pub(super) async fn narrow_to_range(
        &self,
        files: &[IpcStreamFile],
        column: &str,
        ends: WindowEnds,
    ) -> Result<Option<Vec<IpcStreamFile>>> {
        // NULL sorts first.
        let ends = Int64Array::from(vec![ends.after, ends.until]);
        let converter = RowConverter::new(vec![SortField::new(ends.data_type().clone())]).map_err(failed)?;
        let ends = converter.convert_columns(&[Arc::new(ends)]).map_err(failed)?;
        let (mut narrowed, mut bytes) = (Vec::new(), 0);
        for file in files {
            let index = self.key_index(file, &[column.to_owned()]).await?;
            let [start, end] = [0, 1].map(|at| index.search(0..index.keys.len(), |key| key <= ends.row(at).data()));
            if start < end {
                let rows = index.write(index.places.values()[start..end].to_vec())?;
                bytes += rows.bytes.len() as u64;
                narrowed.push(with_rows(file, rows)?);
            }
            if bytes > FOUND_BYTES_MAX {
                return Ok(None);
            }
        }
        Ok(Some(narrowed))
    }

    /// The last row of each of some sorted keys; `None` if those have more than `bytes_max`.
    pub(super) async fn last_rows(
        &self,
        files: &[IpcStreamFile],
        columns: &[String],
        mut keys: Vec<&[u8]>,
        bytes_max: usize,
    ) -> Result<Option<Vec<RecordBatch>>> {
        let (mut found, mut bytes) = (Vec::new(), 0);
        for file in files.iter().rev() {
            if keys.is_empty() || bytes > bytes_max {
                break;
            }
            let index = self.key_index(file, columns).await?;
            let rows = UInt32Array::from(index.find(&mut keys, KeyRows::Last));
            if !rows.is_empty() {
                let rows = take_record_batch(&index.rows, &rows).map_err(failed)?;
                bytes += rows.get_array_memory_size();
                found.push(rows);
            }
        }
        Ok((bytes <= bytes_max).then_some(found))
    }

    async fn key_index(&self, file: &IpcStreamFile, columns: &[String]) -> Result<Arc<KeyIndex>> {
        let column = |rows: &RecordBatch, name: &String| Ok(Arc::clone(rows.column(rows.schema_ref().index_of(name)?)));
        self.cached_index(file, columns.to_vec(), |rows| columns.iter().map(|name| column(rows, name)).collect()).await
    }

    /// `name` tells this `key` from others of the same file.
    async fn cached_index(
        &self,
        file: &IpcStreamFile,
        mut name: Vec<String>,
        key: impl FnOnce(&RecordBatch) -> Result<Vec<ArrayRef>, ArrowError>,
    ) -> Result<Arc<KeyIndex>> {
        let columns = file.altered.iter().flat_map(|altered| altered.columns.fields());
        name.extend(columns.map(|field| format!("{} {}", field.name(), field.data_type())));
        let build = async {
            let store = SnapshotStore::new([], ByteSource::Planning(Arc::clone(self.planning)));
            let stream = store.read(&file.snapshot, 0..file.snapshot.bytes).await?;
            KeyIndex::new(&stream, file.altered.as_deref(), key).map(Arc::new).map_err(failed)
        };
        match &self.planner.key_indexes.0 {
            Some(cache) => cache.get_or_insert_async(&(file.snapshot.key.clone(), name), build).await,
            None => build.await,
        }
    }
}

/// A file like this one, which has its rows within itself.
fn with_rows(file: &IpcStreamFile, rows: Rows) -> Result<IpcStreamFile> {
    let SnapshotSource::Object(stored) = &file.snapshot.source else { return Err(Error::bug("a block is not stored")) };
    let content =
        Manifest { bytes: rows.bytes.len() as u64, chunks: Vec::new(), inline: Some(rows.bytes), ..stored.clone() };
    Ok(IpcStreamFile::new(&file.snapshot.name, &Block { rows: rows.count, content }, file.constants.clone()))
}
