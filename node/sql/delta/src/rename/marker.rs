//! What the tombstones of a rename say. Each has all that a peer needs to go on.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::actions::Actions;
use crate::log::VersionEntry;
use crate::relative_path::{follow, path_between};

/// The marker's key in a `commitInfo`.
const KEY: &str = "shoalRename";

#[derive(Serialize, Deserialize, Clone)]
pub(super) struct RenameMarker {
    pub stage: RenameStage,
    /// The version of the first tombstone. It is at least 1.
    pub version: u64,
    /// The path of each folder from the other. The next statement may have another working directory.
    from: String,
    to: String,
    /// The actions that take effect with the rename, as JSON lines.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub changes: String,
    /// The rest of the `commitInfo`.
    #[serde(skip)]
    info: Value,
}

#[derive(Serialize, Deserialize, Clone, Copy, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub(super) enum RenameStage {
    /// Ends the old log while the table is copied.
    Frozen,
    /// Ends the new log until then, and hides it.
    Claim,
    /// One of these two follows `Frozen`.
    Moved,
    CalledOff,
}

impl Actions {
    /// Whether the entry is a tombstone of a rename.
    pub(crate) fn renames_table(&self) -> bool {
        self.drops_table() && self.info.0.get(KEY).is_some()
    }
}

impl RenameMarker {
    pub(super) fn new(commit_info: &Value, version: u64, from: &str, to: &str) -> Self {
        let (from, to) = (path_between(to, from), path_between(from, to));
        Self {
            stage: RenameStage::Frozen,
            version,
            from,
            to,
            changes: String::new(),
            info: commit_info["commitInfo"].clone(),
        }
    }

    pub(super) fn of(entry: &VersionEntry) -> Option<Self> {
        let mut info = entry.actions.info.0.clone();
        let marker: Self = serde_json::from_value(info.as_object_mut()?.remove(KEY)?).ok()?;
        let is_in_place = (1..u64::MAX / 2).contains(&marker.version)
            && marker.version + u64::from(marker.stage != RenameStage::Frozen) == entry.version;
        is_in_place.then_some(Self { info, ..marker })
    }

    pub(super) fn id(&self) -> &str {
        self.info["txnId"].as_str().unwrap_or_default()
    }

    /// The old and the new folder, given the one in which the marker was found.
    pub(super) fn folders(&self, own: &str) -> [String; 2] {
        match self.stage {
            RenameStage::Claim => [follow(own, &self.from), own.to_owned()],
            RenameStage::Frozen | RenameStage::Moved | RenameStage::CalledOff => {
                [own.to_owned(), follow(own, &self.to)]
            }
        }
    }

    pub(super) fn tombstone(&self, stage: RenameStage) -> Value {
        self.commit_info(i64::from(stage != RenameStage::Frozen), KEY, json!(Self { stage, ..self.clone() }))
    }

    /// The `commitInfo` that stays in the history of the renamed table.
    pub(super) fn done(&self) -> Value {
        json!({ "commitInfo": self.info })
    }

    pub(super) fn called_off(&self) -> Value {
        self.commit_info(2, "operation", json!("UNDO RENAME"))
    }

    /// The times of entries must rise.
    fn commit_info(&self, later_ms: i64, key: &str, value: Value) -> Value {
        let mut info = self.info.clone();
        for time in ["timestamp", "inCommitTimestamp"] {
            if let Some(ms) = info[time].as_i64() {
                info[time] = json!(ms.saturating_add(later_ms));
            }
        }
        info[key] = value;
        json!({ "commitInfo": info })
    }
}
