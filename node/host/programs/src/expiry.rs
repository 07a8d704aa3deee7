//! Removes what programs no longer use: environments, and the entries of their cache folder.

use std::fs::{self, FileTimes};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use tokio::runtime::Handle;
use tokio::task::JoinSet;

use crate::environments::Environments;
use crate::folder::remove_tree;

/// What has not been used for so long is removed.
pub(crate) const UNUSED_TIME_MAX: Duration = Duration::from_secs(30 * 24 * 3600);

const SWEEP_INTERVAL: Duration = Duration::from_secs(3600);

/// An expired entry is moved into this one first, so that no program finds half of it.
const TRASH: &str = ".shoal-expired";

/// The sweeps of one peer. Dropping it ends them.
#[derive(Debug)]
pub(crate) struct Expiry {
    sweeps: JoinSet<()>,
}

impl Expiry {
    /// Sweeps now and then every hour. Outside a runtime it does nothing.
    pub(crate) fn start(environments: &Environments, cache_dir: Option<PathBuf>) -> Self {
        let mut sweeps = JoinSet::new();
        if Handle::try_current().is_ok() {
            sweeps.spawn(environments.evict_periodically(SWEEP_INTERVAL));
            if let Some(dir) = cache_dir {
                sweeps.spawn(sweep_cache_periodically(dir));
            }
        }
        Self { sweeps }
    }

    /// Adds another sweep.
    pub(crate) fn with(mut self, sweep: impl Future<Output = ()> + Send + 'static) -> Self {
        if Handle::try_current().is_ok() {
            self.sweeps.spawn(sweep);
        }
        self
    }
}

async fn sweep_cache_periodically(dir: PathBuf) {
    loop {
        let dir = dir.clone();
        if let Ok(Err(error)) = tokio::task::spawn_blocking(move || sweep_cache(&dir)).await {
            tracing::debug!(%error, "the cache of programs could not be swept");
        }
        tokio::time::sleep(SWEEP_INTERVAL).await;
    }
}

/// An entry goes as a whole: a library may not notice that one file of a model is missing. Links are the owner's.
fn sweep_cache(dir: &Path) -> io::Result<()> {
    if dir.is_symlink() || !dir.exists() {
        return Ok(());
    }
    let trash = dir.join(TRASH);
    remove_tree(&trash);
    for entry in fs::read_dir(dir)?.collect::<io::Result<Vec<_>>>()? {
        let path = entry.path();
        if !path.is_symlink() && is_unused(&path).unwrap_or(false) && records_reads(dir)? {
            fs::create_dir_all(&trash)?;
            fs::rename(&path, trash.join(entry.file_name()))?;
            remove_tree(&trash);
            tracing::info!(path = %path.display(), "removed an unused entry from the cache of programs");
        }
    }
    Ok(())
}

/// Whether nothing at or below a path was written or read lately. Listing a folder is no use of it.
fn is_unused(path: &Path) -> io::Result<bool> {
    let is_old = |time: SystemTime| time.elapsed().is_ok_and(|age| age > UNUSED_TIME_MAX);
    let mut paths = vec![path.to_owned()];
    while let Some(path) = paths.pop() {
        let found = fs::symlink_metadata(&path)?;
        if !is_old(found.modified()?) || !found.is_dir() && !is_old(found.accessed()?) {
            return Ok(false);
        }
        if found.is_dir() {
            for entry in fs::read_dir(&path)? {
                paths.push(entry?.path());
            }
        }
    }
    Ok(true)
}

/// On a file system that is mounted with `noatime`, a model in daily use looks unused.
fn records_reads(dir: &Path) -> io::Result<bool> {
    let mut probe = tempfile::NamedTempFile::new_in(dir)?;
    probe.write_all(b"probe")?;
    probe.as_file().set_times(FileTimes::new().set_accessed(SystemTime::now() - 2 * UNUSED_TIME_MAX))?;
    let before = fs::metadata(probe.path())?.accessed()?;
    fs::read(probe.path())?;
    Ok(fs::metadata(probe.path())?.accessed()? > before)
}
