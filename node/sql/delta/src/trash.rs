//! Keeps dropped tables until they expire, in a hidden folder beside them.
//!
//! ```text
//! shop/_shoal-trash/1767225600000-5be2a1c09f3d77/     when it expires, and a hash
//!     table.json      the name and the size, written before the drop
//!     outcome.json    how the drop ends: kept, undropped or purged
//!     fate.json       who gets the kept files: an undrop or a purge
//!     files/day=1/part-….parquet.dropped
//! ```
//!
//! `outcome.json` and `fate.json` are put if absent, so all peers that race come to one decision.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures::{StreamExt, TryStreamExt, stream};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use shoal_ports::{StoredFile, TRASH_FOLDER, TableStore};
use shoal_types::{Error, ErrorClass, Result};

use crate::commit::now_ms;
use crate::log::{CONCURRENT_CALLS, VersionEntry};
use crate::{DeltaLog, Snapshot};

const DESCRIPTION: &str = "table.json";
const OUTCOME: &str = "outcome.json";
const FATE: &str = "fate.json";
const FILES: &str = "files";

/// Ends the name of each kept file, so that no engine's glob takes it for data or for a log.
const ENDING: &str = ".dropped";

/// The parameters of a tombstone that name the entry, and say that the trash is in the table's own folder.
const KEPT_AS: &str = "keptAs";
const KEPT_INSIDE: &str = "keptInside";

/// The last millisecond of the year 9999.
const EXPIRY_MS_MAX: u64 = 253_402_300_799_999;

/// The dropped tables of one folder.
#[derive(Clone)]
pub struct Trash {
    store: Arc<dyn TableStore>,
    /// The folder with its slash, or empty for the working directory.
    parent: String,
}

/// A table that can be undropped.
pub struct DroppedTable {
    /// The folder that it had.
    pub folder: String,
    pub dropped_ms: u64,
    pub expires_ms: u64,
    pub files: u64,
    pub bytes: u64,
    pub(crate) entry: TrashEntry,
}

/// The place of one dropped table in a trash.
#[derive(Clone)]
pub(crate) struct TrashEntry {
    trash: Trash,
    id: String,
    folder: String,
}

#[derive(Serialize, Deserialize)]
struct Description {
    /// The last part of the table's name. It is empty if the trash is in the table's own folder.
    name: String,
    dropped_ms: u64,
    files: u64,
    bytes: u64,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum DropOutcome {
    /// All files are in the trash. The fields are those of the tombstone.
    Kept {
        version: u64,
        commit_info: Value,
    },
    /// The undrop of this id came first, and no file leaves the table's folder.
    Undropped {
        id: String,
    },
    Purged,
}

#[derive(Serialize, Deserialize, PartialEq)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Fate {
    Undrop,
    Purge,
}

impl DroppedTable {
    /// Tells it from other dropped tables of its name.
    pub fn id(&self) -> &str {
        &self.entry.id
    }
}

impl Trash {
    /// The trash of the tables in `folder`. The empty name stands for the working directory.
    pub fn new(store: Arc<dyn TableStore>, folder: &str) -> Self {
        let parent = if folder.is_empty() || folder.ends_with('/') { folder.to_owned() } else { format!("{folder}/") };
        Self { store, parent }
    }

    /// The tables that can be undropped now, in no order.
    pub async fn tables(&self) -> Result<Vec<DroppedTable>> {
        undroppable(self.entries().await?).await
    }

    /// Deletes the tables that have expired. It costs one listing if there are none.
    pub async fn delete_expired(&self) -> Result<()> {
        for entry in self.entries().await? {
            if entry.is_expired() {
                entry.purge().await?;
            }
        }
        Ok(())
    }

    async fn entries(&self) -> Result<Vec<TrashEntry>> {
        match self.store.folders(&self.folder()).await {
            Ok(ids) => Ok(ids.iter().filter_map(|id| self.entry(id)).collect()),
            // A caller may have rights to a table, and none to the folder above it.
            Err(Error::Forbidden { .. } | Error::Invalid { .. }) => Ok(Vec::new()),
            Err(error) => Err(error),
        }
    }

    fn entry(&self, id: &str) -> Option<TrashEntry> {
        let (expires_ms, hash) = id.split_once('-')?;
        let is_valid = expires_ms.parse::<u64>().is_ok() && hash.bytes().all(|byte| byte.is_ascii_hexdigit());
        is_valid.then(|| self.entry_unchecked(id.to_owned()))
    }

    fn entry_unchecked(&self, id: String) -> TrashEntry {
        TrashEntry { trash: self.clone(), folder: format!("{}/{id}", self.folder()), id }
    }

    pub(crate) fn folder(&self) -> String {
        format!("{}{TRASH_FOLDER}", if self.parent.is_empty() { "./" } else { &self.parent })
    }
}

impl DeltaLog {
    /// The dropped tables of this name that can be undropped, the latest first.
    pub async fn dropped_tables(&self) -> Result<Vec<DroppedTable>> {
        let mut tables = undroppable(self.trash_entries().await?).await?;
        tables.retain(|table| table.folder == self.folder());
        tables.sort_by_key(|table| std::cmp::Reverse(table.dropped_ms));
        Ok(tables)
    }

    /// Deletes the table whose drop is under way, or else all dropped tables of this name. Returns whether it did.
    pub async fn purge_dropped(&self) -> Result<bool> {
        if let Some(tombstone) = self.find_tombstone(&self.list().await?).await? {
            return match self.trash_entry_of(&tombstone) {
                Some(kept) => kept.purge_for(self).await,
                None => self.finish_drop().await.map(|_| true),
            };
        }
        let mut has_purged = false;
        for entry in self.trash_entries().await? {
            if entry.describe().await?.is_some_and(|table| table.folder == self.folder()) {
                has_purged |= entry.purge_for(self).await?;
            }
        }
        Ok(has_purged)
    }

    /// Deletes the table that the drop `id` has put into the trash, if it is still there.
    pub(crate) async fn purge_drop(&self, id: &str) -> Result<()> {
        for entry in self.trash_entries().await?.iter().filter(|entry| entry.is_of_drop(id)) {
            entry.purge_for(self).await?;
        }
        Ok(())
    }

    /// Where the table goes when it is dropped, each with its name there: beside its folder, or else into it.
    pub fn trashes(&self) -> Vec<(Trash, &str)> {
        let places = self.parent_and_name().into_iter().chain([(self.folder(), "")]);
        places.map(|(folder, name)| (Trash::new(self.store.clone(), folder), name)).collect()
    }

    /// The entries that may be of this name.
    async fn trash_entries(&self) -> Result<Vec<TrashEntry>> {
        let mut found = Vec::new();
        for (trash, name) in self.trashes() {
            let (entries, hash) = (trash.entries().await?, format!("-{}", short_hash(name)));
            found.extend(entries.into_iter().filter(|entry| entry.id.contains(&hash)));
        }
        Ok(found)
    }

    /// Describes the table in the first trash that can be written.
    pub(crate) async fn open_trash_entry(&self, snapshot: &Snapshot, id: &str, retain_ms: u64) -> Result<TrashEntry> {
        let dropped_ms = now_ms().max(snapshot.timestamp_ms).unsigned_abs();
        let expires_ms = now_ms().unsigned_abs().saturating_add(retain_ms).min(EXPIRY_MS_MAX);
        let (files, bytes) = (snapshot.files.len() as u64, snapshot.files.iter().map(|file| file.bytes).sum());
        let mut refusal = Error::bug("a table has no trash");
        for (trash, name) in self.trashes() {
            let entry = trash.entry_unchecked(format!("{expires_ms}-{}{}", short_hash(name), short_hash(id)));
            match entry.decide(DESCRIPTION, Description { name: name.to_owned(), dropped_ms, files, bytes }).await {
                Ok(_) => return Ok(entry),
                Err(error) if error.class() == ErrorClass::User => refusal = error,
                Err(error) => return Err(error),
            }
        }
        Err(refusal)
    }

    /// What a tombstone says of the entry.
    pub(crate) fn trash_parameters(&self, kept: &TrashEntry) -> BTreeMap<String, String> {
        let is_inside = kept.trash.parent.len() > self.folder().len();
        BTreeMap::from([(KEPT_AS.into(), kept.id.clone()), (KEPT_INSIDE.into(), is_inside.to_string())])
    }

    pub(crate) fn trash_entry_of(&self, tombstone: &VersionEntry) -> Option<TrashEntry> {
        let (parameters, trashes) = (&tombstone.actions.info.0["operationParameters"], self.trashes());
        let (trash, _) = if parameters[KEPT_INSIDE] == "true" { trashes.last() } else { trashes.first() }?;
        trash.entry(parameters[KEPT_AS].as_str()?)
    }

    /// The tombstone of a drop into this entry, or of an undrop from it, that is under way.
    pub(crate) async fn tombstone_for(&self, kept: &TrashEntry) -> Result<Option<VersionEntry>> {
        let tombstone = self.find_tombstone(&self.list().await?).await?;
        Ok(tombstone.filter(|tombstone| self.trash_entry_of(tombstone).is_some_and(|its| its.is(kept))))
    }
}

impl TrashEntry {
    pub(crate) fn is(&self, other: &Self) -> bool {
        self.id == other.id
    }

    pub(crate) fn store(&self) -> &dyn TableStore {
        &*self.trash.store
    }

    pub(crate) fn is_of_drop(&self, id: &str) -> bool {
        self.id.ends_with(&short_hash(id))
    }

    /// The name in the trash of the file with this path in the table's folder.
    pub(crate) fn name_for(&self, path: &str) -> String {
        format!("{}/{FILES}/{path}{ENDING}", self.folder)
    }

    /// The path in the table's folder of a kept file.
    pub(crate) fn path_of<'a>(&self, file: &'a StoredFile) -> &'a str {
        let path = file.file.name.get(self.folder.len() + FILES.len() + 2..).unwrap_or_default();
        path.strip_suffix(ENDING).unwrap_or(path)
    }

    /// The kept files, sorted by name.
    pub(crate) async fn files(&self) -> Result<Vec<StoredFile>> {
        let files = self.trash.store.list(&format!("{}/{FILES}", self.folder), None).await?;
        Ok(files.into_iter().filter(|file| file.file.name.ends_with(ENDING)).collect())
    }

    pub(crate) async fn outcome(&self) -> Result<Option<DropOutcome>> {
        self.read(OUTCOME).await
    }

    pub(crate) async fn decide_outcome(&self, proposal: DropOutcome) -> Result<DropOutcome> {
        self.decide(OUTCOME, proposal).await
    }

    pub(crate) async fn fate(&self) -> Result<Option<Fate>> {
        self.read(FATE).await
    }

    pub(crate) async fn decide_fate(&self, proposal: Fate) -> Result<Fate> {
        self.decide(FATE, proposal).await
    }

    /// Deletes all of it. The outcome goes first, so that a part is never taken for the whole.
    pub(crate) async fn delete(&self) -> Result<()> {
        let store = &self.trash.store;
        if let Some(outcome) = store.find(&self.name_of(OUTCOME)).await? {
            store.remove(&outcome).await?;
        }
        let (files, last) = (store.list(&self.folder, None).await?, [FATE, DESCRIPTION].map(|it| self.name_of(it)));
        let (last, first): (Vec<_>, Vec<_>) = files.into_iter().partition(|file| last.contains(&file.file.name));
        for (files, at_once) in [(first, CONCURRENT_CALLS), (last, 1)] {
            stream::iter(files).map(|file| store.remove(&file)).buffered(at_once).try_collect::<()>().await?;
        }
        Ok(())
    }

    async fn purge(&self) -> Result<()> {
        match self.describe().await? {
            Some(table) => self.purge_for(&DeltaLog::new(self.trash.store.clone(), &table.folder)).await.map(drop),
            None => self.delete().await,
        }
    }

    /// Deletes the dropped table, and returns whether it did. An undrop that was first keeps it.
    async fn purge_for(&self, log: &DeltaLog) -> Result<bool> {
        if log.tombstone_for(self).await?.is_some_and(|tombstone| tombstone.undrop_id().is_none()) {
            if let DropOutcome::Undropped { .. } = self.decide_outcome(DropOutcome::Purged).await? {
                return Ok(false);
            }
            log.finish_drop().await?;
        }
        if self.decide_fate(Fate::Purge).await? == Fate::Undrop && log.tombstone_for(self).await?.is_some() {
            return Ok(false);
        }
        self.delete().await.map(|()| true)
    }

    async fn describe(&self) -> Result<Option<DroppedTable>> {
        let description = self.read::<Description>(DESCRIPTION).await?;
        let description = description.filter(|it| !it.name.contains('/') && it.name != "..");
        Ok(description.map(|Description { name, dropped_ms, files, bytes }| {
            let folder = format!("{}{name}", self.trash.parent).trim_end_matches('/').to_owned();
            DroppedTable { folder, dropped_ms, expires_ms: self.expires_ms(), files, bytes, entry: self.clone() }
        }))
    }

    async fn describe_if_undroppable(self) -> Result<Option<DroppedTable>> {
        let Some(table) = self.describe().await?.filter(|_| !self.is_expired()) else { return Ok(None) };
        let log = DeltaLog::new(self.trash.store.clone(), &table.folder);
        let is_whole = match self.outcome().await? {
            Some(DropOutcome::Kept { .. }) => true,
            Some(DropOutcome::Purged) => false,
            None | Some(DropOutcome::Undropped { .. }) => log.tombstone_for(&self).await?.is_some(),
        };
        Ok(is_whole.then_some(table))
    }

    fn expires_ms(&self) -> u64 {
        self.id.split('-').next().and_then(|ms| ms.parse().ok()).unwrap_or(EXPIRY_MS_MAX)
    }

    fn is_expired(&self) -> bool {
        self.expires_ms() <= shoal_arrow::wall_clock::expiry_ms()
    }

    fn name_of(&self, file: &str) -> String {
        format!("{}/{file}", self.folder)
    }

    /// Puts a proposal if absent, and returns the one that was first.
    async fn decide<T: Serialize + DeserializeOwned>(&self, file: &str, proposal: T) -> Result<T> {
        let content = json!(proposal).to_string();
        loop {
            if self.trash.store.create(&self.name_of(file), content.clone().into()).await? {
                return Ok(proposal);
            }
            if let Some(first) = self.read(file).await? {
                return Ok(first);
            }
        }
    }

    async fn read<T: DeserializeOwned>(&self, file: &str) -> Result<Option<T>> {
        let (store, name) = (&self.trash.store, self.name_of(file));
        let Some(stored) = store.find(&name).await? else { return Ok(None) };
        let content = match store.read(&stored).await {
            Err(_) if store.find(&name).await?.is_none() => return Ok(None),
            content => content?,
        };
        serde_json::from_slice(&content).map(Some).map_err(|error| Error::BadData {
            object: name,
            what: format!("it does not describe a dropped table: {error}"),
            hint: format!("give that table up by removing the folder '{}'", self.folder),
        })
    }
}

async fn undroppable(entries: Vec<TrashEntry>) -> Result<Vec<DroppedTable>> {
    let reads: Vec<_> = entries.into_iter().map(TrashEntry::describe_if_undroppable).collect();
    let tables: Vec<_> = stream::iter(reads).buffered(CONCURRENT_CALLS).try_collect().await?;
    Ok(tables.into_iter().flatten().collect())
}

fn short_hash(text: &str) -> String {
    blake3::hash(text.as_bytes()).to_hex()[..7].to_owned()
}
