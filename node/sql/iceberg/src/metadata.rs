//! Parses a table's metadata file, and chooses a snapshot and its schema.

use std::collections::HashMap;

use chrono::DateTime;
use serde::Deserialize;
use serde_json::Value as Json;

use crate::avro::{DecodeResult, read_at_most};

/// A compressed metadata file may unpack to this many bytes.
const METADATA_BYTES_MAX: usize = 256 << 20;

/// Which state of a table is read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum AsOf {
    Current,
    SnapshotId(i64),
    /// The snapshot that was current at this time, in ms since the epoch.
    TimestampMs(i64),
}

/// The parts of a metadata file that a reader needs.
#[derive(Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) struct Metadata {
    pub format_version: u32,
    pub table_uuid: Option<String>,
    pub location: String,
    #[serde(default)]
    pub last_updated_ms: i64,
    /// The only schema, in format version 1.
    schema: Option<Json>,
    schemas: Option<Vec<Json>>,
    current_schema_id: Option<i64>,
    /// The only spec, in format version 1.
    partition_spec: Option<Vec<PartitionField>>,
    partition_specs: Option<Vec<PartitionSpec>>,
    properties: Option<HashMap<String, Json>>,
    current_snapshot_id: Option<i64>,
    snapshots: Option<Vec<Snapshot>>,
    snapshot_log: Option<Vec<LogEntry>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "kebab-case")]
struct PartitionSpec {
    spec_id: i64,
    fields: Vec<PartitionField>,
}

#[derive(Deserialize, Clone)]
#[serde(rename_all = "kebab-case")]
pub(crate) struct PartitionField {
    /// Absent for a transform of several columns.
    pub source_id: Option<i64>,
    #[serde(deserialize_with = "lowercase")]
    pub transform: String,
}

fn lowercase<'de, D: serde::Deserializer<'de>>(text: D) -> Result<String, D::Error> {
    String::deserialize(text).map(|text| text.to_ascii_lowercase())
}

#[derive(Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) struct Snapshot {
    snapshot_id: i64,
    schema_id: Option<i64>,
    pub manifest_list: Option<String>,
    /// In place of a manifest list, in format version 1.
    pub manifests: Option<Vec<String>>,
    pub key_id: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "kebab-case")]
struct LogEntry {
    snapshot_id: i64,
    timestamp_ms: i64,
}

impl Metadata {
    /// Parses JSON, which may be compressed with gzip whatever its file is named.
    pub(crate) fn parse(bytes: &[u8]) -> DecodeResult<Self> {
        let parsed = match bytes {
            [0x1f, 0x8b, ..] => {
                serde_json::from_slice(&read_at_most(flate2::bufread::MultiGzDecoder::new(bytes), METADATA_BYTES_MAX)?)
            }
            _ => serde_json::from_slice(bytes),
        };
        parsed.map_err(|error| error.to_string())
    }

    pub(crate) fn property(&self, key: &str) -> Option<&str> {
        self.properties.as_ref()?.get(key)?.as_str()
    }

    /// Returns `None` for a table that was never written to. The error names the snapshot that does not exist.
    pub(crate) fn snapshot(&self, as_of: AsOf) -> Result<Option<&Snapshot>, String> {
        let id = match as_of {
            AsOf::Current => match self.current_snapshot_id {
                None | Some(-1) => return Ok(None),
                Some(id) => id,
            },
            AsOf::SnapshotId(id) => id,
            // Unlike the list of snapshots, the log knows of rollbacks and leaves out other branches.
            AsOf::TimestampMs(ms) => {
                let entry = self.snapshot_log.iter().flatten().rfind(|entry| entry.timestamp_ms <= ms);
                entry.ok_or_else(|| format!("snapshot as old as {}", time(ms)))?.snapshot_id
            }
        };
        let found = self.snapshots.iter().flatten().find(|snapshot| snapshot.snapshot_id == id);
        found.map(Some).ok_or_else(|| format!("snapshot {id}"))
    }

    /// Describes the last few snapshots, for a user who has asked for another.
    pub(crate) fn recent_snapshots(&self) -> String {
        let describe = |entry: &LogEntry| format!("{} of {}", entry.snapshot_id, time(entry.timestamp_ms));
        let recent: Vec<_> = self.snapshot_log.iter().flatten().rev().take(3).map(describe).collect();
        if recent.is_empty() { "it has no history".into() } else { format!("the latest are {}", recent.join(", ")) }
    }

    /// Returns the schema in which `snapshot` was written, or else the current one.
    pub(crate) fn schema(&self, snapshot: Option<&Snapshot>) -> Option<&Json> {
        let id = snapshot.and_then(|snapshot| snapshot.schema_id).or(self.current_schema_id);
        match (&self.schemas, id) {
            (Some(schemas), Some(id)) => schemas.iter().find(|schema| schema["schema-id"].as_i64().unwrap_or(0) == id),
            _ => self.schema.as_ref(),
        }
    }

    /// Returns the fields of each partition spec, by its id.
    pub(crate) fn partition_specs(&self) -> HashMap<i64, Vec<PartitionField>> {
        match &self.partition_specs {
            Some(specs) => specs.iter().map(|spec| (spec.spec_id, spec.fields.clone())).collect(),
            None => HashMap::from([(0, self.partition_spec.clone().unwrap_or_default())]),
        }
    }
}

fn time(ms: i64) -> String {
    DateTime::from_timestamp_millis(ms).map_or_else(|| ms.to_string(), |time| time.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_finds_the_snapshot_that_was_current_even_after_a_rollback() {
        let json = r#"{"format-version": 2, "location": "t", "current-snapshot-id": 1,
            "snapshots": [{"snapshot-id": 1}, {"snapshot-id": 2}],
            "snapshot-log": [{"snapshot-id": 1, "timestamp-ms": 10}, {"snapshot-id": 2, "timestamp-ms": 20},
                             {"snapshot-id": 1, "timestamp-ms": 30}]}"#;
        let metadata = Metadata::parse(json.as_bytes()).unwrap();
        let id = |as_of| metadata.snapshot(as_of).ok().flatten().map(|snapshot| snapshot.snapshot_id);
        assert_eq!([9, 10, 29, 30].map(|ms| id(AsOf::TimestampMs(ms))), [None, Some(1), Some(2), Some(1)]);
        assert_eq!([AsOf::Current, AsOf::SnapshotId(2), AsOf::SnapshotId(3)].map(id), [Some(1), Some(2), None]);
    }
}
