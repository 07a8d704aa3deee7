//! The window functions of a [`WindowExec`](super::WindowExec), and their state while it runs.

use std::fmt::Debug;
use std::ops::Range;
use std::sync::Arc;

use arrow::array::{ArrayRef, BooleanArray, Float64Array, RecordBatch, UInt64Array};
use arrow::compute::nullif;
use datafusion::common::Result as DfResult;
use datafusion::common::cast::as_boolean_array;
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr_common::utils::evaluate_expressions_to_arrays;

use super::frames::{Frame, FrameEdge, RowPlaces};
use super::values::{FrameValue, ValuePicker};

/// A window function with its arguments.
#[derive(Debug, Clone)]
pub enum WindowFunction {
    RowNumber,
    Rank,
    DenseRank,
    PercentRank,
    CumeDist,
    /// The number of tiles is above 0.
    Ntile(usize),
    Value(FrameValue),
    /// A row that fails the filter counts as NULL.
    Aggregate {
        aggregate: Arc<dyn FrameAggregate>,
        arguments: Vec<Arc<dyn PhysicalExpr>>,
        filter: Option<Arc<dyn PhysicalExpr>>,
        frame: Frame,
    },
}

/// Aggregates columns over frames. It leaves out the rows with a NULL.
pub trait FrameAggregate: Debug + Send + Sync {
    fn boxed_clone(&self) -> Box<dyn FrameAggregate>;

    /// Adds the values of the next rows.
    fn push(&mut self, values: Vec<ArrayRef>);

    /// Returns a value for each frame. Frames are ranges of all rows pushed so far, and their edges never move back.
    fn evaluate(&mut self, frames: &[Range<usize>]) -> DfResult<ArrayRef>;
}

impl WindowFunction {
    /// Returns the edges that the function needs to know of each row.
    pub(super) fn edges(&self) -> Vec<FrameEdge> {
        match self {
            Self::RowNumber => Vec::new(),
            Self::Rank | Self::DenseRank => vec![FrameEdge::PeersStart],
            Self::PercentRank | Self::CumeDist => vec![FrameEdge::PeersStart, FrameEdge::PartitionEnd],
            Self::Ntile(_) => vec![FrameEdge::PartitionEnd],
            Self::Value(FrameValue { frame, .. }) | Self::Aggregate { frame, .. } => vec![frame.start, frame.end],
        }
    }
}

/// Computes one function.
pub(super) enum WindowEvaluator {
    RowNumber,
    Rank,
    /// The rank of the last row.
    DenseRank(usize),
    PercentRank,
    CumeDist,
    Ntile(usize),
    Value(ValuePicker),
    Aggregate {
        aggregate: Box<dyn FrameAggregate>,
        arguments: Vec<Arc<dyn PhysicalExpr>>,
        filter: Option<Arc<dyn PhysicalExpr>>,
        frame: Frame,
    },
}

impl WindowEvaluator {
    pub(super) fn new(function: &WindowFunction) -> Self {
        match function.clone() {
            WindowFunction::RowNumber => Self::RowNumber,
            WindowFunction::Rank => Self::Rank,
            WindowFunction::DenseRank => Self::DenseRank(0),
            WindowFunction::PercentRank => Self::PercentRank,
            WindowFunction::CumeDist => Self::CumeDist,
            WindowFunction::Ntile(tiles) => Self::Ntile(tiles),
            WindowFunction::Value(value) => Self::Value(ValuePicker::new(value)),
            WindowFunction::Aggregate { aggregate, arguments, filter, frame } => {
                Self::Aggregate { aggregate: aggregate.boxed_clone(), arguments, filter, frame }
            }
        }
    }

    /// Takes the arguments from a batch, whose first row has the number `first`.
    pub(super) fn push(&mut self, batch: &RecordBatch, first: usize) -> DfResult<()> {
        match self {
            Self::Value(picker) => picker.push(batch, first)?,
            Self::Aggregate { aggregate, arguments, filter, .. } => {
                let mut values = evaluate_expressions_to_arrays(&*arguments, batch)?;
                if let Some(filter) = filter {
                    let passes = filter.evaluate(batch)?.into_array(batch.num_rows())?;
                    let (passes, nulls) = as_boolean_array(&passes)?.clone().into_parts();
                    let passes = nulls.map_or_else(|| passes.clone(), |nulls| &passes & nulls.inner());
                    values[0] = nullif(&values[0], &BooleanArray::from(!&passes))?;
                }
                aggregate.push(values);
            }
            _ => {}
        }
        Ok(())
    }

    pub(super) fn evaluate(&mut self, places: &RowPlaces) -> DfResult<ArrayRef> {
        let rows = places.rows.clone().zip(&places.partitions);
        let peers = places.peers.iter().zip(&places.partitions);
        Ok(match self {
            Self::RowNumber => numbers(rows.map(|(row, partition)| row - partition.start + 1)),
            Self::Rank => numbers(peers.map(|(peers, partition)| peers.start - partition.start + 1)),
            Self::DenseRank(rank) => numbers(rows.zip(&places.peers).map(|((row, partition), peers)| {
                *rank = if row == partition.start { 1 } else { *rank + usize::from(row == peers.start) };
                *rank
            })),
            Self::PercentRank => shares(peers.map(|(peers, all)| (peers.start - all.start, (all.len() - 1).max(1)))),
            Self::CumeDist => shares(peers.map(|(peers, all)| (peers.end - all.start, all.len()))),
            Self::Ntile(tiles) => numbers(rows.map(|(row, all)| tile_of(row - all.start, all.len(), *tiles))),
            Self::Value(picker) => picker.evaluate(places)?,
            Self::Aggregate { aggregate, frame, .. } => aggregate.evaluate(&places.frames(*frame))?,
        })
    }
}

fn numbers(numbers: impl Iterator<Item = usize>) -> ArrayRef {
    Arc::new(UInt64Array::from(numbers.map(|number| number as u64).collect::<Vec<_>>()))
}

fn shares(fractions: impl Iterator<Item = (usize, usize)>) -> ArrayRef {
    Arc::new(Float64Array::from(fractions.map(|(part, whole)| part as f64 / whole as f64).collect::<Vec<_>>()))
}

/// Returns the tile of a row, from 1. The first tiles have one row more than the others.
fn tile_of(row: usize, rows: usize, tiles: usize) -> usize {
    let (size, larger) = (rows / tiles, rows % tiles);
    match row.checked_sub(larger * (size + 1)) {
        None => row / (size + 1) + 1,
        Some(behind) => larger + behind / size + 1,
    }
}
