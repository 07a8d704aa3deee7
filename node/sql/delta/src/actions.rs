//! The actions of a log entry, as JSON has them.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::intent::KEEPS_PROTOCOL;
use crate::protocol::Protocol;

/// The actions of one version, or of a checkpoint.
#[derive(Debug, Default)]
pub(crate) struct Actions {
    pub info: CommitInfo,
    pub protocol: Option<Protocol>,
    pub changes_metadata: bool,
    pub added: Vec<FileAction>,
    pub removed: Vec<FileAction>,
    pub progress: Vec<StreamProgress>,
}

/// Who committed a version, and why. Writers may put any JSON here.
#[derive(Debug, Default, Deserialize)]
pub(crate) struct CommitInfo(pub Value);

/// An `add` or a `remove`.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct FileAction {
    /// A URI, usually relative to the table's folder.
    pub path: String,
    pub size: Option<u64>,
    pub partition_values: Option<BTreeMap<String, Option<String>>>,
    pub modification_time: Option<i64>,
    pub deletion_timestamp: Option<i64>,
    pub data_change: Option<bool>,
    pub stats: Option<String>,
    pub deletion_vector: Option<DeletionVector>,
}

/// Says where the positions of a file's deleted rows are kept.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq, Hash)]
#[serde(rename_all = "camelCase")]
pub(crate) struct DeletionVector {
    pub storage_type: String,
    pub path_or_inline_dv: String,
    pub offset: Option<i32>,
    pub size_in_bytes: i32,
    pub cardinality: u64,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ActionLine {
    commit_info: Option<CommitInfo>,
    protocol: Option<Protocol>,
    meta_data: Option<serde::de::IgnoredAny>,
    add: Option<FileAction>,
    remove: Option<FileAction>,
    txn: Option<StreamProgress>,
}

/// A place in an application's stream. It is committed together with the rows up to there.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct StreamProgress {
    pub app_id: String,
    pub version: i64,
}

impl Actions {
    /// Parses JSON lines. Actions of other kinds are ignored.
    pub(crate) fn parse(json: &[u8]) -> serde_json::Result<Self> {
        let mut actions = Self::default();
        for line in serde_json::Deserializer::from_slice(json).into_iter::<ActionLine>() {
            let line = line?;
            actions.info = line.commit_info.unwrap_or(actions.info);
            actions.protocol = line.protocol.or(actions.protocol);
            actions.changes_metadata |= line.meta_data.is_some();
            actions.added.extend(line.add);
            actions.removed.extend(line.remove);
            actions.progress.extend(line.txn);
        }
        actions.protocol.take_if(|_| actions.info.0.get(KEEPS_PROTOCOL).is_some());
        Ok(actions)
    }

    pub(crate) fn files(&self) -> impl Iterator<Item = &FileAction> {
        self.added.iter().chain(&self.removed)
    }

    pub(crate) fn progress_of(&self, app_id: &str) -> Option<i64> {
        self.progress.iter().find(|progress| progress.app_id == app_id).map(|progress| progress.version)
    }

    pub(crate) fn drops_table(&self) -> bool {
        self.protocol.as_ref().is_some_and(Protocol::is_tombstone)
    }

    pub(crate) fn changes_rows(&self) -> bool {
        self.files().any(|file| file.data_change != Some(false))
    }

    /// Whether rows were added by a writer that did not read the table.
    pub(crate) fn is_blind_append(&self) -> bool {
        let info = &self.info.0;
        let appends = info["operation"] == "WRITE" && info["operationParameters"]["mode"] == "Append";
        self.removed.is_empty() && info["isBlindAppend"].as_bool().unwrap_or(appends)
    }
}

impl CommitInfo {
    pub(crate) fn transaction_id(&self) -> Option<&str> {
        self.0["txnId"].as_str()
    }

    pub(crate) fn operation(&self) -> Option<&str> {
        self.0["operation"].as_str()
    }

    pub(crate) fn timestamp_ms(&self) -> Option<i64> {
        self.0["inCommitTimestamp"].as_i64().or(self.0["timestamp"].as_i64())
    }
}
