//! Hands rows to the writer of their format.

use std::io::{IsTerminal, Write};

use arrow::array::{ArrayRef, AsArray, RecordBatch};
use arrow::datatypes::{DataType, Float32Type, Float64Type, SchemaRef};
use arrow::error::ArrowError;
use parquet::arrow::ArrowWriter;
use parquet::errors::ParquetError;
use parquet::file::properties::WriterProperties;
use shoal_formats::write::{CsvStyle, TypeSet, conform, json_lines, plain_schema, unique_names};

use super::arrow_stream::ArrowStream;
use super::output::Output;
use super::table::Table;
use super::xlsx::XlsxWriter;
use super::{RowFormat, WriteOptions, markdown};
use crate::terminal::escape_controls;

const NOT_FINITE: &str = "NaN and infinite numbers are null, as JSON has none; CSV and Parquet have";

/// The writer of one format, with its schema.
pub(super) struct Writer {
    /// The columns, with the names and types that are written.
    schema: SchemaRef,
    to: FormatWriter,
}

enum FormatWriter {
    Table(Table, Output),
    Markdown(Output),
    Csv { style: CsvStyle, is_shown: bool, out: Output },
    Json { has_non_finite: bool, out: Output },
    ArrowStream(Box<ArrowStream>),
    ArrowFile(Box<arrow::ipc::writer::FileWriter<Output>>),
    Parquet(Box<ArrowWriter<Output>>),
    Xlsx(Box<XlsxWriter>, Output),
}

impl Writer {
    /// Writes the header. An answer without rows has one too.
    pub(super) fn begin(
        format: RowFormat,
        options: &WriteOptions,
        schema: &SchemaRef,
        is_file: bool,
        mut out: Output,
    ) -> Result<Self, ArrowError> {
        let types = match format {
            RowFormat::Arrow => TypeSet::Arrow,
            RowFormat::Parquet => TypeSet::Parquet,
            _ => TypeSet::Text,
        };
        let schema = plain_schema(schema, types);
        // Tables, CSV and sheets allow duplicate column names. The other formats would lose a column.
        let schema = match format {
            RowFormat::Table | RowFormat::Markdown | RowFormat::Csv | RowFormat::Tsv | RowFormat::Xlsx => schema,
            RowFormat::Json | RowFormat::Arrow | RowFormat::Parquet => unique_names(&schema),
        };
        let to = match format {
            RowFormat::Table => {
                let terminal = console::Term::stdout().size_checked().filter(|_| !is_file);
                let terminal = terminal.map(|(_, columns)| usize::from(columns)).filter(|columns| *columns > 0);
                FormatWriter::Table(Table::new(SchemaRef::clone(&schema), is_file, terminal), out)
            }
            RowFormat::Markdown => {
                markdown::header(&schema, &mut out)?;
                FormatWriter::Markdown(out)
            }
            RowFormat::Csv | RowFormat::Tsv => {
                let is_shown = !is_file && std::io::stdout().is_terminal();
                let style = options.csv_style(format.separator());
                if !options.omits_header {
                    write_lines(&style.header(&schema), is_shown, &mut out)?;
                }
                FormatWriter::Csv { style, is_shown, out }
            }
            RowFormat::Json => FormatWriter::Json { has_non_finite: false, out },
            RowFormat::Arrow if is_file => {
                FormatWriter::ArrowFile(Box::new(arrow::ipc::writer::FileWriter::try_new(out, &schema)?))
            }
            RowFormat::Arrow => FormatWriter::ArrowStream(Box::new(ArrowStream::begin(out, &schema)?)),
            RowFormat::Parquet => {
                let codec = options.parquet_codec().map_err(|error| ArrowError::ExternalError(error.into()))?;
                let codec = codec.unwrap_or("zstd(1)").parse().map_err(from_parquet)?;
                let properties = WriterProperties::builder().set_compression(codec);
                let writer = ArrowWriter::try_new(out, SchemaRef::clone(&schema), Some(properties.build()));
                FormatWriter::Parquet(Box::new(writer.map_err(from_parquet)?))
            }
            RowFormat::Xlsx => FormatWriter::Xlsx(Box::new(XlsxWriter::begin(&schema, options)?), out),
        };
        Ok(Self { schema, to })
    }

    /// Whether nothing is written before the end.
    pub(super) fn is_buffered(&self) -> bool {
        matches!(self.to, FormatWriter::Table(..) | FormatWriter::Xlsx(..))
    }

    pub(super) fn write(&mut self, batch: &RecordBatch) -> Result<(), ArrowError> {
        let batch = conform(batch, &self.schema)?;
        match &mut self.to {
            FormatWriter::Table(table, _) => table.push(&batch),
            FormatWriter::Markdown(out) => markdown::rows(&batch, out),
            FormatWriter::Csv { style, is_shown, out } => write_lines(&style.rows(&batch)?, *is_shown, out),
            FormatWriter::Json { has_non_finite, out } => {
                *has_non_finite |= batch.columns().iter().any(is_not_finite);
                Ok(out.write_all(&json_lines(&batch)?)?)
            }
            FormatWriter::ArrowStream(writer) => writer.write(&batch),
            FormatWriter::ArrowFile(writer) => writer.write(&batch),
            FormatWriter::Parquet(writer) => writer.write(&batch).map_err(from_parquet),
            FormatWriter::Xlsx(sheet, _) => sheet.rows(&batch),
        }
    }

    /// Finishes the format. Returns the output, and a note for the user if anything was omitted or changed.
    pub(super) fn finish(self) -> Result<(Output, Option<String>), ArrowError> {
        Ok(match self.to {
            FormatWriter::Table(table, mut out) => {
                let note = table.print(&mut out)?;
                (out, note)
            }
            FormatWriter::Markdown(out) | FormatWriter::Csv { out, .. } => (out, None),
            FormatWriter::Json { has_non_finite, out } => (out, has_non_finite.then(|| NOT_FINITE.into())),
            FormatWriter::ArrowStream(writer) => (writer.finish()?, None),
            FormatWriter::ArrowFile(mut writer) => {
                writer.finish()?;
                (writer.into_inner()?, None)
            }
            FormatWriter::Parquet(writer) => (writer.into_inner().map_err(from_parquet)?, None),
            FormatWriter::Xlsx(sheet, mut out) => {
                sheet.finish(&mut out)?;
                (out, None)
            }
        })
    }
}

/// Lines that a terminal shows must not have control characters.
fn write_lines(lines: &str, is_shown: bool, out: &mut Output) -> Result<(), ArrowError> {
    let lines = if is_shown { escape_controls(lines, &['\n', '\t']) } else { lines.into() };
    Ok(out.write_all(lines.as_bytes())?)
}

fn is_not_finite(column: &ArrayRef) -> bool {
    match column.data_type() {
        DataType::Float64 => column.as_primitive::<Float64Type>().iter().flatten().any(|value| !value.is_finite()),
        DataType::Float32 => column.as_primitive::<Float32Type>().iter().flatten().any(|value| !value.is_finite()),
        _ => false,
    }
}

fn from_parquet(error: ParquetError) -> ArrowError {
    match error {
        ParquetError::External(error) => ArrowError::ExternalError(error),
        error => ArrowError::ParquetError(error.to_string()),
    }
}
