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

use std::cell::RefCell;
use std::rc::Rc;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use shoal_types::{Error, Result, wire};

pub(crate) use self::compression::{decompress_whole, is_compressed};
use self::csv::CsvRows;
pub use self::input_file::InputFile;
use self::input_file::{FileChunks, ReadChunk};
use self::json::JsonRows;
use self::lines::Lines;
pub use self::options::{CsvOptions, TextOptions};
use self::splits::{Split, plan_files};
use self::text::Divert;
use super::context::{OpenFile, TaskContext};
use super::diverted::BadRecord;
use super::source::{PlanContext, SourcePart, SourceSpec};
use crate::{Dataset, ObjectNames, Sources};

/// The objects of a source, and how they are read.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct FileSource {
    names: Vec<String>,
    format: RowFormat,
    /// Whether the program gives options, which replace those that are stored with an object.
    has_options: bool,
    allows_empty: bool,
}

/// What a row of a file is.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) enum RowFormat {
    Lines(TextOptions),
    Json(TextOptions),
    Csv(CsvOptions),
    WholeFile,
}

/// The rows of one split.
trait FileRows: Iterator + 'static {
    /// The line of the latest row, and the byte from which lines are counted.
    fn last_line(&self) -> Option<(usize, u64)> {
        None
    }
}

impl FileRows for std::iter::Once<Result<InputFile>> {}

impl Sources {
    /// Reads the lines of text files, without their `\n` or `\r\n`.
    ///
    /// Compression and the encoding are detected. As in SQL, invalid bytes become U+FFFD.
    #[track_caller]
    pub fn lines(&self, names: impl ObjectNames) -> Dataset<String> {
        self.read_lines(names.into_names(), None)
    }

    /// Like [`Sources::lines`], with options.
    #[track_caller]
    pub fn lines_with(&self, names: impl ObjectNames, options: TextOptions) -> Dataset<String> {
        self.read_lines(names.into_names(), Some(options))
    }

    /// Reads the rows of CSV files. A struct takes columns by name, and a tuple by position.
    ///
    /// Each file has its own delimiter, column order, encoding and compression, which are detected. A row that does not
    /// fit `T` fails the job, with its file, line and column.
    #[track_caller]
    pub fn csv<T: DeserializeOwned + 'static>(&self, names: impl ObjectNames) -> Dataset<T> {
        self.read_csv(names.into_names(), None)
    }

    /// Like [`Sources::csv`], with options.
    #[track_caller]
    pub fn csv_with<T: DeserializeOwned + 'static>(&self, names: impl ObjectNames, options: CsvOptions) -> Dataset<T> {
        self.read_csv(names.into_names(), Some(options))
    }

    /// Reads JSON lines, values that span lines, or the objects of one array.
    ///
    /// Compression and the encoding are detected. A value that does not fit `T` fails the job, with its file and line.
    #[track_caller]
    pub fn json<T: DeserializeOwned + 'static>(&self, names: impl ObjectNames) -> Dataset<T> {
        self.read_json(names.into_names(), None)
    }

    /// Like [`Sources::json`], with options.
    #[track_caller]
    pub fn json_with<T: DeserializeOwned + 'static>(
        &self,
        names: impl ObjectNames,
        options: TextOptions,
    ) -> Dataset<T> {
        self.read_json(names.into_names(), Some(options))
    }

    /// Gives each object as one [`InputFile`], whose bytes are fetched as they are read.
    #[track_caller]
    pub fn files(&self, names: impl ObjectNames) -> Dataset<InputFile> {
        self.read_files("files", names.into_names(), RowFormat::WholeFile, true, |split, read| {
            Ok(std::iter::once(Ok(split.open(read))))
        })
    }

    #[track_caller]
    fn read_lines(&self, names: Vec<String>, given: Option<TextOptions>) -> Dataset<String> {
        let options = given.clone().unwrap_or_default();
        let format = RowFormat::Lines(options.clone());
        self.read_files("lines", names, format, given.is_some(), move |split, read| Lines::open(split, read, &options))
    }

    #[track_caller]
    fn read_csv<T: DeserializeOwned + 'static>(&self, names: Vec<String>, given: Option<CsvOptions>) -> Dataset<T> {
        let options = given.clone().unwrap_or_default();
        let format = RowFormat::Csv(options.clone());
        self.read_files("csv", names, format, given.is_some(), move |split, read| CsvRows::open(split, read, &options))
    }

    #[track_caller]
    fn read_json<T: DeserializeOwned + 'static>(&self, names: Vec<String>, given: Option<TextOptions>) -> Dataset<T> {
        let options = given.clone().unwrap_or_default();
        let format = RowFormat::Json(options.clone());
        self.read_files("json", names, format, given.is_some(), move |split, read| {
            JsonRows::open(split, read, &options)
        })
    }

    #[track_caller]
    fn read_files<T: 'static, I: FileRows<Item = Result<T>>>(
        &self,
        title: &'static str,
        names: Vec<String>,
        format: RowFormat,
        has_options: bool,
        open: impl Fn(&Split, &ReadChunk) -> Result<I> + Clone + Send + Sync + 'static,
    ) -> Dataset<T> {
        let source = FileSource { names, format, has_options, allows_empty: self.allows_empty };
        let folder = self.diverts_to.clone();
        self.dataset(title, SourceSpec::Files(source), move |task| read_splits(task, folder.clone(), open.clone()))
            .diverting_to(self.diverts_to.as_ref())
    }
}

impl FileSource {
    pub(crate) async fn plan(&self, context: &PlanContext, partitions: Option<u32>) -> Result<Vec<SourcePart>> {
        let files = crate::plan::resolve(self.names.clone(), self.allows_empty, &context.planning).await?;
        if !self.has_options {
            files.iter().try_for_each(options::refuse_stored_options)?;
        }
        plan_files(files, &self.format, context, partitions).await
    }
}

/// Returns the rows of a task's splits, opening one at a time. Nothing follows an error.
fn read_splits<T, I, F>(
    task: &Rc<TaskContext>,
    diverts_to: Option<String>,
    open: F,
) -> Result<impl Iterator<Item = Result<T>> + use<T, I, F>>
where
    I: FileRows<Item = Result<T>>,
    F: Fn(&Split, &ReadChunk) -> Result<I>,
{
    let mut splits = wire::decode::<Vec<Split>>(&task.part)?.into_iter();
    let diverting = task.clone();
    let divert =
        diverts_to.map(|folder| Rc::new(move |record: &BadRecord| diverting.divert(&folder, record)) as Divert);
    let task = task.clone();
    let mut rows: Option<Rc<RefCell<I>>> = None;
    Ok(std::iter::from_fn(move || {
        let error = loop {
            match rows.as_ref().and_then(|rows| rows.borrow_mut().next()) {
                Some(Ok(row)) => return Some(Ok(row)),
                Some(Err(error)) => break error,
                None => rows = None,
            }
            OpenFile::set(None);
            let split = Split { divert: divert.clone(), ..splits.next()? };
            task.set_place(format!("on '{}'", split.file.name));
            match open(&split, &chunk_reader(task.clone(), &split.file)) {
                Ok(opened) => {
                    let opened = rows.insert(Rc::new(RefCell::new(opened))).clone();
                    let line = Rc::new(move || opened.try_borrow().ok()?.last_line());
                    OpenFile::set(Some(OpenFile { name: split.file.name, line }));
                }
                Err(error) => break error,
            }
        };
        rows = None;
        splits = Default::default();
        Some(Err(error))
    }))
}

/// A failed read fails the task with its typed error, so it is retried even if the user's code swallows that.
fn chunk_reader(task: Rc<TaskContext>, file: &FileChunks) -> ReadChunk {
    let remote = file.remote.clone().map(|remote| (remote, file.chunks.clone()));
    Rc::new(move |chunk, range| {
        let read = match &remote {
            None => task.read_chunk(chunk, range),
            Some((remote, blocks)) => {
                let found = blocks.iter().find(|(_, block)| block.id == chunk);
                let (offset, block) = found.ok_or_else(|| Error::bug("a split lacks a block of its file"))?;
                let (start, end) = range.unwrap_or((0, block.bytes));
                task.read_remote(remote, offset + u64::from(start)..offset + u64::from(end))
            }
        };
        read.inspect_err(|error| task.fail(error.clone()))
    })
}
