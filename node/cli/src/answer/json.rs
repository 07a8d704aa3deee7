//! Rows as JSON, a line each.

use std::io::Write;

use arrow::array::{Array, AsArray, RecordBatch};
use arrow::datatypes::{DataType, Float32Type, Float64Type};
use arrow::error::ArrowError;
use arrow::json::{LineDelimitedWriter, WriterBuilder};

/// Writes objects; what is NULL is said.
#[derive(Default)]
pub(crate) struct JsonWriter {
    lines: Vec<u8>,
    /// Whether there was a number that JSON has not.
    has_non_finite: bool,
}

impl JsonWriter {
    pub(crate) fn rows(&mut self, batch: &RecordBatch, out: &mut impl Write) -> Result<(), ArrowError> {
        self.has_non_finite |= batch.columns().iter().any(|column| has_non_finite(column));
        // The writer would turn an error of the file below into text.
        self.lines.clear();
        let lines = std::mem::take(&mut self.lines);
        let mut writer: LineDelimitedWriter<Vec<u8>> = WriterBuilder::new().with_explicit_nulls(true).build(lines);
        writer.write(batch)?;
        writer.finish()?;
        self.lines = writer.into_inner();
        Ok(out.write_all(&self.lines)?)
    }

    /// What the reader must know.
    pub(crate) fn note(&self) -> Option<String> {
        self.has_non_finite.then(|| "NaN and infinite numbers are null, as JSON has none; CSV and Parquet have".into())
    }
}

fn has_non_finite(column: &dyn Array) -> bool {
    match column.data_type() {
        DataType::Float64 => column.as_primitive::<Float64Type>().iter().flatten().any(|value| !value.is_finite()),
        DataType::Float32 => column.as_primitive::<Float32Type>().iter().flatten().any(|value| !value.is_finite()),
        _ => false,
    }
}
