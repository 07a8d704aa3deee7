//! Finds the output that an earlier run has left, so that `--resume` skips its items.
//!
//! An item is done when the object with its standard output exists, which is published after its collected files.
//! The name of a split's output has a hash of its input. For lines and whole files, a hidden object has those hashes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use shoal_exec::programs::ProgramStep;
use shoal_ports::Planning;
use shoal_tables::snapshot::FileSnapshot;
use shoal_tables::table::Split;
use shoal_types::{Error, ErrorCode, ProgramJob, Result};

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
    /// The number and the content of the latest input record.
    pub record: Option<(u64, Bytes)>,
}

/// The hash of each item's content, by the hash of its number or name. Each hash takes 8 bytes in the stored form.
pub(super) struct InputRecord<'a> {
    existing: &'a ExistingOutput,
    items: BTreeMap<[u8; 8], [u8; 8]>,
}

impl InputRecord<'_> {
    /// Adds an item of the input.
    ///
    /// # Errors
    /// It `is_done`, but its output was made from other content, or from an unknown one.
    pub(super) fn add(&mut self, item: &str, content: &str, is_done: bool, shown: impl Fn() -> String) -> Result<()> {
        let hash = |text: &str| *blake3::hash(text.as_bytes()).as_bytes().first_chunk().unwrap_or(&[0; 8]);
        let (folder, content) = (&self.existing.folder, hash(content));
        let earlier = self.items.insert(hash(item), content);
        if is_done && self.existing.record.is_none() {
            let (what, record) = (format!("'{folder}' does not record its input"), ProgramStep::INPUT_RECORD);
            return Err(Error::invalid(
                format!("{what}, so --resume cannot tell whether {} has changed", shown()),
                format!(
                    "start again with --overwrite; or, if no item has changed, create the empty file {folder}{record}0"
                ),
            ));
        }
        if is_done && earlier.is_some_and(|earlier| earlier != content) {
            return Err(Error::invalid(
                format!("{} has changed since its output in '{folder}' was made", shown()),
                "remove that output, or start again with --overwrite; add new lines of a list at its end",
            ));
        }
        Ok(())
    }

    /// Returns the name and the content of the record, if the job can be resumed and has changed it.
    pub(super) fn into_file(self, job: &ProgramJob) -> Option<(String, Bytes)> {
        let is_resumable =
            job.output.is_some() && job.reduce.is_none() && (job.options.resumes || job.options.keeps_going);
        is_resumable.then_some(())?;
        let content: Bytes = self.items.into_iter().flat_map(<[_; 2]>::from).flatten().collect();
        let (number, earlier) = self.existing.record.clone().unwrap_or_default();
        (content != earlier).then(|| (format!("{}{}", ProgramStep::INPUT_RECORD, number + 1), content))
    }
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
        let record = if request.job.publishes_early() { latest_record(&folder, planning).await? } else { None };
        Ok(Self { folder, names, record })
    }

    /// Begins the input record of this run with the items of earlier ones.
    pub(super) fn next_record(&self) -> InputRecord<'_> {
        let hashes = self.record.as_ref().map_or(&[][..], |(_, content)| content.as_chunks::<8>().0);
        let items = hashes.as_chunks::<2>().0.iter().map(|[item, content]| (*item, *content)).collect();
        InputRecord { existing: self, items }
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

async fn latest_record(folder: &str, planning: &Arc<dyn Planning>) -> Result<Option<(u64, Bytes)>> {
    let Some(store) = planning.table_store() else { return Ok(None) };
    let mut latest = None;
    // The records are numbered from 1. The user may have put an empty one before them.
    for number in 0.. {
        match store.find(&format!("{folder}{}{number}", ProgramStep::INPUT_RECORD)).await? {
            Some(file) => latest = Some((number, file)),
            None if number > 0 => break,
            None => {}
        }
    }
    let Some((number, file)) = latest else { return Ok(None) };
    Ok(Some((number, store.read(&file).await?)))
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
