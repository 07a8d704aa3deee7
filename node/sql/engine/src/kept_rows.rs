//! Keeps the rows of a query for later queries, in their partitions and their order.
//!
//! ```text
//! query ─▶ each task: an Arrow stream ─┬─ short ─▶ in the answer ────────────────┬─▶ KeptRows ─▶ a table of later queries
//!                                      └─ long ──▶ a file in a hidden folder ────┘
//! ```
//!
//! The folder is one like those of temporary tables, so it expires if nobody deletes it.

mod read;
mod write;

use std::fmt;

use arrow::array::{AsArray, RecordBatch};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use shoal_types::{Error, JobPlan, QuerySource, Result, wire};

pub(crate) use self::read::{KeptFiles, is_kept};
pub(crate) use self::write::KeepStep;
use crate::catalog::Catalog;
use crate::catalog::scratch::{
    SCRATCH_LIFETIME_MS, delete_expired_scratch, delete_scratch, is_usable, new_scratch_id, temporary_root,
};
use crate::writer::{RowCounts, change_summary};

/// The front end of the jobs that look after a folder.
pub(crate) const UPKEEP: &str = "kept-rows";

/// Names the folder of some kept rows. It is made only if they need files.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeptId(String);

/// Says where kept rows are. It grants nothing: their files are read with the rights of each query.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeptRows {
    id: KeptId,
    partitions: Vec<KeptPartition>,
}

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
struct KeptPartition {
    rows: u64,
    /// Their size in memory.
    bytes: u64,
    /// Whether the query has asked for this partition.
    is_fixed: bool,
    stream: KeptStream,
}

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
enum KeptStream {
    Inline(Bytes),
    File(String),
}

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

impl KeptRows {
    /// Reads the answer of a query that [keeps](crate::ParsedQuery::keeps) its rows.
    pub fn of_answer(id: KeptId, answer: &[RecordBatch]) -> Result<Self> {
        let mut partitions = Vec::new();
        for batch in answer {
            let reports = batch.columns().first().and_then(|column| column.as_binary_opt::<i32>());
            for report in reports.ok_or_else(|| Error::bug("a query has kept no rows"))?.iter().flatten() {
                partitions.push(wire::decode(report)?);
            }
        }
        Ok(Self { id, partitions })
    }

    pub fn has_files(&self) -> bool {
        self.partitions.iter().any(|partition| matches!(partition.stream, KeptStream::File(_)))
    }
}

impl fmt::Debug for KeptRows {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?} in {} partitions", self.id, self.partitions.len())
    }
}

impl Catalog<'_> {
    /// Without a mesh, the files lie where operators spill, and so go with the process.
    fn kept_root(&self) -> String {
        let root = temporary_root(&self.planning.caller());
        match self.planning.live_store() {
            Some(_) => root,
            None => self.planner.config.spill_dir.join(root).to_string_lossy().into_owned(),
        }
    }

    fn kept_folder(&self, id: &KeptId) -> String {
        format!("{}/{}", self.kept_root(), id.0)
    }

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
