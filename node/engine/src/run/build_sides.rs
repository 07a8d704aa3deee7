//! Build sides of joins that several tasks of a stage read whole.
//!
//! The first tasks make them, each for itself. Those that begin later take the
//! hash table of one that has finished.

use std::collections::VecDeque;
use std::fmt;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use arrow::array::RecordBatch;
use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNode, TreeNodeRecursion};
use datafusion::common::{JoinType, NullEquality, Result as DfResult, internal_err};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::functions_aggregate::min_max::{MaxAccumulator, MinAccumulator};
use datafusion::logical_expr::Accumulator;
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::expressions::Column;
use datafusion::physical_plan::joins::{HashJoinExec, PartitionMode};
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::{DisplayAs, DisplayFormatType, ExecutionPlan, PlanProperties, ReplaceChildrenOptions};
use futures::{StreamExt, stream};
use shoal_types::{JobId, StageId, TaskId};

use crate::columns::{KeyRange, has_range, narrowed};
use crate::plan::may_broadcast;

/// Stages of which build sides are kept; a job's go with it.
const STAGES_MAX: usize = 32;

/// The joins of a plan that read a build side whole, in the order of the plan.
pub(super) type Joins = Vec<Arc<dyn ExecutionPlan>>;

/// Joins of finished tasks, with their hash tables.
#[derive(Debug, Default)]
pub(crate) struct BuildSides(Mutex<VecDeque<(JobId, StageId, Arc<Joins>)>>);

impl BuildSides {
    fn lock(&self) -> MutexGuard<'_, VecDeque<(JobId, StageId, Arc<Joins>)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn of_stage(&self, task: TaskId) -> Option<Arc<Joins>> {
        let known = self.lock();
        let (_, _, joins) = known.iter().find(|(job, stage, _)| (*job, *stage) == (task.job, task.stage))?;
        Some(Arc::clone(joins))
    }

    /// Keeps the joins of a task that has finished, if it has read all their
    /// build sides. Those that mark rows of it as matched are of no use to others.
    pub(super) fn keep(&self, task: TaskId, joins: Joins) {
        let is_read = |join: &Arc<dyn ExecutionPlan>| {
            let join = join.downcast_ref::<HashJoinExec>().filter(|join| may_broadcast(*join.join_type()));
            join.and_then(build_side).is_some_and(BuildSideExec::is_read)
        };
        if joins.is_empty() || !joins.iter().all(is_read) || self.of_stage(task).is_some() {
            return;
        }
        let mut known = self.lock();
        known.push_back((task.job, task.stage, Arc::new(joins)));
        if known.len() > STAGES_MAX {
            known.pop_front();
        }
    }

    /// Frees the memory of all; tasks make them again.
    pub(super) fn clear(&self) {
        self.lock().clear();
    }

    pub(crate) fn release(&self, job: JobId) {
        self.lock().retain(|(known, _, _)| *known != job);
    }
}

fn build_side(join: &HashJoinExec) -> Option<&BuildSideExec> {
    join.left().downcast_ref()
}

/// The plan of one task, whose joins take the build sides of an `earlier` task
/// of the stage, and tell the scans of their probe sides which keys they look for.
pub(super) fn with_build_sides(
    plan: Arc<dyn ExecutionPlan>,
    earlier: Option<&Joins>,
) -> DfResult<(Arc<dyn ExecutionPlan>, Joins)> {
    let mut joins = Joins::new();
    let plan = plan.transform_up(|node| {
        let Some(join) = node.downcast_ref::<HashJoinExec>() else { return Ok(Transformed::no(node)) };
        if *join.partition_mode() != PartitionMode::CollectLeft {
            return Ok(Transformed::no(node));
        }
        let known = earlier.and_then(|earlier| earlier.get(joins.len())?.downcast_ref::<HashJoinExec>());
        let mut probe = Arc::clone(join.right());
        let join = match known {
            // It keeps the hash table, whatever it is joined with.
            Some(known) => {
                for key in build_side(known).into_iter().flat_map(|side| &side.keys) {
                    probe = narrowed(&probe, key.partner, &key.range)?.unwrap_or(probe);
                }
                known.builder().with_new_children(vec![Arc::clone(known.left()), probe])?
            }
            None => {
                let (build, probe) = BuildSideExec::of(join)?;
                join.builder().with_new_children(vec![Arc::new(build), probe])?
            }
        };
        let join = join.build_exec()?;
        joins.push(Arc::clone(&join));
        Ok(Transformed::yes(join))
    });
    plan.data().map(|plan| (plan, joins))
}

/// The build side of a join. At its end it tells the least and greatest keys.
#[derive(Debug)]
struct BuildSideExec {
    input: Arc<dyn ExecutionPlan>,
    keys: Vec<Key>,
    is_read: Arc<AtomicBool>,
}

/// A key of which a scan on the probe side wants to know the range.
#[derive(Debug, Clone)]
struct Key {
    expr: Arc<dyn PhysicalExpr>,
    /// The column of the probe side that it is compared with.
    partner: usize,
    range: Arc<KeyRange>,
}

impl BuildSideExec {
    /// The build side of a join, and its probe side, which knows of the ranges.
    fn of(join: &HashJoinExec) -> DfResult<(Self, Arc<dyn ExecutionPlan>)> {
        let (input, mut probe) = (Arc::clone(join.left()), Arc::clone(join.right()));
        let mut keys = Vec::new();
        for (expr, partner) in join.on().iter().filter(|_| drops_unmatched(join)) {
            let data_type = expr.data_type(&input.schema())?;
            let Some(column) = partner.downcast_ref::<Column>().filter(|_| has_range(&data_type)) else { continue };
            let range = Arc::new(KeyRange::default());
            if let Some(narrowed) = narrowed(&probe, column.index(), &range)? {
                probe = narrowed;
                keys.push(Key { expr: Arc::clone(expr), partner: column.index(), range });
            }
        }
        Ok((Self { input, keys, is_read: Arc::default() }, probe))
    }

    fn is_read(&self) -> bool {
        self.is_read.load(Ordering::Acquire)
    }

    fn with_input(&self, mut children: Vec<Arc<dyn ExecutionPlan>>) -> DfResult<Arc<dyn ExecutionPlan>> {
        match children.pop() {
            Some(input) => Ok(Arc::new(Self { input, keys: self.keys.clone(), is_read: Arc::clone(&self.is_read) })),
            None => internal_err!("BuildSideExec has one input"),
        }
    }
}

/// Whether rows of the probe side without a partner play no part.
fn drops_unmatched(join: &HashJoinExec) -> bool {
    let drops = match join.join_type() {
        JoinType::Inner | JoinType::Left | JoinType::LeftSemi | JoinType::LeftMark | JoinType::RightSemi => true,
        JoinType::LeftAnti | JoinType::Right | JoinType::Full | JoinType::RightAnti | JoinType::RightMark => false,
    };
    drops && join.null_equality() == NullEquality::NullEqualsNothing
}

impl DisplayAs for BuildSideExec {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("BuildSideExec")
    }
}

impl ExecutionPlan for BuildSideExec {
    fn name(&self) -> &'static str {
        "BuildSideExec"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        self.input.properties()
    }

    fn children(&self) -> Vec<&Arc<dyn ExecutionPlan>> {
        vec![&self.input]
    }

    fn apply_expressions(
        &self,
        visit: &mut dyn FnMut(&Arc<dyn PhysicalExpr>) -> DfResult<TreeNodeRecursion>,
    ) -> DfResult<TreeNodeRecursion> {
        for key in &self.keys {
            if visit(&key.expr)? == TreeNodeRecursion::Stop {
                return Ok(TreeNodeRecursion::Stop);
            }
        }
        Ok(TreeNodeRecursion::Continue)
    }

    fn replace_children(
        self: Arc<Self>,
        children: Vec<Arc<dyn ExecutionPlan>>,
        _: ReplaceChildrenOptions,
    ) -> DfResult<Arc<dyn ExecutionPlan>> {
        self.with_input(children)
    }

    fn with_new_children(self: Arc<Self>, children: Vec<Arc<dyn ExecutionPlan>>) -> DfResult<Arc<dyn ExecutionPlan>> {
        self.with_input(children)
    }

    fn execute(&self, partition: usize, context: Arc<TaskContext>) -> DfResult<SendableRecordBatchStream> {
        let rows = self.input.execute(partition, context)?;
        let mut keys = self.keys.iter().map(|key| Seen::new(key, self)).collect::<DfResult<Vec<_>>>()?;
        let is_read = Arc::clone(&self.is_read);
        // `None` marks the end of the rows, when the ranges of the keys are known.
        let items = rows.map(Some).chain(stream::iter([None]));
        let seen = items.filter_map(move |item| {
            let seen = match &item {
                Some(Ok(batch)) => keys.iter_mut().try_for_each(|key| key.see(batch)),
                Some(Err(_)) => Ok(()),
                None => keys.iter_mut().try_for_each(Seen::tell).map(|()| is_read.store(true, Ordering::Release)),
            };
            std::future::ready(seen.map_or_else(|error| Some(Err(error)), |()| item))
        });
        Ok(Box::pin(RecordBatchStreamAdapter::new(self.schema(), seen)))
    }
}

/// What has been seen of a key.
struct Seen {
    key: Key,
    least: MinAccumulator,
    greatest: MaxAccumulator,
}

impl Seen {
    fn new(key: &Key, side: &BuildSideExec) -> DfResult<Self> {
        let data_type = key.expr.data_type(&side.schema())?;
        let (least, greatest) = (MinAccumulator::try_new(&data_type)?, MaxAccumulator::try_new(&data_type)?);
        Ok(Self { key: key.clone(), least, greatest })
    }

    fn see(&mut self, batch: &RecordBatch) -> DfResult<()> {
        let keys = [self.key.expr.evaluate(batch)?.into_array(batch.num_rows())?];
        self.least.update_batch(&keys)?;
        self.greatest.update_batch(&keys)
    }

    fn tell(&mut self) -> DfResult<()> {
        self.key.range.tell(self.least.evaluate()?, self.greatest.evaluate()?);
        Ok(())
    }
}
