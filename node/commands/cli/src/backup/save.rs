//! Adds a snapshot of a mesh to a backup.

use std::collections::{BTreeMap, BTreeSet};

use futures::{StreamExt, TryStreamExt, stream};
use indicatif::ProgressBar;
use serde::Serialize;
use shoal_actor::HoldChange;
use shoal_gateway::{Client, ClientError};
use shoal_types::{ChunkId, Error, KeyId};

use super::capture::{MeshRegisters, capture, with_requests};
use super::flag::RaisedFlag;
use super::folder::{BackupFolder, WriteError, chunk_file};
use super::snapshot::{Contents, SavedKeys, Snapshot, SnapshotName, chunks_of};
use super::{JOBS, persistently};
use crate::failure::Failure;
use crate::{timestamps, transfer};

/// How often the mesh is read again because chunks were collected while others were copied. Each round is shorter.
const ROUNDS: u32 = 5;

/// The outcome of a backup.
#[derive(Debug, Serialize)]
pub(crate) struct SaveReport {
    pub(crate) snapshot: String,
    #[serde(flatten)]
    pub(crate) contents: Contents,
    pub(crate) copied_chunks: u64,
    pub(crate) copied_bytes: u64,
    /// What it lacks because the mesh has lost chunks of it.
    pub(crate) lost: Vec<String>,
}

/// Copies the chunks that the folder lacks, and then writes the snapshot.
pub(crate) async fn save(
    client: &Client,
    folder: &BackupFolder,
    flag: &RaisedFlag<'_>,
    mesh: String,
    with_secrets: bool,
    progress: &ProgressBar,
) -> Result<SaveReport, WriteError> {
    let (mut saved, mut copied, mut missing) = (folder.stored_files().await?.chunks, BTreeMap::new(), BTreeSet::new());
    let mut round = 1;
    let (made_ms, records) = loop {
        progress.set_message("listing");
        let made_ms = persistently(|| timestamps::mesh_now_ms(client)).await?;
        let mesh = MeshRegisters { client, with_secrets };
        let records = with_requests(&mesh, capture(&mesh)).await?;
        let mut wanted = chunks_of(&records)?;
        wanted.retain(|id, bytes| saved.get(id) != Some(bytes));
        progress.set_message("copying");
        transfer::set_total(progress, progress.position() + wanted.values().sum::<u64>());
        let missed_before = std::mem::replace(&mut missing, copy_chunks(client, folder, &wanted, progress).await?);
        wanted.retain(|id, _| !missing.contains(id));
        saved.extend(&wanted);
        copied.extend(wanted);
        // A chunk that is still listed after it was missed is lost, and not collected.
        if missing.is_subset(&missed_before) {
            break (made_ms, records);
        }
        if round == ROUNDS {
            let what = "data is replaced and collected faster than it can be copied";
            let hint = "run the same again, while shoal gc does not run; what was copied stays";
            return Err(Failure::mesh(what, hint).into());
        }
        round += 1;
    };
    let settings = persistently(|| client.settings()).await?;
    let no_change = HoldChange::Release { id: String::new() };
    let paused_actors = persistently(|| client.change_actor_holds(&no_change)).await?.paused;
    let keys = persistently(|| client.keys()).await?;
    let mut snapshot = Snapshot {
        paused_actors,
        keys: SavedKeys(Some(keys.iter().filter_map(|key| KeyId::of_access_key_id(&key.access_key_id)).collect())),
        peer_repair_bytes_per_second: settings.peer_repair_bytes_per_second,
        repair_delay_s: settings.repair_delay_s,
        site_repair_bytes_per_second: settings.site_repair_bytes_per_second,
        auto_vacuum: settings.auto_vacuum,
        ..Snapshot::default()
    };
    for record in records {
        match record.chunks()?.iter().any(|chunk| missing.contains(&chunk.id)) {
            true => snapshot.lost.push(record.key.to_string()),
            false => snapshot.records.push(record),
        }
    }
    // A clock that was set back must not make an older snapshot the latest.
    let after_last = SnapshotName::all(folder).await?.last().map_or(0, |last| last.made_ms + 1);
    let name = SnapshotName { made_ms: made_ms.max(after_last), mesh };
    snapshot.write(folder, &name).await?;
    // If the flag is still there, no pruning has run so far, and any later one will see the snapshot.
    if let Err(failure) = flag.verify().await {
        folder.remove(&name.file()).await?;
        return Err(failure.into());
    }
    Ok(SaveReport {
        snapshot: name.to_string(),
        contents: Contents::of(&snapshot.records)?,
        copied_chunks: copied.len() as u64,
        copied_bytes: copied.values().sum(),
        lost: snapshot.lost,
    })
}

/// Returns the chunks that the mesh does not have.
async fn copy_chunks(
    client: &Client,
    folder: &BackupFolder,
    chunks: &BTreeMap<ChunkId, u64>,
    progress: &ProgressBar,
) -> Result<BTreeSet<ChunkId>, WriteError> {
    let copies = stream::iter(chunks).map(async |(id, bytes)| {
        match persistently(|| client.chunk(*id)).await {
            Err(ClientError::Shoal(Error::ChunkLost { .. })) => return Ok(Some(*id)),
            content => folder.write(&chunk_file(*id), content?).await?,
        }
        progress.inc(*bytes);
        Ok::<_, WriteError>(None)
    });
    copies.buffer_unordered(JOBS).try_filter_map(async |missing| Ok(missing)).try_collect().await
}
