//! A stable external merge sort.
//!
//! Rows are sorted in memory while they fit. Beyond that, sorted runs are stored like outputs, on disk when memory
//! is short, and then merged. Equal rows keep their input order, so the result does not depend on where runs end.
//!
//! ```text
//! before              after
//! SortExec: [k]       StableSortExec: [k]
//!   input               input
//! ```

mod buffer;
mod packed;

use std::fmt;
use std::sync::Arc;

use arrow::row::RowConverter;
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::common::{DataFusionError, Result as DfResult, resources_err};
use datafusion::execution::memory_pool::{MemoryConsumer, MemoryPool, UnboundedMemoryPool, human_readable_size};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_expr::LexOrdering;
use datafusion::physical_plan::metrics::{BaselineMetrics, ExecutionPlanMetricsSet};
use datafusion::physical_plan::sorts::sort::SortExec;
use datafusion::physical_plan::sorts::streaming_merge::StreamingMergeBuilder;
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::{DisplayAs, DisplayFormatType, ExecutionPlan, ExecutionPlanProperties, PlanProperties};
use futures::stream::{self, StreamExt, TryStreamExt};
use shoal_arrow::batches::{BATCH_ROWS, BatchStream, has_dictionary};
use shoal_arrow::error::external;
use shoal_arrow::single_input_plan_methods;
use shoal_arrow::walk::Walk;

pub use self::buffer::SORTED_ROW_BYTES;
pub(super) use self::buffer::sort_fields;

use self::buffer::SortBuffer;
use super::yielding::yielding;
use crate::exchange::{BATCH_BYTES_TARGET, BucketWriter, SpillDir, TaskOutputs, read_local, row_bytes};

/// The memory that a merge holds for each run: two batches and their keys.
const MERGED_RUN_BYTES: usize = 4 * BATCH_BYTES_TARGET;

/// At most this many runs are merged at once.
const MERGE_WIDTH_MAX: usize = 64;

/// Replaces sorts with stable ones. Sorts with a limit stay, as they keep few rows.
pub fn with_stable_sorts(
    plan: Arc<dyn ExecutionPlan>,
    task_memory_bytes: u64,
    outputs: &Arc<TaskOutputs>,
    spill_dir: &Arc<SpillDir>,
) -> DfResult<Arc<dyn ExecutionPlan>> {
    plan.transform_up(|node| match node.downcast_ref::<SortExec>() {
        Some(sort) if may_replace(sort)? => Ok(Transformed::yes(Arc::new(StableSortExec {
            input: Arc::clone(sort.input()),
            ordering: sort.expr().clone(),
            properties: Arc::clone(sort.properties()),
            merge_bytes_max: usize::try_from(task_memory_bytes / 2).unwrap_or(usize::MAX),
            outputs: Arc::clone(outputs),
            spill_dir: Arc::clone(spill_dir),
        }) as _)),
        _ => Ok(Transformed::no(node)),
    })
    .data()
}

fn may_replace(sort: &SortExec) -> DfResult<bool> {
    let schema = sort.schema();
    Ok(sort.fetch().is_none()
        && !schema.fields().iter().any(|field| has_dictionary(field.data_type()))
        && RowConverter::supports_fields(&sort_fields(sort.expr(), &schema)?)
        && !sort.input().equivalence_properties().ordering_satisfy(sort.expr().clone())?)
}

/// Sorts each partition of its input.
#[derive(Debug, Clone)]
struct StableSortExec {
    input: Arc<dyn ExecutionPlan>,
    ordering: LexOrdering,
    properties: Arc<PlanProperties>,
    merge_bytes_max: usize,
    outputs: Arc<TaskOutputs>,
    spill_dir: Arc<SpillDir>,
}

/// A sorted run, and the number of merges that it has been through.
struct SortedRun {
    rows: BatchStream,
    merges: usize,
}

impl StableSortExec {
    async fn sort_rows(self, mut input: SendableRecordBatchStream, context: Arc<TaskContext>) -> DfResult<BatchStream> {
        let memory = MemoryConsumer::new("a sort").with_can_spill(true).register(context.memory_pool());
        let spill_bytes_max = context.runtime_env().disk_manager.max_temp_directory_size();
        let width = (self.merge_bytes_max / MERGED_RUN_BYTES).clamp(2, MERGE_WIDTH_MAX);
        let empty = || SortBuffer::new(&self.schema(), &self.ordering);
        let (mut buffer, mut runs, mut rows, mut bytes) = (empty()?, Vec::new(), 0, 0);
        while let Some(batch) = input.try_next().await? {
            (rows, bytes) = (rows + batch.num_rows(), bytes + row_bytes(&batch));
            buffer.push(batch)?;
            match memory.try_resize(buffer.bytes()) {
                Err(DataFusionError::ResourcesExhausted(_)) if bytes as u64 > spill_bytes_max => {
                    let most = human_readable_size(spill_bytes_max as usize);
                    return resources_err!("a sort has more than the {most} that a task may spill");
                }
                Err(DataFusionError::ResourcesExhausted(_)) => {}
                other => {
                    other?;
                    continue;
                }
            }
            let batch_rows = batch_rows(rows, bytes);
            let full = std::mem::replace(&mut buffer, empty()?);
            runs.push(self.store_run(full.sort_rows(batch_rows, &memory)?, 0).await?);
            while let Some(first) = runs.len().checked_sub(width)
                && runs[first].merges == runs[runs.len() - 1].merges
            {
                self.merge_from(first, &mut runs, batch_rows).await?;
            }
            memory.free();
        }
        drop(input);
        let batch_rows = batch_rows(rows, bytes);
        while runs.len() > width {
            self.merge_from(runs.len() - width, &mut runs, batch_rows).await?;
        }
        let mut sorted = buffer.sort_rows(batch_rows, &memory)?;
        if !runs.is_empty() {
            memory.resize((memory.size() + runs.len() * MERGED_RUN_BYTES).min(self.merge_bytes_max));
            sorted = self.merge_runs(runs.into_iter().map(|run| run.rows).chain([sorted]), batch_rows)?;
        }
        // The memory is released after the last row.
        let end = stream::once(async move { drop(memory) }).filter_map(async |()| None);
        Ok(sorted.chain(end).boxed())
    }

    /// Merges the runs from `first` on into one.
    async fn merge_from(&self, first: usize, runs: &mut Vec<SortedRun>, batch_rows: usize) -> DfResult<()> {
        let merges = runs[first].merges + 1;
        let merged = self.merge_runs(runs.drain(first..).map(|run| run.rows), batch_rows)?;
        runs.push(self.store_run(merged, merges).await?);
        Ok(())
    }

    async fn store_run(&self, mut rows: BatchStream, merges: usize) -> DfResult<SortedRun> {
        let mut writer = BucketWriter::new(self.schema(), 1, Arc::clone(&self.outputs), Arc::clone(&self.spill_dir));
        while let Some(batch) = rows.try_next().await? {
            writer.push(0, batch).map_err(external)?;
            tokio::task::consume_budget().await;
        }
        let (output, ..) = writer.finish().map_err(external)?;
        Ok(SortedRun { rows: read_local(Arc::new(output), 0, &self.schema())?, merges })
    }

    /// Merges sorted runs. The earlier run wins a tie.
    fn merge_runs(&self, runs: impl Iterator<Item = BatchStream>, batch_rows: usize) -> DfResult<BatchStream> {
        let runs = runs.map(|rows| Box::pin(RecordBatchStreamAdapter::new(self.schema(), rows)) as _);
        // The sort counts this memory: the merge would count shared buffers once for each batch.
        let uncounted: Arc<dyn MemoryPool> = Arc::new(UnboundedMemoryPool::default());
        let merge = StreamingMergeBuilder::new()
            .with_streams(runs.collect())
            .with_schema(self.schema())
            .with_expressions(&self.ordering)
            .with_metrics(BaselineMetrics::new(&ExecutionPlanMetricsSet::new(), 0))
            .with_batch_size(batch_rows)
            .with_reservation(MemoryConsumer::new("a merge").register(&uncounted))
            .with_round_robin_tie_breaker(false);
        Ok(merge.build()?.boxed())
    }
}

/// Returns the number of rows for an output batch, given the input's rows and bytes.
fn batch_rows(rows: usize, bytes: usize) -> usize {
    BATCH_BYTES_TARGET.div_ceil((bytes / rows.max(1)).max(1)).min(BATCH_ROWS)
}

impl DisplayAs for StableSortExec {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "StableSortExec: expr=[{}]", self.ordering)
    }
}

impl ExecutionPlan for StableSortExec {
    fn name(&self) -> &'static str {
        "StableSortExec"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        &self.properties
    }

    single_input_plan_methods!(input, |this, input| Ok(Arc::new(Self { input, ..this.clone() })));

    fn execute(&self, partition: usize, context: Arc<TaskContext>) -> DfResult<SendableRecordBatchStream> {
        let input = self.input.execute(partition, Arc::clone(&context))?;
        let rows = stream::once(self.clone().sort_rows(input, context)).try_flatten().boxed();
        Ok(yielding(self.schema(), rows))
    }
}
