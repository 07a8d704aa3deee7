//! Completes the updates that leave out a long value, as PostgreSQL's do, from the earlier row of their key.

use std::collections::{BTreeMap, HashMap};

use arrow::array::{Array, ArrayRef, AsArray, BinaryArray, BooleanArray, RecordBatch, new_null_array};
use arrow::compute::{cast, concat_batches, filter_record_batch, interleave};
use arrow::datatypes::FieldRef;
use arrow::error::ArrowError;
use arrow::ipc::reader::StreamReader;
use arrow::row::{RowConverter, SortField};
use shoal_ports::{Envelope, Intake, Record, StepIo};
use shoal_tables::intake::PartialRow;
use shoal_types::{Error, Format, Live, Result};

use crate::catalog::Catalog;
use crate::planner::live::blocks::{RowsWriter, failed, take_in};
use crate::planner::live::change_log::key_columns;
use crate::task::WorkerContext;
use crate::views::step::Stepper;

/// The earlier rows that several messages may need.
const EARLIER_BYTES_MAX: usize = 16 << 20;

/// For each column of a row, the batch and the row that have its value.
type ValuePlaces = Vec<(usize, usize)>;

/// Turns the messages of a broker into changes of a source with a primary key.
pub(crate) async fn intake_changes(
    worker: &WorkerContext,
    name: &str,
    source: &Live,
    (format, messages): (Format, &[(Record, Envelope)]),
    io: &dyn StepIo,
) -> Result<Intake> {
    let mut partial = Vec::new();
    let mut intake = take_in(name, source, |target| {
        partial.clear();
        target.take_changes(format, messages, &mut partial)
    })?;
    if partial.is_empty() {
        return Ok(intake);
    }
    let (new, key) = (read_whole(&intake.rows.bytes).map_err(failed)?, key_columns(&source.definition));
    let keys = keys_of(&new, &key).map_err(failed)?;
    let mut last: BTreeMap<&[u8], Option<ValuePlaces>> = partial.iter().map(|it| (keys.value(it.row), None)).collect();

    let (planning, log) = (io.planning(), Stepper::new(worker, io, name, source)?.own_log());
    let bytes_max = if messages.len() > 1 { EARLIER_BYTES_MAX } else { usize::MAX };
    let (catalog, wanted) = (Catalog::new(&worker.planner, &planning), last.keys().copied().collect());
    let earlier = catalog.last_rows(&log.segments, &key, wanted, bytes_max).await?.ok_or_else(|| Error::BadData {
        object: format!("what was sent to '{name}'"),
        what: format!("it changes rows of more than {} MiB", EARLIER_BYTES_MAX >> 20),
        hint: "send fewer messages at a time".into(),
    })?;

    let mut partial: HashMap<usize, PartialRow> = partial.into_iter().map(|it| (it.row, it)).collect();
    let batches = [&earlier[..], std::slice::from_ref(&new)].concat();
    let is_present = |places: &&ValuePlaces| !batches[places[0].0].column(0).as_boolean().value(places[0].1);
    for (at, batch) in batches.iter().enumerate() {
        for (row, key) in keys_of(batch, &key).map_err(failed)?.iter().flatten().enumerate() {
            let Some(before) = last.get_mut(key) else { continue };
            let mut places = vec![(at, row); new.num_columns()];
            if at == earlier.len()
                && let Some(PartialRow { unchanged, absent, mut rejected, .. }) = partial.remove(&row)
            {
                let Some(earlier) = before.as_ref().filter(is_present) else {
                    match unchanged.is_empty() {
                        true => *before = Some(places),
                        false => intake.rejected.push(rejected),
                    }
                    continue;
                };
                let name_of = |column: &usize| new.schema_ref().field(*column).name();
                // A batch from before the column was added lacks it.
                let has_value = |column: &&usize| {
                    let (batch, row) = earlier[**column];
                    batches[batch].column_by_name(name_of(column)).is_some_and(|values| values.is_valid(row))
                };
                if let Some(name) = absent.iter().find(has_value).map(name_of) {
                    rejected.reason = format!(
                        "it has no field {name}, as after a rename or a drop in the database: the row is updated, and \
                         keeps its earlier {name}"
                    );
                    intake.rejected.push(rejected);
                }
                unchanged.into_iter().chain(absent).for_each(|column| places[column] = earlier[column]);
            }
            *before = Some(places);
        }
    }

    let is_whole = BooleanArray::from_unary(&keys, |key| !last.contains_key(key));
    let completed: Vec<_> = last.into_values().flatten().filter(|places| places[0].0 == earlier.len()).collect();
    let gather = |(column, field)| gather_column(&batches, field, completed.iter().map(|it: &ValuePlaces| it[column]));
    let columns = new.schema_ref().fields().iter().enumerate().map(gather).collect::<Result<_, _>>();
    let mut writer = RowsWriter::new(new.schema_ref())?;
    writer.push(filter_record_batch(&new, &is_whole).map_err(failed)?)?;
    writer.push(columns.and_then(|columns| RecordBatch::try_new(new.schema(), columns)).map_err(failed)?)?;
    intake.rejected.sort_by_key(|it| it.place);
    Ok(Intake { rows: writer.finish()?, ..intake })
}

fn read_whole(stream: &[u8]) -> Result<RecordBatch, ArrowError> {
    let reader = StreamReader::try_new(stream, None)?;
    concat_batches(&reader.schema(), &reader.collect::<Result<Vec<_>, _>>()?)
}

/// Returns the key of each row in Arrow's row format.
fn keys_of(rows: &RecordBatch, key: &[String]) -> Result<BinaryArray, ArrowError> {
    let key: Vec<ArrayRef> = key.iter().filter_map(|name| rows.column_by_name(name).cloned()).collect();
    let fields = key.iter().map(|column| SortField::new(column.data_type().clone()));
    RowConverter::new(fields.collect())?.convert_columns(&key)?.try_into_binary()
}

/// A batch from before the column was added gives NULL.
fn gather_column(
    batches: &[RecordBatch],
    field: &FieldRef,
    places: impl Iterator<Item = (usize, usize)>,
) -> Result<ArrayRef, ArrowError> {
    let column = |batch: &RecordBatch| match batch.column_by_name(field.name()) {
        Some(values) => cast(values, field.data_type()),
        None => Ok(new_null_array(field.data_type(), batch.num_rows())),
    };
    let columns = batches.iter().map(column).collect::<Result<Vec<_>, _>>()?;
    interleave(&columns.iter().map(AsRef::as_ref).collect::<Vec<&dyn Array>>(), &places.collect::<Vec<_>>())
}
