//! Reads the registers of a running mesh, so that each table is at one version and no reader is ahead of its input.
//!
//! A listing is no snapshot. But what two listings in a row agree on was all there at the moment between them. The
//! tables and streams on which they differ are read once more, each before those that its rows come from.

mod actors;
mod joint_commits;
mod requests;

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use shoal_actor::HoldChange;
use shoal_gateway::{Client, ClientError};
use shoal_runtime::{BackupRecord, HoldReport, RestoredStream};
use shoal_types::{ChunkId, Error, Live, LiveKind, NameValue, ObjectName, RegisterKey, RegisterKind, RegisterSpan};

pub(super) use self::requests::with_requests;
use super::persistently;
use crate::failure::Failure;

/// How often a mesh or a table is listed again while names vanish from it. One may have moved past the listing.
const ROUNDS: u32 = 3;
/// How often a mesh is listed again while a table or a stream may be missing from the snapshot.
const ROUNDS_FOR_TABLES: u32 = 30;

pub(super) const LOG: &str = "/_delta_log/";
const LAST_CHECKPOINT: &str = "/_delta_log/_last_checkpoint";
const UNDECIDED_MARK: &str = "/_shoal-undecided-";
const VIEW_DEFINITION: &str = "/_shoal_view.json";

/// The values of names.
type Names = BTreeMap<String, Bytes>;

/// Lists the registers of a mesh.
pub(super) trait Registers {
    async fn list(&self, span: &RegisterSpan) -> Result<Vec<BackupRecord>, Failure>;

    /// Whether the span has any record.
    async fn has_any(&self, span: &RegisterSpan) -> Result<bool, Failure>;

    /// Returns `None` if the mesh does not have the chunk.
    async fn chunk(&self, id: ChunkId) -> Result<Option<Bytes>, Failure>;

    /// Returns `None` if the peer's release has no holds.
    async fn change_holds(&self, change: &HoldChange) -> Result<HoldReport, Failure>;
}

pub(super) struct MeshRegisters<'a> {
    pub(super) client: &'a Client,
    pub(super) with_secrets: bool,
}

impl Registers for MeshRegisters<'_> {
    async fn list(&self, span: &RegisterSpan) -> Result<Vec<BackupRecord>, Failure> {
        self.list_pages(span, usize::MAX).await
    }

    async fn has_any(&self, span: &RegisterSpan) -> Result<bool, Failure> {
        Ok(!self.list_pages(span, 1).await?.is_empty())
    }

    async fn chunk(&self, id: ChunkId) -> Result<Option<Bytes>, Failure> {
        match persistently(|| self.client.chunk(id)).await {
            Err(ClientError::Shoal(Error::ChunkLost { .. })) => Ok(None),
            bytes => Ok(Some(bytes?)),
        }
    }

    async fn change_holds(&self, change: &HoldChange) -> Result<HoldReport, Failure> {
        Ok(persistently(|| self.client.change_actor_holds(change)).await?)
    }
}

impl MeshRegisters<'_> {
    /// Reads pages until it has `enough` records, or all of them.
    async fn list_pages(&self, span: &RegisterSpan, enough: usize) -> Result<Vec<BackupRecord>, Failure> {
        let (mut records, mut after) = (Vec::new(), None);
        loop {
            let page = persistently(|| self.client.backup_page(span, after.as_ref(), self.with_secrets)).await?;
            records.extend(page.records);
            after = page.next;
            if after.is_none() || records.len() >= enough {
                return Ok(records);
            }
        }
    }
}

/// What is read as one.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Unit {
    /// By its folder, without a slash at the end.
    Table(String),
    Stream(String),
}

/// All records of a mesh, in the order of their keys.
pub(super) async fn capture(mesh: &impl Registers) -> Result<Vec<BackupRecord>, Failure> {
    let names = actors::capture_with_actors(mesh).await?;
    let mut records = Vec::with_capacity(names.len());
    for (name, value) in names {
        records.push(BackupRecord { key: RegisterKey::Object(ObjectName::try_from(name)?), value });
    }
    records.extend(mesh.list(&RegisterSpan::all(RegisterKind::Version)).await?);
    records.extend(mesh.list(&RegisterSpan::all(RegisterKind::Bucket)).await?);
    Ok(records)
}

async fn capture_names(mesh: &impl Registers) -> Result<Names, Failure> {
    let mut names = list_names(mesh, "").await?;
    for round in 1..=ROUNDS_FOR_TABLES {
        let mut earlier = std::mem::replace(&mut names, list_names(mesh, "").await?);
        let (tables, mut changed, mut has_vanished) = (tables_of(&names), BTreeSet::new(), false);
        for name in earlier.keys().chain(names.keys()).filter(|name| earlier.get(*name) != names.get(*name)) {
            let stream = names.get(name).and_then(live_of).map(|_| Unit::Stream(name.clone()));
            let unit = stream.or_else(|| table_of(name, &tables).map(|table| Unit::Table(table.into())));
            has_vanished |= unit.is_none() && !names.contains_key(name);
            // The step that decides the transaction of a new name may have come after its table was listed.
            has_vanished |= name.contains(UNDECIDED_MARK) || name.ends_with(VIEW_DEFINITION);
            changed.extend(unit);
        }
        earlier.retain(|name, _| name.contains(LOG));
        let mut may_lack_tables = false;
        for unit in inputs_first(&names, changed).into_iter().rev() {
            let (Unit::Table(name) | Unit::Stream(name)) = &unit;
            let was_there = matches!(unit, Unit::Table(_)) || names.contains_key(name);
            let is_there = read_unit(mesh, &unit, &tables, &mut names).await?;
            has_vanished |= !is_there;
            may_lack_tables |= was_there && !is_there;
        }
        may_lack_tables |= joint_commits::complete(mesh, earlier, &mut names).await?;
        if !may_lack_tables && (!has_vanished || round >= ROUNDS) {
            return Ok(names);
        }
    }
    Err(Failure::mesh(
        format!("tables were created, renamed or dropped during each of {ROUNDS_FOR_TABLES} listings of the mesh"),
        "run the backup again when fewer tables come and go",
    ))
}

/// Reads the latest state of a table or a stream. Returns whether it is still there.
async fn read_unit(
    mesh: &impl Registers,
    unit: &Unit,
    tables: &BTreeSet<String>,
    names: &mut Names,
) -> Result<bool, Failure> {
    match unit {
        Unit::Table(folder) => read_table(mesh, folder, u64::MAX, tables, names).await,
        Unit::Stream(name) => read_stream(mesh, name.clone(), names).await,
    }
}

/// Returns whether the stream is still there.
async fn read_stream(mesh: &impl Registers, name: String, names: &mut Names) -> Result<bool, Failure> {
    let id = |names: &Names| names.get(&name).and_then(live_of).map(|live| live.id);
    let mut found = list_names(mesh, &name).await?;
    found.retain(|other, _| *other == name);
    let is_there = id(&found) == id(names);
    names.remove(&name);
    names.extend(found);
    Ok(is_there)
}

/// Reads the log for its last version up to `version_max`, and then the files. Returns whether the table is still there.
async fn read_table(
    mesh: &impl Registers,
    folder: &str,
    version_max: u64,
    tables: &BTreeSet<String>,
    names: &mut Names,
) -> Result<bool, Failure> {
    let (prefix, log) = (format!("{folder}/"), format!("{folder}{LOG}"));
    let is_own = |name: &str, value: &Bytes| table_of(name, tables) == Some(folder) && live_of(value).is_none();
    let below = names.range(prefix.clone()..).take_while(|(name, _)| name.starts_with(&prefix));
    let own: Vec<String> = below.filter(|(name, value)| is_own(name, value)).map(|(name, _)| name.clone()).collect();
    let mut earlier: Names = own.iter().filter_map(|name| names.remove_entry(name)).collect();
    for round in 1..=ROUNDS {
        let last = list_names(mesh, &log).await?.keys().filter_map(|name| version_of(name, &log)).max();
        let last = last.map(|last| last.min(version_max));
        let mut files = list_names(mesh, &prefix).await?;
        files.retain(|name, value| is_own(name, value));
        // A drop or a vacuum may have taken files of that version.
        if earlier.keys().any(|name| !files.contains_key(name)) && round < ROUNDS {
            earlier = files;
            continue;
        }
        let Some(last) = last else {
            files.retain(|name, _| !name.starts_with(&log));
            names.extend(files);
            return Ok(false);
        };
        // The present one may point past that version.
        files.remove(&format!("{folder}{LAST_CHECKPOINT}"));
        earlier.extend(files);
        earlier.retain(|name, _| version_of(name, &log).is_none_or(|version| version <= last));
        break;
    }
    names.extend(earlier);
    Ok(true)
}

/// The units and all that their rows come from, each after its inputs.
pub(super) fn inputs_first(names: &Names, units: BTreeSet<Unit>) -> Vec<Unit> {
    let (tables, mut inputs) = (tables_of(names), BTreeMap::<Unit, Vec<Unit>>::new());
    for (name, live) in names.iter().filter_map(|(name, value)| Some((name, live_of(value)?))) {
        let (stream, definition) = (Unit::Stream(name.clone()), &live.definition);
        let table = |name: &String| table_of(&format!("{name}/"), &tables).map(|folder| Unit::Table(folder.into()));
        let mut read: Vec<Unit> = definition.inputs.iter().map(|input| Unit::Stream(input.name.to_string())).collect();
        read.extend(live.origins.iter().filter_map(table));
        match definition.kind {
            LiveKind::Sink => {
                let written = RestoredStream::folder_in_mesh(definition).as_ref().and_then(table);
                written.into_iter().for_each(|table| inputs.entry(table).or_default().push(stream.clone()));
            }
            // Bad records are set aside before their source moves on.
            LiveKind::Source if definition.connector().is_some() => read.push(Unit::Stream(format!("{name}.errors"))),
            LiveKind::Source | LiveKind::View => {}
        }
        inputs.insert(stream, read);
    }
    let (mut order, mut seen) = (Vec::new(), BTreeSet::new());
    let mut open: Vec<(Unit, bool)> = units.into_iter().map(|unit| (unit, false)).collect();
    while let Some((unit, is_expanded)) = open.pop() {
        if is_expanded {
            order.push(unit);
        } else if seen.insert(unit.clone()) {
            let unread = inputs.remove(&unit).unwrap_or_default();
            open.push((unit, true));
            open.extend(unread.into_iter().map(|input| (input, false)));
        }
    }
    order
}

async fn list_names(mesh: &impl Registers, prefix: &str) -> Result<Names, Failure> {
    let records = mesh.list(&RegisterSpan::under(RegisterKind::Object, prefix)).await?;
    Ok(records.into_iter().map(|record| (record.key.to_string(), record.value)).collect())
}

pub(super) fn live_of(value: &Bytes) -> Option<Box<Live>> {
    if let Ok(NameValue::Stream { live, .. }) = shoal_stored::decode(value) { Some(live) } else { None }
}

fn tables_of(names: &Names) -> BTreeSet<String> {
    names.keys().filter_map(|name| Some(name.rsplit_once(LOG)?.0.to_owned())).collect()
}

/// The innermost table that a name lies in.
fn table_of<'a>(name: &'a str, tables: &BTreeSet<String>) -> Option<&'a str> {
    name.rmatch_indices('/').map(|(at, _)| &name[..at]).find(|folder| tables.contains(*folder))
}

/// The version of an entry or a checkpoint.
fn version_of(name: &str, log: &str) -> Option<u64> {
    name.strip_prefix(log)?.split_once('.')?.0.parse().ok()
}

#[cfg(test)]
mod tests;
