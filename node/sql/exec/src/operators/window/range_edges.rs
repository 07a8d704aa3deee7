//! Finds the edges of `RANGE` and `GROUPS` frames with offsets, by moving a cursor for each edge over the order keys.

use std::ops::Range;
use std::sync::Arc;

use arrow::array::{AsArray, RecordBatch};
use arrow::compute::cast;
use arrow::datatypes::{DataType, Int64Type};
use datafusion::common::Result as DfResult;
use datafusion::physical_expr::PhysicalSortExpr;

use super::frames::{FrameEdge, KeyRuns};

/// The position of NULL, which no key plus a distance reaches.
const NULL: i128 = 1 << 100;

pub(super) struct RangeEdges {
    scale: Scale,
    /// The positions from the row `first` on. They ascend within a partition.
    positions: Vec<i128>,
    first: usize,
    cursors: Vec<Cursor>,
}

/// What the position of a row is.
enum Scale {
    /// An integer, a date or a timestamp.
    Key(PhysicalSortExpr),
    /// The number of groups of peers so far.
    Groups(KeyRuns, i128),
}

struct Cursor {
    distance: i64,
    is_end: bool,
    row: usize,
}

impl RangeEdges {
    /// Returns one for the edges that count groups, and one for the others, as far as there are any.
    pub(super) fn all(keys: &[PhysicalSortExpr], edges: &[FrameEdge]) -> Vec<Self> {
        let of_kind = |counts_groups: bool| {
            let cursor = |(at, edge): (usize, &FrameEdge)| match *edge {
                FrameEdge::Range { distance, is_end, in_groups } if !edges[..at].contains(edge) => {
                    (in_groups == counts_groups).then_some(Cursor { distance, is_end, row: 0 })
                }
                _ => None,
            };
            let cursors: Vec<_> = edges.iter().enumerate().filter_map(cursor).collect();
            let scale = match counts_groups {
                true => Scale::Groups(KeyRuns::new(keys.iter().map(|key| Arc::clone(&key.expr)).collect()), 0),
                false => Scale::Key(keys.first()?.clone()),
            };
            (!cursors.is_empty()).then_some(Self { scale, positions: vec![], first: 0, cursors })
        };
        [false, true].into_iter().filter_map(of_kind).collect()
    }

    pub(super) fn push(&mut self, batch: &RecordBatch) -> DfResult<()> {
        match &mut self.scale {
            Scale::Key(key) => {
                let keys = cast(&key.expr.evaluate(batch)?.into_array(batch.num_rows())?, &DataType::Int64)?;
                let null = if key.options.nulls_first { -NULL } else { NULL };
                let position = |value: i64| if key.options.descending { -i128::from(value) } else { value.into() };
                self.positions.extend(keys.as_primitive::<Int64Type>().iter().map(|key| key.map_or(null, position)));
            }
            Scale::Groups(peers, count) => {
                let start = self.first + self.positions.len();
                let end = start + batch.num_rows();
                peers.push(batch, start)?;
                for (row, group) in (start..).zip(peers.take(start..end, end)) {
                    *count += i128::from(row == group.start);
                    self.positions.push(*count);
                }
            }
        }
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
        let in_groups = matches!(self.scale, Scale::Groups(..));
        let edges = |cursor: &mut Cursor| {
            let edge = FrameEdge::Range { distance: cursor.distance, is_end: cursor.is_end, in_groups };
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
