//! The planner's settings, and what it remembers from one query to the next.

use std::sync::Arc;

use datafusion::execution::cache::cache_manager::FileMetadataCache;
use shoal_tables::table::SchemaCorrections;

use super::answer_cache::AnswerCache;
use super::oversized_broadcasts::OversizedBroadcasts;
use super::plan_cache::PlanCache;
use super::session_pool::SessionPool;
use crate::config::EngineConfig;
use crate::front_end::FrontEnds;

/// Plans queries.
pub(crate) struct Planner {
    pub config: EngineConfig,
    pub footers: Arc<FileMetadataCache>,
    pub version: String,
    pub front_ends: FrontEnds,
    /// The corrections that scans have made to inferred schemas.
    pub corrections: SchemaCorrections,
    pub oversized_broadcasts: OversizedBroadcasts,
    pub parsed_queries: super::parse_cache::ParseCache,
    pub plans: PlanCache,
    pub answers: AnswerCache,
    pub delta_snapshots: shoal_delta::SnapshotCache,
    pub relation_details: crate::catalog::DetailsCache,
    pub upkeep_times: crate::statements::UpkeepTimes,
    pub iceberg_scans: shoal_iceberg::ScanCache,
    pub key_indexes: crate::live::KeyIndexCache,
    pub sessions: SessionPool,
    /// The stores outside the mesh, if the engine reaches any.
    pub remote: Option<Arc<dyn shoal_ports::RemoteStores>>,
    pub databases: Arc<shoal_database::Databases>,
}
