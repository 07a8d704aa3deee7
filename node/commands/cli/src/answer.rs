//! Writes a query's rows in the requested format, to stdout or to a file.
//!
//! A file appears only once it is complete.

mod arrow_stream;
mod column_widths;
mod markdown;
mod output;
mod output_format;
mod partitions;
mod progress;
mod table;
mod writer;
mod xlsx;

use std::io::Write;
use std::path::PathBuf;

use arrow::array::RecordBatch;
use arrow::datatypes::SchemaRef;
use arrow::error::ArrowError;

use self::output::Output;
use self::partitions::PartitionWriter;
use self::writer::Writer;
use crate::failure::Failure;
use crate::guarded::check_local_writes;
use crate::stdout;

pub use output_format::{OutputFormat, RowFormat};
pub use progress::Progress;
pub use shoal_formats::write::{CopyTarget, WriteOptions};

/// Receives the rows of an answer, batch by batch, and writes them out.
pub struct Sink {
    shape: OutputFormat,
    file: Option<PathBuf>,
    options: WriteOptions,
    writer: Option<Writer>,
    /// Takes the rows in the place of `writer`, if they go to a folder of partitions.
    partitions: Option<PartitionWriter>,
}

impl Sink {
    /// Creates a sink for `file`, or for stdout if there is none. Opens nothing yet.
    pub fn new(shape: OutputFormat, file: Option<PathBuf>) -> Self {
        Self { shape, file, options: WriteOptions::default(), writer: None, partitions: None }
    }

    /// Sets how the format is written.
    pub fn with_options(self, options: WriteOptions) -> Self {
        Self { options, ..self }
    }

    /// Opens the output and writes the header. Call it once, before any rows.
    pub fn begin(&mut self, schema: &SchemaRef) -> Result<(), Failure> {
        if self.shape.format == RowFormat::Parquet {
            shoal_formats::write::check_parquet_types(schema)?;
        }
        if let Some(folder) = self.file.as_deref().filter(|_| !self.options.partition_by.is_empty()) {
            self.partitions = Some(PartitionWriter::begin(folder, schema, self.shape, &self.options)?);
            return Ok(());
        }
        check_local_writes(&self.file)?;
        let out = Output::open(self.file.as_deref(), self.shape.compression)?;
        let writer = Writer::begin(self.shape.format, &self.options, schema, self.file.is_some(), out);
        self.writer = Some(writer.map_err(|error| self.failure(error))?);
        Ok(())
    }

    /// Writes a batch of rows.
    pub fn write(&mut self, batch: &RecordBatch) -> Result<(), Failure> {
        if let Some(partitions) = &mut self.partitions {
            return partitions.write(batch);
        }
        let Some(writer) = &mut self.writer else {
            return Err(Failure::request("rows came before their columns", ""));
        };
        writer.write(batch).map_err(|error| self.failure(error))
    }

    /// Finishes the output. A file gets its final name here.
    pub fn finish(mut self) -> Result<(), Failure> {
        if let Some(partitions) = self.partitions.take() {
            return partitions.finish();
        }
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
        let is_undone = self.file.is_some() || self.writer.as_ref().is_none_or(Writer::is_buffered);
        if is_undone {
            (self.writer, self.partitions) = (None, None);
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

#[cfg(test)]
mod copy_tests;
#[cfg(test)]
mod tests;
