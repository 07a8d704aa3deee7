//! What the log says of a table and its commits, in the log's own JSON.

use futures::{StreamExt, TryStreamExt};
use serde_json::{Value, json};
use shoal_types::Result;

use crate::{DeltaLog, Snapshot};

impl Snapshot {
    /// The keys of its `metaData` and `protocol`, with its version, features, files, size and time.
    pub fn description(&self) -> Value {
        let mut all = json!(self.metadata);
        for key in ["minReaderVersion", "minWriterVersion"] {
            all[key] = self.protocol.to_action()[key].take();
        }
        let mut features = self.protocol.features();
        features.sort_unstable();
        all["tableFeatures"] = json!(features);
        all["version"] = json!(self.version);
        all["numFiles"] = json!(self.files.len());
        all["sizeInBytes"] = json!(self.files.iter().map(|file| file.bytes).sum::<u64>());
        all["lastModified"] = json!(self.timestamp_ms);
        all
    }
}

impl DeltaLog {
    /// The `commitInfo` of up to `limit` versions, newest first. Each is an object with `version` and `timestamp`.
    pub async fn commit_infos(&self, limit: usize) -> Result<Vec<Value>> {
        let tail = self.list_tail().await?;
        let (mut entries, mut infos) = (self.read_backward(&tail).take(limit), Vec::new());
        while let Some(entry) = entries.try_next().await? {
            let mut info = Value::Object(entry.actions.info.0.as_object().cloned().unwrap_or_default());
            (info["version"], info["timestamp"]) = (json!(entry.version), json!(entry.timestamp_ms()));
            infos.push(info);
        }
        Ok(infos)
    }
}
