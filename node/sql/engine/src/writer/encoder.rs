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
use shoal_formats::columns::encode_block;
use shoal_formats::write::{CsvStyle, TypeSet, conform, json_lines, plain_schema, unique_names};
use shoal_types::{Error, Result};

use super::compressor::Compressor;
use super::lines::text_lines;
use crate::front_end::WriteCodec;

/// A row group ends at the first of these. It is the unit of a scan, and what a writer holds in memory.
const ROW_GROUP_ROWS: usize = 256 << 10;
const ROW_GROUP_BYTES: usize = 32 << 20;

/// The dictionary of a column of numbers or times ends at this size. A larger one saves few bytes, and is slow to fill.
const NUMBER_DICTIONARY_BYTES: usize = 256 << 10;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum FileFormat {
    /// With a codec as the `parquet` crate spells it.
    Parquet {
        compression: String,
    },
    Csv {
        style: CsvStyle,
        has_header: bool,
    },
    Json,
    /// Parquet whose files have the codec in their names.
    NamedParquet(WriteCodec),
    /// See [`WriteFormat::Lines`](crate::WriteFormat::Lines).
    Lines {
        ending: String,
        has_header: bool,
        separator: String,
        codec: WriteCodec,
    },
    /// CSV or JSON with gzip or zstd.
    Compressed(Box<FileFormat>, WriteCodec),
    /// The blocks that a Rust pipeline reads.
    Columns,
}

impl FileFormat {
    /// The format of a table's files.
    pub(crate) fn of_tables() -> Self {
        Self::Parquet { compression: "snappy".into() }
    }

    pub(crate) fn lines(ending: &str, has_header: bool, separator: &str, codec: WriteCodec) -> Result<Self> {
        if !matches!(codec, WriteCodec::None | WriteCodec::Gzip | WriteCodec::Zstd) {
            return Err(Error::invalid(format!("text files are not compressed with {codec:?}"), "take gzip or zstd"));
        }
        Ok(Self::Lines { ending: ending.into(), has_header, separator: separator.into(), codec })
    }

    pub(crate) fn ending(&self) -> String {
        match self {
            Self::Parquet { .. } | Self::NamedParquet(WriteCodec::None) => "parquet".into(),
            Self::NamedParquet(codec) => format!("{}.parquet", names_of(*codec).0),
            Self::Csv { style, .. } if style.separator == '\t' => "tsv".into(),
            Self::Csv { .. } => "csv".into(),
            Self::Json => "jsonl".into(),
            Self::Columns => shoal_columns::FORMAT.into(),
            Self::Lines { ending, codec, .. } => format!("{ending}{}", text_ending(*codec)),
            Self::Compressed(text, codec) => text.ending() + text_ending(*codec),
        }
    }
}

fn text_ending(codec: WriteCodec) -> &'static str {
    match codec {
        WriteCodec::Gzip => ".gz",
        WriteCodec::Zstd => ".zst",
        _ => "",
    }
}

/// Returns a codec as the name of a Parquet file spells it, and as the `parquet` crate does.
fn names_of(codec: WriteCodec) -> (&'static str, &'static str) {
    match codec {
        WriteCodec::None => ("", "uncompressed"),
        WriteCodec::Snappy => ("snappy", "snappy"),
        WriteCodec::Gzip => ("gz", "gzip(6)"),
        WriteCodec::Zstd => ("zstd", "zstd(3)"),
        WriteCodec::Lz4 => ("lz4raw", "lz4_raw"),
        WriteCodec::Brotli => ("br", "brotli(1)"),
    }
}

pub(super) struct FileEncoder {
    rows: RowEncoder,
    compressor: Compressor,
}

enum RowEncoder {
    Parquet(Box<ArrowWriter<Vec<u8>>>),
    /// These two have the columns with the types and names that are written.
    Csv {
        schema: SchemaRef,
        style: CsvStyle,
        is_header_due: bool,
    },
    Json(SchemaRef),
    Columns,
    Lines {
        /// `None` once it is written.
        header: Option<String>,
        separator: String,
    },
}

impl FileEncoder {
    pub(super) fn new(format: &FileFormat, schema: SchemaRef) -> DfResult<Self> {
        let codec = match format {
            FileFormat::Lines { codec, .. } | FileFormat::Compressed(_, codec) => *codec,
            _ => WriteCodec::None,
        };
        Ok(Self { rows: RowEncoder::new(format, schema)?, compressor: Compressor::new(codec)? })
    }

    /// Takes rows, and returns the bytes that are complete.
    pub(super) fn write(&mut self, rows: &RecordBatch) -> DfResult<Bytes> {
        Ok(self.compressor.write(self.rows.write(rows)?)?.into())
    }

    /// Returns the last bytes, and the footer of a Parquet file.
    pub(super) fn finish(self) -> DfResult<(Bytes, Option<ParquetMetaData>)> {
        let RowEncoder::Parquet(mut writer) = self.rows else { return Ok((self.compressor.finish()?.into(), None)) };
        let footer = writer.finish()?;
        Ok((std::mem::take(writer.inner_mut()).into(), Some(footer)))
    }
}

impl RowEncoder {
    fn new(format: &FileFormat, schema: SchemaRef) -> DfResult<Self> {
        Ok(match format {
            FileFormat::Parquet { compression } => {
                let properties = WriterProperties::builder()
                    .set_compression(compression.parse::<Compression>()?)
                    .set_max_row_group_row_count(Some(ROW_GROUP_ROWS))
                    .set_max_row_group_bytes(Some(ROW_GROUP_BYTES));
                let numbers = schema.fields().iter().filter(|field| field.data_type().is_primitive());
                let properties = numbers.fold(properties, |properties, field| {
                    properties
                        .set_column_dictionary_page_size_limit(field.name().as_str().into(), NUMBER_DICTIONARY_BYTES)
                });
                // Other engines take the types from the log, or from Parquet's own schema.
                let options =
                    ArrowWriterOptions::new().with_properties(properties.build()).with_skip_arrow_metadata(true);
                Self::Parquet(Box::new(ArrowWriter::try_new_with_options(Vec::new(), schema, options)?))
            }
            FileFormat::Csv { style, has_header } => Self::Csv {
                schema: plain_schema(&schema, TypeSet::Text),
                style: style.clone(),
                is_header_due: *has_header,
            },
            FileFormat::Json => Self::Json(unique_names(&plain_schema(&schema, TypeSet::Text))),
            FileFormat::NamedParquet(codec) => {
                Self::new(&FileFormat::Parquet { compression: names_of(*codec).1.into() }, schema)?
            }
            FileFormat::Lines { has_header, separator, .. } => {
                let header = schema.fields().first().filter(|_| *has_header).map(|field| field.name().clone());
                Self::Lines { header, separator: separator.clone() }
            }
            FileFormat::Compressed(text, _) => Self::new(text, schema)?,
            FileFormat::Columns => Self::Columns,
        })
    }

    fn write(&mut self, rows: &RecordBatch) -> DfResult<Vec<u8>> {
        Ok(match self {
            Self::Parquet(writer) => writer.write(rows).map(|()| std::mem::take(writer.inner_mut()))?,
            Self::Csv { schema, style, is_header_due } => {
                let lines = style.rows(&conform(rows, schema)?)?;
                (if std::mem::take(is_header_due) { style.header(schema) + &lines } else { lines }).into_bytes()
            }
            Self::Json(schema) => json_lines(&conform(rows, schema)?)?,
            Self::Columns => encode_block(rows)?,
            Self::Lines { header, separator } => text_lines(rows, header.take().as_deref(), separator)?,
        })
    }
}
