//! Cuts a physical plan into stages, wherever rows move between partitions.
//!
//! ```text
//! before                             after
//! AggregateExec: FinalPartitioned    stage 1: AggregateExec: FinalPartitioned
//!   RepartitionExec: Hash(k, 4)                 ExchangeReadExec: bucket of stage 0
//!     AggregateExec: Partial         stage 0: AggregateExec: Partial, into 4 buckets by Hash(k)
//!       scan                                    scan
//! ```

use std::collections::BTreeMap;
use std::sync::Arc;

use datafusion::common::DataFusionError;
use datafusion::physical_expr::Partitioning;
use datafusion::physical_plan::coalesce_partitions::CoalescePartitionsExec;
use datafusion::physical_plan::execution_plan::replace_children_if_necessary;
use datafusion::physical_plan::limit::LocalLimitExec;
use datafusion::physical_plan::materialized_cte::{MaterializedCteExec, MaterializedCteScanExec};
use datafusion::physical_plan::repartition::RepartitionExec;
use datafusion::physical_plan::sorts::sort_preserving_merge::SortPreservingMergeExec;
use datafusion::physical_plan::{ExecutionPlan, ExecutionPlanProperties, PlanProperties};
use shoal_arrow::walk::Walk;
use shoal_exec::exchange::{ExchangeReadExec, GatherOrder};
use shoal_types::{StageId, StageInput};

use super::assign_partitions::{self, AssignedStage, read_whole};
use super::distributable;
use super::fragment::JoinKeys;
use super::semi_join_reduction::SemiJoinReduction;
use super::stage_draft::StageDraft;
use crate::operators::partition_counts::partitions;
use crate::planner::Sink;
use crate::planner::rewrites::range_sort::has_ranges_in_order;

/// A task merges at most this many producers, since it holds some rows of each in memory.
const MERGE_WIDTH: usize = 32;

#[derive(Default)]
pub(crate) struct StageCutter {
    /// Whether it also cuts below each writer. So rows can be verified before any of them is stored.
    pub sets_writers_apart: bool,
    /// The joins in which a sample has shown that few rows match.
    pub selective_joins: Vec<Arc<dyn ExecutionPlan>>,
    drafts: Vec<StageDraft>,
    ctes: BTreeMap<u64, CteBody>,
}

/// The body of a materialized CTE. It becomes a stage at its first use, so an unused one never runs.
#[derive(Clone)]
enum CteBody {
    Uncut(Arc<dyn ExecutionPlan>),
    Stage { producer: StageId, partitions: usize },
}

impl StageCutter {
    /// Cuts a plan into stages, every producer before its consumer. An error says why the plan cannot be cut.
    ///
    /// The answer is the last stage's partitions, concatenated. Individually sorted partitions are merged first, unless
    /// `is_in_order` says that they already follow each other.
    pub(crate) fn stages(mut self, plan: Arc<dyn ExecutionPlan>, is_in_order: bool) -> Result<Vec<StageDraft>, String> {
        let mut root = self.cut(&plan)?;
        if partitions(&root) > 1
            && !is_in_order
            && let Some(ordering) = root.output_ordering().cloned()
        {
            let properties = Arc::clone(root.properties());
            root = self.gather(root, GatherOrder::Merge(ordering), None, &properties)?;
        }
        self.finish(root, None)?;
        Ok(self.drafts)
    }

    /// Cuts off the stages below `plan`, and returns the part that stays in the consumer's stage.
    fn cut(&mut self, plan: &Arc<dyn ExecutionPlan>) -> Result<Arc<dyn ExecutionPlan>, String> {
        if let (Some(cte), [body, query]) = (plan.downcast_ref::<MaterializedCteExec>(), &plan.children()[..]) {
            self.ctes.insert(cte.buffer().id(), CteBody::Uncut(Arc::clone(body)));
            return self.cut(query);
        }
        if let Some(scan) = plan.downcast_ref::<MaterializedCteScanExec>() {
            return self.read_cte(scan.id(), plan);
        }
        let is_selective = self.selective_joins.iter().any(|join| Arc::ptr_eq(join, plan));
        let children = match SemiJoinReduction::possible(plan).filter(|it| it.is_expected_to_pay || is_selective) {
            Some(reduction) => self.cut_reduced(&reduction)?,
            None => plan.children().into_iter().map(|child| self.cut(child)).collect::<Result<_, _>>()?,
        };
        if let (Some(repartition), [child]) = (plan.downcast_ref::<RepartitionExec>(), &children[..]) {
            return self.cut_repartition(repartition, child);
        }
        if let (Some(coalesce), [child]) = (plan.downcast_ref::<CoalescePartitionsExec>(), &children[..])
            && partitions(child) > 1
        {
            let fetch = coalesce.fetch();
            return self.gather(with_local_limit(child, fetch), GatherOrder::InOrder, fetch, plan.properties());
        }
        if let (Some(merge), [child]) = (plan.downcast_ref::<SortPreservingMergeExec>(), &children[..])
            && partitions(child) > 1
        {
            let gather = if has_ranges_in_order(merge) {
                GatherOrder::InOrder
            } else {
                GatherOrder::Merge(merge.expr().clone())
            };
            let fetch = merge.fetch();
            return self.gather(with_local_limit(child, fetch), gather, fetch, plan.properties());
        }
        let children = match self.sets_writers_apart && Sink::is_writer(plan.as_ref()) {
            true => children.into_iter().map(|child| self.cut_below_writer(child)).collect::<Result<_, _>>()?,
            false => children,
        };
        let node = replace_children_if_necessary(Arc::clone(plan), children).map_err(error_text)?;
        let node = self.cut_build_sides(node)?;
        distributable::check(node.as_ref())?;
        Ok(node)
    }

    /// Makes the input of a writer a stage, and returns a reader with the same partitions.
    fn cut_below_writer(&mut self, rows: Arc<dyn ExecutionPlan>) -> Result<Arc<dyn ExecutionPlan>, String> {
        if rows.is::<ExchangeReadExec>()
            || rows.exists(|node| Ok(Sink::is_writer(node.as_ref()))).map_err(error_text)?
        {
            return Ok(rows);
        }
        let partitioning = Partitioning::UnknownPartitioning(partitions(&rows));
        let properties = Arc::new(PlanProperties::clone(rows.properties()).with_partitioning(partitioning));
        let all = reader(self.finish(rows, None)?, GatherOrder::InOrder, None, properties);
        Ok(Arc::new(ExchangeReadExec { share: Some(1), ..all }))
    }

    /// Returns a reader in the place of a CTE's scan. Its partitions divide the outputs of the CTE's stage among them.
    fn read_cte(&mut self, id: u64, scan: &Arc<dyn ExecutionPlan>) -> Result<Arc<dyn ExecutionPlan>, String> {
        let (producer, count) = match self.ctes.get(&id).cloned().ok_or("a CTE that is read outside of its query")? {
            CteBody::Stage { producer, partitions } => (producer, partitions),
            CteBody::Uncut(body) => {
                let body = self.cut(&body)?;
                let count = partitions(&body);
                (self.finish(body, None)?, count)
            }
        };
        self.ctes.insert(id, CteBody::Stage { producer, partitions: count });
        let all = reader(producer, GatherOrder::InOrder, None, Arc::clone(scan.properties()));
        Ok(Arc::new(ExchangeReadExec { share: Some(count.div_ceil(partitions(scan))), ..all }))
    }

    /// Cuts both sides of a semi-join reduction, and returns their readers.
    fn cut_reduced(&mut self, reduction: &SemiJoinReduction) -> Result<Vec<Arc<dyn ExecutionPlan>>, String> {
        // Each side is a repartition, so the newest stage is the one that partitions its rows.
        let source = self.cut(&reduction.source)?;
        let publisher = self.drafts.len() - 1;
        self.drafts[publisher].join_keys = JoinKeys::Published;
        let target = self.cut(&reduction.target)?;
        if let Some(filtered) = self.drafts.last_mut() {
            filtered.join_keys = JoinKeys::FilteredBy(filtered.inputs.len());
            filtered.inputs.push(StageInput::Broadcast(StageId(publisher as u32)));
        }
        Ok(if reduction.is_source_left { vec![source, target] } else { vec![target, source] })
    }

    fn cut_repartition(
        &mut self,
        repartition: &RepartitionExec,
        child: &Arc<dyn ExecutionPlan>,
    ) -> Result<Arc<dyn ExecutionPlan>, String> {
        let partitioning = repartition.partitioning();
        if !matches!(partitioning, Partitioning::Hash(_, _) | Partitioning::Range(_)) {
            return Err(format!("a repartition by {partitioning}"));
        }
        let sorted = repartition.preserve_order() && partitions(child) > 1;
        let gather = match child.output_ordering() {
            Some(ordering) if sorted => GatherOrder::Merge(ordering.clone()),
            None if sorted => return Err("a repartition that keeps an order that is not known".into()),
            _ => GatherOrder::InOrder,
        };
        let producer = self.finish(Arc::clone(child), Some(partitioning.clone()))?;
        Ok(read(producer, gather, None, Arc::clone(repartition.properties())))
    }

    /// Turns broadcast build sides into stages, so that each is computed once and not in every task.
    fn cut_build_sides(&mut self, node: Arc<dyn ExecutionPlan>) -> Result<Arc<dyn ExecutionPlan>, String> {
        let mut children: Vec<_> = node.children().into_iter().cloned().collect();
        if children.len() < 2 || partitions(&node) == 1 {
            return Ok(node);
        }
        let single = read_whole(node.as_ref());
        for (child, single) in children.iter_mut().zip(single) {
            if !single || child.downcast_ref::<ExchangeReadExec>().is_some() {
                continue;
            }
            if partitions(child) != 1 {
                return Err("a build side in several partitions".into());
            }
            let properties = Arc::clone(child.properties());
            *child = self.gather(Arc::clone(child), GatherOrder::InOrder, None, &properties)?;
        }
        replace_children_if_necessary(node, children).map_err(error_text)
    }

    /// Makes `child` a stage, and returns a reader of all its rows in one partition.
    fn gather(
        &mut self,
        child: Arc<dyn ExecutionPlan>,
        gather: GatherOrder,
        fetch: Option<usize>,
        like: &Arc<PlanProperties>,
    ) -> Result<Arc<dyn ExecutionPlan>, String> {
        let mut count = partitions(&child);
        let mut producer = self.finish(child, None)?;
        let properties =
            |count| Arc::new(PlanProperties::clone(like).with_partitioning(Partitioning::UnknownPartitioning(count)));
        while matches!(gather, GatherOrder::Merge(_)) && count > MERGE_WIDTH {
            count = count.div_ceil(MERGE_WIDTH);
            let some = ExchangeReadExec {
                share: Some(MERGE_WIDTH),
                ..reader(producer, gather.clone(), fetch, properties(count))
            };
            producer = self.finish(Arc::new(some), None)?;
        }
        Ok(read(producer, gather, fetch, properties(1)))
    }

    /// Ends a stage. Assigns buckets to its readers, and tells each producer how many buckets to write.
    fn finish(&mut self, plan: Arc<dyn ExecutionPlan>, partitioning: Option<Partitioning>) -> Result<StageId, String> {
        let AssignedStage { plan, inputs, reads, producer_buckets } = assign_partitions::assign_leaves(&plan)?;
        for (producer, offset, total) in producer_buckets {
            let Some(draft) = self.drafts.get_mut(producer.0 as usize) else {
                return Err("a reader of a stage that is not there".into());
            };
            (draft.bucket_offset, draft.buckets) = (offset, total);
        }
        let id = u32::try_from(self.drafts.len()).map_err(|_| "too many stages".to_owned())?;
        self.drafts.push(StageDraft {
            plan,
            partitioning,
            join_keys: JoinKeys::Unused,
            balancing: None,
            reports_sizes: false,
            inputs,
            reads,
            bucket_offset: 0,
            buckets: 1,
        });
        Ok(StageId(id))
    }
}

fn with_local_limit(plan: &Arc<dyn ExecutionPlan>, fetch: Option<usize>) -> Arc<dyn ExecutionPlan> {
    match fetch {
        Some(fetch) => Arc::new(LocalLimitExec::new(Arc::clone(plan), fetch)),
        None => Arc::clone(plan),
    }
}

fn read(
    producer: StageId,
    gather: GatherOrder,
    fetch: Option<usize>,
    properties: Arc<PlanProperties>,
) -> Arc<dyn ExecutionPlan> {
    Arc::new(reader(producer, gather, fetch, properties))
}

fn reader(
    producer: StageId,
    gather: GatherOrder,
    fetch: Option<usize>,
    properties: Arc<PlanProperties>,
) -> ExchangeReadExec {
    ExchangeReadExec {
        producer,
        input: 0,
        offset: 0,
        broadcast: false,
        share: None,
        gather,
        fetch,
        properties,
        inputs: None,
    }
}

fn error_text(error: DataFusionError) -> String {
    error.strip_backtrace()
}
