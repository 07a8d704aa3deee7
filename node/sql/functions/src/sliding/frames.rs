//! Computes the aggregates that give one number or one value over many frames at once.

use std::ops::Range;
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, Decimal128Array, Float64Array, Int64Array, UInt64Array};
use arrow::buffer::{BooleanBuffer, NullBuffer};
use arrow::compute::cast;
use arrow::datatypes::{DataType, Decimal128Type, DecimalType, Float64Type, Int64Type, UInt64Type};
use datafusion::common::Result as DfResult;

use super::extreme_rows::{self, Candidates};
use super::fold::Fold;
use super::moments::{Finish, finish};
use super::percentile::SlidingPercentile;
use super::queue::{FrameSummary, SummaryQueue};
use super::shape::{self, Moments, Product};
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

/// How the frames of one partition follow each other.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FrameKind {
    Whole,
    /// They have the same start.
    Growing,
    Sliding,
}

type Summaries<S> = Fold<SummaryQueue<S>>;

#[derive(Debug, Clone)]
enum Folds {
    Count(Summaries<Total>),
    FloatSum(Summaries<Total>),
    FloatAverage(Summaries<Total>),
    ExactSum(Summaries<ExactTotal>),
    DecimalAverage { fold: Summaries<ExactTotal>, scale: i8 },
    Extreme { fold: Summaries<Least>, is_max: bool },
    ExtremeRow { fold: Fold<Candidates>, is_max: bool },
    Bits { fold: Summaries<Bits>, finish: fn(&Bits) -> i128 },
    Spread { fold: Summaries<CoMoments>, finish: Finish },
    Shape { fold: Summaries<Moments>, finish: fn(Moments) -> Option<f64> },
    Product(Summaries<Product>),
    Percentile { fold: Fold<SlidingPercentile>, share: f64 },
}

impl FrameAggregator {
    /// Returns `None` for other aggregates and types. All arguments have the type `takes`.
    pub fn new(name: &str, takes: &DataType, gives: &DataType, kind: FrameKind) -> Option<Self> {
        use DataType::*;
        let is_sliding = kind == FrameKind::Sliding;
        let is_ordered = takes.is_integer()
            || matches!(takes, Boolean | Float32 | Float64 | Decimal128(..) | Date32 | Timestamp(..));
        let bits = |finish| Folds::Bits { fold: Fold::new(is_sliding), finish };
        let folds = match (name, takes, gives) {
            ("count", _, Int64) | ("regr_count", _, UInt64) => Folds::Count(Fold::new(is_sliding)),
            ("sum", Float64, Float64) => Folds::FloatSum(Fold::new(is_sliding)),
            ("avg", Float64, Float64) => Folds::FloatAverage(Fold::new(is_sliding)),
            ("sum", Int64 | Boolean, Int64) | ("sum", UInt64, UInt64) | ("sum", Decimal128(..), Decimal128(..)) => {
                Folds::ExactSum(Fold::new(is_sliding))
            }
            ("avg", Decimal128(_, scale), Float64) => {
                Folds::DecimalAverage { fold: Fold::new(is_sliding), scale: *scale }
            }
            ("min" | "max" | "bool_and" | "bool_or", ..) if is_ordered && takes == gives => {
                Folds::Extreme { fold: Fold::new(is_sliding), is_max: matches!(name, "max" | "bool_or") }
            }
            ("min" | "max", ..) if extreme_rows::is_supported(takes) && takes == gives => {
                Folds::ExtremeRow { fold: Fold::new(is_sliding), is_max: name == "max" }
            }
            ("bit_and", ..) if takes.is_integer() => bits(|bits| !bits.not_in_all),
            ("bit_or", ..) if takes.is_integer() => bits(|bits| bits.in_any),
            ("bit_xor", ..) if takes.is_integer() => bits(|bits| bits.parity),
            ("__product", Float64, Float64) => Folds::Product(Fold::new(is_sliding)),
            (_, Float64, Float64) => match shape::finish(name) {
                Some(finish) => Folds::Shape { fold: Fold::new(is_sliding), finish },
                None => Folds::Spread { fold: Fold::new(is_sliding), finish: finish(name)? },
            },
            _ => return None,
        };
        Some(Self { folds, takes: takes.clone(), gives: gives.clone() })
    }

    /// The interpolated value with `share` of the others below it. One selection is faster for a whole partition.
    pub fn percentile(share: f64, takes: &DataType, gives: &DataType, kind: FrameKind) -> Option<Self> {
        let folds = Folds::Percentile { fold: Fold::new(kind == FrameKind::Sliding), share };
        let is_supported = *takes == DataType::Float64 && takes == gives && (0.0..=1.0).contains(&share);
        (is_supported && kind != FrameKind::Whole).then(|| Self { folds, takes: takes.clone(), gives: gives.clone() })
    }

    /// Adds the arguments of the next rows.
    pub fn push(&mut self, values: Vec<ArrayRef>) {
        let unread = match &mut self.folds {
            Folds::Count(fold) | Folds::FloatSum(fold) | Folds::FloatAverage(fold) => fold.unread(),
            Folds::ExactSum(fold) | Folds::DecimalAverage { fold, .. } => fold.unread(),
            Folds::Extreme { fold, .. } => fold.unread(),
            Folds::ExtremeRow { fold, .. } => fold.unread(),
            Folds::Bits { fold, .. } => fold.unread(),
            Folds::Spread { fold, .. } => fold.unread(),
            Folds::Shape { fold, .. } => fold.unread(),
            Folds::Product(fold) => fold.unread(),
            Folds::Percentile { fold, .. } => fold.unread(),
        };
        unread.push_back(values);
    }

    /// Returns a value for each frame. Frames are ranges of all rows that have been pushed.
    pub fn evaluate(&mut self, frames: &[Range<usize>]) -> DfResult<ArrayRef> {
        let Self { folds, takes, gives } = self;
        Ok(match folds {
            Folds::Count(fold) => {
                let ones = |values: &[ArrayRef]| Ok(vec![Total { sum: 0.0, count: 1 }; values[0].len()]);
                let totals = fold.summarize(frames, &ones)?;
                cast(&Int64Array::new(totals.iter().map(|total| total.count as i64).collect(), None), gives)?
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
            Folds::Spread { fold, finish } => statistics(fold, frames, *finish)?,
            Folds::Shape { fold, finish } => statistics(fold, frames, *finish)?,
            Folds::Product(fold) => statistics(fold, frames, Product::finish)?,
            Folds::Percentile { fold, share } => {
                let read = |values: &[ArrayRef]| Ok(values[0].as_primitive::<Float64Type>().iter().collect());
                Arc::new(Float64Array::from(fold.each_frame(frames, &read, |values| values.percentile(*share))?))
            }
            Folds::ExtremeRow { fold, is_max } => extreme_rows::extremes(fold, frames, takes, *is_max)?,
            Folds::Bits { fold, finish } => {
                let of = |whole: i128| Bits { in_any: whole, not_in_all: !whole, parity: whole, has_rows: true };
                let all = fold.summarize(frames, &|values| Ok(to_wholes(&values[0])?.into_iter().map(of).collect()))?;
                let nulls = nulls_of(all.len(), |at| all[at].has_rows);
                from_wholes(
                    all.iter().map(|bits| if bits.has_rows { finish(bits) } else { 0 }).collect(),
                    nulls,
                    gives,
                )?
            }
            Folds::Extreme { fold, is_max } => {
                // The greatest number has the least complement.
                let inversion = if *is_max { -1 } else { 0 };
                let read = |values: &[ArrayRef]| {
                    Ok(to_wholes(&values[0])?.into_iter().map(|whole| Least(Some(whole ^ inversion))).collect())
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

/// The bits that are set in any value, not in all values, and in an odd number of them.
#[derive(Debug, Clone, Copy, Default)]
struct Bits {
    in_any: i128,
    not_in_all: i128,
    parity: i128,
    has_rows: bool,
}

impl FrameSummary for Bits {
    #[inline]
    fn merge(self, later: Self) -> Self {
        Self {
            in_any: self.in_any | later.in_any,
            not_in_all: self.not_in_all | later.not_in_all,
            parity: self.parity ^ later.parity,
            has_rows: self.has_rows | later.has_rows,
        }
    }
}

fn float_summaries<S: FloatSummary>(values: &[ArrayRef]) -> DfResult<Vec<S>> {
    let [first, last] = [0, values.len() - 1].map(|at| values[at].as_primitive::<Float64Type>().values());
    Ok(first.iter().zip(last).map(|(first, last)| S::of(*first, *last)).collect())
}

fn statistics<S: FloatSummary>(
    fold: &mut Summaries<S>,
    frames: &[Range<usize>],
    finish: fn(S) -> Option<f64>,
) -> DfResult<ArrayRef> {
    Ok(Arc::new(Float64Array::from(fold.each_frame(frames, &float_summaries, |queue| finish(queue.summary()))?)))
}

fn exact_totals(fold: &mut Summaries<ExactTotal>, frames: &[Range<usize>], of: &DataType) -> DfResult<Vec<ExactTotal>> {
    let total = |sum| ExactTotal { sum, count: 1, has_wrapped: false };
    let totals = fold.summarize(frames, &|values| Ok(to_wholes(&values[0])?.into_iter().map(total).collect()))?;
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
