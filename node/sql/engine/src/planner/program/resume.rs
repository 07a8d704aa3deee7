//! Finds the output that an earlier run has left, so that `--resume` skips its items.
//!
//! The output is the only record. An item is done when the object with its standard output
//! exists, which is published after its collected files.

use std::collections::BTreeSet;
use std::sync::Arc;

use shoal_ports::Planning;
use shoal_tables::snapshot::FileSnapshot;
use shoal_tables::table::Split;
use shoal_types::{Error, ErrorCode, Result};

use super::ProgramRequest;

/// The hex digits of the hash in the name of a split's output.
const SPLIT_ID_DIGITS: usize = 12;

/// The objects in the output folder of a job that resumes; none for any other job.
#[derive(Debug, Default)]
pub struct ExistingOutput {
    /// The output folder, with a trailing `/`.
    pub folder: String,
    /// The names of existing outputs, relative to the output folder.
    pub names: BTreeSet<String>,
}

impl ExistingOutput {
    /// Lists the output folder.
    ///
    /// # Errors
    /// It is not empty, and the job neither resumes nor overwrites.
    pub(super) async fn list(request: ProgramRequest<'_>, planning: &Arc<dyn Planning>) -> Result<Self> {
        let Some(output) = request.job.output.as_ref().filter(|output| !output.overwrites) else {
            return Ok(Self::default());
        };
        let folder = format!("{}/", output.folder.trim_end_matches('/'));
        let files = match planning.resolve(folder.clone()).await {
            Err(Error::NotFound { .. }) => Vec::new(),
            Ok(_) if !request.job.options.resumes => {
                return Err(Error::invalid(
                    format!("there is something in '{folder}' already"),
                    "name another folder, replace what is there with --overwrite, or complete it with --resume",
                )
                .with_code(ErrorCode::OutputExists));
            }
            files => files?,
        };
        let names = files.iter().filter_map(|file| Some(file.name.strip_prefix(&folder)?.to_owned())).collect();
        Ok(Self { folder, names })
    }

    pub(super) fn contains(&self, name: &str) -> bool {
        self.names.contains(name)
    }

    /// The numbers of the lines that are done. A list that has grown may have more digits by now.
    pub fn line_numbers(&self, ending: &str) -> BTreeSet<u32> {
        self.names.iter().filter_map(|name| name.strip_suffix(ending)?.strip_suffix('.')?.parse().ok()).collect()
    }

    /// Those of the splits that are done, by their [`split_id`].
    ///
    /// # Errors
    /// The folder has the output of another input, whose lines would be there twice or by mistake.
    pub fn splits(&self, ids: &BTreeSet<String>) -> Result<BTreeSet<&str>> {
        let mut done = BTreeSet::new();
        for name in &self.names {
            let id = name.split(['.', '/']).next().and_then(|stem| stem.rsplit('-').next()).unwrap_or_default();
            if !ids.contains(id) {
                return Err(Error::invalid(
                    format!("'{}{name}' is not the output of this input under --keep-going or --resume", self.folder),
                    "if its input has changed since, remove it; or start again with --overwrite",
                ));
            }
            if !name.contains('/') {
                done.insert(id);
            }
        }
        Ok(done)
    }
}

/// Identifies a range of one version of a file.
pub(super) fn split_id(snapshot: &FileSnapshot, split: &Split) -> String {
    let range = format!("{} {} {}", snapshot.stored_key(), split.start, split.end);
    blake3::hash(range.as_bytes()).to_hex()[..SPLIT_ID_DIGITS].to_owned()
}

/// The name of a split's output: `part-00003-5d41402abc4b.txt`.
pub fn split_output(index: usize, id: &str, ending: &str) -> String {
    format!("part-{index:05}-{id}.{ending}")
}
