//! Keeps the rows of a query for later queries, in their partitions and their order.
//!
//! ```text
//! query ─▶ each task: an Arrow stream ─┬─ short ─▶ in the answer ────────────────┬─▶ KeptRows ─▶ a table of later queries
//!                                      └─ long ──▶ a file in a hidden folder ────┘
//! ```
//!
//! The folder is one like those of temporary tables, so it expires if nobody deletes it.

mod read;

use serde::{Deserialize, Serialize};
use shoal_types::{JobPlan, QuerySource, Result, wire};

pub(crate) use self::read::{KeptFiles, is_kept};
use crate::catalog::Catalog;
use crate::catalog::scratch::{SCRATCH_LIFETIME_MS, delete_expired_scratch, delete_scratch, is_usable, new_scratch_id};
use crate::relations::kept_rows::KeptId;
use crate::writer::{RowCounts, change_summary};

/// The front end of the jobs that look after a folder.
pub(crate) const UPKEEP: &str = "kept-rows";

#[derive(Serialize, Deserialize)]
enum Upkeep {
    Delete,
    DeleteWhenExpired,
}

impl KeptId {
    pub fn unique() -> Self {
        Self(new_scratch_id())
    }

    /// Whether the folder is about to be deleted.
    pub fn has_expired(&self) -> bool {
        !is_usable(&self.0)
    }

    /// Returns the source of a job that deletes the folder.
    pub fn deletion(&self) -> Result<QuerySource> {
        self.upkeep(Upkeep::Delete)
    }

    /// Returns the source of a job after which the mesh deletes the folder once it has expired.
    pub fn reminder(&self) -> Result<QuerySource> {
        self.upkeep(Upkeep::DeleteWhenExpired)
    }

    fn upkeep(&self, upkeep: Upkeep) -> Result<QuerySource> {
        Ok(QuerySource { front_end: UPKEEP.into(), bytes: wire::encode(&(self, upkeep))? })
    }
}

impl Catalog<'_> {
    /// Does what a source of [`UPKEEP`] asks for.
    pub(crate) async fn look_after_kept_rows(&self, source: &QuerySource) -> Result<JobPlan> {
        let (id, upkeep) = wire::decode(&source.bytes)?;
        let (folder, store) = (self.kept_folder(&id), self.store()?);
        match upkeep {
            Upkeep::Delete => {
                delete_scratch(store, &folder).await?;
                delete_expired_scratch(store, &self.kept_root()).await?;
            }
            Upkeep::DeleteWhenExpired => self.planning.schedule_purge(&folder, SCRATCH_LIFETIME_MS).await?,
        }
        let answer = change_summary(&folder, None, RowCounts::default())?;
        self.planner.constant_job("look after cached rows", &answer, self.planning)
    }
}
