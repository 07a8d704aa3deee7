//! The environments on this peer's disk, and the eviction of the least recently used ones.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use parking_lot::{Mutex, MutexGuard};
use serde::Deserialize;
use shoal_types::{Error, Result};

use super::lock_file::is_hash;
use crate::expiry::UNUSED_TIME_MAX;
use crate::folder::remove_tree;

/// The installer writes this file last. Its time is that of the environment's last use.
const MARKER_FILE: &str = "complete.json";

/// The variable with the disk space for all environments, and its default.
const BUDGET_VAR: &str = "SHOAL_PACKAGES_MIB";
const BUDGET_MIB_DEFAULT: u64 = 20 << 10;

/// An environment stays so long after a use, or two jobs would evict each other's between their tasks.
const IDLE_TIME_MIN: Duration = Duration::from_secs(60);

/// A directory of environments, each named by the hash of its lock file.
#[derive(Debug)]
pub(super) struct EnvironmentCache {
    dir: PathBuf,
    leases: Mutex<BTreeMap<String, EnvironmentLease>>,
}

/// Keeps an environment from eviction.
#[derive(Debug, Clone, Default)]
pub(crate) struct EnvironmentLease(Arc<()>);

#[derive(Deserialize)]
struct Marker {
    dir: PathBuf,
    bytes: u64,
}

impl EnvironmentCache {
    pub(super) fn new(dir: PathBuf) -> Self {
        Self { dir, leases: Mutex::default() }
    }

    pub(super) fn dir_of(&self, hash: &str) -> PathBuf {
        self.dir.join(hash)
    }

    /// An environment that is found complete after this call stays while the lease is held.
    pub(super) fn lease(&self, hash: &str) -> EnvironmentLease {
        self.held_leases().entry(hash.into()).or_default().clone()
    }

    /// Notes a use of an environment. Returns whether it is complete.
    pub(super) fn touch(&self, hash: &str) -> bool {
        let dir = self.dir_of(hash);
        // Without the note it is only evicted sooner.
        let _ = File::open(dir.join(MARKER_FILE)).and_then(|marker| marker.set_modified(SystemTime::now()));
        last_use_and_bytes(&dir).is_some()
    }

    /// Removes incomplete and expired environments, and unused ones beyond `bytes_max`. Returns how many of them were
    /// complete. It blocks, and no build may run.
    pub(super) fn evict(&self, bytes_max: u64) -> usize {
        let names = fs::read_dir(&self.dir).into_iter().flatten().flatten().map(|entry| entry.file_name());
        let mut complete = Vec::new();
        for hash in names.filter_map(|name| name.into_string().ok()).filter(|name| is_hash(name)) {
            match last_use_and_bytes(&self.dir_of(&hash)) {
                Some((used, bytes)) => complete.push((used, bytes, hash)),
                None => remove_tree(&self.dir_of(&hash)),
            }
        }
        complete.sort();
        let mut total = complete.iter().map(|(_, bytes, _)| *bytes).fold(0, u64::saturating_add);
        let mut evicted = 0;
        for (used, bytes, hash) in complete {
            let idle_max = if total > bytes_max { IDLE_TIME_MIN } else { UNUSED_TIME_MAX };
            if used.elapsed().is_ok_and(|idle| idle > idle_max) && self.unmark(&hash) {
                remove_tree(&self.dir_of(&hash));
                total = total.saturating_sub(bytes);
                evicted += 1;
            }
        }
        evicted
    }

    /// Makes an environment incomplete, unless it is leased. Returns whether it did.
    fn unmark(&self, hash: &str) -> bool {
        let leases = self.held_leases();
        !leases.contains_key(hash) && fs::remove_file(self.dir_of(hash).join(MARKER_FILE)).is_ok()
    }

    fn held_leases(&self) -> MutexGuard<'_, BTreeMap<String, EnvironmentLease>> {
        let mut leases = self.leases.lock();
        leases.retain(|_, lease| Arc::strong_count(&lease.0) > 1);
        leases
    }
}

/// `None` unless the environment is complete. One that was moved, or whose Python is gone, does not run.
fn last_use_and_bytes(dir: &Path) -> Option<(SystemTime, u64)> {
    let path = dir.join(MARKER_FILE);
    let marker: Marker = serde_json::from_slice(&fs::read(&path).ok()?).ok()?;
    let used = fs::metadata(&path).ok()?.modified().ok()?;
    (marker.dir == dir && dir.join("bin/python3").exists()).then_some((used, marker.bytes))
}

pub(super) fn budget_bytes() -> Result<u64> {
    let mib = std::env::var(BUDGET_VAR).map_or(Ok(BUDGET_MIB_DEFAULT), |text| text.parse());
    mib.map(|mib| mib.saturating_mul(1 << 20)).map_err(|_| {
        Error::invalid(format!("{BUDGET_VAR} is no whole number"), format!("start the peer with {BUDGET_VAR}=20480"))
    })
}

pub(super) fn disk_error(error: io::Error) -> Error {
    let hint = format!("free space on the peer's disk; {BUDGET_VAR} bounds what its environments take");
    Error::invalid(format!("cannot write the packages: {error}"), hint)
}
