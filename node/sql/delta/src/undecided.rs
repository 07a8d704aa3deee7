//! Guards a name that a commit of several statements has created, until that commit is decided.
//!
//! ```text
//! commit:  put the mark ─▶ create the name ─▶ take the deciding step ─▶ remove the mark
//! reader:  find the name ─▶ wait for the mark to go ─▶ else look for the deciding step ─▶ else fail
//! ```
//!
//! `docs/design/transactions.md` has the protocol.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use shoal_ports::StoredFile;
use shoal_types::{Error, Result, is_remote_url};

use crate::actions::CommitInfo;
use crate::commit::now_ms;
use crate::relative_path::{follow, path_between};
use crate::{DeltaLog, Snapshot, SnapshotCache};

/// The key of a `commitInfo` whose table may have a mark.
pub(crate) const AWAITS_DECISION: &str = "shoalAwaitsDecision";

/// The name of a mark in the table's folder, before the id of the step that creates the name.
const MARK_PREFIX: &str = "_shoal-undecided-";

/// How long readers wait for a mark to go.
const GRACE_MS: u64 = 5_000;
const POLL_MS: u64 = 20;

/// After this time a `DROP` may remove the name.
const ABANDONED_MS: u64 = 600_000;

/// What shows that the deciding step of a commit was taken.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum DecidingStep {
    /// The table's log has this commit, in this version or a later one.
    Commit { id: String, first_version: u64 },
    /// The folder no longer has this table.
    Drop { table_id: String },
    /// The folder has a file of this name that contains the id.
    File { name: String, id: String },
}

/// The content of a mark.
#[derive(Serialize, Deserialize)]
struct Mark {
    /// Leads to the folder of the deciding step; `None` if either folder is at a URL.
    path: Option<String>,
    step: DecidingStep,
}

/// The commit that has given a table its name, if that is its latest and may have a mark.
#[derive(Debug)]
pub(crate) struct NewName {
    id: String,
    is_decided: AtomicBool,
}

impl NewName {
    pub(crate) fn of(info: &CommitInfo) -> Option<Arc<Self>> {
        let is_new = info.0.get(AWAITS_DECISION).is_some() || info.operation() == Some(crate::rename::RENAME_OPERATION);
        let id = info.transaction_id().filter(|_| is_new)?.to_owned();
        Some(Arc::new(Self { id, is_decided: AtomicBool::new(false) }))
    }
}

impl DeltaLog {
    /// Like [`DeltaLog::latest_even_undecided`], for everybody but the commit that creates the table.
    pub async fn latest_settled(&self, cache: &SnapshotCache) -> Result<Option<Arc<Snapshot>>> {
        let mut latest = self.latest_even_undecided(cache).await?;
        while let Some(table) = &latest
            && let Some(name) = table.new_name.as_ref().filter(|it| !it.is_decided.load(Ordering::Relaxed))
        {
            Box::pin(self.await_decision(&name.id, cache)).await?;
            // A rollback removes the table before the mark.
            let again = Box::pin(self.latest_even_undecided(cache)).await?;
            if again.as_ref().is_some_and(|again| again.anchor == table.anchor) {
                name.is_decided.store(true, Ordering::Relaxed);
                break;
            }
            latest = again;
        }
        Ok(latest)
    }

    /// Marks the name that the step `id` is about to create. The commit is decided by `step`, in `folder`.
    pub async fn mark_undecided(&self, id: &str, folder: &str, step: DecidingStep) -> Result<()> {
        let is_local = !is_remote_url(self.folder()) && !is_remote_url(folder);
        let mark = Mark { path: is_local.then(|| path_between(self.folder(), folder)), step };
        self.store.replace(&self.mark_name(id), serde_json::json!(mark).to_string().into()).await
    }

    /// Removes a mark, after the commit was decided or the name was removed again.
    pub async fn remove_mark(&self, id: &str) -> Result<()> {
        self.remove_named(&self.mark_name(id)).await
    }

    /// Removes the marks of commits that nobody has finished, so that their names can be dropped.
    pub async fn remove_abandoned_marks(&self) -> Result<()> {
        for file in self.store.list(self.folder(), None).await? {
            if self.path_of(&file).starts_with(MARK_PREFIX) && age_ms(&file) > ABANDONED_MS {
                self.store.remove(&file).await?;
            }
        }
        Ok(())
    }

    /// Waits until the commit of the step `id` is decided or rolled back. The caller then looks the name up again.
    ///
    /// # Errors
    /// [`Error::Invalid`] if the commit is still undecided after five seconds.
    pub async fn await_decision(&self, id: &str, cache: &SnapshotCache) -> Result<()> {
        let name = self.mark_name(id);
        let Some(file) = self.store.find(&name).await? else { return Ok(()) };
        for _ in 0..GRACE_MS.saturating_sub(age_ms(&file)) / POLL_MS {
            tokio::time::sleep(Duration::from_millis(POLL_MS)).await;
            if self.store.find(&name).await?.is_none() {
                return Ok(());
            }
        }
        match self.is_decided(&file, cache).await {
            Ok(true) => {
                if let Err(error) = self.store.remove(&file).await {
                    tracing::debug!(%error, table = self.folder(), "the mark of a decided commit stays");
                }
                Ok(())
            }
            _ if self.store.find(&name).await?.is_none() => Ok(()),
            Ok(false) | Err(Error::Forbidden { .. }) => Err(Error::invalid(
                format!("{} is being created by a transaction whose COMMIT has not ended", self.quoted_folder()),
                "try again in a moment; if nobody finishes that COMMIT within ten minutes, DROP frees the name",
            )),
            Err(error) => Err(error),
        }
    }

    async fn is_decided(&self, mark: &StoredFile, cache: &SnapshotCache) -> Result<bool> {
        let Ok(Mark { path: Some(path), step }) = serde_json::from_slice(&self.store.read(mark).await?) else {
            return Ok(false);
        };
        if is_remote_url(self.folder()) {
            return Ok(false);
        }
        let log = Self::new(self.store.clone(), &follow(self.folder(), &path));
        Ok(match step {
            DecidingStep::Commit { id, first_version } => {
                log.latest_even_undecided(cache).await?.is_some()
                    && log.find_commit_from(first_version, &id).await?.is_some()
            }
            DecidingStep::Drop { table_id } => {
                log.latest_even_undecided(cache).await?.is_none_or(|table| table.metadata.id != table_id)
            }
            DecidingStep::File { name, id } => match self.store.find(&log.name_of(&name)).await? {
                Some(file) => String::from_utf8_lossy(&self.store.read(&file).await?).contains(&id),
                None => false,
            },
        })
    }

    /// An id comes from a file that anybody may have written, so only its plain characters are used.
    fn mark_name(&self, id: &str) -> String {
        let plain: String = id.chars().filter(char::is_ascii_alphanumeric).take(32).collect();
        self.name_of(&format!("{MARK_PREFIX}{plain}"))
    }
}

fn age_ms(file: &StoredFile) -> u64 {
    now_ms().unsigned_abs().saturating_sub(file.modified_ms)
}
