//! The Grace hash join handles build sides that do not fit into a task's memory.
//!
//! Both sides are split by a second hash of their keys and stored like outputs, on disk when memory is short. The
//! parts are then joined one by one. Only the rows and `--task-memory` decide whether a join is split. A part that
//! remains too large, such as that of a hot key, is joined block by block.
//!
//! ```text
//! before          after
//! HashJoinExec    GraceJoinExec      joins in memory, or splits both sides into 16 parts
//!   build           HashJoinExec
//!   probe             build
//!                     probe
//! ```

mod blocks;

use std::fmt;
use std::sync::Arc;

use arrow::array::{Array, UInt32Array};
use arrow::compute::take_record_batch;
use arrow::datatypes::SchemaRef;
use datafusion::common::hash_utils::{RandomState, create_hashes};
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::common::{NullEquality, Result as DfResult, internal_datafusion_err};
use datafusion::execution::memory_pool::{MemoryConsumer, MemoryReservation};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr_common::utils::evaluate_expressions_to_arrays;
use datafusion::physical_plan::joins::{HashJoinExec, PartitionMode};
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::{DisplayAs, DisplayFormatType, ExecutionPlan, PlanProperties};
use futures::stream::{self, StreamExt, TryStreamExt};
use shoal_arrow::batches::BatchStream;
use shoal_arrow::error::external;
use shoal_arrow::single_input_plan_methods;
use shoal_arrow::walk::Walk;

use self::blocks::BlockJoin;
use super::demote_broadcast::may_broadcast;
use super::join::{HashJoin, JoinTable, table_bytes};
use super::streamed_input::StreamedInput;
use crate::exchange::{BucketWriter, ExchangeReadExec, SpillDir, TaskOutput, TaskOutputs, limit_stream, read_local};

/// A build side takes at most the task's memory divided by this. It is copied once, and a task may have several
/// joins.
const BUILD_SHARE: u64 = 6;

/// One split makes `2^PART_BITS` parts.
const PART_BITS: u32 = 4;

/// Rows are split at most this many times. Rows with equal keys always stay together.
const DEPTH_MAX: u64 = 3;

/// Makes hash joins spill. It skips joins that must keep an order, and those whose hash table serves several tasks
/// according to `is_shared`.
pub fn with_grace_joins(
    plan: Arc<dyn ExecutionPlan>,
    is_shared: fn(&HashJoinExec) -> bool,
    task_memory_bytes: u64,
    outputs: &Arc<TaskOutputs>,
    spill_dir: &Arc<SpillDir>,
) -> DfResult<Arc<dyn ExecutionPlan>> {
    plan.transform_up(|join| {
        if !join.downcast_ref().is_some_and(|join| may_split(join) && !is_shared(join)) {
            return Ok(Transformed::no(join));
        }
        let (outputs, spill_dir) = (Arc::clone(outputs), Arc::clone(spill_dir));
        let build_bytes_max = task_memory_bytes / BUILD_SHARE;
        Ok(Transformed::yes(Arc::new(GraceJoinExec { join, build_bytes_max, outputs, spill_dir }) as _))
    })
    .data()
}

fn may_split(join: &HashJoinExec) -> bool {
    let is_by_itself = *join.partition_mode() == PartitionMode::Partitioned
        || join.properties().partitioning.partition_count() == 1
        || is_broadcast(join);
    is_by_itself && !join.null_aware && join.properties().output_ordering().is_none()
}

/// Whether each partition can read the build side for itself, and gets the same rows.
fn is_broadcast(join: &HashJoinExec) -> bool {
    let is_read = |node: &Arc<dyn ExecutionPlan>| Ok(node.downcast_ref::<ExchangeReadExec>().is_some());
    may_broadcast(*join.join_type()) && join.left().exists(is_read).unwrap_or(false)
}

/// Runs the hash join below it, whole or part by part.
#[derive(Debug, Clone)]
struct GraceJoinExec {
    join: Arc<dyn ExecutionPlan>,
    build_bytes_max: u64,
    outputs: Arc<TaskOutputs>,
    spill_dir: Arc<SpillDir>,
}

impl GraceJoinExec {
    fn join(&self) -> DfResult<&HashJoinExec> {
        self.join.downcast_ref().ok_or_else(|| internal_datafusion_err!("GraceJoinExec is over a hash join"))
    }

    /// Joins two sides that were already split `depth` times.
    fn join_sides(
        self,
        mut build: BatchStream,
        probe: BatchStream,
        depth: u64,
        context: Arc<TaskContext>,
    ) -> BatchStream {
        let rows = async move {
            let memory = build_memory(&context);
            let mut read = Vec::new();
            while let Some(batch) = build.try_next().await? {
                let bytes = table_bytes(&batch);
                read.push(Ok(batch));
                if (memory.size() + bytes) as u64 > self.build_bytes_max {
                    return self
                        .join_in_parts(stream::iter(read).chain(build).boxed(), probe, depth + 1, context)
                        .await;
                }
                memory.try_grow(bytes)?;
            }
            drop(memory);
            join_in_memory(self.join()?, stream::iter(read).boxed(), probe, context).await
        };
        stream::once(rows).try_flatten().boxed()
    }

    async fn join_in_parts(
        self,
        build: BatchStream,
        probe: BatchStream,
        depth: u64,
        context: Arc<TaskContext>,
    ) -> DfResult<BatchStream> {
        let join = self.join()?;
        let (build_keys, probe_keys): (Vec<_>, Vec<_>) = join.on().iter().cloned().unzip();
        let builds = self.split(build, join.left().schema(), &build_keys, depth).await?;
        let probes = self.split(probe, join.right().schema(), &probe_keys, depth).await?;
        let join_part = move |part| -> DfResult<BatchStream> {
            let (builds, probes, context) = (Arc::clone(&builds), Arc::clone(&probes), Arc::clone(&context));
            if depth == DEPTH_MAX {
                return BlockJoin { builds, probes, part, block_bytes: self.build_bytes_max, context }
                    .run(self.join()?);
            }
            Ok(self.clone().join_sides(read_part(&builds, part)?, read_part(&probes, part)?, depth, context))
        };
        Ok(stream::iter(0..1 << PART_BITS).map(join_part).try_flatten().boxed())
    }

    async fn split(
        &self,
        mut rows: BatchStream,
        schema: SchemaRef,
        keys: &[Arc<dyn PhysicalExpr>],
        depth: u64,
    ) -> DfResult<Arc<TaskOutput>> {
        let (outputs, spill_dir) = (Arc::clone(&self.outputs), Arc::clone(&self.spill_dir));
        let mut writer = BucketWriter::new(schema, 1 << PART_BITS, outputs, spill_dir);
        let (spreads_nulls, mut null_rows) = (self.join()?.null_equality() == NullEquality::NullEqualsNothing, 0);
        while let Some(batch) = rows.try_next().await? {
            let (keys, mut hashes) = (evaluate_expressions_to_arrays(keys, &batch)?, vec![0; batch.num_rows()]);
            create_hashes(&keys, &RandomState::with_seed(depth), &mut hashes)?;
            // A key with a NULL matches nothing, so its rows need not stay together.
            for nulls in keys.iter().filter(|_| spreads_nulls).filter_map(|key| key.logical_nulls()) {
                for row in (!nulls.inner()).set_indices() {
                    (hashes[row], null_rows) = (null_rows, null_rows + 1);
                }
            }
            let mut parts = vec![Vec::new(); 1 << PART_BITS];
            for (hash, row) in hashes.into_iter().zip(0u32..) {
                // Hashes with different seeds are correlated in some bits.
                let hash = xxhash_rust::xxh3::xxh3_64_with_seed(&hash.to_le_bytes(), depth);
                parts[(hash >> (u64::BITS - PART_BITS)) as usize].push(row);
            }
            for (part, rows) in parts.into_iter().enumerate().filter(|(_, rows)| !rows.is_empty()) {
                writer.push(part, take_record_batch(&batch, &UInt32Array::from(rows))?).map_err(external)?;
            }
            tokio::task::consume_budget().await;
        }
        Ok(Arc::new(writer.finish().map_err(external)?.0))
    }
}

async fn join_in_memory(
    join: &HashJoinExec,
    build: BatchStream,
    probe: BatchStream,
    context: Arc<TaskContext>,
) -> DfResult<BatchStream> {
    if let Some(own) = HashJoin::of(join) {
        let table = JoinTable::build(&own, build, build_memory(&context)).await?;
        return Ok(own.probe(Arc::new(table), probe));
    }
    let sides =
        vec![StreamedInput::plan(join.left().schema(), build)?, StreamedInput::plan(join.right().schema(), probe)?];
    Ok(join.builder().reset_state().with_new_children(sides)?.build()?.execute(0, context)?.boxed())
}

fn build_memory(context: &TaskContext) -> MemoryReservation {
    MemoryConsumer::new("the build side of a join").register(context.memory_pool())
}

fn read_part(parts: &Arc<TaskOutput>, part: u32) -> DfResult<BatchStream> {
    read_local(Arc::clone(parts), part, &parts.schema)
}

impl DisplayAs for GraceJoinExec {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("GraceJoinExec")
    }
}

impl ExecutionPlan for GraceJoinExec {
    fn name(&self) -> &'static str {
        "GraceJoinExec"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        self.join.properties()
    }

    single_input_plan_methods!(join, |this, join| Ok(Arc::new(Self { join, ..this.clone() })));

    fn execute(&self, partition: usize, context: Arc<TaskContext>) -> DfResult<SendableRecordBatchStream> {
        let join = self.join()?;
        let of_build = if *join.partition_mode() == PartitionMode::Partitioned { partition } else { 0 };
        let build = join.left().execute(of_build, Arc::clone(&context))?.boxed();
        let probe = join.right().execute(partition, Arc::clone(&context))?.boxed();
        let rows = RecordBatchStreamAdapter::new(self.schema(), self.clone().join_sides(build, probe, 0, context));
        Ok(limit_stream(Box::pin(rows), join.fetch(), partition))
    }
}
