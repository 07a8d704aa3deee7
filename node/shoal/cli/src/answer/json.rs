//! Writes rows as JSON lines.

use std::io::Write;

use arrow::array::{Array, AsArray, RecordBatch};
use arrow::datatypes::{DataType, Float32Type, Float64Type};
use arrow::error::ArrowError;
use arrow::json::{LineDelimitedWriter, WriterBuilder};

/// Writes one JSON object per row, with explicit nulls.
#[derive(Default)]
pub(crate) struct JsonWriter {
    lines: Vec<u8>,
    /// Whether a NaN or an infinity occurred. JSON cannot represent them.
    has_non_finite: bool,
}

impl JsonWriter {
    pub(crate) fn rows(&mut self, batch: &RecordBatch, out: &mut impl Write) -> Result<(), ArrowError> {
        self.has_non_finite |= batch.columns().iter().any(|column| has_non_finite(column));
        // Write to memory first: Arrow's writer would turn an I/O error into text.
        self.lines.clear();
        let lines = std::mem::take(&mut self.lines);
        let mut writer: LineDelimitedWriter<Vec<u8>> = WriterBuilder::new().with_explicit_nulls(true).build(lines);
        writer.write(batch)?;
        writer.finish()?;
        self.lines = writer.into_inner();
        Ok(out.write_all(&self.lines)?)
    }

    /// A note for the user if numbers were replaced by null.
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
