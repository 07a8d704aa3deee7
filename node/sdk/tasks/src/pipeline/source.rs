//! Where the rows of a pipeline come from.

use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use shoal_ports::Planning;
use shoal_types::{ChunkId, Error, JobId, Result};
use xxhash_rust::xxh3::xxh3_64;

use super::cached::CachedSource;
use super::context::TaskContext;
use super::dataset::Dataset;
use super::files::FileSource;
use super::graph::Origin;
use super::query::QuerySpec;
use super::rows::Rows;
use super::sequence::Sequence;
use crate::compute::Shared;

/// The most partitions that a program may request of a source.
const PARTITIONS_MAX: u32 = 65_536;

/// Creates the datasets that a pipeline starts from. Nothing is read until the job runs.
#[derive(Debug, Clone)]
pub struct Sources {
    pub(super) partitions: Option<u32>,
    /// The folder for bad records.
    pub(super) diverts_to: Option<String>,
    pub(super) allows_empty: bool,
    /// The names of the pipeline's counters.
    pub(super) counters: Arc<Mutex<Vec<String>>>,
}

/// What the planner needs to know of a source.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) enum SourceSpec {
    Sequence(Sequence),
    Files(FileSource),
    Query(QuerySpec),
    Cached(CachedSource),
}

/// What one task reads of a source.
#[derive(Clone)]
pub(crate) struct SourcePart {
    /// The task gets this as [`TaskContext::part`].
    pub(crate) description: Bytes,
    /// The task prefers a peer that holds these chunks.
    pub(crate) chunks: Vec<ChunkId>,
    /// The estimated size without compression.
    pub(crate) bytes: u64,
}

pub(crate) struct PlanContext {
    pub(crate) planning: Arc<dyn Planning>,
    pub(crate) peer: Arc<Shared>,
}

impl Sources {
    /// Returns sources that split their rows into `count` partitions, as far as the input can be split.
    ///
    /// By default the count follows from the size of the input. Set it when that size says little about the work:
    /// `from.partitions(500).range(0..1_000)`. Later shuffles get at least as many partitions, up to 256.
    ///
    /// # Panics
    /// Unless `count` is between 1 and 65,536. The panic fails the job.
    #[must_use]
    #[track_caller]
    pub fn partitions(&self, count: u32) -> Self {
        assert!((1..=PARTITIONS_MAX).contains(&count), "a source has 1 to {PARTITIONS_MAX} partitions, not {count}");
        Self { partitions: Some(count), ..self.clone() }
    }

    /// Returns sources that give no rows for a name, a folder or a pattern without files. By default that is an error.
    #[must_use]
    pub fn allow_empty(&self) -> Self {
        Self { allows_empty: true, ..self.clone() }
    }

    pub(super) fn new() -> Self {
        Self { partitions: None, diverts_to: None, allows_empty: false, counters: Arc::default() }
    }

    #[track_caller]
    pub(crate) fn dataset<T: 'static, I: Iterator<Item = Result<T>> + 'static>(
        &self,
        title: &'static str,
        spec: SourceSpec,
        open: impl Fn(&Rc<TaskContext>) -> Result<I> + Send + Sync + 'static,
    ) -> Dataset<T> {
        let origin = Origin::Source { spec, partitions: self.partitions };
        Dataset::new(title, origin, move |task| Ok(Rows::checked(task, open(task)?)))
    }
}

impl PlanContext {
    pub(crate) fn job(&self) -> Result<JobId> {
        self.planning.job().ok_or_else(|| Error::bug("a statement of a pipeline is planned without a job"))
    }

    /// A successor of the coordinator, and a second use of the statement, find its job by this index.
    pub(crate) fn statement_index(&self, statement: &str) -> Result<u32> {
        Ok(xxh3_64(format!("{} {statement}", self.job()?).as_bytes()) as u32)
    }
}

impl SourceSpec {
    /// Splits the source into at least one part. The parts depend on the data, and never on the peers.
    pub(crate) async fn plan(&self, context: &PlanContext, partitions: Option<u32>) -> Result<Vec<SourcePart>> {
        match self {
            Self::Sequence(sequence) => sequence.plan(partitions),
            Self::Files(files) => files.plan(context, partitions).await,
            Self::Query(query) => query.plan(context, partitions).await,
            Self::Cached(cached) => cached.plan(context, partitions).await,
        }
    }
}
