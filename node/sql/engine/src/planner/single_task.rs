//! The fallback for plans that cannot be cut into stages: one task plans and runs the query.

use std::collections::BTreeSet;
use std::sync::Arc;

use datafusion::execution::session_state::SessionState;
use datafusion::logical_expr::LogicalPlan;
use datafusion::physical_plan::ExecutionPlan;
use shoal_arrow::error::planning_error;
use shoal_optimizer::check_arithmetic;
use shoal_tables::snapshot::{ByteSource, SnapshotStore};
use shoal_types::{JobPlan, ProgramNeeds, Result, StagePlan, wire};

use super::context::{PlannedJob, title_of};
use super::rewrites::expand_arrangements::expand_for_one_task;
use super::rewrites::physical_rules;
use super::stages::fragment::{Fragment, FragmentBody, SingleTaskFragment};
use super::stages::stage_traits;
use super::{PreparedQuery, Sink};
use crate::front_end::{QueryDerivation, SqlQuery};
use crate::memory::TaskMemory;
use crate::session::pool::PooledSession;
use crate::state::Planner;

impl Planner {
    /// Returns a job of one task, whose fragment carries the query's source. `EXPLAIN` shows `why`.
    pub(super) fn single_task_job(
        &self,
        query: &PreparedQuery,
        why: &str,
        sink: Sink,
        pipes: BTreeSet<ProgramNeeds>,
    ) -> Result<PlannedJob> {
        tracing::debug!(why, "query runs whole");
        let mut chunks: Vec<_> = query.snapshots().flat_map(|snapshot| snapshot.chunks(0, snapshot.bytes)).collect();
        chunks.sort_unstable();
        chunks.dedup();
        let (source, derivation, tables) = (query.source.clone(), query.derivation.clone(), query.tables.clone());
        let (live, views, now_us) = (query.live.clone(), query.views.clone(), query.now_us);
        let traits = stage_traits::of_single_task(&sink, pipes);
        let part = FragmentBody::SingleTask(
            SingleTaskFragment { source, derivation, tables, live, views, now_us, sink }.into(),
        );
        let fragment = Fragment { traits, ..Fragment::new(&self.version, part) };
        let stage = StagePlan {
            title: "the whole query".into(),
            fragment: wire::encode(&fragment)?,
            partitions: 1,
            buckets: 1,
            inputs: Vec::new(),
            chunks: vec![chunks],
        };
        let job = JobPlan { title: title_of(query.parsed.text()), stages: vec![stage], engine: self.version.clone() };
        Ok(PlannedJob {
            job,
            displays: vec![format!("the whole query in one task: {why}")],
            is_time_independent: false,
        })
    }

    /// Makes the physical plan of such a job, in the task that runs it.
    pub(crate) async fn plan_in_task(
        &self,
        whole: &SingleTaskFragment,
        bytes: ByteSource,
        memory: &Arc<TaskMemory>,
        seed: u64,
    ) -> Result<(PooledSession, Arc<SnapshotStore>, Arc<dyn ExecutionPlan>)> {
        let SingleTaskFragment { source, derivation, tables, live, views, now_us, .. } = whole.clone();
        let parsed = match derivation == QueryDerivation::default() {
            true => self.front_ends.parse(&source)?,
            false => SqlQuery::derive(&source, &derivation)?.0,
        };
        let query = PreparedQuery { source, derivation, parsed, tables, live, views, now_us };
        let (state, store, logical) = self.logical_plan(&query, bytes, Some((memory, seed))).await?;
        let plan = plan_with_one_partition(&state, &logical).await?;
        Ok((state, store, plan))
    }

    /// Makes the physical plan of a query that runs where it is planned. It must call no volatile function.
    pub(crate) async fn plan_in_place(
        &self,
        query: &PreparedQuery,
        bytes: ByteSource,
    ) -> Result<(Arc<SnapshotStore>, Arc<dyn ExecutionPlan>)> {
        let (mut state, store, logical) = self.logical_plan(query, bytes, None).await?;
        state.config_mut().options_mut().execution.target_partitions = 1;
        Ok((store, plan_with_one_partition(&state, &logical).await?))
    }
}

async fn plan_with_one_partition(state: &SessionState, logical: &LogicalPlan) -> Result<Arc<dyn ExecutionPlan>> {
    let logical = state.optimize(logical).and_then(check_arithmetic).map_err(planning_error)?;
    let plan = state.query_planner().create_physical_plan(&logical, state).await.map_err(planning_error)?;
    expand_for_one_task(plan).and_then(physical_rules::for_one_task).map_err(planning_error)
}
