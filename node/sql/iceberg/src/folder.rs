//! Finds a table's current metadata file without a catalogue.
//!
//! | writer | files in `metadata/` | current is |
//! |---|---|---|
//! | Hadoop's catalogue | `v7.metadata.json` | the one that `version-hint.text` names, or a successor |
//! | any other | `00007-<uuid>.metadata.json` | the one that `version-hint.text` names |
//!
//! Hadoop's catalogue commits by creating the file. Any other creates the file first, and leaves it if the commit
//! fails, so a folder without a hint is refused.
//!
//! A hint counts only if no listed file is later. A table that has changed its catalogue has files of both kinds,
//! whose numbers do not compare; then the time in the metadata decides.

use std::sync::Arc;

use shoal_ports::{StoredFile, TableStore};
use shoal_types::{Error, Result, is_web_url, shown_url};

use crate::table::IcebergTable;

const ENDINGS: [&str; 3] = [".metadata.json", ".gz.metadata.json", ".metadata.json.gz"];

/// A version hint may be this many commits behind.
const STALE_VERSIONS_MAX: u64 = 1000;

/// Whether a name is that of a metadata file.
pub fn is_metadata_file(name: &str) -> bool {
    ENDINGS.iter().any(|ending| name.ends_with(ending))
}

impl IcebergTable {
    /// Opens the table that a metadata file describes. Returns `None` if there is no such file.
    pub async fn in_file(store: &Arc<dyn TableStore>, name: &str) -> Result<Option<Self>> {
        let Some(file) = store.find(name).await? else { return Ok(None) };
        let folder = match name.rsplit_once('/') {
            Some(("metadata", _)) => Some("."),
            Some((parent, _)) => parent.strip_suffix("/metadata"),
            None => None,
        };
        let json = store.read(&file).await?;
        Self::new(Arc::clone(store), name, folder, json).await.map(Some)
    }

    /// Opens the table in a folder by its current metadata file. Returns `None` if there is no table.
    pub async fn in_folder(store: &Arc<dyn TableStore>, folder: &str) -> Result<Option<Self>> {
        let folder = folder.trim_end_matches('/');
        let within = format!("{folder}/metadata");
        let hint_name = format!("{within}/version-hint.text");
        // A web server cannot be listed.
        let (hint, mut files) = match is_web_url(folder) {
            true => (store.find(&hint_name).await?, Vec::new()),
            false => {
                let files = store.list(&within, None).await?;
                (files.iter().find(|file| file.file.name == hint_name).cloned(), files)
            }
        };
        let version = |file: &StoredFile| version_of(file.file.name.get(within.len() + 1..)?);
        files.retain(|file| version(file).is_some());
        files.sort_by_key(version);
        let is_hadoops = |file: &StoredFile| file.file.name[within.len() + 1..].starts_with('v');
        let [hadoops, others] = [true, false].map(|kind| files.iter().rfind(|file| is_hadoops(file) == kind));
        if let (Some(hadoops), Some(others)) = (hadoops, others) {
            let hadoops = Self::from_file(store, folder, hadoops).await?.metadata.last_updated_ms;
            let kind = hadoops > Self::from_file(store, folder, others).await?.metadata.last_updated_ms;
            files.retain(|file| is_hadoops(file) == kind);
        }
        if let Some(hint) = hint
            && let Some(file) = hinted_file(store, &within, &hint).await?
        {
            let hinted = Self::from_file(store, folder, &file).await?;
            let is_stale = match files.last() {
                Some(last) if version(&file).is_some() && is_hadoops(&file) == is_hadoops(last) => {
                    version(last) > version(&file)
                }
                Some(last) => {
                    let last = Self::from_file(store, folder, last).await?;
                    last.metadata.last_updated_ms > hinted.metadata.last_updated_ms
                }
                None => false,
            };
            if !is_stale {
                return Ok(Some(hinted));
            }
        }
        let (Some(first), Some(latest)) = (files.first(), files.last()) else { return Ok(None) };
        if let [.., other, _] = &files[..]
            && version(other) == version(latest)
        {
            return Err(ambiguous(folder, "two metadata files of its latest version", other, latest));
        }
        let table = Self::from_file(store, folder, latest).await?;
        // A table that was dropped from its catalogue leaves its files, and its successor counts from 0 again.
        let second = files.get(1).filter(|second| version(second) == version(first));
        for file in [Some(first), second] {
            let Some(file) = file.filter(|file| *file != latest) else { continue };
            let other = Self::from_file(store, folder, file).await?;
            if other.metadata.table_uuid.is_some() && other.metadata.table_uuid != table.metadata.table_uuid {
                return Err(ambiguous(folder, "the metadata of two tables", file, latest));
            }
        }
        if !is_hadoops(latest) {
            return Err(unconfirmed(folder, latest));
        }
        Ok(Some(table))
    }

    async fn from_file(store: &Arc<dyn TableStore>, folder: &str, file: &StoredFile) -> Result<Self> {
        let json = store.read(file).await?;
        Self::new(Arc::clone(store), folder, Some(folder), json).await
    }
}

/// Follows a version hint. It is written after the commit, so there may be later versions.
async fn hinted_file(store: &Arc<dyn TableStore>, within: &str, hint: &StoredFile) -> Result<Option<StoredFile>> {
    let hint = store.read(hint).await?;
    let hint = String::from_utf8_lossy(&hint).trim().to_owned();
    let stem = ENDINGS.iter().rev().find_map(|ending| hint.strip_suffix(ending)).unwrap_or(&hint);
    if !stem.chars().all(|c| c.is_ascii_alphanumeric() || "-_".contains(c)) {
        return Ok(None);
    }
    let Ok(hinted) = stem.trim_start_matches('v').parse::<u64>() else { return find_stem(store, within, stem).await };
    let mut latest = None;
    for version in hinted..hinted.saturating_add(STALE_VERSIONS_MAX) {
        match find_stem(store, within, &format!("v{version}")).await? {
            Some(file) => latest = Some(file),
            None => return Ok(latest),
        }
    }
    Ok(None)
}

async fn find_stem(store: &Arc<dyn TableStore>, within: &str, stem: &str) -> Result<Option<StoredFile>> {
    let [plain, packed, packed_last] = ENDINGS.map(|ending| store.find(&format!("{within}/{stem}{ending}")));
    let (plain, packed, packed_last) = futures::try_join!(plain, packed, packed_last)?;
    Ok(plain.or(packed).or(packed_last))
}

/// Returns the number of `v7.metadata.json` or `00007-….metadata.json`.
fn version_of(name: &str) -> Option<u64> {
    let (number, rest) = name.trim_start_matches('v').split_once(['-', '.'])?;
    // A file that is named by a UUID alone is not committed yet, and may begin with digits.
    let is_uuid = number.len() == 8 && rest.split('.').next()?.len() == 27;
    (is_metadata_file(name) && !name.contains('/') && !is_uuid).then_some(number.parse().ok()?)
}

fn unconfirmed(folder: &str, newest: &StoredFile) -> Error {
    Error::invalid(
        format!("only a catalogue knows whether the newest metadata of '{}' was committed", shown_url(folder)),
        format!(
            "read the Iceberg table through it: iceberg_scan('namespace.table', catalog => 'https://…'); \
             or, if you know that the commit succeeded: iceberg_scan('{}')",
            shown_url(&newest.file.name)
        ),
    )
}

fn ambiguous(folder: &str, what: &str, one: &StoredFile, other: &StoredFile) -> Error {
    let (one, other) = (shown_url(&one.file.name), shown_url(&other.file.name));
    Error::invalid(
        format!("the Iceberg folder '{}' has {what}: '{one}' and '{other}'", shown_url(folder)),
        "only its catalogue knows which counts: read the table there, or name the file in iceberg_scan('…')",
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_committed_metadata_files_have_a_version() {
        let uuid = "12345678-9abc-def0-1234-56789abcdef0";
        assert_eq!(version_of("v10.gz.metadata.json"), Some(10));
        assert_eq!(version_of(&format!("00009-{uuid}.metadata.json")), Some(9));
        let uncommitted = format!("{uuid}.metadata.json");
        for other in [uncommitted.as_str(), ".v3.metadata.json.crc", "1-old/v3.metadata.json", "3-m0.avro"] {
            assert_eq!(version_of(other), None, "{other}");
        }
    }
}
