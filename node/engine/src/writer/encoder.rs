//! Encodes batches as the bytes of one file.

use arrow::array::RecordBatch;
use arrow::datatypes::SchemaRef;
use bytes::Bytes;
use datafusion::common::Result as DfResult;
use parquet::arrow::ArrowWriter;
use parquet::arrow::arrow_writer::ArrowWriterOptions;
use parquet::basic::Compression;
use parquet::file::metadata::ParquetMetaData;
use parquet::file::properties::WriterProperties;
use serde::{Deserialize, Serialize};

/// A row group ends at the first of these. It is the unit of a scan, and what a writer holds in memory.
const ROW_GROUP_ROWS: usize = 256 << 10;
const ROW_GROUP_BYTES: usize = 32 << 20;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum FileFormat {
    /// With a codec as the `parquet` crate spells it.
    Parquet {
        compression: String,
    },
    Csv {
        delimiter: u8,
        has_header: bool,
    },
    Json,
}

impl FileFormat {
    /// The format of a table's files.
    pub(crate) fn of_tables() -> Self {
        Self::Parquet { compression: "snappy".into() }
    }

    pub(crate) fn ending(&self) -> &'static str {
        match self {
            Self::Parquet { .. } => "parquet",
            Self::Csv { delimiter: b'\t', .. } => "tsv",
            Self::Csv { .. } => "csv",
            Self::Json => "jsonl",
        }
    }
}

pub(super) enum Encoder {
    Parquet(Box<ArrowWriter<Vec<u8>>>),
    Csv { delimiter: u8, is_header_due: bool },
    Json,
}

impl Encoder {
    pub(super) fn new(format: &FileFormat, schema: SchemaRef) -> DfResult<Self> {
        Ok(match format {
            FileFormat::Parquet { compression } => {
                let properties = WriterProperties::builder()
                    .set_compression(compression.parse::<Compression>()?)
                    .set_max_row_group_row_count(Some(ROW_GROUP_ROWS))
                    .set_max_row_group_bytes(Some(ROW_GROUP_BYTES));
                // Other engines take the types from the log, or from Parquet's own schema.
                let options =
                    ArrowWriterOptions::new().with_properties(properties.build()).with_skip_arrow_metadata(true);
                Self::Parquet(Box::new(ArrowWriter::try_new_with_options(Vec::new(), schema, options)?))
            }
            FileFormat::Csv { delimiter, has_header } => {
                Self::Csv { delimiter: *delimiter, is_header_due: *has_header }
            }
            FileFormat::Json => Self::Json,
        })
    }

    /// Takes rows, and returns the bytes that are complete.
    pub(super) fn write(&mut self, rows: &RecordBatch) -> DfResult<Bytes> {
        let mut bytes = Vec::new();
        match self {
            Self::Parquet(writer) => {
                writer.write(rows)?;
                bytes = std::mem::take(writer.inner_mut());
            }
            Self::Csv { delimiter, is_header_due } => {
                let builder = arrow::csv::WriterBuilder::new().with_delimiter(*delimiter);
                builder.with_header(std::mem::take(is_header_due)).build(&mut bytes).write(rows)?;
            }
            Self::Json => {
                let builder = arrow::json::WriterBuilder::new().with_explicit_nulls(true);
                let mut writer = builder.build::<_, arrow::json::writer::LineDelimited>(&mut bytes);
                writer.write(rows)?;
                writer.finish()?;
            }
        }
        Ok(bytes.into())
    }

    /// Returns the last bytes, and the footer of a Parquet file.
    pub(super) fn finish(self) -> DfResult<(Bytes, Option<ParquetMetaData>)> {
        let Self::Parquet(mut writer) = self else { return Ok((Bytes::new(), None)) };
        let footer = writer.finish()?;
        Ok((std::mem::take(writer.inner_mut()).into(), Some(footer)))
    }
}
