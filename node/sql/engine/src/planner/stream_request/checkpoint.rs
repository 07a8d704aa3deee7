//! The files of a streaming query's checkpoint: a log of which only the last entry counts, and data that it names.

use std::sync::Arc;

use bytes::Bytes;
use shoal_ports::{Planning, StoredFile, TableStore};
use shoal_types::{Error, Result, shown_url};

use super::STREAM_FOLDER;
use crate::catalog::Catalog;
use crate::planner::output_guard::OutputChange;

/// Spark keeps JSON in the file `metadata`. It fails on a folder of that name, and so does not read everything again.
/// The folder's one file is hidden, since the checkpoint may lie among a query's input or output.
const MARK: &[u8] = b"Shoal has written this checkpoint. Spark cannot continue it.\n";

/// The entries before the last that are kept, for a run that has just listed them.
const OLD_ENTRIES: u64 = 2;

pub(super) struct CheckpointFiles<'a> {
    store: &'a Arc<dyn TableStore>,
    folder: &'a str,
}

impl Catalog<'_> {
    pub(super) fn checkpoint<'a>(&'a self, folder: &'a str) -> Result<CheckpointFiles<'a>> {
        Ok(CheckpointFiles { store: self.store()?, folder })
    }
}

impl CheckpointFiles<'_> {
    pub(super) async fn open(&self, planning: &Arc<dyn Planning>) -> Result<Option<(u64, Bytes)>> {
        planning.check_write(self.folder)?;
        OutputChange::AddToFolder.check(&self.name("log"), planning).await?;
        let metadata = format!("{}/metadata", self.folder);
        let has_offsets = !self.store.list(&format!("{}/offsets", self.folder), None).await?.is_empty();
        if has_offsets || self.store.find(&metadata).await?.is_some() {
            return Err(Error::invalid(
                format!("Spark has written the checkpoint '{}', and Shoal cannot continue it", shown_url(self.folder)),
                "give a new checkpointLocation. The query then reads its sources from their start, unless \
                 startingVersion or startingOffsets says otherwise",
            ));
        }
        let mark = format!("{metadata}/{STREAM_FOLDER}/README");
        self.store.check_create(&mark).await?;
        self.store.create(&mark, Bytes::from_static(MARK)).await?;
        match self.numbered("log").await?.pop() {
            Some((number, _, file)) => Ok(Some((number, self.store.read(&file).await?))),
            None => Ok(None),
        }
    }

    pub(super) async fn append(&self, number: u64, entry: Bytes, kept: &[String]) -> Result<bool> {
        if !self.create(&self.name(&format!("log/{number:020}.json")), entry).await? {
            return Ok(false);
        }
        // The name was also free if a later run has removed its entry.
        let entries = self.numbered("log").await?;
        if entries.iter().any(|(other, ..)| *other > number) {
            return Ok(false);
        }
        let old_entries = entries.into_iter().filter(|(other, ..)| number - other > OLD_ENTRIES);
        let mut unused = self.numbered("data").await?;
        unused.retain(|(after, name, _)| *after < number && !kept.contains(name));
        unused.extend(old_entries);
        for (.., file) in &unused {
            self.store.remove(file).await?;
        }
        Ok(true)
    }

    pub(super) async fn put(&self, name: &str, content: Bytes) -> Result<()> {
        self.store.replace(&self.name(&format!("data/{name}")), content).await
    }

    pub(super) async fn get(&self, name: &str) -> Result<Bytes> {
        let name = self.name(&format!("data/{name}"));
        let lost = || Error::invalid(format!("the checkpoint has lost '{}'", shown_url(&name)), "start with a new one");
        self.store.read(&self.store.find(&name).await?.ok_or_else(lost)?).await
    }

    /// Returns whether the file has this content now.
    async fn create(&self, name: &str, content: Bytes) -> Result<bool> {
        if self.store.create(name, content.clone()).await? {
            return Ok(true);
        }
        match self.store.find(name).await? {
            Some(file) if file.bytes == content.len() as u64 => Ok(self.store.read(&file).await? == content),
            _ => Ok(false),
        }
    }

    /// Lists a subfolder. Each file comes with the first part of its path there, and the number that begins that.
    async fn numbered(&self, subfolder: &str) -> Result<Vec<(u64, String, StoredFile)>> {
        let above = format!("/{STREAM_FOLDER}/{subfolder}/");
        let describe = |file: StoredFile| {
            let name = file.file.name.rsplit_once(&above)?.1.split('/').next()?.to_owned();
            Some((name.get(..20)?.parse().ok()?, name, file))
        };
        Ok(self.store.list(&self.name(subfolder), None).await?.into_iter().filter_map(describe).collect())
    }

    fn name(&self, path: &str) -> String {
        format!("{}/{STREAM_FOLDER}/{path}", self.folder)
    }
}
