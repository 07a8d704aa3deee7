//! What the steps of planning one query share, and their result.

use std::sync::Arc;

use datafusion::physical_plan::ExecutionPlan;
use shoal_ports::Planning;
use shoal_tables::snapshot::{FileSnapshot, SnapshotStore};
use shoal_types::JobPlan;

use crate::session::pool::PooledSession;
use crate::state::Planner;
use crate::state::oversized_broadcasts::PlanIdentity;

/// A job's title keeps this many characters of its query.
const TITLE_CHARS_MAX: usize = 200;

/// A job, and a readable text of each stage.
pub(crate) struct PlannedJob {
    pub job: JobPlan,
    /// Empty for a job that is never explained.
    pub displays: Vec<String>,
    /// Whether the same query has the same plan while its tables do not change.
    pub(super) is_time_independent: bool,
}

/// The state that all steps of planning one query share.
pub(crate) struct PlanningContext<'a> {
    pub planner: &'a Planner,
    pub state: PooledSession,
    pub store: Arc<SnapshotStore>,
    pub snapshots: Vec<FileSnapshot>,
    pub planning: Arc<dyn Planning>,
    pub title: String,
    pub task_memory_bytes: u64,
    /// Set if tasks may refute the plan.
    pub refutable: Option<PlanIdentity>,
    /// Whether the stages get their readable text.
    pub has_displays: bool,
    /// The joins of the query's plan in which a sample has shown that few rows match.
    pub selective_joins: Vec<Arc<dyn ExecutionPlan>>,
}

/// Returns a job's title: the beginning of its query.
pub(crate) fn title_of(sql: &str) -> String {
    sql.trim().chars().take(TITLE_CHARS_MAX).collect()
}
