//! Computes the common window functions over sorted rows, a batch at a time.
//!
//! Rows are numbered from the start of the input. A batch waits until the frames of all its rows are known. Then each
//! function gets these frames as ranges of numbers, and returns a column. The work does not depend on the number of
//! partitions, and the results do not depend on where batches end.
//!
//! ```text
//! batches ─┬▶ KeyRuns: where partitions and peers begin ─▶ frames ─┐
//!          ├▶ arguments ───────────────────────────────────────────┴▶ WindowEvaluator ─┐
//!          └▶ WaitingRows ─────────────────────────────────────────────────────────────┴▶ batch with new columns
//! ```

mod frames;
mod functions;
mod range_edges;
mod values;
mod waiting;

use std::fmt;
use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::datatypes::SchemaRef;
use datafusion::common::Result as DfResult;
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_expr::{PhysicalExpr, PhysicalSortExpr};
use datafusion::physical_plan::{DisplayAs, DisplayFormatType, ExecutionPlan, PlanProperties};
use futures::stream::{self, StreamExt, TryStreamExt};
use shoal_arrow::single_input_plan_methods;

pub use self::frames::{Frame, FrameEdge};
pub use self::functions::{FrameAggregate, WindowFunction};
pub use self::values::FrameValue;

use self::frames::{KeyRuns, RowPlaces};
use self::functions::WindowEvaluator;
use self::range_edges::RangeEdges;
use self::waiting::WaitingRows;
use super::yielding::yielding;
use crate::exchange::{SpillDir, TaskOutputs};

/// Adds a column for each window function. The input is sorted by the partition keys, and then by the order keys.
#[derive(Debug, Clone)]
pub struct WindowExec {
    pub input: Arc<dyn ExecutionPlan>,
    pub partition_keys: Vec<Arc<dyn PhysicalExpr>>,
    pub order_keys: Vec<PhysicalSortExpr>,
    pub functions: Vec<WindowFunction>,
    pub properties: Arc<PlanProperties>,
    pub outputs: Arc<TaskOutputs>,
    pub spill_dir: Arc<SpillDir>,
}

/// One run of a [`WindowExec`].
struct WindowStream {
    schema: SchemaRef,
    /// `None` after its last row.
    input: Option<SendableRecordBatchStream>,
    partitions: KeyRuns,
    /// The runs of rows with equal order keys, if a function needs them.
    peers: Option<KeyRuns>,
    ranges: Vec<RangeEdges>,
    /// The edges that must be known of a row before its functions are computed.
    edges: Vec<FrameEdge>,
    evaluators: Vec<WindowEvaluator>,
    waiting: WaitingRows,
    rows_read: usize,
    rows_returned: usize,
}

impl WindowStream {
    async fn next_batch(&mut self) -> DfResult<Option<RecordBatch>> {
        loop {
            if let Some(count) = self.waiting.first_rows().await?
                && (self.input.is_none() || self.has_frames_of(self.rows_returned + count - 1))
                && let Some(batch) = self.waiting.pop()
            {
                return self.evaluate(&batch).map(Some);
            }
            let Some(input) = &mut self.input else { return Ok(None) };
            match input.try_next().await? {
                Some(batch) if batch.num_rows() == 0 => {}
                Some(batch) => self.push(batch)?,
                None => self.input = None,
            }
        }
    }

    fn push(&mut self, batch: RecordBatch) -> DfResult<()> {
        for runs in self.peers.iter_mut().chain([&mut self.partitions]) {
            runs.push(&batch, self.rows_read)?;
        }
        self.ranges.iter_mut().try_for_each(|ranges| ranges.push(&batch))?;
        for evaluator in &mut self.evaluators {
            evaluator.push(&batch, self.rows_read)?;
        }
        self.rows_read += batch.num_rows();
        self.waiting.push(batch)
    }

    /// Whether enough rows have been read for this row, and so for all before it.
    fn has_frames_of(&self, row: usize) -> bool {
        let is_known = |edge: &FrameEdge| match edge {
            FrameEdge::PartitionStart | FrameEdge::PeersStart => true,
            FrameEdge::Row(offset) => row.saturating_add_signed(*offset) <= self.rows_read,
            FrameEdge::PeersEnd => self.peers.as_ref().is_some_and(|peers| peers.has_ended(row)),
            FrameEdge::Range { .. } => self.ranges.iter().all(|ranges| ranges.has_edges_of(row)),
            FrameEdge::PartitionEnd => false,
        };
        self.partitions.has_ended(row) || self.edges.iter().all(is_known)
    }

    fn evaluate(&mut self, batch: &RecordBatch) -> DfResult<RecordBatch> {
        let rows = self.rows_returned..self.rows_returned + batch.num_rows();
        self.rows_returned = rows.end;
        let partitions = self.partitions.take(rows.clone(), self.rows_read);
        let places = RowPlaces {
            ranges: self.ranges.iter_mut().flat_map(|ranges| ranges.take(rows.clone(), &partitions)).collect(),
            partitions,
            peers: self.peers.as_mut().map(|peers| peers.take(rows.clone(), self.rows_read)).unwrap_or_default(),
            rows,
        };
        let mut columns = batch.columns().to_vec();
        for evaluator in &mut self.evaluators {
            columns.push(evaluator.evaluate(&places)?);
        }
        Ok(RecordBatch::try_new(Arc::clone(&self.schema), columns)?)
    }
}

impl DisplayAs for WindowExec {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "WindowExec: functions={}", self.functions.len())
    }
}

impl ExecutionPlan for WindowExec {
    fn name(&self) -> &'static str {
        "WindowExec"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        &self.properties
    }

    single_input_plan_methods!(input, |this, input| Ok(Arc::new(Self { input, ..this.clone() })));

    fn execute(&self, partition: usize, context: Arc<TaskContext>) -> DfResult<SendableRecordBatchStream> {
        let edges: Vec<FrameEdge> = self.functions.iter().flat_map(WindowFunction::edges).collect();
        let needs_peers = edges.iter().any(|edge| matches!(edge, FrameEdge::PeersStart | FrameEdge::PeersEnd));
        let order_keys = self.order_keys.iter().map(|key| Arc::clone(&key.expr));
        let window = WindowStream {
            schema: self.schema(),
            partitions: KeyRuns::new(self.partition_keys.clone()),
            peers: needs_peers.then(|| KeyRuns::new(self.partition_keys.iter().cloned().chain(order_keys).collect())),
            ranges: RangeEdges::all(&self.order_keys, &edges),
            edges,
            evaluators: self.functions.iter().map(WindowEvaluator::new).collect(),
            waiting: WaitingRows::new(self, &context),
            input: Some(self.input.execute(partition, context)?),
            rows_read: 0,
            rows_returned: 0,
        };
        let rows = stream::try_unfold(window, async |mut window| {
            DfResult::Ok(window.next_batch().await?.map(|batch| (batch, window)))
        });
        Ok(yielding(self.schema(), rows.boxed()))
    }
}
