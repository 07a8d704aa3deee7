//! A peer's identity together with its store: one identity has one memory.
//!
//! The files `identity`, `secret` and `options.json` have no checksums, so the store keeps a copy of each. A scrub
//! restores all of them from there, and a start the first two.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use shoal_ports::{Disk, Store};
use shoal_runtime::{
    HistoryVerdict, has_started, is_remembered_secret, ready_guest, remembered_layout, remembered_secrets,
};
use shoal_types::{PeerId, Result, SecretText};

use super::OsRng;
use super::data_dir::{DataDir, read_bounded, write_private};
use super::start::open_local_store;

/// The note with the identity to which the registers belong.
const IDENTITY_NOTE: &str = "identity";

/// The note with the mesh's secret at the last start.
const SECRET_NOTE: &str = "secret";

/// The note with the file `options.json` of the last start.
const OPTIONS_NOTE: &str = "options";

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
        restore_secret(opened.dir(), &*opened.store)?;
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

    fn reopen_as(self, identity: [u8; 32], is_new: bool) -> Result<Self> {
        let Self { store, dir, disk, memory_bytes, .. } = self;
        // The store names its peer in errors.
        drop(store);
        Self::open_as(identity, is_new, dir, disk, memory_bytes)
    }

    fn open_as(identity: [u8; 32], is_new: bool, dir: PathBuf, disk: Arc<dyn Disk>, memory_bytes: u64) -> Result<Self> {
        let peer = shoal_net::peer_id(&identity);
        let (store, path) = (open_local_store(disk.clone(), peer, memory_bytes)?, dir.clone());
        let store = Arc::new(store.with_file_repair(move |store| repair_files(DataDir(&path), store)));
        Ok(Self { identity, peer, store, is_new, dir, disk, memory_bytes })
    }
}

/// Restores the damaged files of a running peer. Returns whether there were any.
fn repair_files(dir: DataDir<'_>, store: &dyn Store) -> Result<bool> {
    let identity = store.note_get(IDENTITY_NOTE)?;
    let has_identity = |bytes: &[u8]| identity.as_deref() == Some(bytes);
    // Other valid options are an operator's edit.
    let has_options = |bytes: &[u8]| serde_json::from_slice::<serde_json::Value>(bytes).is_ok();
    Ok(restore_file(&dir.identity_file(), identity.as_deref(), has_identity)?
        | restore_file(&dir.options_file(), store.note_get(OPTIONS_NOTE)?.as_deref(), has_options)?
        | restore_secret(dir, store)?)
}

/// Writes the `copy` of a file that is missing or not intact. Returns whether it did.
fn restore_file(path: &Path, copy: Option<&[u8]>, is_intact: impl Fn(&[u8]) -> bool) -> Result<bool> {
    let Some(copy) = copy else { return Ok(false) };
    if read_bounded(path).is_ok_and(|found| found.is_some_and(|bytes| is_intact(&bytes))) {
        return Ok(false);
    }
    tracing::warn!("the file '{}' was damaged or missing, and is restored", path.display());
    write_private(path, copy).map(|()| true)
}

/// Restores the file `secret` of a peer that is in a mesh, unless it holds one of that mesh's secrets. Returns whether
/// it did.
fn restore_secret(dir: DataDir<'_>, store: &dyn Store) -> Result<bool> {
    let Some(noted) = store.note_get(SECRET_NOTE)? else { return Ok(false) };
    let noted = SecretText::new(String::from_utf8_lossy(&noted));
    let is_intact = match dir.stored_secret() {
        Ok(Some(found)) => found == noted.reveal() || is_remembered_secret(store, &SecretText::new(found))?,
        Ok(None) | Err(_) => false,
    };
    if is_intact || remembered_layout(store)?.is_none() {
        return Ok(false);
    }
    tracing::warn!("the file 'secret' was changed or missing, and is restored; give another with --secret-file");
    // The mesh may have changed its secret since the start.
    let secret = if is_remembered_secret(store, &noted)? { remembered_secrets(store, noted)?.current } else { noted };
    dir.store_secret(&secret).map(|()| true)
}

/// Keeps a copy of the file `options.json` as it is now. It blocks.
pub fn remember_options(dir: DataDir<'_>, store: &dyn Store) -> Result<()> {
    read_bounded(&dir.options_file())?.map_or(Ok(()), |options| put_if_changed(store, OPTIONS_NOTE, &options))
}

/// Keeps a copy of the secret with which the peer starts. It blocks.
pub(super) fn remember_secret(store: &dyn Store, secret: &SecretText) -> Result<()> {
    put_if_changed(store, SECRET_NOTE, secret.reveal().as_bytes())
}

fn put_if_changed(store: &dyn Store, name: &str, value: &[u8]) -> Result<()> {
    if store.note_get(name)?.is_some_and(|note| note == value) { Ok(()) } else { store.note_put(name, value) }
}
