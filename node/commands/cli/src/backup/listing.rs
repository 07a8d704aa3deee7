//! Lists the contents of a snapshot. It needs no mesh, and reads no chunks.

use serde::Serialize;
use shoal_runtime::{BackupRecord, RecordClass};
use shoal_types::{BucketName, NameValue, RegisterKey};

use super::actors::actor_name;
use super::folder::BackupFolder;
use super::selection::Selection;
use super::snapshot::{Snapshot, SnapshotName};
use crate::failure::Failure;
use crate::interrupt::say;
use crate::{stdout, units};

#[derive(Debug, Serialize)]
struct Listing {
    snapshot: String,
    #[serde(flatten)]
    name: SnapshotName,
    entries: Vec<Entry>,
    /// What the snapshot omits because the mesh had lost it.
    lost: Vec<String>,
}

#[derive(Debug, Serialize)]
struct Entry {
    name: String,
    /// `object`, `version`, `source`, `view`, `sink` or `actor`.
    kind: &'static str,
    bytes: u64,
    modified_ms: u64,
}

/// Prints the objects, old versions, streams and actors of a snapshot that the selection includes.
pub(crate) async fn print_contents(
    folder: &BackupFolder,
    name: SnapshotName,
    selection: &Selection,
    json: bool,
) -> Result<(), Failure> {
    let Snapshot { records, mut lost, .. } = Snapshot::require(folder, &name).await?;
    let mut entries = Vec::new();
    for record in records {
        entries.extend(entry_of(&record)?.filter(|entry| selection.includes(&entry.name)));
    }
    entries.sort_by(|one, other| (&one.name, one.modified_ms).cmp(&(&other.name, other.modified_ms)));
    lost.retain(|name| selection.includes(name));
    if let Some(only) = selection.only.as_ref().filter(|_| entries.is_empty() && lost.is_empty()) {
        let hint = "leave out --only to see all names, or choose another snapshot with --snapshot";
        return Err(Failure::request(format!("the snapshot {name} has nothing at '{only}'"), hint));
    }
    if json {
        return stdout::json(&Listing { snapshot: name.to_string(), name, entries, lost });
    }
    say(format!("snapshot {name}"));
    let row = |it: Entry| vec![it.kind.to_owned(), units::bytes(it.bytes), units::time(it.modified_ms), it.name];
    stdout::table(&["KIND", "SIZE", "MODIFIED", "NAME"], &entries.into_iter().map(row).collect::<Vec<_>>())?;
    for name in &lost {
        say(format!("warning: the snapshot lacks '{name}', which the mesh had lost"));
    }
    Ok(())
}

/// Returns `None` for settings, secrets and the mesh's internal records.
fn entry_of(record: &BackupRecord) -> Result<Option<Entry>, Failure> {
    let (Some(name), Some(value)) = (record.name(), record.name_value()?) else { return Ok(None) };
    if RecordClass::of(&record.key) != Some(RecordClass::Data) {
        return Ok(None);
    }
    let (name, kind) = match (actor_name(&record.key), &value, &record.key) {
        (Some(actor), ..) => (actor, "actor"),
        _ if name.bucket() == BucketName::SYSTEM => return Ok(None),
        (_, NameValue::Stream { live, .. }, _) => (name.as_str(), live.definition.kind.as_str()),
        (_, _, RegisterKey::Version(..)) => (name.as_str(), "version"),
        _ => (name.as_str(), "object"),
    };
    let size_and_time = match &value {
        NameValue::Stream { live, .. } => Some((live.stand_in().bytes, live.modified_ms)),
        other => other.manifest().map(|manifest| (manifest.bytes, manifest.modified_ms)),
    };
    Ok(size_and_time.map(|(bytes, modified_ms)| Entry { name: name.to_owned(), kind, bytes, modified_ms }))
}
