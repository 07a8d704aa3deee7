//! Parses manifest lists and manifests.

use std::collections::HashMap;

use crate::avro::{AvroFile, AvroValue, DecodeResult};
use crate::literal::IdentityValue;
use crate::metadata::PartitionField;
use crate::summary::SummaryColumns;

/// The status of an entry that only records that its file has left the table.
const DELETED: i64 = 2;

/// An entry of a manifest list.
#[derive(Clone, Default)]
pub(crate) struct Manifest {
    pub path: String,
    /// Without a manifest list, the manifest's header has it.
    pub spec_id: Option<i64>,
    pub sequence_number: i64,
    pub is_encrypted: bool,
    /// The number of its live files, if the list has it.
    pub files: Option<i64>,
}

/// A live file of a snapshot.
#[derive(Default)]
pub(crate) struct ManifestEntry {
    pub content: FileContent,
    /// As its writer has spelled it.
    pub path: String,
    /// In capitals.
    pub format: String,
    pub sequence_number: i64,
    pub is_encrypted: bool,
    pub rows: u64,
    pub identity_values: Vec<(usize, IdentityValue)>,
    pub statistics: String,
}

#[derive(Default, Clone, Copy, PartialEq, Eq)]
pub(crate) enum FileContent {
    #[default]
    Data,
    PositionDeletes,
    EqualityDeletes,
}

/// Parses the manifests of one table, for one of its schemas.
pub(crate) struct ManifestParser {
    pub columns: SummaryColumns,
    pub specs: HashMap<i64, Vec<PartitionField>>,
}

pub(crate) fn parse_manifest_list(bytes: &[u8]) -> DecodeResult<Vec<Manifest>> {
    let mut manifests = Vec::new();
    AvroFile::open(bytes)?.for_each(|record| {
        // Old writers have other names for the counts.
        let count = |names: [&str; 2]| names.into_iter().find_map(|name| record.field(name).integer());
        let added = count(["added_files_count", "added_data_files_count"]);
        let existing = count(["existing_files_count", "existing_data_files_count"]);
        manifests.push(Manifest {
            path: required(record, "manifest_path", AvroValue::text)?.to_owned(),
            spec_id: record.field("partition_spec_id").integer(),
            sequence_number: record.field("sequence_number").integer().unwrap_or(0),
            is_encrypted: has_key(record),
            files: added.zip(existing).and_then(|(added, existing)| added.checked_add(existing)),
        });
        Ok(())
    })?;
    Ok(manifests)
}

impl ManifestParser {
    /// Returns a manifest's live entries. Past `entries_max` it returns only one more.
    pub(crate) fn parse(
        &self,
        manifest: &Manifest,
        bytes: &[u8],
        entries_max: usize,
    ) -> DecodeResult<Vec<ManifestEntry>> {
        let avro = AvroFile::open(bytes)?;
        let spec_id = manifest.spec_id.or_else(|| avro.property("partition-spec-id")?.parse().ok()).unwrap_or(0);
        let spec = self.specs.get(&spec_id).ok_or_else(|| format!("the table has no partition spec {spec_id}"))?;
        let mut entries = Vec::new();
        avro.for_each(|record| {
            if required(record, "status", AvroValue::integer)? != DELETED && entries.len() <= entries_max {
                let sequence_number = record.field("sequence_number").integer().unwrap_or(manifest.sequence_number);
                entries.push(self.entry(record.field("data_file"), spec, sequence_number)?);
            }
            Ok(())
        })?;
        // An Avro file that is cut between two blocks looks whole.
        match manifest.files {
            Some(files) if (entries.len() as i64) < files && entries.len() <= entries_max => {
                Err(format!("it has {} files, and the manifest list says {files}", entries.len()))
            }
            _ => Ok(entries),
        }
    }

    fn entry(
        &self,
        file: &AvroValue<'_>,
        spec: &[PartitionField],
        sequence_number: i64,
    ) -> DecodeResult<ManifestEntry> {
        let content = match file.field("content").integer().unwrap_or(0) {
            0 => FileContent::Data,
            1 => FileContent::PositionDeletes,
            2 => FileContent::EqualityDeletes,
            other => return Err(format!("a file has the unknown content {other}")),
        };
        let mut entry = ManifestEntry {
            content,
            path: required(file, "file_path", AvroValue::text)?.to_owned(),
            format: required(file, "file_format", AvroValue::text)?.to_ascii_uppercase(),
            sequence_number,
            is_encrypted: has_key(file),
            rows: required(file, "record_count", |count| u64::try_from(count.integer()?).ok())?,
            ..ManifestEntry::default()
        };
        if content == FileContent::Data {
            let values = file.field("partition").fields();
            if values.len() != spec.len() {
                return Err(format!("a partition has {} values, and its spec {}", values.len(), spec.len()));
            }
            let partition: Vec<_> = spec.iter().zip(values.iter().map(|(_, value)| value)).collect();
            entry.identity_values = self.columns.identity_values(&partition);
            entry.statistics = self.columns.statistics(file, &partition, entry.rows);
        }
        Ok(entry)
    }
}

fn required<'a, T>(record: &AvroValue<'a>, name: &str, read: impl Fn(&AvroValue<'a>) -> Option<T>) -> DecodeResult<T> {
    read(record.field(name)).ok_or_else(|| format!("an entry has no valid {name}"))
}

fn has_key(record: &AvroValue<'_>) -> bool {
    record.field("key_metadata").bytes().is_some_and(|key| !key.is_empty())
}
