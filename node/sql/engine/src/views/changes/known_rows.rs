//! Compares a new copy of a table with the rows that its source has, so that only the differences are logged.

use std::sync::atomic::{AtomicU8, Ordering::Relaxed};

use arrow::array::{ArrayRef, AsArray, BooleanArray, RecordBatch};
use arrow::compute::{cast, filter_record_batch};
use arrow::datatypes::{FieldRef, Fields};
use arrow::error::ArrowError;
use arrow::ipc::reader::StreamReader;
use arrow::row::{RowConverter, SortField};
use futures::TryStreamExt;
use shoal_ports::{Rows, StepIo};
use shoal_types::{Live, Result};
use xxhash_rust::xxh3::xxh3_128;

use crate::planner::live::blocks::{RowsWriter, failed};
use crate::planner::live::change_log::key_columns;
use crate::planner::live::facts::columns_of;
use crate::planner::live::snapshot::WantedRows;
use crate::task::WorkerContext;
use crate::views::key_index::last_changes;
use crate::views::step::Stepper;

/// The hashes may take this part of the memory for queries.
const MEMORY_SHARE: u64 = 4;

/// What has come for a known row: nothing, the same row, or a change that was passed on.
const UNMET: u8 = 0;
const CONFIRMED: u8 = 1;
const CHANGED: u8 = 2;

/// The hashes of a source's rows.
pub(crate) struct KnownRows {
    columns: Fields,
    key: Fields,
    key_places: Vec<usize>,
    /// Sorted by key.
    rows: Vec<KnownRow>,
}

struct KnownRow {
    key: u128,
    values: u64,
    state: AtomicU8,
}

impl KnownRows {
    /// `None` if the rows are too many.
    pub(crate) async fn read(
        worker: &WorkerContext,
        name: &str,
        source: &Live,
        io: &dyn StepIo,
    ) -> Result<Option<Self>> {
        let (columns, names) = (columns_of(&source.definition)?.fields().clone(), key_columns(&source.definition));
        let key = columns.iter().filter(|field| names.contains(field.name())).cloned().collect();
        let key_places = source.definition.primary_key().unwrap_or_default();
        let mut known = Self { columns, key, key_places, rows: Vec::new() };
        let rows_max = worker.budget.bytes / MEMORY_SHARE / size_of::<KnownRow>() as u64;
        let stepper = Stepper::new(worker, io, name, source)?;
        let mut batches = Box::pin(stepper.run(&stepper.own_log(), WantedRows::Read)).await?;
        while let Some(batch) = batches.try_next().await? {
            if (known.rows.len() + batch.num_rows()) as u64 > rows_max {
                return Ok(None);
            }
            let rows = hashes(&batch, &known.key)?.into_iter().zip(hashes(&batch, &known.columns)?);
            known.rows.extend(rows.map(|(key, values)| KnownRow { key, values: values as u64, state: UNMET.into() }));
        }
        known.rows.sort_unstable_by_key(|row| row.key);
        Ok(Some(known))
    }

    /// Leaves out the changes that only repeat a row.
    pub(crate) fn differences(&self, changes: Rows) -> Result<Rows> {
        let changes = last_changes(&self.key_places, changes)?;
        let batches = StreamReader::try_new(&changes.bytes[..], None).map_err(failed)?;
        let mut writer = RowsWriter::new(&batches.schema())?;
        for batch in batches {
            let batch = batch.map_err(failed)?;
            let rows = hashes(&batch, &self.key)?.into_iter().zip(hashes(&batch, &self.columns)?);
            let differs = rows.zip(batch.column(0).as_boolean()).map(|((key, values), is_deleted)| {
                let Some(known) = self.find(key) else { return true };
                let is_same =
                    is_deleted != Some(true) && known.values == values as u64 && known.state.load(Relaxed) != CHANGED;
                known.state.store(if is_same { CONFIRMED } else { CHANGED }, Relaxed);
                !is_same
            });
            writer.push(filter_record_batch(&batch, &Vec::from_iter(differs).into()).map_err(failed)?)?;
        }
        writer.finish()
    }

    /// Leaves out the keys whose rows have come again.
    pub(super) fn unconfirmed(&self, keys: &RecordBatch) -> Result<RecordBatch> {
        let is_unconfirmed = |key| self.find(key).is_none_or(|known| known.state.load(Relaxed) != CONFIRMED);
        let wanted = BooleanArray::from(Vec::from_iter(hashes(keys, &self.key)?.into_iter().map(is_unconfirmed)));
        filter_record_batch(keys, &wanted).map_err(failed)
    }

    fn find(&self, key: u128) -> Option<&KnownRow> {
        self.rows.binary_search_by_key(&key, |row| row.key).ok().map(|at| &self.rows[at])
    }
}

fn hashes(rows: &RecordBatch, columns: &Fields) -> Result<Vec<u128>> {
    let column = |field: &FieldRef| cast(rows.column(rows.schema_ref().index_of(field.name())?), field.data_type());
    let encode = || {
        let converter = RowConverter::new(columns.iter().map(|it| SortField::new(it.data_type().clone())).collect())?;
        converter.convert_columns(&columns.iter().map(column).collect::<Result<Vec<ArrayRef>, ArrowError>>()?)
    };
    Ok(encode().map_err(failed)?.iter().map(|row| xxh3_128(row.data())).collect())
}
