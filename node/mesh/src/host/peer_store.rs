//! A peer's identity together with its store: one identity has one memory.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use shoal_ports::{Disk, Store};
use shoal_runtime::{has_started, ready_guest, remembered_layout};
use shoal_types::{PeerId, Result};

use super::data_dir::DataDir;
use super::open_store;

/// The identity and the store of a peer that is about to start.
pub struct PeerStore {
    pub identity: [u8; 32],
    pub peer: PeerId,
    pub store: Arc<dyn Store>,
    /// Whether no other process can ever have had this identity.
    is_new: bool,
    dir: PathBuf,
    disk: Arc<dyn Disk>,
    memory_bytes: u64,
}

impl PeerStore {
    /// Opens the store on the disk of `dir`. An identity whose registers are gone is replaced. It blocks.
    pub fn open(dir: &Path, disk: Arc<dyn Disk>, memory_bytes: u64) -> Result<Self> {
        let is_new = !DataDir(dir).has_identity();
        let opened = Self::open_as(DataDir(dir).identity()?, is_new, dir.to_owned(), disk, memory_bytes)?;
        if has_started(&*opened.store)? { Ok(opened) } else { opened.renewed() }
    }

    /// Prepares a start as a guest. Each has an identity of its own, since many may come from one image. A member
    /// keeps its identity until the others have dropped it.
    pub fn into_guest(self) -> Result<Self> {
        ready_guest(&*self.store, self.peer)?;
        let is_member = remembered_layout(&*self.store)?.is_some_and(|layout| layout.involves(self.peer));
        if is_member { Ok(self) } else { self.renewed() }
    }

    pub(super) fn dir(&self) -> DataDir<'_> {
        DataDir(&self.dir)
    }

    /// Makes it another peer.
    pub(super) fn renewed(self) -> Result<Self> {
        if self.is_new {
            return Ok(self);
        }
        let Self { store, dir, disk, memory_bytes, .. } = self;
        // The store names its peer in errors.
        drop(store);
        Self::open_as(DataDir(&dir).renew_identity()?, true, dir, disk, memory_bytes)
    }

    fn open_as(identity: [u8; 32], is_new: bool, dir: PathBuf, disk: Arc<dyn Disk>, memory_bytes: u64) -> Result<Self> {
        let peer = shoal_net::peer_id(&identity);
        let store = open_store(disk.clone(), peer, memory_bytes)?;
        Ok(Self { identity, peer, store, is_new, dir, disk, memory_bytes })
    }
}
