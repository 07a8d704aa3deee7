//! Lists the files that hold the change data feed of some versions.

use serde::{Deserialize, Serialize};
use serde_json::Value;
use shoal_types::{Error, Result};

use crate::{ColumnMapping, DeltaLog, PartitionValues, Snapshot, TableMetadata};

/// A feed is listed in memory, with at most this many files and as many versions.
const FILES_MAX: usize = 20_000;

/// A file of changed rows.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct ChangeFile {
    pub version: u64,
    pub timestamp_ms: i64,
    /// What happened to all its rows; `None` if each row says so itself.
    pub change_type: Option<String>,
    pub partition_values: PartitionValues,
    pub name: String,
}

impl DeltaLog {
    /// The changes from the version of `first` up to `last`, for a reader with the columns of `latest`.
    pub async fn change_files(&self, first: &Snapshot, last: u64, latest: &Snapshot) -> Result<Vec<ChangeFile>> {
        let refuse = |why: &str, hint: &str| {
            Error::invalid(format!("the changes of '{}' cannot be read: {why}", self.folder()), hint)
        };
        let columns = latest.metadata.schema()?;
        let check = |metadata: &TableMetadata, version: u64| {
            if !metadata.has_change_data_feed() {
                let hint = "set delta.enableChangeDataFeed, and start at a version that has it";
                return Err(refuse(&format!("they were not recorded in version {version}"), hint));
            }
            let is_kept = metadata.schema()?.fields().iter().all(|field| columns.index_of(field.name()).is_ok());
            if !is_kept || metadata.partition_columns != latest.metadata.partition_columns {
                return Err(refuse(&format!("version {version} had other columns"), "start at a later version"));
            }
            Ok(())
        };
        if [first.column_mapping()?, latest.column_mapping()?] != [ColumnMapping::None; 2] {
            return Err(refuse("it has column mapping", "compare two versions instead"));
        }
        check(&first.metadata, first.version)?;
        let (damaged, mut files) =
            (|error: serde_json::Error| refuse(&error.to_string(), "check its _delta_log/"), Vec::new());
        for (count, version) in (first.version..=last.min(latest.version)).enumerate() {
            let entry = self.find_entry(version).await?;
            let entry = entry.ok_or_else(|| refuse("its log was cleaned up", "start at a later version"))?;
            let bytes = self.store.read(&entry.file).await?;
            let lines: Vec<Value> =
                serde_json::Deserializer::from_slice(&bytes).into_iter().collect::<Result<_, _>>().map_err(damaged)?;
            let actions =
                |kind: &'static str| lines.iter().filter_map(move |line| line.get(kind).filter(|it| it.is_object()));
            for action in actions("metaData") {
                check(&TableMetadata::from_action(action.clone()).map_err(damaged)?, version)?;
            }
            let kinds: &[_] = match actions("cdc").next() {
                Some(_) => &[("cdc", None)],
                // It has rewritten files, and changed no row.
                None if is_idle_merge(&entry.actions.info.0) => &[],
                None => &[("remove", Some("delete")), ("add", Some("insert"))],
            };
            for (kind, change_type) in kinds {
                for action in actions(kind).filter(|it| change_type.is_none() || it["dataChange"] != false) {
                    if !action["deletionVector"].is_null() {
                        return Err(refuse("they are in deletion vectors", "compare two versions instead"));
                    }
                    files.push(ChangeFile {
                        version,
                        timestamp_ms: entry.timestamp_ms(),
                        change_type: change_type.map(Into::into),
                        partition_values: serde_json::from_value(action["partitionValues"].clone()).map_err(damaged)?,
                        name: self.name_of(&self.decode_path(action["path"].as_str().unwrap_or_default())?),
                    });
                }
            }
            if files.len().max(count) > FILES_MAX {
                return Err(refuse(
                    &format!("they have more than {FILES_MAX} files or versions"),
                    "read fewer at once",
                ));
            }
        }
        Ok(files)
    }
}

fn is_idle_merge(info: &Value) -> bool {
    ["numTargetRowsInserted", "numTargetRowsUpdated", "numTargetRowsDeleted"]
        .iter()
        .all(|key| info["operationMetrics"][key] == "0")
}
