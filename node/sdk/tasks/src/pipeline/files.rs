//! The sources that read objects: lines, CSV, JSON and whole files.
//!
//! ```text
//!   planner   objects ─▶ splits (byte ranges) ─▶ tasks
//!   task      split ─▶ record boundaries ─▶ decompression ─▶ UTF-8 ─▶ records ─▶ serde
//! ```
//!
//! See `docs/design/sources-and-sinks.md`.

mod boundary;
mod compression;
mod csv;
mod input_file;
mod json;
mod lines;
mod options;
pub(super) mod shape;
mod splits;
#[cfg(test)]
mod tests;
mod text;

use std::rc::Rc;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use shoal_types::{Result, wire};

pub(crate) use self::compression::{decompress_whole, is_compressed};
pub(super) use self::csv::{CsvRows, QUERY_NULL};
pub use self::input_file::InputFile;
use self::input_file::ReadChunk;
use self::json::JsonRows;
use self::lines::Lines;
pub use self::options::{CsvOptions, TextOptions};
use self::splits::Split;
pub(super) use self::splits::plan_files;
use super::context::TaskContext;
use super::source::{PlanContext, SourcePart, SourceSpec};
use crate::{Dataset, ObjectNames, Sources};

/// The objects of a source, and how they are read.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct FileSource {
    names: Vec<String>,
    format: RowFormat,
    /// Whether the program gives options, which replace those that are stored with an object.
    has_options: bool,
}

/// What a row of a file is.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) enum RowFormat {
    Lines(TextOptions),
    Json(TextOptions),
    Csv(CsvOptions),
    WholeFile,
}

impl Sources {
    /// Reads the lines of text files, without their `\n` or `\r\n`.
    ///
    /// Compression and the encoding are detected. As in SQL, invalid bytes become U+FFFD.
    pub fn lines(&self, names: impl ObjectNames) -> Dataset<String> {
        self.read_lines(names.into_names(), None)
    }

    /// Like [`Sources::lines`], with options.
    pub fn lines_with(&self, names: impl ObjectNames, options: TextOptions) -> Dataset<String> {
        self.read_lines(names.into_names(), Some(options))
    }

    /// Reads the rows of CSV files. A struct takes columns by name, and a tuple by position.
    ///
    /// Each file has its own delimiter, column order, encoding and compression, which are detected. A row that does not
    /// fit `T` fails the job, with its file, line and column.
    pub fn csv<T: DeserializeOwned + 'static>(&self, names: impl ObjectNames) -> Dataset<T> {
        self.read_csv(names.into_names(), None)
    }

    /// Like [`Sources::csv`], with options.
    pub fn csv_with<T: DeserializeOwned + 'static>(&self, names: impl ObjectNames, options: CsvOptions) -> Dataset<T> {
        self.read_csv(names.into_names(), Some(options))
    }

    /// Reads JSON lines, values that span lines, or the objects of one array.
    ///
    /// Compression and the encoding are detected. A value that does not fit `T` fails the job, with its file and line.
    pub fn json<T: DeserializeOwned + 'static>(&self, names: impl ObjectNames) -> Dataset<T> {
        self.read_json(names.into_names(), None)
    }

    /// Like [`Sources::json`], with options.
    pub fn json_with<T: DeserializeOwned + 'static>(
        &self,
        names: impl ObjectNames,
        options: TextOptions,
    ) -> Dataset<T> {
        self.read_json(names.into_names(), Some(options))
    }

    /// Gives each object as one [`InputFile`], whose bytes are fetched as they are read.
    pub fn files(&self, names: impl ObjectNames) -> Dataset<InputFile> {
        let source = FileSource { names: names.into_names(), format: RowFormat::WholeFile, has_options: true };
        self.dataset("files", SourceSpec::Files(source), |task| {
            read_splits(task, |split, read| Ok(std::iter::once(Ok(split.open(read)))))
        })
    }

    fn read_lines(&self, names: Vec<String>, options: Option<TextOptions>) -> Dataset<String> {
        let has_options = options.is_some();
        let options = options.unwrap_or_default();
        let source = FileSource { names, format: RowFormat::Lines(options.clone()), has_options };
        self.dataset("lines", SourceSpec::Files(source), move |task| {
            let options = options.clone();
            read_splits(task, move |split, read| Lines::open(split, read, &options))
        })
    }

    fn read_csv<T: DeserializeOwned + 'static>(&self, names: Vec<String>, options: Option<CsvOptions>) -> Dataset<T> {
        let has_options = options.is_some();
        let options = options.unwrap_or_default();
        let source = FileSource { names, format: RowFormat::Csv(options.clone()), has_options };
        self.dataset("csv", SourceSpec::Files(source), move |task| {
            let options = options.clone();
            read_splits(task, move |split, read| CsvRows::open(split, read, &options))
        })
    }

    fn read_json<T: DeserializeOwned + 'static>(&self, names: Vec<String>, options: Option<TextOptions>) -> Dataset<T> {
        let has_options = options.is_some();
        let options = options.unwrap_or_default();
        let source = FileSource { names, format: RowFormat::Json(options.clone()), has_options };
        self.dataset("json", SourceSpec::Files(source), move |task| {
            let options = options.clone();
            read_splits(task, move |split, read| JsonRows::open(split, read, &options))
        })
    }
}

impl FileSource {
    pub(crate) async fn plan(&self, context: &PlanContext, partitions: Option<u32>) -> Result<Vec<SourcePart>> {
        let files = crate::plan::resolve(self.names.clone(), &context.planning).await?;
        if !self.has_options {
            files.iter().try_for_each(options::refuse_stored_options)?;
        }
        plan_files(files, &self.format, context, partitions).await
    }
}

/// Returns the rows of a task's splits, opening one at a time. Nothing follows an error.
pub(super) fn read_splits<T, I, F>(
    task: &Rc<TaskContext>,
    open: F,
) -> Result<impl Iterator<Item = Result<T>> + use<T, I, F>>
where
    I: Iterator<Item = Result<T>>,
    F: Fn(&Split, &ReadChunk) -> Result<I>,
{
    let mut splits = wire::decode::<Vec<Split>>(&task.part)?.into_iter();
    let read = chunk_reader(task.clone());
    let task = task.clone();
    let mut rows: Option<I> = None;
    Ok(std::iter::from_fn(move || {
        let error = loop {
            match rows.as_mut().and_then(Iterator::next) {
                Some(Ok(row)) => return Some(Ok(row)),
                Some(Err(error)) => break error,
                None => rows = None,
            }
            let split = splits.next()?;
            task.set_place(format!("on '{}'", split.file.name));
            match open(&split, &read) {
                Ok(opened) => rows = Some(opened),
                Err(error) => break error,
            }
        };
        rows = None;
        splits = Default::default();
        Some(Err(error))
    }))
}

/// A failed read fails the task with its typed error, so it is retried even if the user's code swallows that.
fn chunk_reader(task: Rc<TaskContext>) -> ReadChunk {
    Rc::new(move |chunk, range| task.read_chunk(chunk, range).inspect_err(|error| task.fail(error.clone())))
}
