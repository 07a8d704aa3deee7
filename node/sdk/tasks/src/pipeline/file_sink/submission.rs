//! The options of a submission that choose a file sink.

use shoal_types::Error;

use super::{FileSink, RowFormat};
use crate::Submission;
use crate::pipeline::destination::Destination;
use crate::request::JobInput;

impl<T> Submission<T> {
    /// Stores a pipeline's rows in an empty folder as CSV, all of them or none. The job gives the objects' names.
    ///
    /// The columns are a struct's fields, `key` and `value` for a pair, `column_1`, `column_2`, … for another tuple, and
    /// `value` for anything else. `None` is an empty field, and a nested value is JSON.
    pub fn store_csv(self, folder: &str) -> Submission<String> {
        self.store_in(folder).with_format(Some(RowFormat::Csv), "csv")
    }

    /// Like [`Submission::store_csv`], and replaces all that is in the folder.
    pub fn overwrite_csv(self, folder: &str) -> Submission<String> {
        self.overwrite(folder).with_format(Some(RowFormat::Csv), "csv")
    }

    fn with_format(mut self, format: Option<RowFormat>, ending: &str) -> Self {
        self.request = self.request.and_then(|mut request| {
            let (JobInput::Pipeline(input), Some(output)) = (&mut request.input, &mut request.head.output) else {
                let what = "only a pipeline stores CSV, lines or named files";
                return Err(Error::invalid(what, "store JSON lines with store_in, or write the task as a Pipeline"));
            };
            output.ending = ending.into();
            input.destination = Destination::Files(FileSink { output: output.clone(), format });
            Ok(request)
        });
        self
    }
}

impl Submission<String> {
    /// Stores a pipeline's strings in an empty folder as lines, all of them or none. The job gives the objects' names.
    ///
    /// A string that contains `\n` fails the job, since it would be read back as several rows.
    pub fn store_lines(self, folder: &str) -> Self {
        self.without_destination().store_in(folder).with_format(Some(RowFormat::Lines), "txt")
    }

    /// Like [`Submission::store_lines`], and replaces all that is in the folder.
    pub fn overwrite_lines(self, folder: &str) -> Self {
        self.without_destination().overwrite(folder).with_format(Some(RowFormat::Lines), "txt")
    }

    /// A stored job gives strings too, whatever its rows are.
    fn without_destination(mut self) -> Self {
        if self.request.as_ref().is_ok_and(|request| request.head.output.is_some()) {
            self.request = Err(Error::invalid("the job is stored twice", "give it one destination"));
        }
        self
    }
}

impl Submission<(String, Vec<u8>)> {
    /// Stores each row of a pipeline as a file in an empty folder, all of them or none. The job gives the objects' names.
    ///
    /// A row is a path below the folder, and the content. Two rows with the same path fail the job.
    pub fn store_files(self, folder: &str) -> Submission<String> {
        self.store_in(folder).with_format(None, "")
    }

    /// Like [`Submission::store_files`], and replaces all that is in the folder.
    pub fn overwrite_files(self, folder: &str) -> Submission<String> {
        self.overwrite(folder).with_format(None, "")
    }
}
