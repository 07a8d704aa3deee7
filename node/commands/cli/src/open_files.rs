//! The limit on open files.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// `OPEN_MAX` of macOS, which may refuse more.
const FILES_WANTED: u64 = 10_240;

/// Raises this process's limit as far as it may. macOS starts a process with 256 files, too few for a peer.
pub fn raise_limit() {
    if let Err(error) = setrlimit(Resource::Nofile, raised(getrlimit(Resource::Nofile))) {
        tracing::warn!(%error, "cannot raise the limit on open files");
    }
}

fn raised(limit: Rlimit) -> Rlimit {
    let wanted = FILES_WANTED.min(limit.maximum.unwrap_or(u64::MAX));
    Rlimit { current: limit.current.map(|current| current.max(wanted)), ..limit }
}
