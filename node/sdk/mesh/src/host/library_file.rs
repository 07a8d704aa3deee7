//! The file `library`, which marks the directory of a library peer and lists its addresses.
//!
//! A library peer has no gateway to ask, so `shoal invite --dir` builds an invite from this file and the stored secret.
//! The first line is the process id, and each further line is an address. The file remains after the peer stops.

use std::path::Path;

use shoal_store::LocalDisk;

use super::data_dir::{read_bounded, write_private};

const NAME: &str = "library";

/// The last start of a library peer in a directory.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LibraryFile {
    /// Where other peers reach it, as `HOST:PORT`.
    pub addresses: Vec<String>,
    /// Whether that process still holds the directory's lock.
    pub is_running: bool,
}

impl LibraryFile {
    /// Returns `None` unless a library peer was the last to run in the directory.
    pub fn read(dir: &Path) -> Option<Self> {
        let bytes = read_bounded(&dir.join(NAME)).ok()??;
        let mut lines = str::from_utf8(&bytes).ok()?.lines();
        let pid: u32 = lines.next()?.parse().ok()?;
        let is_running = LocalDisk::user(dir).is_ok_and(|holder| holder == Some(pid));
        Some(Self { addresses: lines.map(str::to_owned).collect(), is_running })
    }

    /// Records this process. A failure is only logged, because a peer must also start on a full disk.
    pub(crate) fn write(dir: &Path, addresses: &[String]) {
        let text = format!("{}\n{}", std::process::id(), addresses.join("\n"));
        if let Err(error) = write_private(&dir.join(NAME), text.as_bytes()) {
            tracing::warn!(%error, "could not record this peer's addresses for shoal invite");
        }
    }

    /// Removes the file when `shoal up` takes the directory over.
    pub fn remove(dir: &Path) {
        // Most directories do not have the file.
        let _ = std::fs::remove_file(dir.join(NAME));
    }
}
