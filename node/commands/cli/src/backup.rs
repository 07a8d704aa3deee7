//! Backups of a mesh: its registers and its chunks, in a folder. See docs/design/backups.md.
//!
//! | module | job |
//! |---|---|
//! | `folder` | the files of a backup, on a disk or at a URL |
//! | `local_files` | the operations on a disk |
//! | `snapshot` | the file that lists what a mesh had at one time |
//! | `capture` | reads the registers so that tables, streams and actors fit together |
//! | `save` | copies the chunks that the folder lacks, and adds a snapshot |
//! | `flag` | keeps a backup and a pruning from running at the same time |
//! | `retention` | decides which snapshots are kept |
//! | `prune` | removes the other snapshots and their chunks |
//! | `check` | reads a backup through |
//! | `listing` | lists the contents of a snapshot |
//! | `selection` | which records a restore writes, and under which names |
//! | `actors` | reads the heads of named actors in a snapshot |
//! | `load` | writes the selected records into a mesh |
//! | `export` | restores the exports of 0.4.0 |

pub(crate) mod actors;
mod capture;
pub(crate) mod check;
pub(crate) mod export;
pub(crate) mod flag;
pub(crate) mod folder;
pub(crate) mod listing;
pub(crate) mod load;
mod local_files;
pub(crate) mod prune;
pub(crate) mod retention;
pub(crate) mod save;
pub(crate) mod selection;
pub(crate) mod snapshot;

use std::time::Duration;

use shoal_gateway::ClientError;

/// Chunks or records under way at once. A chunk has up to 64 MiB.
const JOBS: usize = 8;

/// The attempts at a request whose failure may pass.
const TRIES: u32 = 6;

/// Repeats an idempotent request while a peer dies or the mesh settles.
pub(crate) async fn persistently<T, F: Future<Output = Result<T, ClientError>>>(
    request: impl Fn() -> F,
) -> Result<T, ClientError> {
    for attempt in 1..TRIES {
        match request().await {
            Err(ClientError::Shoal(lost @ shoal_types::Error::ChunkLost { .. })) => return Err(lost.into()),
            Err(error) if error.may_pass() => tokio::time::sleep(Duration::from_millis(250 << attempt)).await,
            answer => return answer,
        }
    }
    request().await
}
