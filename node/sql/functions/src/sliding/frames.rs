//! Computes `count`, `sum`, `avg`, `min`, `max`, variances and standard deviations over many frames at once.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, Decimal128Array, Float64Array, Int64Array, UInt64Array};
use arrow::buffer::{BooleanBuffer, NullBuffer};
use arrow::compute::cast;
use arrow::datatypes::{DataType, Decimal128Type, DecimalType, Float64Type, Int64Type, UInt64Type};
use datafusion::common::{Result as DfResult, internal_err};

use super::moments::{Finish, finish};
use super::queue::{FrameSummary, SummaryQueue};
use super::{FloatSummary, Total};
use crate::co_moments::CoMoments;
use crate::decimal_divide::ratio;
use crate::min_max::flip_negative64;
use crate::sum::too_large;

/// One of the engine's aggregates, over frames whose edges never move back. Floats are added in the order of their
/// rows, so a result does not depend on how rows and frames are split into batches.
#[derive(Debug, Clone)]
pub struct FrameAggregator {
    folds: Folds,
    takes: DataType,
    gives: DataType,
}

#[derive(Debug, Clone)]
enum Folds {
    Count(Fold<Total>),
    FloatSum(Fold<Total>),
    FloatAverage(Fold<Total>),
    ExactSum(Fold<ExactTotal>),
    DecimalAverage { fold: Fold<ExactTotal>, scale: i8 },
    Extreme { fold: Fold<Least>, is_max: bool },
    Spread { fold: Fold<CoMoments>, finish: Finish },
}

impl FrameAggregator {
    /// Returns `None` for other aggregates and types. Unless `is_sliding`, frames that overlap have the same start.
    pub fn new(name: &str, takes: &DataType, gives: &DataType, is_sliding: bool) -> Option<Self> {
        use DataType::*;
        let is_ordered =
            takes.is_integer() || matches!(takes, Float32 | Float64 | Decimal128(..) | Date32 | Timestamp(..));
        let folds = match (name, takes, gives) {
            ("count", _, Int64) => Folds::Count(Fold::new(is_sliding)),
            ("sum", Float64, Float64) => Folds::FloatSum(Fold::new(is_sliding)),
            ("avg", Float64, Float64) => Folds::FloatAverage(Fold::new(is_sliding)),
            ("sum", Int64 | Boolean, Int64) | ("sum", UInt64, UInt64) | ("sum", Decimal128(..), Decimal128(..)) => {
                Folds::ExactSum(Fold::new(is_sliding))
            }
            ("avg", Decimal128(_, scale), Float64) => {
                Folds::DecimalAverage { fold: Fold::new(is_sliding), scale: *scale }
            }
            ("min" | "max", ..) if is_ordered && takes == gives => {
                Folds::Extreme { fold: Fold::new(is_sliding), is_max: name == "max" }
            }
            ("var" | "var_pop" | "stddev" | "stddev_pop", Float64, Float64) => {
                Folds::Spread { fold: Fold::new(is_sliding), finish: finish(name)? }
            }
            _ => return None,
        };
        Some(Self { folds, takes: takes.clone(), gives: gives.clone() })
    }

    /// Adds the values of the next rows.
    pub fn push(&mut self, values: ArrayRef) {
        match &mut self.folds {
            Folds::Count(fold) | Folds::FloatSum(fold) | Folds::FloatAverage(fold) => fold.unread.push_back(values),
            Folds::ExactSum(fold) | Folds::DecimalAverage { fold, .. } => fold.unread.push_back(values),
            Folds::Extreme { fold, .. } => fold.unread.push_back(values),
            Folds::Spread { fold, .. } => fold.unread.push_back(values),
        }
    }

    /// Returns a value for each frame. Frames are ranges of all rows that have been pushed.
    pub fn evaluate(&mut self, frames: &[Range<usize>]) -> DfResult<ArrayRef> {
        let Self { folds, takes, gives } = self;
        Ok(match folds {
            Folds::Count(fold) => {
                let ones = |values: &ArrayRef| Ok(vec![Total { sum: 0.0, count: 1 }; values.len()]);
                let totals = fold.summarize(frames, &ones)?;
                Arc::new(Int64Array::new(totals.iter().map(|total| total.count as i64).collect(), None))
            }
            Folds::FloatSum(fold) => floats(&fold.summarize(frames, &float_summaries)?, |total| total.sum),
            Folds::FloatAverage(fold) => {
                floats(&fold.summarize(frames, &float_summaries)?, |total| total.sum / total.count as f64)
            }
            Folds::ExactSum(fold) => {
                let totals = exact_totals(fold, frames, gives)?;
                let nulls = nulls_of(totals.len(), |at| totals[at].count > 0);
                from_wholes(totals.iter().map(|total| total.sum).collect(), nulls, gives)?
            }
            Folds::DecimalAverage { fold, scale } => {
                let totals = exact_totals(fold, frames, takes)?;
                let average =
                    |total: &ExactTotal| (total.count > 0).then(|| ratio(total.sum, total.count.into(), *scale));
                Arc::new(totals.iter().map(average).collect::<Float64Array>())
            }
            Folds::Spread { fold, finish } => {
                Arc::new(fold.summarize(frames, &float_summaries)?.into_iter().map(*finish).collect::<Float64Array>())
            }
            Folds::Extreme { fold, is_max } => {
                // The greatest number has the least complement.
                let inversion = if *is_max { -1 } else { 0 };
                let read = |values: &ArrayRef| {
                    Ok(to_wholes(values)?.into_iter().map(|whole| Least(Some(whole ^ inversion))).collect())
                };
                let least = fold.summarize(frames, &read)?;
                let nulls = nulls_of(least.len(), |at| least[at].0.is_some());
                from_wholes(
                    least.iter().map(|least| least.0.map_or(0, |whole| whole ^ inversion)).collect(),
                    nulls,
                    gives,
                )?
            }
        })
    }
}

/// Moves a frame over rows, and keeps the summary of those in it.
#[derive(Debug, Clone, Default)]
struct Fold<S> {
    is_sliding: bool,
    queue: SummaryQueue<S>,
    /// The rows in the queue.
    rows: Range<usize>,
    /// The summary of each row in the array that is being read, and the numbers of these rows.
    current: Vec<S>,
    current_rows: Range<usize>,
    unread: VecDeque<ArrayRef>,
}

/// Summarizes each row of an array by itself. What it gives for NULL does not matter.
type Read<'a, S> = &'a dyn Fn(&ArrayRef) -> DfResult<Vec<S>>;

impl<S: FrameSummary> Fold<S> {
    fn new(is_sliding: bool) -> Self {
        Self { is_sliding, ..Self::default() }
    }

    fn summarize(&mut self, frames: &[Range<usize>], read: Read<'_, S>) -> DfResult<Vec<S>> {
        let mut summaries = Vec::with_capacity(frames.len());
        for frame in frames {
            if frame.start >= self.rows.end {
                self.queue.clear();
                self.rows = frame.start..frame.start;
            }
            for row in self.rows.end..frame.end {
                while row >= self.current_rows.end {
                    self.read_next(read)?;
                }
                let summary = self.current[row - self.current_rows.start];
                if self.is_sliding { self.queue.push(summary) } else { self.queue.push_for_good(summary) }
            }
            (self.rows.start..frame.start).for_each(|_| self.queue.pop());
            self.rows = frame.clone();
            summaries.push(self.queue.summary());
        }
        // Rows that lie in no frame would otherwise pile up.
        while self.current_rows.end < self.rows.end {
            self.read_next(read)?;
        }
        Ok(summaries)
    }

    fn read_next(&mut self, read: Read<'_, S>) -> DfResult<()> {
        let Some(values) = self.unread.pop_front() else { return internal_err!("a frame ends behind the last row") };
        self.current = read(&values)?;
        if let Some(nulls) = values.logical_nulls() {
            (!nulls.inner()).set_indices().for_each(|row| self.current[row] = S::default());
        }
        self.current_rows = self.current_rows.end..self.current_rows.end + values.len();
        Ok(())
    }
}

#[derive(Debug, Clone, Copy, Default)]
struct ExactTotal {
    sum: i128,
    count: u64,
    has_wrapped: bool,
}

impl FrameSummary for ExactTotal {
    #[inline]
    fn merge(self, later: Self) -> Self {
        let (sum, wraps) = self.sum.overflowing_add(later.sum);
        Self { sum, count: self.count + later.count, has_wrapped: wraps | self.has_wrapped | later.has_wrapped }
    }
}

#[derive(Debug, Clone, Copy, Default)]
struct Least(Option<i128>);

impl FrameSummary for Least {
    #[inline]
    fn merge(self, later: Self) -> Self {
        Self(self.0.zip(later.0).map(|(one, other)| one.min(other)).or(self.0).or(later.0))
    }
}

fn float_summaries<S: FloatSummary>(values: &ArrayRef) -> DfResult<Vec<S>> {
    Ok(values.as_primitive::<Float64Type>().values().iter().map(|value| S::of(*value, *value)).collect())
}

fn exact_totals(fold: &mut Fold<ExactTotal>, frames: &[Range<usize>], of: &DataType) -> DfResult<Vec<ExactTotal>> {
    let total = |sum| ExactTotal { sum, count: 1, has_wrapped: false };
    let totals = fold.summarize(frames, &|values| Ok(to_wholes(values)?.into_iter().map(total).collect()))?;
    if totals.iter().any(|total| total.has_wrapped) { Err(too_large(of)) } else { Ok(totals) }
}

fn floats(totals: &[Total], value: impl Fn(&Total) -> f64) -> ArrayRef {
    let nulls = nulls_of(totals.len(), |at| totals[at].count > 0);
    Arc::new(Float64Array::new(totals.iter().map(value).collect(), nulls))
}

fn nulls_of(rows: usize, is_valid: impl Fn(usize) -> bool) -> Option<NullBuffer> {
    Some(NullBuffer::new(BooleanBuffer::collect_bool(rows, is_valid))).filter(|nulls| nulls.null_count() > 0)
}

/// Maps values to integers of the same order. NaN is greater than every number.
fn to_wholes(values: &ArrayRef) -> DfResult<Vec<i128>> {
    Ok(match values.data_type() {
        DataType::Decimal128(..) => values.as_primitive::<Decimal128Type>().values().to_vec(),
        DataType::UInt64 => values.as_primitive::<UInt64Type>().values().iter().map(|value| (*value).into()).collect(),
        DataType::Float32 | DataType::Float64 => {
            let whole = |value: &f64| flip_negative64(if value.is_nan() { f64::NAN } else { *value }.to_bits() as i64);
            let floats = cast(values, &DataType::Float64)?;
            floats.as_primitive::<Float64Type>().values().iter().map(|value| whole(value).into()).collect()
        }
        _ => {
            let numbers = cast(values, &DataType::Int64)?;
            numbers.as_primitive::<Int64Type>().values().iter().map(|value| (*value).into()).collect()
        }
    })
}

/// Reverses [`to_wholes`]. It fails for a sum that does not fit its type.
fn from_wholes(wholes: Vec<i128>, nulls: Option<NullBuffer>, to: &DataType) -> DfResult<ArrayRef> {
    let fits = |whole: &i128| match to {
        DataType::Decimal128(precision, _) => Decimal128Type::is_valid_decimal_precision(*whole, *precision),
        DataType::UInt64 => u64::try_from(*whole).is_ok(),
        _ => i64::try_from(*whole).is_ok(),
    };
    if !wholes.iter().all(fits) {
        return Err(too_large(to));
    }
    Ok(match to {
        DataType::Decimal128(..) => Arc::new(Decimal128Array::new(wholes.into(), nulls).with_data_type(to.clone())),
        DataType::UInt64 => Arc::new(UInt64Array::new(wholes.iter().map(|whole| *whole as u64).collect(), nulls)),
        DataType::Float32 | DataType::Float64 => {
            let float = |whole: &i128| f64::from_bits(flip_negative64(*whole as i64) as u64);
            cast(&Float64Array::new(wholes.iter().map(float).collect(), nulls), to)?
        }
        _ => cast(&Int64Array::new(wholes.iter().map(|whole| *whole as i64).collect(), nulls), to)?,
    })
}
