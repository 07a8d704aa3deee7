//! Prints the output of a job, or says what was written.

use arrow::array::{AsArray, RecordBatch};
use arrow::datatypes::Int64Type;
use serde::Serialize;
use shoal_cli::failure::Failure;
use shoal_cli::{stdout, units};
use shoal_gateway::view::{JobView, RunReport};
use shoal_types::Error;

/// The objects or files that were written.
#[derive(Debug, Default)]
pub(super) struct Output {
    objects: Vec<Written>,
    has_printed: bool,
}

#[derive(Debug, Serialize)]
struct Written {
    name: String,
    bytes: i64,
}

/// What `--json` prints.
#[derive(Debug, Serialize)]
struct OutputJson<'a> {
    output: &'a str,
    bytes: i64,
    objects: &'a [Written],
    job: &'a JobView,
    report: &'a RunReport,
}

impl Output {
    /// Takes rows of the answer: what was written if `is_written`, or else what is to be printed.
    pub(super) fn take(&mut self, rows: &RecordBatch, is_written: bool) -> Result<(), Failure> {
        let strange = || Failure::from(Error::BadFrame { what: "an answer with other columns than it has".into() });
        let (Some(names), true) = (rows.column(0).as_string_opt::<i32>(), rows.num_columns() == 2) else {
            return Err(strange());
        };
        if !is_written {
            let data = rows.column(1).as_binary_opt::<i32>().ok_or_else(strange)?;
            self.has_printed |= rows.num_rows() > 0;
            return data.iter().flatten().try_for_each(stdout::bytes);
        }
        let bytes = rows.column(1).as_primitive_opt::<Int64Type>().ok_or_else(strange)?;
        let written =
            (0..rows.num_rows()).map(|at| Written { name: names.value(at).to_owned(), bytes: bytes.value(at) });
        self.objects.extend(written);
        Ok(())
    }

    /// Whether some output was printed, which cannot be taken back.
    pub(super) fn has_printed(&self) -> bool {
        self.has_printed
    }

    /// Says what was written.
    pub(super) fn tell(&self, folder: &str, job: &JobView, report: &RunReport, is_json: bool) -> Result<(), Failure> {
        let bytes = self.objects.iter().map(|object| object.bytes).sum::<i64>();
        if is_json {
            return stdout::json(&OutputJson { output: folder, bytes, objects: &self.objects, job, report });
        }
        let count = units::counted(self.objects.len() as u64, "file", "files");
        eprintln!("{count}, {} in {folder}", units::bytes(bytes.unsigned_abs()));
        Ok(())
    }
}
