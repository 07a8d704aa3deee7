use serde::{Deserialize, Serialize};

use super::{ProgramFile, ProgramInput, ProgramJob};
use crate::{Error, Result};

/// The options of a [`ProgramJob`] over text or files. Start from [`Default`], and set fields.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ProgramOptions {
    /// Whether each part of a split file begins with the file's header.
    pub repeats_header: bool,
    /// Whether the job goes on after a process has failed. That process adds no output, and is
    /// listed in the job's [`ProgramReport`](crate::ProgramReport).
    pub keeps_going: bool,
    /// How many more times a failed process is run.
    pub retries: u32,
    /// Whether items are skipped that have their output in the output folder.
    pub resumes: bool,
    /// A folder in the working directory of each process, whose files become output.
    pub collect: Option<String>,
    /// Whether each character of an [`Each`](ProgramInput::Each) line stands for one byte, as in
    /// Latin-1. This carries lines that are not UTF-8.
    pub has_byte_lines: bool,
}

impl ProgramOptions {
    /// The most retries that a job may ask for.
    pub const RETRIES_MAX: u32 = 100;
}

impl ProgramJob {
    /// Whether each object of the output appears as soon as its process has ended. Otherwise all
    /// appear at the end of the job.
    pub fn publishes_early(&self) -> bool {
        let adds = self.output.as_ref().is_some_and(|output| !output.overwrites);
        adds && self.reduce.is_none() && (self.options.resumes || self.options.keeps_going)
    }

    /// Checks that the job is within its bounds, and that its options fit it.
    ///
    /// # Errors
    /// [`Error::Invalid`], with the option at fault.
    pub fn check(&self) -> Result<()> {
        let refuse = |what: &str, hint: &str| Err(Error::invalid(what, hint));
        if let Some(reducers) = self.reducers.filter(|reducers| *reducers > Self::REDUCERS_MAX) {
            let most = Self::REDUCERS_MAX;
            return refuse(&format!("{reducers} reducers are too many"), &format!("ask for at most {most}"));
        }
        if self.options.retries > ProgramOptions::RETRIES_MAX {
            let (retries, most) = (self.options.retries, ProgramOptions::RETRIES_MAX);
            return refuse(&format!("{retries} retries are too many"), &format!("ask for at most {most}"));
        }
        if matches!(self.input, ProgramInput::Query(_) | ProgramInput::Batches(_))
            && self.options != ProgramOptions::default()
        {
            return refuse(
                "a program that reads Arrow takes none of: header, keep_going, retries, resume, collect",
                "leave them out",
            );
        }
        if self.options.repeats_header && !matches!(self.input, ProgramInput::Lines(_)) {
            return refuse("--header is for files that are split, and this input is not", "leave it out");
        }
        if self.output.is_none() && (self.options.resumes || self.options.collect.is_some()) {
            return refuse("--resume and --collect need a folder for the output", "name one: --output FOLDER");
        }
        if self.options.resumes && self.reduce.is_some() {
            return refuse(
                "a job that reduces cannot be resumed: each of its outputs depends on all input",
                "map with --output and --resume first, then reduce that output with --map cat",
            );
        }
        if self.options.resumes && self.output.as_ref().is_some_and(|output| output.overwrites) {
            return refuse("--resume keeps the output that is there, and --overwrite removes it", "give one of them");
        }
        let is_name = |name: &str| {
            name.starts_with(|first: char| !first.is_ascii_digit())
                && name.chars().all(|letter| letter.is_ascii_alphanumeric() || letter == '_')
        };
        if let Some((name, _)) =
            self.variables.iter().find(|(name, value)| !is_name(name) || value.iter().any(|it| it.contains('\0')))
        {
            let hint = "a name has letters, digits and underscores, and a value has no NUL";
            return refuse(&format!("the variable {name:?} cannot be passed to a shell"), hint);
        }
        if self.returns_files && self.output.is_some() {
            return refuse("files are returned only with an output that is not stored", "use collect");
        }
        match &self.options.collect {
            Some(folder) if folder != "." && !ProgramFile::fits(folder) => refuse(
                &format!("'{folder}' is not a folder in the working directory of a process"),
                "name one, as --collect results, or the directory itself: --collect .",
            ),
            Some(_) | None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ProgramOutput;

    fn stored() -> ProgramJob {
        let output = ProgramOutput { folder: "out".into(), overwrites: false, ending: "txt".into() };
        ProgramJob { output: Some(output), ..ProgramJob::new("cat", ProgramInput::Each(vec!["1".into()])) }
    }

    #[test]
    fn options_that_do_not_fit_the_job_are_refused_by_name() {
        let none = ProgramOptions::default;
        let resumes = || ProgramOptions { resumes: true, ..none() };
        let rows = ProgramJob { input: ProgramInput::Query("SELECT 1".into()), ..stored() };
        for (options, job, word) in [
            (none(), ProgramJob { reducers: Some(ProgramJob::REDUCERS_MAX + 1), ..stored() }, "reducers"),
            (ProgramOptions { retries: u32::MAX, ..none() }, stored(), "retries"),
            (ProgramOptions { keeps_going: true, ..none() }, rows, "keep_going"),
            (ProgramOptions { repeats_header: true, ..none() }, stored(), "--header"),
            (resumes(), ProgramJob { output: None, ..stored() }, "--resume"),
            (resumes(), ProgramJob { reduce: Some("cat".into()), ..stored() }, "reduces"),
            (ProgramOptions { collect: Some("../up".into()), ..none() }, stored(), "../up"),
        ] {
            let error = ProgramJob { options, ..job }.check().unwrap_err().to_string();
            assert!(error.contains(word), "{error}");
        }
        let options = ProgramOptions { collect: Some(".".into()), ..resumes() };
        assert_eq!(ProgramJob { options, ..stored() }.check(), Ok(()));
    }
}
