//! The steps from a lock file to a complete environment.

use std::sync::Arc;

use shoal_ports::TaskIo;
use shoal_types::{Error, Result};

use super::cache::{EnvironmentCache, budget_bytes, disk_error};
use super::installer::Installer;
use super::lock_file::{LockFile, LockName};
use super::source::fetch;

/// Builds an environment unless it is complete. No other build may run. A failure leaves nothing behind.
pub(super) async fn build(cache: &Arc<EnvironmentCache>, name: &LockName, io: Arc<dyn TaskIo>) -> Result<()> {
    if cache.touch(&name.hash) {
        return Ok(());
    }
    let budget = budget_bytes()?;
    evict(cache, budget).await;
    let mut installed = install(cache, name, &io).await;
    // The disk may be smaller than the budget.
    if installed.as_ref().is_err_and(is_disk_full) && evict(cache, 0).await > 0 {
        installed = install(cache, name, &io).await;
    }
    evict(cache, budget).await;
    installed
}

async fn install(cache: &EnvironmentCache, name: &LockName, io: &Arc<dyn TaskIo>) -> Result<()> {
    let dir = cache.dir_of(&name.hash);
    if dir.to_str().is_none_or(|dir| dir.contains(':')) {
        let what = format!("'{}' cannot be put on a program's PATH", dir.display());
        return Err(Error::invalid(what, "give the peer a directory whose path is UTF-8 and has no colon"));
    }
    let (scratch, lock_path) = (dir.join("scratch"), dir.join("lock.json"));
    tokio::fs::create_dir_all(&scratch).await.map_err(disk_error)?;
    fetch(io, &name.to_string(), LockFile::BYTES_MAX, &lock_path).await?;
    let lock = LockFile::parse(name, &tokio::fs::read(&lock_path).await.map_err(disk_error)?)?;
    // A peer without the right Python fetches no wheels.
    let installer = Installer::find(&lock, &dir, &scratch).await?;
    for wheel in lock.wheels.iter().filter(|wheel| wheel.is_for_this_platform()) {
        fetch(io, &name.name_of(wheel), wheel.bytes, &scratch.join(&wheel.file)).await?;
    }
    installer.install(name).await?;
    // Programs would silently run in the peer's own Python.
    if !cache.touch(&name.hash) {
        return Err(Error::invalid(format!("the installer has left no environment in '{}'", dir.display()), ""));
    }
    tracing::info!(lock = %name, wheels = lock.wheels.len(), "installed packages");
    Ok(())
}

/// Installers tell it only in words.
fn is_disk_full(error: &Error) -> bool {
    let text = error.to_string().to_lowercase();
    text.contains("no space left") || text.contains("quota exceeded")
}

/// Returns the number of complete environments that were removed. No build may run.
pub(super) async fn evict(cache: &Arc<EnvironmentCache>, bytes_max: u64) -> usize {
    let cache = Arc::clone(cache);
    tokio::task::spawn_blocking(move || cache.evict(bytes_max)).await.unwrap_or_default()
}
