//! Prints the output of a job, or says what was written.

use arrow::array::{AsArray, RecordBatch};
use arrow::datatypes::{DataType, Int64Type, SchemaRef};
use serde::Serialize;
use shoal_cli::failure::Failure;
use shoal_cli::{stdout, units};
use shoal_gateway::view::{JobView, RunReport};
use shoal_types::Error;

use super::left_files::LeftFiles;
use crate::commands::sql::source::Receiver;

/// The objects or files that were written.
#[derive(Debug, Default)]
pub(super) struct Output {
    objects: Vec<WrittenFile>,
    /// Whether the answer lists what was written, and is not the output itself.
    is_written: bool,
    has_printed: bool,
    left_files: LeftFiles,
}

#[derive(Debug, Serialize)]
struct WrittenFile {
    name: String,
    bytes: i64,
}

/// What `--json` prints.
#[derive(Debug, Serialize)]
struct OutputJson<'a> {
    output: &'a str,
    bytes: i64,
    objects: &'a [WrittenFile],
    job: &'a JobView,
    report: &'a RunReport,
}

impl Receiver for Output {
    fn begin(&mut self, schema: &SchemaRef) -> Result<(), Failure> {
        self.is_written = schema.fields().last().is_some_and(|field| field.data_type() == &DataType::Int64);
        Ok(())
    }

    fn write(&mut self, rows: &RecordBatch) -> Result<(), Failure> {
        let strange = || Failure::from(Error::BadFrame { what: "an answer with other columns than it has".into() });
        let (Some(names), true) = (rows.column(0).as_string_opt::<i32>(), rows.num_columns() == 2) else {
            return Err(strange());
        };
        if !self.is_written {
            let data = rows.column(1).as_binary_opt::<i32>().ok_or_else(strange)?;
            self.has_printed |= rows.num_rows() > 0;
            for (name, piece) in names.iter().flatten().zip(data.iter().flatten()) {
                if !self.left_files.receive(name, piece)? {
                    stdout::bytes(piece)?;
                }
            }
            return Ok(());
        }
        let bytes = rows.column(1).as_primitive_opt::<Int64Type>().ok_or_else(strange)?;
        let written =
            (0..rows.num_rows()).map(|at| WrittenFile { name: names.value(at).to_owned(), bytes: bytes.value(at) });
        self.objects.extend(written);
        Ok(())
    }

    fn restart(&mut self) -> bool {
        self.objects.clear();
        !self.has_printed
    }
}

impl Output {
    /// Saves the files that the processes of `command` have left.
    pub(super) fn save_left_files(&mut self, command: &str) -> Result<(), Failure> {
        std::mem::take(&mut self.left_files).save(command)
    }

    /// The folder that holds all that was written; `None` if the output was printed.
    pub(super) fn folder(&self) -> Option<&str> {
        let first = self.objects.first().map_or("", |object| object.name.as_str());
        let mut folders = first.rmatch_indices('/').map(|(at, _)| &first[..=at]);
        let holds_all = |folder: &&str| self.objects.iter().all(|object| object.name.starts_with(*folder));
        self.is_written.then(|| folders.find(holds_all).unwrap_or_default())
    }

    /// Says what was written.
    pub(super) fn tell(&self, folder: &str, job: &JobView, report: &RunReport, is_json: bool) -> Result<(), Failure> {
        let bytes = self.objects.iter().map(|object| object.bytes).sum::<i64>();
        if is_json {
            return stdout::json(&OutputJson { output: folder, bytes, objects: &self.objects, job, report });
        }
        let count = units::counted(self.objects.len() as u64, "file", "files");
        let place = if folder.is_empty() { String::new() } else { format!(" in {folder}") };
        eprintln!("{count}, {}{place}", units::bytes(bytes.unsigned_abs()));
        Ok(())
    }
}
