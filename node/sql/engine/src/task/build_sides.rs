//! Shares the hash tables of broadcast joins among the tasks of a stage.
//!
//! The first task on a peer builds the hash table, and the others wait for it. A build side that proves too large is
//! not shared. It refutes the plan of a large stage; in a small one, each task joins it in parts.
//!
//! ```text
//! before                         after
//! HashJoinExec: CollectLeft      HashJoinExec: CollectLeft    reuses the peer's hash table
//!   ExchangeReadExec: all          BuildSideExec              records the range and Bloom filter of the keys
//!   scan                             ExchangeReadExec: all
//!                                  scan                       skips rows that cannot match them
//! ```

use std::collections::BTreeMap;
use std::fmt;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use arrow::array::RecordBatch;
use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNodeRecursion};
use datafusion::common::{JoinType, NullEquality, Result as DfResult, internal_err, resources_err};
use datafusion::execution::memory_pool::MemoryConsumer;
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::functions_aggregate::min_max::{MaxAccumulator, MinAccumulator};
use datafusion::logical_expr::Accumulator;
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::expressions::Column;
use datafusion::physical_plan::empty::EmptyExec;
use datafusion::physical_plan::joins::{HashJoinExec, PartitionMode};
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::{DisplayAs, DisplayFormatType, ExecutionPlan, PlanProperties, ReplaceChildrenOptions};
use futures::{StreamExt, TryStreamExt, stream};
use shoal_arrow::bloom::{BLOOM_KEYS_MAX, BloomFilter, key_hashes};
use shoal_arrow::error::external;
use shoal_arrow::walk::Walk;
use shoal_exec::exchange::ExchangeReadExec;
use shoal_exec::operators::{HashJoin, JoinTable, may_broadcast, table_bytes};
use shoal_tables::parquet_scan::{KeyRange, has_range, narrowed};
use shoal_types::{JobId, TaskSpec};

use super::per_stage::PerStage;
use crate::memory::SHARED_TABLE;
use crate::state::oversized_broadcasts::PlanIdentity;

/// A shared hash table takes at most a task's memory divided by this.
const SHARED_SHARE: u64 = 3;

/// Joins that hold a finished hash table and no probe side, by the stage input that they were built from.
pub(super) type Built = BTreeMap<usize, Arc<HashJoinExec>>;

/// The hash tables of broadcast joins; `None` for those that are too large.
#[derive(Debug, Default)]
pub(crate) struct BuildSides(PerStage<Option<Arc<HashJoinExec>>>);

impl BuildSides {
    /// Returns the hash tables of a task's broadcast joins, and builds those that no other task has built.
    pub(super) async fn of(
        &self,
        task: &TaskSpec,
        plan: &Arc<dyn ExecutionPlan>,
        refutable: Option<PlanIdentity>,
        context: &Arc<TaskContext>,
    ) -> DfResult<Built> {
        let (mut built, mut nodes) = (Built::new(), vec![plan]);
        while let Some(node) = nodes.pop() {
            nodes.extend(node.children());
            if let Some(join) = node.downcast_ref::<HashJoinExec>()
                && let Some(input) = broadcast_input(join)
            {
                let build = build(join, task.memory_bytes / SHARED_SHARE, context);
                if let Some(table) = &*self.0.get_or_make(task, input, build).await? {
                    built.insert(input, Arc::clone(table));
                } else if let Some(plan) = refutable {
                    return Err(external(plan.refuted().map_err(external)?));
                }
            }
        }
        Ok(built)
    }

    /// Frees all hash tables. Tasks rebuild them on demand.
    pub(super) fn clear(&self) {
        self.0.clear();
    }

    pub(crate) fn release(&self, job: JobId) {
        self.0.release(job);
    }
}

/// Returns the stage input that is a join's build side, if tasks can share it. They cannot if the join marks build
/// rows as matched.
fn broadcast_input(join: &HashJoinExec) -> Option<usize> {
    let reader = join.left().downcast_ref::<ExchangeReadExec>()?;
    let may_share = *join.partition_mode() == PartitionMode::CollectLeft && may_broadcast(*join.join_type());
    (may_share && reader.broadcast && !join.null_aware).then_some(reader.input)
}

/// Builds a join's hash table. Returns `None` if it needs more than `bytes_max`.
async fn build(join: &HashJoinExec, bytes_max: u64, context: &Arc<TaskContext>) -> DfResult<Option<Arc<HashJoinExec>>> {
    let (side, probe) = BuildSideExec::of(join)?;
    let shared = Arc::new(SharedTable { bytes_max, bytes: AtomicU64::new(0), table: OnceLock::new() });
    let side = BuildSideExec { shared: Some(Arc::clone(&shared)), ..side };
    let nothing = EmptyExec::new(probe.schema());
    let join = join.builder().reset_state().with_new_children(vec![Arc::new(side), Arc::new(nothing)])?.build()?;
    let made = match HashJoin::of(&join) {
        Some(own) => {
            let memory = MemoryConsumer::new(SHARED_TABLE).register(context.memory_pool());
            let table = JoinTable::build(&own, join.left().execute(0, Arc::clone(context))?.boxed(), memory).await;
            table.map(|table| _ = shared.table.set(Arc::new(table)))
        }
        // DataFusion's join builds its table when it runs, here with an empty probe side.
        None => join.execute(0, Arc::clone(context))?.try_next().await.map(drop),
    };
    if shared.is_exceeded() { Ok(None) } else { made.map(|()| Some(Arc::new(join))) }
}

/// Whether a join uses a hash table that was made for all tasks of its stage.
pub(super) fn is_shared(join: &HashJoinExec) -> bool {
    build_side(join).is_some_and(|side| side.shared.is_some())
}

/// Returns that table, unless it is inside DataFusion's join.
pub(super) fn shared_table(join: &HashJoinExec) -> Option<Arc<JoinTable>> {
    build_side(join)?.shared.as_ref()?.table.get().cloned()
}

fn build_side(join: &HashJoinExec) -> Option<&BuildSideExec> {
    join.left().downcast_ref()
}

/// Makes a task's joins use the hash tables in `built`, and passes their key ranges to the probe-side scans.
pub(super) fn with_build_sides(plan: Arc<dyn ExecutionPlan>, built: &Built) -> DfResult<Arc<dyn ExecutionPlan>> {
    let plan = plan.transform_up(|node| {
        let Some(join) = node.downcast_ref::<HashJoinExec>() else { return Ok(Transformed::no(node)) };
        if *join.partition_mode() != PartitionMode::CollectLeft {
            return Ok(Transformed::no(node));
        }
        let known = broadcast_input(join).and_then(|input| built.get(&input));
        let mut probe = Arc::clone(join.right());
        let join = match known {
            // The join keeps its hash table when its probe side is replaced.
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
        Ok(Transformed::yes(join.build_exec()?))
    });
    plan.data()
}

/// Passes a join's build side through, and publishes the range of its keys at the end.
#[derive(Debug)]
struct BuildSideExec {
    input: Arc<dyn ExecutionPlan>,
    keys: Vec<ProbeFilterKey>,
    /// Set if tasks share the hash table.
    shared: Option<Arc<SharedTable>>,
}

/// A hash table that tasks share, its size and its limit.
#[derive(Debug)]
struct SharedTable {
    bytes_max: u64,
    bytes: AtomicU64,
    table: OnceLock<Arc<JoinTable>>,
}

impl SharedTable {
    fn add(&self, batch: &RecordBatch) -> DfResult<()> {
        self.bytes.fetch_add(table_bytes(batch) as u64, Ordering::Relaxed);
        if self.is_exceeded() { resources_err!("the build side of a join is too large to share") } else { Ok(()) }
    }

    fn is_exceeded(&self) -> bool {
        self.bytes.load(Ordering::Relaxed) > self.bytes_max
    }
}

/// A join key whose range filters a scan on the probe side.
#[derive(Debug, Clone)]
struct ProbeFilterKey {
    expr: Arc<dyn PhysicalExpr>,
    /// The column of the probe side that it is compared with.
    partner: usize,
    range: Arc<KeyRange>,
}

impl BuildSideExec {
    /// Wraps a join's build side. Also returns the probe side, with its scans connected to the key ranges.
    fn of(join: &HashJoinExec) -> DfResult<(Self, Arc<dyn ExecutionPlan>)> {
        let (input, mut probe) = (Arc::clone(join.left()), Arc::clone(join.right()));
        let mut keys = Vec::new();
        for (expr, partner) in join.on().iter().filter(|_| drops_unmatched(join)) {
            let data_type = expr.data_type(&input.schema())?;
            let Some(column) = partner.downcast_ref::<Column>().filter(|_| has_range(&data_type)) else { continue };
            // Equal values of two types have different hashes.
            if partner.data_type(&probe.schema())? != data_type {
                continue;
            }
            let range = Arc::new(KeyRange::default());
            if let Some(narrowed) = narrowed(&probe, column.index(), &range)? {
                probe = narrowed;
                keys.push(ProbeFilterKey { expr: Arc::clone(expr), partner: column.index(), range });
            }
        }
        Ok((Self { input, keys, shared: None }, probe))
    }

    fn with_input(&self, mut children: Vec<Arc<dyn ExecutionPlan>>) -> DfResult<Arc<dyn ExecutionPlan>> {
        match children.pop() {
            Some(input) => Ok(Arc::new(Self { input, keys: self.keys.clone(), shared: self.shared.clone() })),
            None => internal_err!("BuildSideExec has one input"),
        }
    }
}

/// Whether the join ignores probe rows that have no match.
fn drops_unmatched(join: &HashJoinExec) -> bool {
    let drops = match join.join_type() {
        JoinType::Inner | JoinType::Left | JoinType::LeftSemi | JoinType::LeftMark | JoinType::RightSemi => true,
        JoinType::LeftAnti | JoinType::Right | JoinType::Full | JoinType::RightAnti | JoinType::RightMark => false,
    };
    drops && !join.null_aware && join.null_equality() == NullEquality::NullEqualsNothing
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
        let mut keys = self.keys.iter().map(|key| KeyAccumulator::new(key, self)).collect::<DfResult<Vec<_>>>()?;
        let shared = self.shared.clone();
        // `None` marks the end of the rows, when the ranges of the keys are known.
        let items = rows.map(Some).chain(stream::iter([None]));
        let seen = items.filter_map(move |item| {
            let seen = match &item {
                Some(Ok(batch)) => shared
                    .iter()
                    .try_for_each(|table| table.add(batch))
                    .and_then(|()| keys.iter_mut().try_for_each(|key| key.see(batch))),
                Some(Err(_)) => Ok(()),
                None => keys.iter_mut().try_for_each(KeyAccumulator::tell),
            };
            std::future::ready(seen.map_or_else(|error| Some(Err(error)), |()| item))
        });
        Ok(Box::pin(RecordBatchStreamAdapter::new(self.schema(), seen)))
    }
}

/// Accumulates the minimum, maximum and hashes of a join key.
struct KeyAccumulator {
    key: ProbeFilterKey,
    least: MinAccumulator,
    greatest: MaxAccumulator,
    /// `None` if there are too many.
    hashes: Option<Vec<u32>>,
}

impl KeyAccumulator {
    fn new(key: &ProbeFilterKey, side: &BuildSideExec) -> DfResult<Self> {
        let data_type = key.expr.data_type(&side.schema())?;
        let (least, greatest) = (MinAccumulator::try_new(&data_type)?, MaxAccumulator::try_new(&data_type)?);
        Ok(Self { key: key.clone(), least, greatest, hashes: Some(Vec::new()) })
    }

    fn see(&mut self, batch: &RecordBatch) -> DfResult<()> {
        let keys = [self.key.expr.evaluate(batch)?.into_array(batch.num_rows())?];
        self.hashes.take_if(|hashes| hashes.len() + batch.num_rows() > BLOOM_KEYS_MAX);
        if let Some(hashes) = &mut self.hashes {
            hashes.extend(key_hashes(&keys)?);
        }
        self.least.update_batch(&keys)?;
        self.greatest.update_batch(&keys)
    }

    fn tell(&mut self) -> DfResult<()> {
        if let Some(hashes) = self.hashes.take() {
            self.key.range.bloom.get_or_init(|| Arc::new(BloomFilter::of(&hashes)));
        }
        self.key.range.tell(self.least.evaluate()?, self.greatest.evaluate()?);
        Ok(())
    }
}
