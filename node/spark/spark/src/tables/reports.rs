//! The history and the details of a Delta table, in Delta's columns.

use serde_json::{Value, json};
use shoal_engine::EntryFacts;
use shoal_spark_plan::{RelationKind, TableAddress, TableReport};
use shoal_types::{Error, Result};

use super::json_rows::json_rows;
use super::{DeltaTable, StoredEntry, no_delta_table};
use crate::answer::LocalTable;
use crate::catalog::CATALOG;
use crate::runner::PlanRunner;

/// A history is held in memory, with at most this many versions.
const COMMITS_MAX: u64 = 20_000;

const HISTORY: &str = "version bigint, timestamp timestamp, userId string, userName string, operation string, \
    operationParameters map<string, string>, \
    job struct<jobId: string, jobName: string, jobRunId: string, runId: string, jobOwnerId: string, \
    triggerType: string>, \
    notebook struct<notebookId: string>, clusterId string, readVersion bigint, isolationLevel string, \
    isBlindAppend boolean, operationMetrics map<string, string>, userMetadata string, engineInfo string";

const DETAIL: &str = "format string, id string, name string, description string, location string, createdAt timestamp, \
    lastModified timestamp, partitionColumns array<string>, clusteringColumns array<string>, numFiles bigint, \
    sizeInBytes bigint, properties map<string, string>, minReaderVersion int, minWriterVersion int, \
    tableFeatures array<string>";

/// Delta's names for the engine's metrics of a MERGE.
const MERGE_METRICS: [(&str, &str); 5] = [
    ("numInsertedRows", "numTargetRowsInserted"),
    ("numUpdatedRows", "numTargetRowsUpdated"),
    ("numDeletedRows", "numTargetRowsDeleted"),
    ("numAddedFiles", "numTargetFilesAdded"),
    ("numRemovedFiles", "numTargetFilesRemoved"),
];

impl PlanRunner {
    pub(super) async fn report(
        &self,
        report: TableReport,
        table: &TableAddress,
        limit: Option<u64>,
    ) -> Result<RelationKind> {
        let rows = match report {
            TableReport::History => self.history(table, limit).await?,
            TableReport::Detail => self.detail(table).await?,
            TableReport::IsDelta => {
                let is_delta = matches!(self.entry(&self.folder_of(table)?).await?, StoredEntry::Delta(_));
                json_rows("value boolean", &[json!({ "value": is_delta })])?
            }
        };
        Ok(RelationKind::Local { streams: vec![rows.encode_whole()?], schema: Some(rows.fields) })
    }

    pub(super) async fn history(&self, table: &TableAddress, limit: Option<u64>) -> Result<LocalTable> {
        let limit = limit.unwrap_or(u64::MAX).min(COMMITS_MAX + 1);
        let mut commits = self.commits(&self.delta_table(table).await?.folder, limit as usize).await?;
        if commits.len() as u64 > COMMITS_MAX {
            return Err(Error::invalid(format!("the history has more than {COMMITS_MAX} versions"), "give it a limit"));
        }
        commits.iter_mut().for_each(as_in_delta);
        json_rows(HISTORY, &commits)
    }

    pub(super) async fn detail(&self, table: &TableAddress) -> Result<LocalTable> {
        let DeltaTable { folder, description: mut row } = self.delta_table(table).await?;
        if let TableAddress::Name(name) = table {
            let (database, name) = self.stored_name(name)?;
            row["name"] = json!(format!("{CATALOG}.{database}.{name}"));
        }
        (row["format"], row["location"], row["clusteringColumns"]) = (json!("delta"), json!(folder), json!([]));
        (row["createdAt"], row["lastModified"]) =
            (microseconds(&row["createdTime"]), microseconds(&row["lastModified"]));
        row["properties"] = row["configuration"].take();
        json_rows(DETAIL, &[row])
    }

    pub(super) async fn commits(&self, folder: &str, limit: usize) -> Result<Vec<Value>> {
        match self.facts(folder, limit).await? {
            EntryFacts::Table { commits, .. } => Ok(commits),
            _ => Err(no_delta_table(folder)),
        }
    }
}

fn as_in_delta(commit: &mut Value) {
    commit["timestamp"] = microseconds(&commit["timestamp"]);
    let renamed: &[_] = match commit["operation"].as_str().unwrap_or_default() {
        "MERGE" => &MERGE_METRICS,
        operation if operation == "WRITE" || operation.ends_with("AS SELECT") => &[("numAddedFiles", "numFiles")],
        _ => &[],
    };
    for key in ["operationParameters", "operationMetrics"] {
        let text = |(key, value): (&String, &Value)| {
            let key = renamed.iter().find(|(own, _)| own == key).map_or(key.as_str(), |(_, theirs)| theirs);
            (key.to_owned(), value.as_str().map_or_else(|| value.to_string(), Into::into))
        };
        commit[key] = commit[key].as_object().into_iter().flatten().map(text).collect();
    }
}

fn microseconds(ms: &Value) -> Value {
    json!(ms.as_i64().and_then(|ms| ms.checked_mul(1_000)))
}
