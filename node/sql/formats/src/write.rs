//! Writes rows as text, alike for an answer, a local `COPY` and a peer's.

mod cells;
mod csv;
mod options;
mod plain_types;
mod target;
mod unique_names;

use arrow::array::RecordBatch;
use arrow::error::ArrowError;
use arrow::json::{LineDelimitedWriter, WriterBuilder};

pub use cells::{CellFormatter, NestedFormat};
pub use csv::CsvStyle;
pub use options::{FormatKind, WriteOptions};
pub(crate) use plain_types::texts;
pub use plain_types::{TypeSet, check_parquet_types, conform, plain_schema};
pub use target::{Compression, CopyTarget};
pub use unique_names::unique_names;

/// Returns one JSON object for each row, with explicit nulls. NaN and infinite numbers are null too.
pub fn json_lines(batch: &RecordBatch) -> Result<Vec<u8>, ArrowError> {
    let mut writer: LineDelimitedWriter<Vec<u8>> = WriterBuilder::new().with_explicit_nulls(true).build(Vec::new());
    writer.write(batch)?;
    writer.finish()?;
    Ok(writer.into_inner())
}
