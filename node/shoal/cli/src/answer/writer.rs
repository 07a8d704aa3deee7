//! Hands rows to the writer of their format.

use std::io::IsTerminal;

use arrow::array::RecordBatch;
use arrow::datatypes::SchemaRef;
use arrow::error::ArrowError;
use parquet::arrow::ArrowWriter;
use parquet::errors::ParquetError;
use parquet::file::properties::WriterProperties;

use super::csv::CsvWriter;
use super::json::JsonWriter;
use super::output::Output;
use super::plain_types::{conform, plain_schema};
use super::table::Table;
use super::xlsx::XlsxWriter;
use super::{RowFormat, WriteOptions, markdown, unique_names};

/// The writer of one format, with its schema.
pub(super) struct Writer {
    /// The columns, with the names and types that are written.
    schema: SchemaRef,
    to: FormatWriter,
}

enum FormatWriter {
    Table(Table, Output),
    Markdown(Output),
    Csv(CsvWriter, Output),
    Json(JsonWriter, Output),
    ArrowStream(Box<arrow::ipc::writer::StreamWriter<Output>>),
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
        let schema = plain_schema(schema, format);
        // Tables, CSV and sheets allow duplicate column names. The other formats would lose a column.
        let schema = match format {
            RowFormat::Table | RowFormat::Markdown | RowFormat::Csv | RowFormat::Tsv | RowFormat::Xlsx => schema,
            RowFormat::Json | RowFormat::Arrow | RowFormat::Parquet => unique_names::unique_names(&schema),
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
                let mut separated = CsvWriter::new(options.separator(format), options, is_shown);
                separated.header(&schema, &mut out)?;
                FormatWriter::Csv(separated, out)
            }
            RowFormat::Json => FormatWriter::Json(JsonWriter::default(), out),
            RowFormat::Arrow if is_file => {
                FormatWriter::ArrowFile(Box::new(arrow::ipc::writer::FileWriter::try_new(out, &schema)?))
            }
            RowFormat::Arrow => {
                FormatWriter::ArrowStream(Box::new(arrow::ipc::writer::StreamWriter::try_new(out, &schema)?))
            }
            RowFormat::Parquet => {
                let properties = WriterProperties::builder().set_compression(options.parquet_codec);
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
            FormatWriter::Csv(separated, out) => separated.rows(&batch, out),
            FormatWriter::Json(objects, out) => objects.rows(&batch, out),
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
            FormatWriter::Markdown(out) | FormatWriter::Csv(_, out) => (out, None),
            FormatWriter::Json(objects, out) => (out, objects.note()),
            FormatWriter::ArrowStream(mut writer) => {
                writer.finish()?;
                (writer.into_inner()?, None)
            }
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

fn from_parquet(error: ParquetError) -> ArrowError {
    match error {
        ParquetError::External(error) => ArrowError::ExternalError(error),
        error => ArrowError::ParquetError(error.to_string()),
    }
}
