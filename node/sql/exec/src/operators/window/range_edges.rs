//! Finds the edges of `RANGE` frames with offsets, by moving a cursor for each edge over the order keys.

use std::ops::Range;
use std::sync::Arc;

use arrow::array::{AsArray, RecordBatch};
use arrow::compute::cast;
use arrow::datatypes::{DataType, Int64Type};
use datafusion::common::Result as DfResult;
use datafusion::physical_expr::PhysicalSortExpr;

use super::frames::FrameEdge;

/// The position of NULL, which no key plus a distance reaches.
const NULL: i128 = 1 << 100;

pub(super) struct RangeEdges {
    /// An integer, a date or a timestamp.
    key: PhysicalSortExpr,
    /// The keys from the row `first` on. They ascend within a partition.
    positions: Vec<i128>,
    first: usize,
    cursors: Vec<Cursor>,
}

struct Cursor {
    distance: i64,
    is_end: bool,
    row: usize,
}

impl RangeEdges {
    /// Returns `None` if no edge is of that kind.
    pub(super) fn new(keys: &[PhysicalSortExpr], edges: &[FrameEdge]) -> Option<Self> {
        let cursor = |(at, edge): (usize, &FrameEdge)| match *edge {
            FrameEdge::Range { distance, is_end } if !edges[..at].contains(edge) => {
                Some(Cursor { distance, is_end, row: 0 })
            }
            _ => None,
        };
        let cursors: Vec<_> = edges.iter().enumerate().filter_map(cursor).collect();
        let key = keys.first().filter(|_| !cursors.is_empty())?;
        Some(Self {
            key: PhysicalSortExpr::new(Arc::clone(&key.expr), key.options),
            positions: vec![],
            first: 0,
            cursors,
        })
    }

    pub(super) fn push(&mut self, batch: &RecordBatch) -> DfResult<()> {
        let keys = cast(&self.key.expr.evaluate(batch)?.into_array(batch.num_rows())?, &DataType::Int64)?;
        let null = if self.key.options.nulls_first { -NULL } else { NULL };
        let position = |key: i64| if self.key.options.descending { -i128::from(key) } else { key.into() };
        self.positions.extend(keys.as_primitive::<Int64Type>().iter().map(|key| key.map_or(null, position)));
        Ok(())
    }

    /// Whether a row beyond every edge of this one has been read, given that its partition has not ended.
    pub(super) fn has_edges_of(&self, row: usize) -> bool {
        let position = self.positions[row - self.first];
        self.cursors.iter().all(|cursor| self.positions.last() >= Some(&cursor.limit(position)))
    }

    /// Returns each edge of these rows, and forgets the keys that later rows do not need.
    pub(super) fn take(&mut self, rows: Range<usize>, partitions: &[Range<usize>]) -> Vec<(FrameEdge, Vec<usize>)> {
        let position = |row: usize| self.positions[row - self.first];
        let edges = |cursor: &mut Cursor| {
            let edge = FrameEdge::Range { distance: cursor.distance, is_end: cursor.is_end };
            let advance = |(row, partition): (usize, &Range<usize>)| {
                let limit = cursor.limit(position(row));
                cursor.row = cursor.row.max(partition.start);
                while cursor.row < partition.end && position(cursor.row) < limit {
                    cursor.row += 1;
                }
                cursor.row
            };
            (edge, rows.clone().zip(partitions).map(advance).collect())
        };
        let edges = self.cursors.iter_mut().map(edges).collect();
        let needed = self.cursors.iter().map(|cursor| cursor.row).fold(rows.end, usize::min);
        // Moving the others is then amortized.
        if 2 * (needed - self.first) >= self.positions.len() {
            self.positions.drain(..needed - self.first);
            self.first = needed;
        }
        edges
    }
}

impl Cursor {
    /// The least position that lies behind the edge. The frame of a NULL is its peers.
    fn limit(&self, position: i128) -> i128 {
        position + i128::from(if position.abs() == NULL { 0 } else { self.distance }) + i128::from(self.is_end)
    }
}
