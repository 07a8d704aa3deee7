//! The planner's settings, and what it remembers from one query to the next.

pub(crate) mod answer_cache;
pub(crate) mod key_indexes;
pub(crate) mod oversized_broadcasts;
mod parse_cache;
pub(crate) mod plan_cache;
pub(crate) mod relation_details;
pub(crate) mod upkeep_times;

use std::sync::Arc;

use datafusion::execution::cache::cache_manager::FileMetadataCache;
use object_store::memory::InMemory;
use shoal_tables::table::SchemaCorrections;

use self::answer_cache::AnswerCache;
use self::key_indexes::KeyIndexCache;
use self::oversized_broadcasts::OversizedBroadcasts;
use self::parse_cache::ParseCache;
use self::plan_cache::PlanCache;
use self::relation_details::DetailsCache;
use self::upkeep_times::UpkeepTimes;
use crate::config::EngineConfig;
use crate::front_end::FrontEnds;
use crate::session::pool::SessionPool;
use crate::session::{SessionResources, planning_state, runtime_env};

/// Plans queries.
pub(crate) struct Planner {
    pub config: EngineConfig,
    pub footers: Arc<FileMetadataCache>,
    pub version: String,
    pub front_ends: FrontEnds,
    /// The corrections that scans have made to inferred schemas.
    pub corrections: SchemaCorrections,
    pub oversized_broadcasts: OversizedBroadcasts,
    pub parsed_queries: ParseCache,
    pub plans: PlanCache,
    pub answers: AnswerCache,
    pub delta_snapshots: shoal_delta::SnapshotCache,
    pub relation_details: DetailsCache,
    pub upkeep_times: UpkeepTimes,
    pub iceberg_scans: shoal_iceberg::ScanCache,
    pub key_indexes: KeyIndexCache,
    pub sessions: SessionPool,
    /// The stores outside the mesh, if the engine reaches any.
    pub remote: Option<Arc<dyn shoal_ports::RemoteStores>>,
    pub databases: Arc<shoal_database::Databases>,
}

impl Planner {
    /// Puts a first session into the pool. A query that comes meanwhile waits for it.
    pub(crate) fn prepare_session(&self) {
        let (store, footers) = (Arc::new(InMemory::new()), Arc::clone(&self.footers));
        let resources = SessionResources { store, footers, config: &self.config, memory: None };
        let mut idle = self.sessions.idle();
        if idle.is_empty() {
            idle.extend(runtime_env(&resources).map(planning_state).map(Arc::new));
        }
    }
}
