//! Completes the commits to several tables of which a snapshot has a part. See `docs/design/backups.md`.
//!
//! A restored mesh finishes such a commit if the first table has its decision and each other table has its intent. It
//! rolls back one without a decision.

use std::collections::{BTreeMap, BTreeSet};

use bytes::{Bytes, BytesMut};
use serde::Deserialize;
use shoal_types::NameValue;

use super::{LOG, Names, Registers, Unit, inputs_first, read_table, read_unit, tables_of, version_of};
use crate::failure::Failure;

/// Each round adds only commits that precede those of the round before, so few are needed.
const ROUNDS_MAX: u32 = 1_000;

/// The first line of a log entry, as far as `docs/design/transactions.md` concerns it.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct FirstLine {
    commit_info: CommitInfo,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct CommitInfo {
    shoal_intent: Option<Intent>,
    shoal_decision: Option<Decision>,
    shoal_joint_versions: Vec<JointVersion>,
    shoal_awaits_decision: bool,
}

#[derive(Deserialize)]
struct Intent {
    first: Option<IntentPlace>,
}

#[derive(Deserialize)]
struct Decision {
    others: Vec<IntentPlace>,
    versions: Vec<JointVersion>,
}

#[derive(Deserialize)]
struct IntentPlace {
    /// It is relative to the table whose log has it.
    path: String,
    version: u64,
}

#[derive(Deserialize)]
struct JointVersion {
    /// It is 0 for a table that the commit creates.
    version: u64,
}

/// Advances tables until each commit in `names` is whole. Returns whether one creates a table, which it cannot find.
///
/// The entries in `checked` existed before the last listing began, and so did all that they depend on.
pub(super) async fn complete(mesh: &impl Registers, mut checked: Names, names: &mut Names) -> Result<bool, Failure> {
    let mut creates_tables = false;
    for _ in 0..ROUNDS_MAX {
        let mut required = BTreeMap::<String, u64>::new();
        for (name, value) in names.iter().filter(|(name, _)| name.ends_with(".json")) {
            let Some((folder, _)) = name.rsplit_once(LOG) else { continue };
            let Some(version) = version_of(name, &format!("{folder}{LOG}")) else { continue };
            if checked.insert(name.clone(), value.clone()).as_ref() == Some(value) {
                continue;
            }
            let info = read_commit_info(mesh, value).await?;
            let mut versions = info.shoal_decision.iter().flat_map(|it| &it.versions).chain(&info.shoal_joint_versions);
            creates_tables |= info.shoal_awaits_decision || versions.any(|it| it.version == 0);
            for IntentPlace { path, version } in prerequisites(mesh, names, (folder, version), info).await? {
                let least = required.entry(follow(folder, &path)).or_default();
                *least = version.max(*least);
            }
        }
        required.retain(|folder, version| last_version(names, folder) < Some(*version));
        if required.is_empty() {
            return Ok(creates_tables);
        }
        let mut tables = tables_of(names);
        tables.extend(required.keys().cloned());
        for (folder, version) in &required {
            read_table(mesh, folder, *version, &tables, names).await?;
        }
        // A sink's table must not be ahead of the sink.
        let advanced: BTreeSet<Unit> = required.into_keys().map(Unit::Table).collect();
        for input in inputs_first(names, advanced.clone()).iter().rev().filter(|unit| !advanced.contains(unit)) {
            read_unit(mesh, input, &tables, names).await?;
        }
    }
    Err(Failure::mesh("transactions change the tables faster than they can be read", "run the backup again"))
}

/// Returns the versions that other tables must have if the snapshot has this entry.
async fn prerequisites(
    mesh: &impl Registers,
    names: &Names,
    (folder, version): (&str, u64),
    info: CommitInfo,
) -> Result<Vec<IntentPlace>, Failure> {
    if let Some(decision) = info.shoal_decision {
        return Ok(decision.others);
    }
    let previous = version.checked_sub(1).and_then(|it| names.get(&format!("{folder}{LOG}{it:020}.json")));
    let Some(previous) = previous.filter(|_| !info.shoal_joint_versions.is_empty()) else { return Ok(Vec::new()) };
    // The decision follows the intent of the first table.
    let first = read_commit_info(mesh, previous).await?.shoal_intent.and_then(|intent| intent.first);
    Ok(Vec::from_iter(first.map(|first| IntentPlace { version: first.version + 1, ..first })))
}

/// An entry that is lost, or that another engine has written, is no part of a commit to several tables.
async fn read_commit_info(mesh: &impl Registers, value: &Bytes) -> Result<CommitInfo, Failure> {
    let value = shoal_stored::decode::<NameValue>(value).ok();
    let Some(manifest) = value.as_ref().and_then(NameValue::manifest) else { return Ok(CommitInfo::default()) };
    let mut start = BytesMut::from(manifest.inline.as_deref().unwrap_or_default());
    for chunk in &manifest.chunks {
        let Some(bytes) = mesh.chunk(chunk.id).await? else { break };
        start.extend_from_slice(&bytes);
        if bytes.contains(&b'\n') {
            break;
        }
    }
    let line = start[..].split(|byte| *byte == b'\n').next().unwrap_or_default();
    Ok(serde_json::from_slice::<FirstLine>(line).unwrap_or_default().commit_info)
}

fn last_version(names: &Names, folder: &str) -> Option<u64> {
    let log = format!("{folder}{LOG}");
    names.range(log.clone()..).map_while(|(name, _)| name.starts_with(&log).then(|| version_of(name, &log))).max()?
}

/// Returns the folder that a relative path leads to.
fn follow(folder: &str, path: &str) -> String {
    let mut parts: Vec<&str> = folder.split('/').collect();
    for part in path.split('/') {
        if part == ".." { _ = parts.pop() } else { parts.push(part) }
    }
    parts.join("/")
}
