//! Finds the partition, the peers and the frame of each row, as ranges of row numbers.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, RecordBatch};
use arrow::compute::{concat, partition};
use datafusion::common::Result as DfResult;
use datafusion::physical_expr::PhysicalExpr;
use shoal_arrow::kernels::collect_vectorized;

/// The rows from `start` up to `end`, within the partition. Neither edge ever moves back from one row to the next.
#[derive(Debug, Clone, Copy)]
pub struct Frame {
    pub start: FrameEdge,
    pub end: FrameEdge,
}

/// A place between two rows, seen from the current row.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FrameEdge {
    PartitionStart,
    PeersStart,
    /// The place before the row at this offset. `Row(1)` is behind the current row.
    Row(isize),
    /// The place before the first row whose order key is at this distance or beyond it. For an end, only beyond it.
    Range {
        distance: i64,
        is_end: bool,
        /// Whether the distance counts groups of peers instead.
        in_groups: bool,
    },
    PeersEnd,
    PartitionEnd,
}

/// Where the rows of one batch lie. A run that is still open ends at the last row that has been read.
pub(super) struct RowPlaces {
    pub rows: Range<usize>,
    /// The partition of each row.
    pub partitions: Vec<Range<usize>>,
    /// The peers of each row; empty if no function needs them.
    pub peers: Vec<Range<usize>>,
    /// Where each row has the edges of the kind [`FrameEdge::Range`].
    pub ranges: Vec<(FrameEdge, Vec<usize>)>,
}

impl RowPlaces {
    pub(super) fn frames(&self, frame: Frame) -> Vec<Range<usize>> {
        self.edges(frame.start)
            .into_iter()
            .zip(self.edges(frame.end))
            .map(|(start, end)| start..end.max(start))
            .collect()
    }

    fn edges(&self, edge: FrameEdge) -> Vec<usize> {
        match edge {
            FrameEdge::PartitionStart => self.partitions.iter().map(|partition| partition.start).collect(),
            FrameEdge::PartitionEnd => self.partitions.iter().map(|partition| partition.end).collect(),
            FrameEdge::PeersStart => self.peers.iter().map(|peers| peers.start).collect(),
            FrameEdge::PeersEnd => self.peers.iter().map(|peers| peers.end).collect(),
            FrameEdge::Range { .. } => {
                self.ranges.iter().find(|(its, _)| *its == edge).map(|(_, rows)| rows.clone()).unwrap_or_default()
            }
            FrameEdge::Row(offset) => {
                let rows = self.rows.clone().zip(&self.partitions);
                collect_vectorized(
                    rows.map(|(row, within)| row.saturating_add_signed(offset).max(within.start).min(within.end)),
                )
            }
        }
    }
}

/// Finds the runs of rows with equal keys.
pub(super) struct KeyRuns {
    keys: Vec<Arc<dyn PhysicalExpr>>,
    /// The keys of the last row.
    last: Vec<ArrayRef>,
    /// The first row of each run that is still needed.
    starts: VecDeque<usize>,
}

impl KeyRuns {
    pub(super) fn new(keys: Vec<Arc<dyn PhysicalExpr>>) -> Self {
        Self { keys, last: Vec::new(), starts: VecDeque::from([0]) }
    }

    /// Adds a batch that has rows, of which the first has the number `first`.
    pub(super) fn push(&mut self, batch: &RecordBatch, first: usize) -> DfResult<()> {
        if self.keys.is_empty() {
            return Ok(());
        }
        let keys = self.keys.iter().map(|key| key.evaluate(batch)?.into_array(batch.num_rows()));
        let keys = keys.collect::<DfResult<Vec<_>>>()?;
        let seam = self.last.iter().zip(&keys).map(|(last, key)| concat(&[last.as_ref(), key.slice(0, 1).as_ref()]));
        let seam = seam.collect::<Result<Vec<_>, _>>()?;
        let goes_on = seam.is_empty() || partition(&seam)?.len() == 1;
        self.starts.extend(partition(&keys)?.ranges().iter().skip(usize::from(goes_on)).map(|run| first + run.start));
        self.last = keys.iter().map(|key| key.slice(key.len() - 1, 1)).collect();
        Ok(())
    }

    /// Whether a later run than that of this row has begun.
    pub(super) fn has_ended(&self, row: usize) -> bool {
        self.starts.back().is_some_and(|start| *start > row)
    }

    /// Returns the run of each of these rows, and forgets the runs before the last of them.
    pub(super) fn take(&mut self, rows: Range<usize>, rows_read: usize) -> Vec<Range<usize>> {
        let mut runs = Vec::with_capacity(rows.len());
        loop {
            let run = self.starts[0]..self.starts.get(1).copied().unwrap_or(rows_read);
            runs.resize(run.end.min(rows.end) - rows.start, run.clone());
            if run.end >= rows.end {
                return runs;
            }
            self.starts.pop_front();
        }
    }
}
