//! Writes a query's rows in the requested format, to stdout or to a file.
//!
//! A file appears only once it is complete.

mod cells;
mod column_widths;
mod csv;
mod json;
mod markdown;
mod output;
mod output_format;
mod progress;
mod table;
mod unique_names;

use std::io::Write;
use std::path::PathBuf;

use arrow::array::RecordBatch;
use arrow::datatypes::{DataType, SchemaRef};
use arrow::error::ArrowError;
use parquet::arrow::ArrowWriter;
use parquet::basic::{Compression, ZstdLevel};
use parquet::errors::ParquetError;
use parquet::file::properties::WriterProperties;

use self::csv::CsvWriter;
use self::json::JsonWriter;
use self::output::Output;
use self::table::Table;
use crate::failure::Failure;
use crate::stdout;

pub use output_format::{OutputFormat, RowFormat};
pub use progress::Progress;

/// Receives the rows of an answer, batch by batch, and writes them out.
pub struct Sink {
    shape: OutputFormat,
    file: Option<PathBuf>,
    writer: Option<Writer>,
}

/// The writer of one format, with its schema.
struct Writer {
    /// The columns, under the names that are written.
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
}

impl Writer {
    /// Writes the header. An answer without rows has one too.
    fn begin(format: RowFormat, schema: &SchemaRef, is_file: bool, mut out: Output) -> Result<Self, ArrowError> {
        // Tables and CSV allow duplicate column names. The other formats would lose a column.
        let schema = match format {
            RowFormat::Table | RowFormat::Markdown | RowFormat::Csv | RowFormat::Tsv => SchemaRef::clone(schema),
            RowFormat::Json | RowFormat::Arrow | RowFormat::Parquet => unique_names::unique_names(schema),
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
                let mut separated = CsvWriter::new(if format == RowFormat::Csv { ',' } else { '\t' });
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
                let properties = WriterProperties::builder().set_compression(Compression::ZSTD(ZstdLevel::default()));
                let writer = ArrowWriter::try_new(out, SchemaRef::clone(&schema), Some(properties.build()));
                FormatWriter::Parquet(Box::new(writer.map_err(from_parquet)?))
            }
        };
        Ok(Self { schema, to })
    }

    fn write(&mut self, batch: &RecordBatch) -> Result<(), ArrowError> {
        let batch = unique_names::rename_columns(batch, &self.schema)?;
        match &mut self.to {
            FormatWriter::Table(table, _) => table.push(&batch),
            FormatWriter::Markdown(out) => markdown::rows(&batch, out),
            FormatWriter::Csv(separated, out) => separated.rows(&batch, out),
            FormatWriter::Json(objects, out) => objects.rows(&batch, out),
            FormatWriter::ArrowStream(writer) => writer.write(&batch),
            FormatWriter::ArrowFile(writer) => writer.write(&batch),
            FormatWriter::Parquet(writer) => writer.write(&batch).map_err(from_parquet),
        }
    }

    /// Finishes the format. Returns the output, and a note for the user if anything was omitted or changed.
    fn finish(self) -> Result<(Output, Option<String>), ArrowError> {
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
        })
    }
}

impl Sink {
    /// Creates a sink for `file`, or for stdout if there is none. Opens nothing yet.
    pub fn new(shape: OutputFormat, file: Option<PathBuf>) -> Self {
        Self { shape, file, writer: None }
    }

    /// Opens the output and writes the header. Call it once, before any rows.
    pub fn begin(&mut self, schema: &SchemaRef) -> Result<(), Failure> {
        if self.shape.format == RowFormat::Parquet
            && let Some(field) = schema.fields().iter().find(|field| has_interval(field.data_type()))
        {
            let name = field.name();
            return Err(Failure::request(
                format!("column '{name}' is an INTERVAL, which is not written to Parquet"),
                format!("make it a text: CAST(\"{name}\" AS VARCHAR) AS \"{name}\"; or write CSV, JSON or Arrow"),
            ));
        }
        let out = Output::open(self.file.as_deref(), self.shape.compression)?;
        let writer = Writer::begin(self.shape.format, schema, self.file.is_some(), out);
        self.writer = Some(writer.map_err(|error| self.failure(error))?);
        Ok(())
    }

    /// Writes a batch of rows.
    pub fn write(&mut self, batch: &RecordBatch) -> Result<(), Failure> {
        let Some(writer) = &mut self.writer else {
            return Err(Failure::request("rows came before their columns", ""));
        };
        writer.write(batch).map_err(|error| self.failure(error))
    }

    /// Finishes the output. A file gets its final name here.
    pub fn finish(mut self) -> Result<(), Failure> {
        let Some(writer) = self.writer.take() else { return Ok(()) };
        let closed = writer.finish().and_then(|(mut out, note)| {
            out.flush()?;
            out.close()?;
            Ok(note)
        });
        if let Some(note) = closed.map_err(|error| self.failure(error))? {
            eprintln!("{note}");
        }
        Ok(())
    }

    /// Discards the rows so far if that is possible, and returns whether it was.
    ///
    /// An unfinished file and a table not yet drawn can be discarded. Rows sent to a pipe cannot.
    pub fn restart(&mut self) -> bool {
        let is_undone =
            self.file.is_some() || matches!(&self.writer, None | Some(Writer { to: FormatWriter::Table(..), .. }));
        if is_undone {
            self.writer = None;
        }
        is_undone
    }

    fn failure(&self, error: ArrowError) -> Failure {
        match (io_error(error), &self.file) {
            (Ok(error), Some(file)) => Failure::file("write", file, &error),
            (Ok(error), None) => stdout::failure(error),
            (Err(ArrowError::MemoryError(what)), _) => Failure::request(what, "write them to a .csv or .parquet file"),
            (Err(error), _) => Failure::request(
                format!("the answer cannot be written in this format: {error}"),
                "choose another --format, or cast the column in the query",
            ),
        }
    }
}

fn has_interval(data_type: &DataType) -> bool {
    match data_type {
        DataType::Interval(_) => true,
        DataType::List(item)
        | DataType::LargeList(item)
        | DataType::FixedSizeList(item, _)
        | DataType::Map(item, _) => has_interval(item.data_type()),
        DataType::Struct(fields) => fields.iter().any(|field| has_interval(field.data_type())),
        _ => false,
    }
}

/// Extracts the underlying I/O error, if there is one.
fn io_error(error: ArrowError) -> Result<std::io::Error, ArrowError> {
    match error {
        ArrowError::IoError(_, error) => Ok(error),
        ArrowError::ExternalError(error) => match error.downcast::<std::io::Error>() {
            Ok(error) => Ok(*error),
            Err(error) => Err(ArrowError::ExternalError(error)),
        },
        error => Err(error),
    }
}

fn from_parquet(error: ParquetError) -> ArrowError {
    match error {
        ParquetError::External(error) => ArrowError::ExternalError(error),
        error => ArrowError::ParquetError(error.to_string()),
    }
}

#[cfg(test)]
mod tests;
