//! Joins a part that splitting leaves too large: each block of one side with the whole of the other.
//!
//! Only the side in blocks learns which of its rows have no match. So a right join runs with its sides swapped, and a
//! full join in two passes: a left join, then the probe rows without a match.

use std::ops::Range;
use std::sync::Arc;

use arrow::array::{RecordBatch, RecordBatchOptions, UInt32Array};
use arrow::compute::take_arrays;
use datafusion::common::{JoinType, Result as DfResult, internal_datafusion_err};
use datafusion::execution::TaskContext;
use datafusion::physical_expr_common::physical_expr::is_volatile;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::joins::HashJoinExec;
use futures::stream::{self, BoxStream, StreamExt, TryStreamExt};
use shoal_arrow::batches::BatchStream;

use super::{join_in_memory, read_part};
use crate::exchange::{TaskOutput, without_waste};
use crate::operators::join::table_bytes;

/// One part of both sides of a join.
#[derive(Clone)]
pub(super) struct BlockJoin {
    pub builds: Arc<TaskOutput>,
    pub probes: Arc<TaskOutput>,
    pub part: u32,
    pub block_bytes: u64,
    pub context: Arc<TaskContext>,
}

impl BlockJoin {
    pub(super) fn run(self, join: &HashJoinExec) -> DfResult<BatchStream> {
        use JoinType::*;
        let rows = match join.join_type() {
            Inner | Left | LeftSemi | LeftAnti | LeftMark => self.by_build_blocks(join)?,
            Right | RightSemi | RightAnti | RightMark => self.by_probe_blocks(join)?,
            // With `random()`, two passes would disagree on which rows match.
            Full if join.filter().is_some_and(|filter| is_volatile(filter.expression())) => {
                self.in_one_block(join, read_part(&self.builds, self.part)?, read_part(&self.probes, self.part)?)?
            }
            Full => {
                let anti = join.builder().with_type(RightAnti).with_projection(None).build()?;
                // An empty build side pads the rows with NULLs.
                let unmatched =
                    self.in_one_block(join, stream::empty().boxed(), self.clone().by_probe_blocks(&anti)?)?;
                self.by_build_blocks(&join.builder().with_type(Left).build()?)?.chain(unmatched).boxed()
            }
        };
        // Other types of join differ in which columns may be NULL.
        let schema = join.schema();
        let with_schema = move |batch: DfResult<RecordBatch>| {
            let (_, columns, count) = batch?.into_parts();
            let options = RecordBatchOptions::new().with_row_count(Some(count));
            Ok(RecordBatch::try_new_with_options(Arc::clone(&schema), columns, &options)?)
        };
        Ok(rows.map(with_schema).boxed())
    }

    fn by_probe_blocks(self, join: &HashJoinExec) -> DfResult<BatchStream> {
        // A join with a projection keeps the order of its columns by itself.
        let columns = join.projection.clone().unwrap_or_else(|| (0..join.schema().fields().len()).collect());
        let swapped = join.builder().with_projection_ref(Some(columns)).build()?.swap_inputs(*join.partition_mode())?;
        let swapped =
            swapped.downcast_ref().ok_or_else(|| internal_datafusion_err!("a swapped join is a hash join"))?;
        Self { builds: self.probes, probes: self.builds, ..self }.by_build_blocks(swapped)
    }

    fn by_build_blocks(self, join: &HashJoinExec) -> DfResult<BatchStream> {
        let (join, blocks) =
            (join.builder().build()?, blocks_of(read_part(&self.builds, self.part)?, self.block_bytes));
        let joined = blocks.map(move |block| self.in_one_block(&join, block?, read_part(&self.probes, self.part)?));
        Ok(joined.try_flatten().boxed())
    }

    fn in_one_block(&self, join: &HashJoinExec, build: BatchStream, probe: BatchStream) -> DfResult<BatchStream> {
        let (join, context) = (join.builder().build()?, Arc::clone(&self.context));
        Ok(stream::once(async move { join_in_memory(&join, build, probe, context).await }).try_flatten().boxed())
    }
}

/// Cuts rows into blocks, each of which takes little more than `bytes_max` as a hash table.
fn blocks_of(rows: BatchStream, bytes_max: u64) -> BoxStream<'static, DfResult<BatchStream>> {
    let slices = rows.map_ok(move |batch| {
        let (rows, bytes) = (batch.num_rows(), table_bytes(&batch) as u64);
        let step = rows.div_ceil((2 * bytes).div_ceil(bytes_max.max(1)).max(1) as usize).max(1);
        stream::iter((0..rows).step_by(step).map(move |first| copy_rows(&batch, first..rows.min(first + step))))
    });
    let slices: BatchStream = slices.try_flatten().boxed();
    let blocks = stream::try_unfold(slices.fuse(), move |mut slices| async move {
        let (mut block, mut bytes) = (Vec::new(), 0);
        while bytes <= bytes_max
            && let Some(slice) = slices.try_next().await?
        {
            bytes += table_bytes(&slice) as u64;
            block.push(Ok(slice));
        }
        Ok((!block.is_empty()).then(|| (stream::iter(block).boxed(), slices)))
    });
    blocks.boxed()
}

/// Copies some rows. For a slice, DataFusion's join would reserve the memory of the whole batch.
fn copy_rows(batch: &RecordBatch, rows: Range<usize>) -> DfResult<RecordBatch> {
    let options = RecordBatchOptions::new().with_row_count(Some(rows.len()));
    let columns = take_arrays(batch.columns(), &UInt32Array::from_iter_values(rows.map(|row| row as u32)), None)?;
    Ok(RecordBatch::try_new_with_options(batch.schema(), columns.into_iter().map(without_waste).collect(), &options)?)
}
