//! The rows for a sink, as JSON objects that know their place in the log.

mod json;

use arrow::array::{Array, AsArray, RecordBatch};
use arrow::datatypes::UInt64Type;
use arrow::error::ArrowError;
use arrow::ipc::reader::StreamReader;
use arrow::util::display::{ArrayFormatter, FormatOptions};
use bytes::Bytes;
use shoal_types::{Error, LiveDefinition, Result};

use crate::options::Options;

/// The columns that the log adds behind a user's.
const HIDDEN: [&str; 3] = ["_append", "_at", "_watermark"];

/// The option by which a stream of Spark sends its own keys and values.
pub(crate) const RAW: &str = "#raw";

pub(crate) struct Row {
    pub(crate) append: u64,
    /// Its place in the append, from 0.
    pub(crate) index: u64,
    /// The text of the column `key` unless that is NULL, or else the primary key as a JSON object.
    pub(crate) key: Option<Bytes>,
    pub(crate) json: Bytes,
    pub(crate) is_deleted: bool,
}

impl Row {
    /// The same whenever and by whichever peer the row is delivered.
    pub(crate) fn id(&self, sink: &str) -> String {
        format!("{sink}-{}-{}", self.append, self.index)
    }

    /// Names it in an error.
    pub(crate) fn about(&self) -> String {
        format!("row {} of append {} ({} bytes)", self.index + 1, self.append, self.json.len())
    }

    /// What it takes of a request at most.
    pub(crate) fn bytes(&self) -> usize {
        self.json.len() + self.key.as_ref().map_or(0, Bytes::len) + ROW_OVERHEAD_BYTES
    }
}

/// Which columns make a message, and which its key.
#[derive(Default)]
pub(crate) struct RowLayout {
    pub(crate) key: Option<String>,
    /// Places in the log, whose first column is then `_deleted`.
    pub(crate) primary_key: Option<Vec<usize>>,
    /// Whether the other system has tombstones, so that the JSON needs no `_deleted`.
    pub(crate) has_tombstones: bool,
    /// Whether the columns are `key` and `value` as bytes, `_append` and `_index`.
    pub(crate) is_raw: bool,
}

impl RowLayout {
    pub(crate) fn from_options(options: &Options<'_>) -> Self {
        let places = |text: &str| text.split(',').filter_map(|it| it.parse::<usize>().ok()?.checked_add(1)).collect();
        let primary_key = options.get(LiveDefinition::PRIMARY_KEY).map(places);
        Self {
            key: options.get("key").map(str::to_owned),
            primary_key,
            has_tombstones: false,
            is_raw: options.get(RAW).is_some(),
        }
    }

    /// Decodes an Arrow IPC stream of whole appends.
    pub(crate) fn decode(&self, stream: &[u8]) -> Result<Vec<Row>> {
        let mut rows = Vec::new();
        StreamReader::try_new(stream, None)
            .and_then(|mut batches| batches.try_for_each(|batch| self.add_batch(&batch?, &mut rows)))
            .map_err(|error| {
                Error::invalid(format!("rows cannot be written as JSON: {error}"), "cast the column in the view")
            })?;
        Ok(rows)
    }

    fn add_batch(&self, batch: &RecordBatch, rows: &mut Vec<Row>) -> Result<(), ArrowError> {
        let schema = batch.schema();
        let lacks = |name: &str| ArrowError::SchemaError(format!("the log has no {name}"));
        let appends = batch.column(schema.index_of("_append")?).as_primitive_opt::<UInt64Type>();
        let appends = appends.ok_or_else(|| lacks("_append"))?;
        if self.is_raw {
            let bytes = |name| batch.column(schema.index_of(name)?).as_binary_opt::<i32>().ok_or_else(|| lacks(name));
            let places = batch.column(schema.index_of("_index")?).as_primitive_opt::<UInt64Type>();
            let places = places.ok_or_else(|| lacks("_index"))?;
            for (at, (key, value)) in bytes("key")?.iter().zip(bytes("value")?).enumerate() {
                let (key, json) = (key.map(Bytes::copy_from_slice), Bytes::copy_from_slice(value.unwrap_or_default()));
                rows.push(Row {
                    append: appends.value(at),
                    index: places.value(at),
                    key,
                    json,
                    is_deleted: value.is_none(),
                });
            }
            return Ok(());
        }
        let deleted =
            self.primary_key.as_ref().map(|_| batch.column(0).as_boolean_opt().ok_or_else(|| lacks("_deleted")));
        let deleted = deleted.transpose()?;
        let first = usize::from(deleted.is_some() && self.has_tombstones);
        let shown = (first..batch.num_columns()).filter(|at| !HIDDEN.contains(&schema.field(*at).name().as_str()));
        let objects = json::objects(batch.project(&shown.collect::<Vec<_>>())?)?;
        for (at, (json, key)) in objects.into_iter().zip(self.keys(batch)?).enumerate() {
            let append = appends.value(at);
            let index = rows.last().filter(|last| last.append == append).map_or(0, |last| last.index + 1);
            rows.push(Row { append, index, key, json, is_deleted: deleted.is_some_and(|it| it.value(at)) });
        }
        Ok(())
    }

    fn keys(&self, batch: &RecordBatch) -> Result<Vec<Option<Bytes>>, ArrowError> {
        let mut keys = match &self.primary_key {
            Some(places) => json::objects(batch.project(places)?)?.into_iter().map(Some).collect(),
            None => vec![None; batch.num_rows()],
        };
        if let Some(name) = &self.key {
            let column = batch.column(batch.schema().index_of(name)?);
            let (texts, nulls) = (ArrayFormatter::try_new(column, &FormatOptions::default())?, column.logical_nulls());
            for (at, key) in keys.iter_mut().enumerate() {
                if nulls.as_ref().is_none_or(|nulls| nulls.is_valid(at)) {
                    let text = texts.value(at).try_to_string()?;
                    if key.is_none() || !reads_as_other_key(&text) {
                        *key = Some(text.into());
                    }
                }
            }
        }
        Ok(keys)
    }
}

/// Whether a source would take a text for the JSON of another key, whose row a tombstone would then delete.
fn reads_as_other_key(text: &str) -> bool {
    text.trim_start().starts_with(['{', '"']) && serde_json::from_str::<serde_json::Value>(text).is_ok()
}

/// Cuts rows into runs of at most `bytes_max` bytes of JSON and keys. A longer row is a run by itself.
pub(crate) fn cut(rows: &[Row], bytes_max: usize) -> impl Iterator<Item = &[Row]> {
    let mut rest = rows;
    std::iter::from_fn(move || {
        let mut bytes = 0;
        let fitting = rest.iter().take_while(|row| {
            bytes += row.bytes();
            bytes <= bytes_max
        });
        let (run, after) = rest.split_at_checked(fitting.count().max(1))?;
        rest = after;
        Some(run)
    })
}

/// What a protocol adds to a row at most: its id, and lengths.
const ROW_OVERHEAD_BYTES: usize = 96;

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use arrow::array::{ArrayRef, StringArray, UInt64Array};
    use arrow::ipc::writer::StreamWriter;

    use super::*;

    #[test]
    fn the_id_of_a_row_does_not_depend_on_where_batches_end() {
        let columns: [(&str, ArrayRef); 2] = [
            ("word", Arc::new(StringArray::from(vec![Some("a\nb"), None, Some("c")]))),
            ("_append", Arc::new(UInt64Array::from(vec![4, 4, 7]))),
        ];
        let batch = RecordBatch::try_from_iter(columns).unwrap();
        for cut in 0..=3 {
            let mut writer = StreamWriter::try_new(Vec::new(), &batch.schema()).unwrap();
            writer.write(&batch.slice(0, cut)).unwrap();
            writer.write(&batch.slice(cut, 3 - cut)).unwrap();
            let layout = RowLayout { key: Some("word".into()), ..RowLayout::default() };
            let rows = layout.decode(&writer.into_inner().unwrap()).unwrap();
            let found: Vec<_> = rows.iter().map(|row| (row.id("s"), row.key.clone(), row.json.clone())).collect();
            let expected: [(String, Option<Bytes>, Bytes); 3] = [
                ("s-4-0".into(), Some("a\nb".into()), r#"{"word":"a\nb"}"#.into()),
                ("s-4-1".into(), None, r#"{"word":null}"#.into()),
                ("s-7-0".into(), Some("c".into()), r#"{"word":"c"}"#.into()),
            ];
            assert_eq!(found, expected);
        }
    }
}
