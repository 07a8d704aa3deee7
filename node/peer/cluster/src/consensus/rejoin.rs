//! Deletes outdated register state when a peer rejoins the layout.
//!
//! A removed peer keeps its acceptor state on disk. Some of those values may never have
//! been committed, or may have been deleted since. So it drops them before it accepts
//! operations again.
//!
//! `Member::since` is the version that added a member; it does not change while the
//! member stays. Ballots under that version and later ones lie above its floor, so
//! everything below is from before. A note says for which mesh and version this is
//! done. It is written after the layout and before any operation under it: a crash in
//! between repeats the cleanup. Ballots of two meshes do not compare, so state of
//! another mesh is deleted as a whole.

use serde::{Deserialize, Serialize};
use shoal_ports::Store;
use shoal_stored::{Kind, Stored};
use shoal_types::{Ballot, Layout, LayoutId, MeshId, RegisterKey, Result};

use crate::common::fault_injection::InjectedBug;
use crate::consensus::proposer::floor;
use crate::consensus::{Consensus, register_scan};

/// The note with the mesh and the version under which this peer was added, to which its
/// registers belong.
const NOTE: &str = "registers";

/// The layout version in which this peer was added to a mesh.
#[derive(PartialEq, Serialize, Deserialize)]
struct Joined {
    mesh: MeshId,
    since: u64,
}

impl Stored for Joined {
    const KIND: Kind = Kind::Joined;
}

impl Consensus {
    /// Whether a layout adds this peer, for the first time or again. `is_new` tells
    /// whether the layout was not in force here before.
    pub(crate) async fn has_rejoined(&self, layout: &Layout, is_new: bool) -> Result<bool> {
        let Some(since) = layout.since(self.me) else { return Ok(false) };
        let (store, mesh) = (self.ports.store.clone(), layout.mesh);
        let known = move || store.note_get(NOTE)?.map(|note| shoal_stored::decode::<Joined>(&note)).transpose();
        match self.blocking(known).await? {
            Some(known) => Ok(known != Joined { mesh, since }),
            None if is_new => Ok(true),
            // The layout is older than this note.
            None => self.note_joined(mesh, since).await.map(|()| false),
        }
    }

    /// Deletes what this peer kept from before it was added. Nothing may be written
    /// meanwhile.
    pub(crate) async fn discard_stale_state(&self, layout: &Layout) -> Result<()> {
        let Some(since) = layout.since(self.me) else { return Ok(()) };
        if !self.has_injected(InjectedBug::KeepsOldRegisters) {
            let (store, mesh) = (self.ports.store.clone(), layout.mesh);
            let floor = floor(LayoutId { mesh, version: since });
            let dropped = self.blocking(move || drop_below(&*store, mesh, floor)).await?;
            if dropped > 0 {
                tracing::info!(dropped, since, "deleted registers from before this peer rejoined");
            }
        }
        self.note_joined(layout.mesh, since).await
    }

    async fn note_joined(&self, mesh: MeshId, since: u64) -> Result<()> {
        let (store, note) = (self.ports.store.clone(), shoal_stored::encode(&Joined { mesh, since })?);
        self.blocking(move || store.note_put(NOTE, &note)).await
    }
}

fn drop_below(store: &dyn Store, mesh: MeshId, floor: Ballot) -> Result<usize> {
    let known = store.note_get(NOTE)?.map(|note| shoal_stored::decode::<Joined>(&note)).transpose()?;
    if known.is_none_or(|known| known.mesh != mesh) {
        store.register_clear()?;
        return Ok(0);
    }
    let (mut dropped, mut from) = (0, Some(register_scan::FIRST));
    while let Some(begin) = from {
        let (page, next) = register_scan::page(store, begin)?;
        let (mut keys, mut horizon): (Vec<RegisterKey>, Ballot) = (Vec::new(), Ballot::ZERO);
        for entry in page.into_iter().filter(|entry| entry.accepted < floor) {
            // The promise may be newer than the scan shows.
            let promised = store.register_get(&entry.key)?.map_or(entry.promised, |entry| entry.promised);
            horizon = horizon.max(promised);
            keys.push(entry.key);
        }
        if !keys.is_empty() {
            dropped += keys.len();
            store.register_forget(&keys, horizon)?;
        }
        from = next;
    }
    Ok(dropped)
}
