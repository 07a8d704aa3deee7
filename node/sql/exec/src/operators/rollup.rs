//! Computes coarse grouping sets from the groups of finer ones, instead of from all rows.
//!
//! ```text
//! before                                  after
//! AggregateExec: Partial, ROLLUP(a, b)    RollupExec      rows ─▶ (a, b) ─▶ (a) ─▶ ()
//!   input                                   AggregateExec: Partial, ROLLUP(a, b)
//!                                             input
//! ```

use std::collections::VecDeque;
use std::fmt;
use std::mem;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use arrow::array::RecordBatch;
use arrow::datatypes::SchemaRef;
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::common::{Result as DfResult, internal_datafusion_err, internal_err};
use datafusion::execution::{RecordBatchStream, SendableRecordBatchStream, TaskContext};
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::expressions::Column;
use datafusion::physical_plan::aggregates::{
    AggregateExec, AggregateMode, GroupClusteringMode, PhysicalGroupBy, evaluate_group_by,
};
use datafusion::physical_plan::stream::{EmptyRecordBatchStream, RecordBatchStreamAdapter};
use datafusion::physical_plan::streaming::{PartitionStream, StreamingTableExec};
use datafusion::physical_plan::{DisplayAs, DisplayFormatType, ExecutionPlan, PlanProperties};
use futures::stream::{self, Stream, StreamExt};
use parking_lot::{Mutex, MutexGuard};
use shoal_arrow::single_input_plan_methods;
use shoal_arrow::walk::Walk;

/// Puts a [`RollupExec`] above each partial aggregate of grouping sets that it supports.
pub fn with_rollups(plan: Arc<dyn ExecutionPlan>) -> DfResult<Arc<dyn ExecutionPlan>> {
    plan.transform_up(|node| match RollupExec::over(&node) {
        Some(rollup) => Ok(Transformed::yes(Arc::new(rollup) as _)),
        None => Ok(Transformed::no(node)),
    })
    .data()
}

/// Runs the partial aggregate of `ROLLUP`, `CUBE` or `GROUPING SETS`.
///
/// It computes the finest set from the rows, and each other set from the groups of a finer one. DataFusion instead
/// adds each row to a group of every set. There are usually far fewer groups than rows, and fewer still in each
/// coarser set.
#[derive(Debug)]
pub struct RollupExec {
    /// The aggregate that defines the result. It is never executed itself.
    aggregate: Arc<dyn ExecutionPlan>,
    sets: Vec<GroupingSet>,
}

/// One grouping set.
#[derive(Debug, Clone, PartialEq, Eq)]
struct GroupingSet {
    /// For each grouping expression, whether it is NULL in this set.
    is_null: Vec<bool>,
    /// The finer set that this one is computed from; `None` for the finest.
    from: Option<usize>,
}

impl GroupingSet {
    /// Returns the indices of the grouping expressions that this set keeps.
    fn kept(&self) -> Vec<usize> {
        (0..self.is_null.len()).filter(|at| !self.is_null[*at]).collect()
    }

    fn is_within(&self, finer: &Self) -> bool {
        self.is_null.iter().zip(&finer.is_null).all(|(here, there)| *here || !there)
    }
}

/// Orders the sets, finest first, and derives each from the smallest set that has all its columns. Returns `None` if
/// a later set has no such source, or a set occurs twice.
fn sets(groups: &[Vec<bool>]) -> Option<Vec<GroupingSet>> {
    let mut sets: Vec<GroupingSet> =
        groups.iter().map(|group| GroupingSet { is_null: group.clone(), from: None }).collect();
    sets.sort_by_key(|set| set.is_null.iter().filter(|is_null| **is_null).count());
    for at in 1..sets.len() {
        let (finer, rest) = sets.split_at_mut(at);
        let set = rest.first_mut()?;
        if finer.iter().any(|finer| finer.is_null == set.is_null) {
            return None;
        }
        set.from = Some(finer.iter().rposition(|finer| set.is_within(finer))?);
    }
    (sets.len() > 1).then_some(sets)
}

impl RollupExec {
    /// Wraps an aggregate. Returns `None` if it must see all rows for each set, as `count(DISTINCT x)` and
    /// order-sensitive functions do.
    pub fn over(node: &Arc<dyn ExecutionPlan>) -> Option<Self> {
        let aggregate = node.downcast_ref::<AggregateExec>()?;
        let is_first = *aggregate.mode() == AggregateMode::Partial && aggregate.group_expr().has_grouping_set();
        let is_plain =
            aggregate.limit_options().is_none() && *aggregate.group_clustering_mode() == GroupClusteringMode::None;
        let functions = aggregate.aggr_expr();
        let may_merge = functions.iter().all(|function| {
            !function.is_distinct() && function.order_bys().is_empty() && function.order_sensitivity().is_insensitive()
        });
        if !is_first || !is_plain || !may_merge || functions.is_empty() {
            return None;
        }
        Some(Self { aggregate: Arc::clone(node), sets: sets(aggregate.group_expr().groups())? })
    }

    /// Starts an aggregate for each set, and connects it to its source.
    fn levels(
        &self,
        aggregate: &AggregateExec,
        partition: usize,
        context: &Arc<TaskContext>,
    ) -> DfResult<Vec<SetAggregate>> {
        let group_by = aggregate.group_expr();
        let functions = aggregate.aggr_expr();
        let mut levels: Vec<SetAggregate> = Vec::with_capacity(self.sets.len());
        for (at, set) in self.sets.iter().enumerate() {
            let kept = set.kept();
            let (plan, feed, partition) = match set.from.and_then(|from| levels.get_mut(from)) {
                None => {
                    let by = kept.iter().map(|at| group_by.expr()[*at].clone()).collect();
                    let plan = AggregateExec::try_new(
                        AggregateMode::Partial,
                        PhysicalGroupBy::new_single(by),
                        functions.to_vec(),
                        aggregate.filter_expr().to_vec(),
                        Arc::clone(aggregate.input()),
                        aggregate.input_schema(),
                    )?;
                    (plan, GroupFeed::default(), partition)
                }
                Some(finer) => {
                    let keys = kept.iter().filter_map(|at| finer.kept.iter().position(|known| known == at));
                    let columns: Vec<usize> = keys.chain(finer.kept.len()..finer.schema.fields().len()).collect();
                    let schema = Arc::new(finer.schema.project(&columns)?);
                    let feed = GroupFeed::default();
                    let source = Arc::new(FeedReader { schema: Arc::clone(&schema), feed: feed.clone() });
                    let source = StreamingTableExec::try_new(Arc::clone(&schema), vec![source], None, [], false, None)?;
                    let by =
                        kept.iter().enumerate().map(|(at, expr)| (column(group_by, *expr, at), name(group_by, *expr)));
                    let plan = AggregateExec::try_new(
                        AggregateMode::PartialReduce,
                        PhysicalGroupBy::new_single(by.collect()),
                        functions.to_vec(),
                        vec![None; functions.len()],
                        Arc::new(source),
                        aggregate.input_schema(),
                    )?;
                    finer.coarser.push((at, columns));
                    (plan, feed, 0)
                }
            };
            levels.push(SetAggregate {
                schema: plan.schema(),
                groups: plan.execute(partition, Arc::clone(context))?,
                layout: layout(group_by, set, &kept),
                coarser: Vec::new(),
                feed,
                kept,
            });
        }
        Ok(levels)
    }
}

fn name(group_by: &PhysicalGroupBy, expr: usize) -> String {
    group_by.expr()[expr].1.clone()
}

/// Returns a reference to column `at`, named after the grouping expression `expr`.
fn column(group_by: &PhysicalGroupBy, expr: usize, at: usize) -> Arc<dyn PhysicalExpr> {
    Arc::new(Column::new(&group_by.expr()[expr].1, at))
}

/// Returns the expressions that expand a set's kept columns to all grouping columns and the grouping id.
fn layout(group_by: &PhysicalGroupBy, set: &GroupingSet, kept: &[usize]) -> PhysicalGroupBy {
    let nulls = group_by.null_expr().to_vec();
    let mut all = nulls.clone();
    for (at, expr) in kept.iter().enumerate() {
        all[*expr].0 = column(group_by, *expr, at);
    }
    PhysicalGroupBy::new(all, nulls, vec![set.is_null.clone()], true)
}

impl DisplayAs for RollupExec {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("RollupExec")
    }
}

impl ExecutionPlan for RollupExec {
    fn name(&self) -> &'static str {
        "RollupExec"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        self.aggregate.properties()
    }

    single_input_plan_methods!(aggregate, |_, aggregate| match Self::over(&aggregate) {
        Some(rollup) => Ok(Arc::new(rollup)),
        None => internal_err!("the input of RollupExec is an aggregate of grouping sets"),
    });

    fn execute(&self, partition: usize, context: Arc<TaskContext>) -> DfResult<SendableRecordBatchStream> {
        let Some(aggregate) = self.aggregate.downcast_ref::<AggregateExec>() else {
            return internal_err!("RollupExec has an aggregate");
        };
        let levels = self.levels(aggregate, partition, &context)?;
        Ok(Box::pin(RollupStream { schema: self.schema(), levels, current: 0, ready: VecDeque::new() }))
    }
}

/// A queue that carries groups from a finer set to a coarser one.
#[derive(Debug, Clone, Default)]
struct GroupFeed(Arc<Mutex<FeedQueue>>);

#[derive(Debug, Default)]
struct FeedQueue {
    batches: VecDeque<RecordBatch>,
    is_whole: bool,
}

impl GroupFeed {
    fn lock(&self) -> MutexGuard<'_, FeedQueue> {
        self.0.lock()
    }
}

/// The reading end of a [`GroupFeed`]. It wakes no task: [`RollupStream`] polls it after adding each batch.
#[derive(Debug)]
struct FeedReader {
    schema: SchemaRef,
    feed: GroupFeed,
}

impl PartitionStream for FeedReader {
    fn schema(&self) -> &SchemaRef {
        &self.schema
    }

    fn execute(&self, _: Arc<TaskContext>) -> SendableRecordBatchStream {
        let feed = self.feed.clone();
        let batches = stream::poll_fn(move |_| {
            let mut queue = feed.lock();
            match queue.batches.pop_front() {
                Some(batch) => Poll::Ready(Some(Ok(batch))),
                None if queue.is_whole => Poll::Ready(None),
                None => Poll::Pending,
            }
        });
        Box::pin(RecordBatchStreamAdapter::new(Arc::clone(&self.schema), batches))
    }
}

/// The running aggregate of one grouping set.
struct SetAggregate {
    /// The grouping expressions that this set keeps. They are the first columns of its groups.
    kept: Vec<usize>,
    schema: SchemaRef,
    groups: SendableRecordBatchStream,
    layout: PhysicalGroupBy,
    feed: GroupFeed,
    /// The sets that are computed from this one, and the columns that each needs.
    coarser: Vec<(usize, Vec<usize>)>,
}

struct RollupStream {
    schema: SchemaRef,
    levels: Vec<SetAggregate>,
    /// The set that is emitting its groups. Earlier sets are finished.
    current: usize,
    ready: VecDeque<RecordBatch>,
}

impl RollupStream {
    /// Passes groups of a set on to the coarser ones and to the reader.
    fn pass_on(&mut self, from: usize, groups: &RecordBatch, context: &mut Context<'_>) -> DfResult<()> {
        for (at, columns) in self.levels[from].coarser.clone() {
            self.levels[at].feed.lock().batches.push_back(groups.project(&columns)?);
            // The coarser set consumes the groups. It emits some early if memory is short.
            while let Poll::Ready(Some(early)) = self.levels[at].groups.poll_next_unpin(context) {
                self.pass_on(at, &early?, context)?;
            }
        }
        let level = &self.levels[from];
        let keys = evaluate_group_by(&level.layout, groups)?.pop();
        let mut columns = keys.ok_or_else(|| internal_datafusion_err!("a grouping set without columns"))?;
        columns.extend(groups.columns().iter().skip(level.kept.len()).cloned());
        self.ready.push_back(RecordBatch::try_new(Arc::clone(&self.schema), columns)?);
        Ok(())
    }

    /// Ends the current set, and closes the feeds of the sets that are computed from it.
    fn finish_set(&mut self) {
        let level = &mut self.levels[self.current];
        level.groups = Box::pin(EmptyRecordBatchStream::new(Arc::clone(&level.schema)));
        for (at, _) in mem::take(&mut level.coarser) {
            self.levels[at].feed.lock().is_whole = true;
        }
        self.current += 1;
    }
}

impl Stream for RollupStream {
    type Item = DfResult<RecordBatch>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        loop {
            if let Some(batch) = self.ready.pop_front() {
                return Poll::Ready(Some(Ok(batch)));
            }
            let current = self.current;
            let Some(level) = self.levels.get_mut(current) else { return Poll::Ready(None) };
            match level.groups.poll_next_unpin(context) {
                Poll::Pending => return Poll::Pending,
                Poll::Ready(None) => self.finish_set(),
                Poll::Ready(Some(groups)) => {
                    if let Err(error) = groups.and_then(|groups| self.pass_on(current, &groups, context)) {
                        self.current = self.levels.len();
                        return Poll::Ready(Some(Err(error)));
                    }
                }
            }
        }
    }
}

impl RecordBatchStream for RollupStream {
    fn schema(&self) -> SchemaRef {
        Arc::clone(&self.schema)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn from(groups: &[&[u8]]) -> Option<Vec<Option<usize>>> {
        let groups: Vec<Vec<bool>> = groups.iter().map(|group| group.iter().map(|null| *null == 1).collect()).collect();
        Some(sets(&groups)?.iter().map(|set| set.from).collect())
    }

    #[test]
    fn each_set_comes_from_the_smallest_that_has_its_columns() {
        let rollup = from(&[&[1, 1, 1], &[0, 1, 1], &[0, 0, 1], &[0, 0, 0]]);
        assert_eq!(rollup, Some(vec![None, Some(0), Some(1), Some(2)]));
        let cube = from(&[&[0, 0], &[0, 1], &[1, 0], &[1, 1]]);
        assert_eq!(cube, Some(vec![None, Some(0), Some(0), Some(2)]));
        assert_eq!(from(&[&[0, 1], &[1, 0]]), None, "neither has the other's column");
        assert_eq!(from(&[&[0, 0], &[0, 1], &[0, 1]]), None, "a set twice");
    }
}
