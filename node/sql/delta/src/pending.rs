//! Log entries that wait outside the log until their transaction commits.
//!
//! Each names the one before it. The commit puts their net effect into one entry of the log.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use shoal_types::{Error, Result};

use crate::actions::Actions;
use crate::commit::now_ms;
use crate::log::VersionEntry;
use crate::transaction::json_lines;
use crate::{DeltaLog, Isolation, NewFile, Snapshot, SnapshotCache, TableMetadata, Transaction};

/// The most statements of one transaction that change one table.
const PENDING_ENTRIES_MAX: usize = 100_000;

/// Where a commit goes instead of the log.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct PendingPlace {
    /// The whole name of the entry.
    pub name: String,
    pub previous: Option<String>,
    /// The partitions that its statement has read, in the words of the engine; `None` is all.
    pub read_partitions: Option<String>,
    /// The engine's hashes of the rows that its statement has updated or inserted, if they are few.
    pub written_rows: Vec<u64>,
}

/// A commit whose files are all in place.
pub struct PreparedCommit {
    pub transaction: Transaction,
    pub metrics: BTreeMap<String, u64>,
    /// [Those](PendingPlace::read_partitions) of each of its statements.
    pub read_partitions: Option<Vec<String>>,
}

/// The first line of a pending entry.
#[derive(Serialize, Deserialize)]
pub(crate) struct PendingHeader {
    pub previous: Option<String>,
    pub isolation: Isolation,
    #[serde(default)]
    pub read_partitions: Option<String>,
    #[serde(default)]
    pub written_rows: Vec<u64>,
    /// Whether it belongs to no statement, and its files supersede those of all earlier entries.
    #[serde(default)]
    pub is_rebase: bool,
}

pub(crate) struct PendingEntry {
    pub header: PendingHeader,
    metadata: Option<TableMetadata>,
    /// Its `cdc` actions.
    change_data: Vec<Value>,
    pub entry: VersionEntry,
}

impl PendingEntry {
    /// Whether it only inserts, updates or deletes rows. `TRUNCATE` and overwrites are about all rows instead.
    fn changes_single_rows(&self) -> bool {
        let Actions { info, protocol, .. } = &self.entry.actions;
        let is_insert = info.operation() == Some("WRITE") && info.0["operationParameters"]["mode"] == "Append";
        (is_insert || matches!(info.operation(), Some("UPDATE" | "DELETE" | "MERGE")))
            && self.header.isolation != Isolation::Replaces
            && self.metadata.is_none()
            && protocol.is_none()
    }
}

impl DeltaLog {
    /// Of several attempts the first counts. Returns the version that the table will have at least.
    pub(crate) async fn write_pending(
        &self,
        (transaction, place): (&Transaction, &PendingPlace),
        added: &[NewFile],
        metrics: &[(&str, u64)],
    ) -> Result<u64> {
        let PendingPlace { name, previous, read_partitions, written_rows } = place.clone();
        let isolation = transaction.isolation;
        let header = PendingHeader { previous, isolation, read_partitions, written_rows, is_rebase: false };
        self.put_pending((&name, header), transaction, added, metrics).await?;
        Ok(transaction.first_version())
    }

    pub(crate) async fn put_pending(
        &self,
        (name, header): (&str, PendingHeader),
        transaction: &Transaction,
        added: &[NewFile],
        metrics: &[(&str, u64)],
    ) -> Result<()> {
        let latest_ms = transaction.read.as_ref().map_or(0, |read| read.latest_ms);
        let entry = transaction.entry(added, metrics, now_ms().max(latest_ms.saturating_add(1)))?;
        self.store.create(name, [json_lines([json!(header)]), entry].concat().into()).await.map(drop)
    }

    /// The table as `base` with the pending entries up to `last`. It keeps the version of `base`.
    pub async fn with_pending(&self, base: &Arc<Snapshot>, last: &str, cache: &SnapshotCache) -> Result<Arc<Snapshot>> {
        let key = |name: &str| (format!("{}\0{name}", self.folder()), Some(base.version));
        let newest = self.read_pending(last).await?;
        if let Some(known) = cache.0.get(&key(last)) {
            return Ok(known);
        }
        let previous = newest.header.previous.as_ref().filter(|_| !newest.header.is_rebase);
        let snapshot = Arc::new(match previous.and_then(|name| cache.0.remove(&key(name))) {
            Some((_, before)) => self.apply_pending(&before, vec![newest])?,
            None => self.apply_pending(base, self.pending_up_to(newest).await?)?,
        });
        cache.0.insert(key(last), Arc::clone(&snapshot));
        Ok(snapshot)
    }

    /// Joins the pending entries up to `last` into one commit on `base`. `reads_committed` is the isolation level.
    pub async fn join_pending(
        &self,
        base: &Snapshot,
        last: &str,
        id: &str,
        reads_committed: bool,
    ) -> Result<PreparedCommit> {
        let all = self.pending_up_to(self.read_pending(last).await?).await?;
        let entries: Vec<_> = all.iter().filter(|it| !it.header.is_rebase).collect();
        let has = |isolation: &Isolation| entries.iter().any(|it| it.header.isolation == *isolation);
        let isolation = [Isolation::Replaces, Isolation::ReadsTable, Isolation::ReadsKeys].into_iter().find(has);
        let isolation = isolation.unwrap_or(Isolation::BlindAppend);
        let mut transaction = Transaction::new(id.to_owned(), "TRANSACTION", Some(base), isolation);
        transaction.reads_committed = reads_committed && entries.iter().all(|it| it.changes_single_rows());
        let infos: Vec<_> = entries.iter().map(|it| &it.entry.actions.info.0).collect();
        if !infos.is_empty()
            && infos
                .windows(2)
                .all(|two| ["operation", "operationParameters"].iter().all(|key| two[0][key] == two[1][key]))
        {
            transaction.operation = infos[0]["operation"].as_str().unwrap_or_default().to_owned();
            transaction.parameters = Deserialize::deserialize(&infos[0]["operationParameters"]).unwrap_or_default();
        }
        let mut metrics = BTreeMap::<String, u64>::new();
        for (key, count) in infos.iter().filter_map(|info| info["operationMetrics"].as_object()).flatten() {
            let sum = metrics.entry(key.clone()).or_default();
            *sum = sum.saturating_add(count.as_u64().unwrap_or(0));
        }
        // Readers of the feed take the change data of an entry for all of its changes.
        if entries.iter().all(|it| !it.change_data.is_empty() || !it.entry.actions.changes_rows()) {
            transaction.further_actions = entries.iter().flat_map(|it| it.change_data.clone()).collect();
        }
        let reading = entries.iter().filter(|it| it.header.isolation != Isolation::BlindAppend);
        let read_partitions = reading.map(|it| it.header.read_partitions.clone()).collect();
        let has_several = entries.len() > 1;
        let changed = Snapshot::without_locations(self.apply_pending(base, all)?);
        transaction.set_files(base, &changed.files);
        transaction.metadata = Some(changed.metadata.clone())
            .filter(|metadata| *metadata != base.metadata || changed.protocol != base.protocol);
        // A row that comes meanwhile would lose its values in the columns that the statements have moved or dropped.
        if has_several
            && !columns_of(&changed.metadata.schema_json).starts_with(&columns_of(&base.metadata.schema_json))
        {
            transaction.isolation = Isolation::Replaces;
        }
        transaction.inherited_protocol = Some(changed.protocol.clone());
        // A VACUUM takes files that no version lists for orphans.
        if self.find_files(&changed, &transaction.restored).await?.contains(&None) {
            return Err(self.pending_gone());
        }
        Ok(PreparedCommit { transaction, metrics, read_partitions })
    }

    /// Deletes the data files of pending entries that will never be committed.
    pub async fn delete_pending_files(&self, last: &str) -> Result<()> {
        for pending in self.pending_up_to(self.read_pending(last).await?).await? {
            // A file with another time was only added again, and earlier versions have it too.
            let written_ms = pending.entry.actions.info.timestamp_ms();
            let added = pending.entry.actions.added.iter().filter(|add| add.modification_time == written_ms);
            let change_data = pending.change_data.iter().filter_map(|action| action["cdc"]["path"].as_str());
            for uri in Vec::from_iter(added.map(|add| add.path.as_str()).chain(change_data)) {
                if let Some(file) = self.store.find(&self.name_of(&self.decode_path(uri)?)).await? {
                    self.store.remove(&file).await?;
                }
            }
        }
        Ok(())
    }

    fn apply_pending(&self, base: &Snapshot, entries: Vec<PendingEntry>) -> Result<Snapshot> {
        let metadata = entries.iter().rev().find_map(|it| it.metadata.clone());
        let protocol = entries.iter().rev().find_map(|it| it.entry.actions.protocol.clone());
        let superseded = entries.iter().rposition(|it| it.header.is_rebase).unwrap_or(0);
        let mut changed = base.advance(self, entries.into_iter().skip(superseded).map(|it| it.entry).collect())?;
        (changed.version, changed.anchor) = (base.version, base.anchor.clone());
        changed.open_entries = base.open_entries;
        changed.metadata = metadata.unwrap_or(changed.metadata);
        changed.protocol = protocol.unwrap_or(changed.protocol);
        Ok(changed)
    }

    /// Returns the entries oldest first.
    pub(crate) async fn pending_up_to(&self, newest: PendingEntry) -> Result<Vec<PendingEntry>> {
        let mut entries = vec![newest];
        while let Some(name) = entries.last().and_then(|it| it.header.previous.as_deref()) {
            if entries.len() == PENDING_ENTRIES_MAX || entries[entries.len() / 2].entry.file.file.name == name {
                let what = format!("a transaction can change '{}' {PENDING_ENTRIES_MAX} times", self.folder());
                return Err(Error::invalid(what, "write more rows with each statement"));
            }
            entries.push(self.read_pending(name).await?);
        }
        entries.reverse();
        Ok(entries)
    }

    pub(crate) async fn read_pending(&self, name: &str) -> Result<PendingEntry> {
        let file = self.store.find(name).await?.ok_or_else(|| self.pending_gone())?;
        let bytes = self.store.read(&file).await?;
        let parse = || {
            let mut lines = serde_json::Deserializer::from_slice(&bytes).into_iter::<Value>();
            let header = serde_json::from_value(lines.next().transpose()?.unwrap_or_default())?;
            let (mut metadata, mut change_data) = (None, Vec::new());
            for line in lines {
                let line = line?;
                metadata = line.get("metaData").cloned().map(TableMetadata::from_action).transpose()?.or(metadata);
                change_data.extend(line.get("cdc").is_some().then_some(line));
            }
            let entry = VersionEntry { version: 0, file, actions: Actions::parse(&bytes)?, local_hash: None };
            serde_json::Result::Ok(PendingEntry { header, metadata, change_data, entry })
        };
        parse().map_err(|error| self.damaged(format!("the pending entry '{name}': {error}")))
    }

    fn pending_gone(&self) -> Error {
        Error::invalid(
            format!("the changes of this transaction to '{}' are gone", self.folder()),
            "it has ended, or a VACUUM has deleted its files; say ROLLBACK, and begin again",
        )
    }
}

fn columns_of(schema_json: &str) -> Vec<Value> {
    let schema: Value = serde_json::from_str(schema_json).unwrap_or_default();
    schema["fields"].as_array().cloned().unwrap_or_default()
}
