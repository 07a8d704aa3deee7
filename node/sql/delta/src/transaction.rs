//! A planned change of a table: its log entry, and the commits that it conflicts with.

use std::collections::{BTreeMap, BTreeSet, HashSet};

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use shoal_types::Result;

use crate::actions::Actions;
use crate::intent::JOINT_VERSIONS;
use crate::key_checks::{KEYS_ARE_VALID, KeyVerdict};
use crate::log::LogAnchor;
use crate::protocol::{DROPPED, Protocol};
use crate::undecided::AWAITS_DECISION;
use crate::{
    ColumnMapping, DataFile, DeltaLog, JointVersion, NewFile, PendingPlace, Snapshot, StreamProgress, TableMetadata,
};

/// All of a commit that is known before its files are written.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq)]
pub struct Transaction {
    /// The same for all attempts at one statement, and for no other.
    pub id: String,
    pub operation: String,
    pub parameters: BTreeMap<String, String>,
    /// The metadata of a new table, or the changed metadata.
    pub metadata: Option<TableMetadata>,
    pub removed: Vec<DataFile>,
    /// Files of an earlier version that it adds again. They are not serialised: the planner commits them.
    #[serde(skip)]
    pub restored: Vec<DataFile>,
    pub isolation: Isolation,
    /// Whether only its changes can conflict, and not what it has read. It then does nothing but change single rows.
    #[serde(skip)]
    pub reads_committed: bool,
    /// Whether its new files have the values of those that it removes, so that a change data feed passes it over.
    pub keeps_values: bool,
    /// How far a stream is with this commit. Another commit of the same stream rules this one out.
    pub progress: Option<StreamProgress>,
    /// Set if its entry waits for the commit of several statements.
    pub pending: Option<PendingPlace>,
    /// Set by the check of its table's keys, without which it cannot commit.
    #[serde(skip)]
    pub key_verdict: Option<KeyVerdict>,
    /// The protocol under which `restored` were written.
    #[serde(skip)]
    pub(crate) inherited_protocol: Option<Protocol>,
    /// Lines of pending entries that it takes over as they are.
    #[serde(skip)]
    pub(crate) further_actions: Vec<Value>,
    /// The tables that are created just before it, by the same commit of several statements.
    #[serde(skip)]
    pub created: Vec<JointVersion>,
    /// Whether it creates a table before the commit of its statements is decided.
    #[serde(skip)]
    pub awaits_decision: bool,
    /// Whether its entry is the tombstone of a drop.
    #[serde(skip)]
    pub(crate) drops_table: bool,
    /// `None` if it creates the table.
    pub(crate) read: Option<ReadVersion>,
}

/// What a transaction relies on. A change of metadata or protocol conflicts with all of them.
#[derive(Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
pub enum Isolation {
    /// It adds rows, whatever the table holds.
    BlindAppend,
    /// It depends on the rows that it read. Blind appends count as later.
    ReadsTable,
    /// It depends on the rows that have its keys. The check of keys finds those that were added meanwhile.
    ReadsKeys,
    /// It replaces all rows.
    Replaces,
    /// It moves rows to other files, and changes none.
    Rearranges,
}

/// The values of a partition's columns, as the log has them.
pub type PartitionValues = BTreeMap<String, Option<String>>;

/// Tells whether a transaction depends on the rows of a partition. All attempts must get the same answers.
pub type PartitionTest<'a> = dyn Fn(&PartitionValues) -> bool + Send + Sync + 'a;

/// What a commit needs of the snapshot that its transaction read.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq)]
pub(crate) struct ReadVersion {
    pub version: u64,
    pub anchor: LogAnchor,
    /// The latest time of its commit and of its files.
    pub latest_ms: i64,
    pub checkpoint_interval: u64,
    pub table_id: String,
    pub protocol: Protocol,
    pub has_in_commit_timestamps: bool,
    pub has_keys: bool,
}

impl Transaction {
    /// The parameter that the log has beside the others: a text of the writer's own.
    pub const USER_METADATA: &str = "userMetadata";

    /// Begins a change of the version `read`, or with `None` the creation of a table.
    pub fn new(id: String, operation: &str, read: Option<&Snapshot>, isolation: Isolation) -> Self {
        let read = read.map(|snapshot| ReadVersion {
            version: snapshot.settled_version(),
            anchor: snapshot.anchor.clone(),
            latest_ms: snapshot.files.last().map_or(0, |file| file.modified_ms).max(snapshot.timestamp_ms),
            checkpoint_interval: snapshot.metadata.checkpoint_interval(),
            table_id: snapshot.metadata.id.clone(),
            protocol: snapshot.protocol.clone(),
            has_in_commit_timestamps: snapshot.protocol.has_in_commit_timestamps(&snapshot.metadata),
            has_keys: snapshot.metadata.has_keys(),
        });
        let (parameters, removed) = Default::default();
        Self {
            id,
            operation: operation.to_owned(),
            parameters,
            metadata: None,
            removed,
            restored: Vec::new(),
            isolation,
            reads_committed: false,
            keeps_values: false,
            progress: None,
            pending: None,
            key_verdict: None,
            inherited_protocol: None,
            further_actions: Vec::new(),
            created: Vec::new(),
            awaits_decision: false,
            drops_table: false,
            read,
        }
    }

    /// Makes the transaction leave exactly `files` in the table, which is now `read`.
    pub(crate) fn set_files(&mut self, read: &Snapshot, files: &[DataFile]) {
        let only_in = |one: &[DataFile], other: &[DataFile]| {
            let others: HashSet<_> = other.iter().map(|file| (&file.path, &file.deletion_vector)).collect();
            one.iter().filter(|file| !others.contains(&(&file.path, &file.deletion_vector))).cloned().collect()
        };
        (self.removed, self.restored) = (only_in(&read.files, files), only_in(files, &read.files));
    }

    /// How its new files name the columns of the table, which it leaves with this definition.
    pub fn column_mapping(&self, metadata: &TableMetadata) -> Result<ColumnMapping> {
        let protocol = self.read.as_ref().map_or(&Protocol::BASIC, |read| &read.protocol);
        match self.metadata {
            Some(_) => protocol.raised_for(metadata)?.column_mapping(metadata),
            None => protocol.column_mapping(metadata),
        }
    }

    pub(crate) fn first_version(&self) -> u64 {
        self.read.as_ref().map_or(0, |read| read.version + 1)
    }

    /// Says what `winner`, which this transaction did not see, did to rule it out.
    ///
    /// The answer does not depend on the attempt, so all attempts stop at the same winner.
    pub(crate) fn conflict_with(
        &self,
        log: &DeltaLog,
        winner: &Actions,
        was_read: &PartitionTest<'_>,
    ) -> Option<&'static str> {
        let changes_read_partition = || {
            let changed = winner.files().filter(|file| file.data_change != Some(false));
            let partitions: BTreeSet<_> = changed.map(|file| file.partition_values.as_ref()).collect();
            // A `remove` need not name its partition.
            partitions.into_iter().any(|values| values.is_none_or(was_read))
        };
        let changes_what_was_read = match self.isolation {
            Isolation::BlindAppend | Isolation::Rearranges => false,
            Isolation::ReadsTable | Isolation::ReadsKeys if self.reads_committed => false,
            Isolation::ReadsTable => winner.changes_rows() && !winner.is_blind_append() && changes_read_partition(),
            Isolation::ReadsKeys => !winner.removed.is_empty() && changes_read_partition(),
            Isolation::Replaces => winner.files().next().is_some(),
        };
        if winner.renames_table() {
            Some("renamed the table")
        } else if winner.drops_table() {
            Some("dropped the table")
        } else if self.read.is_none() {
            Some("created the table")
        } else if winner.changes_metadata || winner.protocol.is_some() {
            Some("changed the table's definition")
        } else if self.progress.as_ref().is_some_and(|ours| winner.progress_of(&ours.app_id).is_some()) {
            Some("delivered rows of the same stream")
        } else if changes_what_was_read {
            Some("changed the table's rows")
        } else {
            self.removes_same_file(log, winner).then_some("rewrote the same files")
        }
    }

    pub(crate) fn removes_same_file(&self, log: &DeltaLog, winner: &Actions) -> bool {
        let gone: HashSet<_> = winner.removed.iter().filter_map(|file| log.decode_path(&file.path).ok()).collect();
        self.removed.iter().any(|file| gone.contains(&file.path))
    }

    /// Writes the log entry, as JSON lines.
    pub(crate) fn entry(&self, added: &[NewFile], metrics: &[(&str, u64)], timestamp_ms: i64) -> Result<Bytes> {
        let data_change = self.changes_data();
        let mut lines = vec![self.commit_info(metrics, timestamp_ms)];
        lines.extend(self.drops_table.then(|| json!({ "protocol": Protocol::tombstone(DROPPED).to_action() })));
        if let Some(metadata) = &self.metadata {
            let old = self.read.as_ref().map(|read| &read.protocol);
            let least = old.unwrap_or(&Protocol::BASIC);
            let protocol = least.covering(self.inherited_protocol.as_ref().unwrap_or(least)).raised_for(metadata)?;
            let mut metadata = metadata.clone();
            let protocol = protocol.raised_on_request(&mut metadata);
            if old != Some(&protocol) {
                lines.push(json!({ "protocol": protocol.to_action() }));
            }
            let mut action = metadata.to_action(timestamp_ms);
            // A table that is replaced stays the same table.
            action["id"] = json!(self.read.as_ref().map_or(&metadata.id, |read| &read.table_id));
            lines.push(json!({ "metaData": action }));
        }
        if let Some(StreamProgress { app_id, version }) = &self.progress {
            lines.push(json!({ "txn": { "appId": app_id, "version": version, "lastUpdated": timestamp_ms } }));
        }
        lines.extend(self.further_actions.iter().cloned());
        let removes = self.removed.iter().map(|file| {
            let mut remove = json!({
                "path": file.uri,
                "deletionTimestamp": timestamp_ms,
                "dataChange": data_change,
                "extendedFileMetadata": true,
                "partitionValues": file.partition_values,
                "size": file.bytes,
            });
            if let Some(vector) = &file.deletion_vector {
                remove["deletionVector"] = json!(vector);
            }
            json!({ "remove": remove })
        });
        let adds = added.iter().map(|file| self.add_action(file, timestamp_ms));
        Ok(json_lines(
            lines.into_iter().chain(removes).chain(self.restored.iter().map(DataFile::to_add_action)).chain(adds),
        ))
    }

    /// Makes new files part of the transaction itself, for a joint commit.
    #[must_use]
    pub fn adding(mut self, added: &[NewFile]) -> Self {
        let timestamp_ms = crate::commit::now_ms().max(self.read.as_ref().map_or(0, |read| read.latest_ms + 1));
        let actions: Vec<_> = added.iter().map(|file| self.add_action(file, timestamp_ms)).collect();
        self.further_actions.extend(actions);
        self
    }

    fn changes_data(&self) -> bool {
        self.isolation != Isolation::Rearranges && !self.keeps_values
    }

    fn add_action(&self, file: &NewFile, timestamp_ms: i64) -> Value {
        if file.is_change_data() {
            return file.to_cdc_action();
        }
        json!({ "add": {
            "path": file.uri(),
            "partitionValues": file.partition_values,
            "size": file.bytes,
            "modificationTime": timestamp_ms,
            "dataChange": self.changes_data(),
            "stats": file.statistics,
        }})
    }

    pub(crate) fn commit_info(&self, metrics: &[(&str, u64)], timestamp_ms: i64) -> Value {
        let mut info = json!({
            "timestamp": timestamp_ms,
            "operation": self.operation,
            "operationParameters": self.parameters,
            "operationMetrics": metrics.iter().copied().collect::<BTreeMap<_, _>>(),
            "isBlindAppend": self.isolation == Isolation::BlindAppend && self.removed.is_empty(),
            "engineInfo": concat!("Shoal/", env!("CARGO_PKG_VERSION")),
            "txnId": self.id,
        });
        if let Some(text) = info["operationParameters"].as_object_mut().and_then(|it| it.remove(Self::USER_METADATA)) {
            info[Self::USER_METADATA] = text;
        }
        if self.key_verdict == Some(KeyVerdict::Valid) {
            info[KEYS_ARE_VALID] = json!(true);
        }
        if self.awaits_decision {
            info[AWAITS_DECISION] = json!(true);
        }
        if !self.created.is_empty() {
            info[JOINT_VERSIONS] = json!(self.created);
        }
        if let Some(read) = &self.read {
            info["readVersion"] = json!(read.version);
            if read.has_in_commit_timestamps {
                info["inCommitTimestamp"] = json!(timestamp_ms);
            }
        }
        json!({ "commitInfo": info })
    }
}

pub(crate) fn json_lines(actions: impl IntoIterator<Item = Value>) -> Bytes {
    actions.into_iter().map(|action| action.to_string() + "\n").collect::<String>().into()
}
