//! Turns a query into a job.
//!
//! The planner cuts a plan where rows must meet: below a repartition, a coalesce, a sorted merge, and the build side
//! of a broadcast join. Each task then runs exactly one partition of its stage's plan. If a node is not known to be
//! correct when cut, the query gets a single-task plan. That is slower and gives the same answer. See
//! `docs/design/planner.md`.
//!
//! ```text
//! query ─▶ snapshots ─▶ logical plan ─▶ scalar subqueries ─▶ physical plan ─▶ stages ─▶ fragments
//!                                                              └ cannot be cut ─▶ single-task plan
//! ```

pub(crate) mod codec;
mod constant_job;
mod context;
mod description;
mod equivalences;
mod evaluator;
mod fallback;
pub(crate) mod kept_rows;
pub(crate) mod live;
mod logical_plan;
mod narrowed_query;
pub(crate) mod output_guard;
mod prepared_query;
pub(crate) mod program;
mod program_chain;
mod requests;
pub(crate) mod rewrites;
mod single_task;
mod sink;
mod skipped_rows;
pub(crate) mod stages;
pub(crate) mod stream_request;
pub(crate) mod system_tables;
pub(crate) mod tables;
mod view_binding;
mod view_snapshot;

use std::collections::BTreeSet;
use std::sync::Arc;

use datafusion::common::Result as DfResult;
use datafusion::logical_expr::{Distinct, LogicalPlan};
use datafusion::physical_plan::ExecutionPlan;
use shoal_arrow::cancellation::check_cancelled;
use shoal_arrow::error::planning_error;
use shoal_arrow::walk::Walk;
use shoal_ports::Planning;
use shoal_sql::Session;
use shoal_tables::snapshot::ByteSource;
use shoal_types::{Error, FragmentId, JobPlan, ProgramNeeds, Result};

use self::context::{PlanningContext, title_of};
use self::fallback::Fallback;
use self::rewrites::expand_arrangements::expand_for_stages;
use self::rewrites::physical_rules::finish_physical_plan;
use self::rewrites::{
    broadcast_small_sides, eager_aggregation, match_rate, partition_pruning, range_sort, scalar_subqueries, top_groups,
    top_k_threshold,
};
pub(crate) use self::stages::balancing::{BalancedInput, Balancing};
use self::stages::cut_into_stages::StageCutter;
pub(crate) use self::stages::fragment::{
    Fragment, FragmentBody, JoinKeys, SingleTaskFragment, StageFragment, with_answer_metadata,
};
use self::stages::reuse_stages::ReusedStages;
use self::stages::stage_draft::StageDraft;
use self::stages::{balancing, fragment, reusable, small_streams};
pub(crate) use self::tables::delta_table::FileSelection;
pub(crate) use self::tables::stored_options::check_reading;
pub use self::tables::stored_options::{lines_above_rows, stored_csv_options};
use crate::operators::{arrange, partition_counts};
use crate::session::{pipe, set_broadcast_by_estimate};
use crate::state::oversized_broadcasts::PlanIdentity;
use crate::state::{Planner, plan_cache};
pub(crate) use codec::{ShoalCodec, decode_plan};
pub(crate) use context::PlannedJob;
pub(crate) use logical_plan::TableOpener;
pub(crate) use prepared_query::{PreparedQuery, TargetFiles, several_at_once};
pub(crate) use sink::Sink;

/// Workers take no longer fragment.
const FRAGMENT_BYTES_MAX: usize = 128 << 20;

impl Planner {
    /// Plans a query, or returns its cached plan if its tables have not changed.
    pub(crate) async fn plan_cached(
        &self,
        query: &PreparedQuery,
        task_memory_bytes: u64,
        planning: &Arc<dyn Planning>,
    ) -> Result<JobPlan> {
        let key = query.cache_key(task_memory_bytes)?;
        // A cached plan holds the answers of subqueries, which are neither verified nor fresh.
        let terms = planning.terms();
        let has_usual_tasks = !terms.scans_splits_apart();
        if let Some(job) = self.plans.get(key).filter(|_| has_usual_tasks && !terms.verifies && !terms.is_fresh) {
            return Ok(job);
        }
        let planned = self.plan_keyed(query, Some(key), task_memory_bytes, planning, Sink::Answer).await?;
        if has_usual_tasks && planned.is_time_independent {
            self.plans.insert(key, planned.job.clone());
        }
        Ok(planned.job)
    }

    /// Plans a query in stages, or else as one task. Its rows go to `sink`.
    pub(crate) async fn plan_job(
        &self,
        query: &PreparedQuery,
        task_memory_bytes: u64,
        planning: &Arc<dyn Planning>,
        sink: Sink,
    ) -> Result<PlannedJob> {
        let key = matches!(sink, Sink::Write(_) | Sink::Database(_) | Sink::Keep(_))
            .then(|| query.cache_key(task_memory_bytes))
            .transpose()?;
        self.plan_keyed(query, key, task_memory_bytes, planning, sink).await
    }

    /// Makes the next plans of a query trust no estimate of a broadcast side.
    pub(crate) fn learn_oversized_broadcast(&self, refuted: PlanIdentity) {
        self.oversized_broadcasts.learn(refuted);
        self.plans.remove(refuted.plan);
    }

    /// Plans a query. `key` is that of the plan cache, for a job whose coordinator plans again after a wrong guess.
    async fn plan_keyed(
        &self,
        query: &PreparedQuery,
        key: Option<FragmentId>,
        task_memory_bytes: u64,
        planning: &Arc<dyn Planning>,
        sink: Sink,
    ) -> Result<PlannedJob> {
        let identity = key.map(|key| PlanIdentity::new(&query.source, key));
        let (mut pipes, mut notices) = (BTreeSet::new(), BTreeSet::new());
        let found = (&mut pipes, &mut notices);
        let mut planned =
            match Box::pin(self.plan_stages(query, identity, task_memory_bytes, planning, &sink, found)).await {
                Ok(planned) => planned,
                Err(Fallback::Failed(error)) => return Err(error),
                Err(Fallback::SingleTask(why)) => self.single_task_job(query, &why, sink, pipes)?,
            };
        if !notices.is_empty() {
            planned.job = with_answer_metadata(planned.job, Session::WARNING_KEY, Vec::from_iter(notices).join("\n"))?;
        }
        if planned.job.stages.iter().any(|stage| stage.fragment.len() > FRAGMENT_BYTES_MAX) {
            let what = format!("a stage's plan has more than {} MiB", FRAGMENT_BYTES_MAX >> 20);
            return Err(Error::invalid(what, "rows that come with a query are part of it: put them into a file"));
        }
        Ok(planned)
    }

    /// Sets `pipes` and the `notices` of skipped rows also if the plan cannot be cut.
    async fn plan_stages(
        &self,
        query: &PreparedQuery,
        identity: Option<PlanIdentity>,
        task_memory_bytes: u64,
        planning: &Arc<dyn Planning>,
        sink: &Sink,
        (pipes, notices): (&mut BTreeSet<ProgramNeeds>, &mut BTreeSet<String>),
    ) -> Result<PlannedJob, Fallback> {
        let source = ByteSource::Planning(Arc::clone(planning));
        let (mut state, store, logical) = self.logical_plan(query, source, None).await?;
        *pipes = pipe::needs_of_pipes(&logical).map_err(planning_error)?;
        let has_pipes = !pipes.is_empty();
        if has_pipes {
            // Describing a query submits no job, and may yet run a part of it.
            planning.caller().check_exec()?;
        }
        let snapshots = query.snapshots().cloned().collect();
        let (planning, title) = (Arc::clone(planning), title_of(query.parsed.text()));
        let is_refuted = identity.is_some_and(|identity| self.oversized_broadcasts.is_refuted(identity));
        set_broadcast_by_estimate(state.config_mut(), !is_refuted);
        partition_counts::bound_tasks(state.config_mut(), &logical).map_err(planning_error)?;
        let refutable = identity.filter(|_| !is_refuted && !has_pipes);
        let mut context = PlanningContext {
            planner: self,
            state,
            store,
            snapshots,
            planning,
            title,
            task_memory_bytes,
            refutable,
            has_displays: identity.is_none(),
            selective_joins: Vec::new(),
        };
        *notices = Box::pin(skipped_rows::count_skipped_rows(&context, query, &logical)).await?;
        let is_time_independent =
            !has_pipes && !is_refuted && plan_cache::is_time_independent(&logical).map_err(planning_error)?;
        let is_unordered = is_sorted_only_for_windows(&logical).map_err(planning_error)?;
        let logical = Box::pin(top_k_threshold::with_threshold(&context, logical)).await?;
        let logical = Box::pin(top_groups::with_bounded_groups(&mut context, logical)).await?;
        let plan = context.physical_plan(logical.clone()).await?;
        let plan = Box::pin(eager_aggregation::with_eager_aggregation(&context, &logical, plan)).await?;
        let plan = Box::pin(range_sort::with_ranged_windows(&context, plan, task_memory_bytes)).await?;
        let plan = Box::pin(program::divide_rows(&context, plan, sink)).await?;
        if matches!(sink, Sink::Answer)
            && let Some(Ok(planned)) = small_streams::single_stage(query, &plan).map(|it| context.encode_job(vec![it]))
        {
            return Ok(PlannedJob { is_time_independent, ..planned });
        }
        context.selective_joins = Box::pin(match_rate::selective_joins(&context, &plan)).await?;
        let by_ranges = match matches!(sink, Sink::Answer) {
            true => Box::pin(range_sort::plan_range_sort(&context, &plan, task_memory_bytes)).await?,
            false => None,
        };
        let planned = match by_ranges {
            Some(plan) => context.cut_into_job(plan, true)?,
            None => context.cut_into_job(sink.over(plan, None).map_err(planning_error)?, is_unordered)?,
        };
        Ok(PlannedJob { is_time_independent, ..planned })
    }
}

impl PlanningContext<'_> {
    /// Plans a job for the logical plan of a query or a subquery.
    async fn job(&self, logical: LogicalPlan) -> Result<PlannedJob, Fallback> {
        self.cut_into_job(self.physical_plan(logical).await?, false)
    }

    async fn physical_plan(&self, logical: LogicalPlan) -> Result<Arc<dyn ExecutionPlan>, Fallback> {
        let logical = Box::pin(scalar_subqueries::evaluate_scalar_subqueries(self, logical)).await?;
        let optimized = self.state.optimize(&logical).map_err(planning_error)?;
        let optimized = Box::pin(partition_pruning::with_pruned_partitions(self, optimized)).await?;
        self.plan_optimized(&optimized).await
    }

    async fn plan_optimized(&self, optimized: &LogicalPlan) -> Result<Arc<dyn ExecutionPlan>, Fallback> {
        let plan = self.state.query_planner().create_physical_plan(optimized, &*self.state).await;
        let plan = plan.map_err(planning_error)?;
        let plan = Box::pin(expand_for_stages(self, plan)).await?;
        let plan = Box::pin(broadcast_small_sides::broadcast_small_sides(self, plan)).await?;
        Ok(finish_physical_plan(plan).map_err(planning_error)?)
    }

    /// Cuts a physical plan into the stages of a job.
    fn cut_into_job(&self, plan: Arc<dyn ExecutionPlan>, is_in_order: bool) -> Result<PlannedJob, Fallback> {
        let may_balance = !balancing::has_programs(&plan);
        let mut cutter = StageCutter::default();
        (cutter.sets_writers_apart, cutter.selective_joins) =
            (self.planning.terms().verifies, self.selective_joins.clone());
        let mut drafts = cutter.stages(plan, is_in_order).map_err(Fallback::SingleTask)?;
        if may_balance {
            balancing::balance_stages(&mut drafts, self.planner.config.shuffle_bytes_target);
        }
        self.encode_job(drafts)
    }

    fn encode_job(&self, drafts: Vec<StageDraft>) -> Result<PlannedJob, Fallback> {
        let last = drafts.len() - 1;
        let may_be_reused = reusable::is_candidate(&drafts);
        let has_arrangements =
            drafts.iter().any(|it| it.plan.exists(|node| Ok(node.is::<arrange::ArrangeExec>())).unwrap_or(false));
        let (mut distinct, mut displays) = (ReusedStages::default(), Vec::with_capacity(drafts.len()));
        for (at, draft) in drafts.into_iter().enumerate() {
            check_cancelled().map_err(planning_error)?;
            let draft = distinct.redirect_inputs(draft)?;
            if distinct.add(fragment::stage_plan(&draft, self, at == last, has_arrangements, may_be_reused)?)
                && self.has_displays
            {
                displays.push(draft.display());
            }
        }
        let (engine, stages) = (self.planner.version.clone(), distinct.stages);
        Ok(PlannedJob {
            job: JobPlan { title: self.title.clone(), stages, engine },
            displays,
            is_time_independent: false,
        })
    }
}

/// Whether a query has windows and asks for no order. Its partitions are then sorted, but need not be merged.
fn is_sorted_only_for_windows(plan: &LogicalPlan) -> DfResult<bool> {
    let is_sort = |node: &LogicalPlan| matches!(node, LogicalPlan::Sort(_) | LogicalPlan::Distinct(Distinct::On(_)));
    Ok(plan.exists(|node| Ok(matches!(node, LogicalPlan::Window(_))))? && !plan.exists(|node| Ok(is_sort(node)))?)
}
