//! A peer's identity together with its store: one identity has one memory.
//!
//! The files `identity` and `secret` have no checksums, so the store keeps a copy of each, from which a start restores
//! a damaged one.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use shoal_ports::{Disk, Store};
use shoal_runtime::{HistoryVerdict, has_started, is_remembered_secret, ready_guest, remembered_layout};
use shoal_types::{PeerId, Result, SecretText};

use super::data_dir::{DataDir, read_bounded, write_private};
use super::{OsRng, open_store};

/// The note with the identity to which the registers belong.
const IDENTITY_NOTE: &str = "identity";

/// The note with the mesh's secret at the last start.
const SECRET_NOTE: &str = "secret";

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
    ///
    /// Deleting the file `identity` makes the peer a new member. The only member of a mesh could never become one, so
    /// it gets its identity back, unless it `joins` other peers or is a refused clone.
    pub fn open(dir: &Path, disk: Arc<dyn Disk>, memory_bytes: u64, joins: bool) -> Result<Self> {
        let file = read_bounded(&DataDir(dir).identity_file())?;
        let found = file.as_deref().and_then(|bytes| bytes.try_into().ok());
        let identity = found.map_or_else(OsRng::key, Ok)?;
        let mut opened = Self::open_as(identity, file.is_none(), dir.to_owned(), disk, memory_bytes)?;
        match opened.store.note_get(IDENTITY_NOTE)?.and_then(|note| <[u8; 32]>::try_from(&note[..]).ok()) {
            Some(noted) if noted != identity && (file.is_some() || !joins && opened.is_only_member(&noted)?) => {
                tracing::warn!("the file 'identity' was damaged or missing, and is restored");
                opened = opened.reopen_as(noted, false)?;
            }
            // Without a copy, this refuses a file of the wrong length.
            None if file.is_some() => _ = opened.dir().identity()?,
            _ => {}
        }
        opened.save_identity()?;
        opened.restore_secret()?;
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
        let renewed = self.reopen_as(OsRng::key()?, true)?;
        renewed.save_identity()?;
        Ok(renewed)
    }

    /// Whether the peer with that identity is the whole mesh, and no other history has refused it.
    fn is_only_member(&self, identity: &[u8; 32]) -> Result<bool> {
        let peer = shoal_net::peer_id(identity);
        let is_alone = remembered_layout(&*self.store)?.is_some_and(|it| it.everyone().into_iter().eq([peer]));
        Ok(is_alone && HistoryVerdict::read(&*self.store, peer)?.is_none())
    }

    /// Writes the note first, so that the next start completes the change after a crash.
    fn save_identity(&self) -> Result<()> {
        put_if_changed(&*self.store, IDENTITY_NOTE, &self.identity)?;
        let path = self.dir().identity_file();
        if read_bounded(&path)?.is_some_and(|bytes| bytes == self.identity) {
            return Ok(());
        }
        write_private(&path, &self.identity)
    }

    /// Restores the file `secret` of a peer that is in a mesh, unless it holds one of that mesh's secrets.
    fn restore_secret(&self) -> Result<()> {
        let Some(noted) = self.store.note_get(SECRET_NOTE)? else { return Ok(()) };
        let noted = SecretText::new(String::from_utf8_lossy(&noted));
        let is_intact = match self.dir().stored_secret() {
            Ok(Some(found)) => found == noted.reveal() || is_remembered_secret(&*self.store, &SecretText::new(found))?,
            Ok(None) | Err(_) => false,
        };
        if is_intact || remembered_layout(&*self.store)?.is_none() {
            return Ok(());
        }
        tracing::warn!("the file 'secret' was changed or missing, and is restored; give another with --secret-file");
        self.dir().store_secret(&noted)
    }

    fn reopen_as(self, identity: [u8; 32], is_new: bool) -> Result<Self> {
        let Self { store, dir, disk, memory_bytes, .. } = self;
        // The store names its peer in errors.
        drop(store);
        Self::open_as(identity, is_new, dir, disk, memory_bytes)
    }

    fn open_as(identity: [u8; 32], is_new: bool, dir: PathBuf, disk: Arc<dyn Disk>, memory_bytes: u64) -> Result<Self> {
        let peer = shoal_net::peer_id(&identity);
        let store = open_store(disk.clone(), peer, memory_bytes)?;
        Ok(Self { identity, peer, store, is_new, dir, disk, memory_bytes })
    }
}

/// Keeps a copy of the secret with which the peer starts. It blocks.
pub(super) fn remember_secret(store: &dyn Store, secret: &SecretText) -> Result<()> {
    put_if_changed(store, SECRET_NOTE, secret.reveal().as_bytes())
}

fn put_if_changed(store: &dyn Store, name: &str, value: &[u8]) -> Result<()> {
    if store.note_get(name)?.is_some_and(|note| note == value) { Ok(()) } else { store.note_put(name, value) }
}
