//! The rows for a sink, as JSON objects that know their place in the log.

use arrow::array::{Array, AsArray, RecordBatch};
use arrow::datatypes::UInt64Type;
use arrow::error::ArrowError;
use arrow::ipc::reader::StreamReader;
use arrow::json::{LineDelimitedWriter, WriterBuilder};
use arrow::util::display::{ArrayFormatter, FormatOptions};
use bytes::Bytes;
use shoal_types::{Error, Result};

/// The columns that the log adds to a user's.
const HIDDEN: [&str; 3] = ["_append", "_at", "_watermark"];

pub(crate) struct Row {
    pub(crate) append: u64,
    /// Its place in the append, from 0.
    pub(crate) index: u64,
    /// The key column as text; `None` without one, and for NULL.
    pub(crate) key: Option<Bytes>,
    pub(crate) json: Bytes,
}

impl Row {
    /// The same whenever and by whichever peer the row is delivered.
    pub(crate) fn id(&self, sink: &str) -> String {
        format!("{sink}-{}-{}", self.append, self.index)
    }
}

/// Decodes an Arrow IPC stream of whole appends.
pub(crate) fn decode(stream: &[u8], key: Option<&str>) -> Result<Vec<Row>> {
    let mut rows = Vec::new();
    StreamReader::try_new(stream, None)
        .and_then(|mut batches| batches.try_for_each(|batch| add_batch(&batch?, key, &mut rows)))
        .map_err(|error| {
            Error::invalid(format!("rows cannot be written as JSON: {error}"), "cast the column in the view")
        })?;
    Ok(rows)
}

fn add_batch(batch: &RecordBatch, key: Option<&str>, rows: &mut Vec<Row>) -> Result<(), ArrowError> {
    let schema = batch.schema();
    let appends = batch.column(schema.index_of("_append")?).as_primitive_opt::<UInt64Type>();
    let appends = appends.ok_or_else(|| ArrowError::SchemaError("_append is no number".into()))?;
    let keys = key.map(|name| schema.index_of(name)).transpose()?.map(|at| batch.column(at));
    let format = FormatOptions::default();
    let texts = keys.map(|keys| ArrayFormatter::try_new(keys.as_ref(), &format)).transpose()?;
    let nulls = keys.and_then(|keys| keys.logical_nulls());
    let shown = (0..batch.num_columns()).filter(|at| !HIDDEN.contains(&schema.field(*at).name().as_str()));
    let mut writer: LineDelimitedWriter<Vec<u8>> = WriterBuilder::new().with_explicit_nulls(true).build(Vec::new());
    writer.write(&batch.project(&shown.collect::<Vec<_>>())?)?;
    writer.finish()?;
    let lines = Bytes::from(writer.into_inner());
    for (at, (append, line)) in appends.values().iter().zip(lines.split(|byte| *byte == b'\n')).enumerate() {
        let index = rows.last().filter(|last| last.append == *append).map_or(0, |last| last.index + 1);
        let text = texts.as_ref().filter(|_| nulls.as_ref().is_none_or(|nulls| nulls.is_valid(at)));
        let key = text.map(|texts| texts.value(at).try_to_string()).transpose()?.map(Bytes::from);
        rows.push(Row { append: *append, index, key, json: lines.slice_ref(line) });
    }
    Ok(())
}

/// Cuts rows into runs of at most `bytes_max` bytes of JSON and keys. A longer row is a run by itself.
pub(crate) fn cut(rows: &[Row], bytes_max: usize) -> impl Iterator<Item = &[Row]> {
    let mut rest = rows;
    std::iter::from_fn(move || {
        let mut bytes = 0;
        let fitting = rest.iter().take_while(|row| {
            bytes += row.json.len() + row.key.as_ref().map_or(0, Bytes::len) + ROW_OVERHEAD_BYTES;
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
            let rows = decode(&writer.into_inner().unwrap(), Some("word")).unwrap();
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
