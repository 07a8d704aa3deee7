//! Implements the holistic aggregates `median`, `percentile_cont`, `percentile_disc` and `mode`.
//!
//! DataFusion overflows between distant floats, truncates the fractions of `percentile_cont` after six digits, and
//! lacks the last two. Its accumulators collect each group's values in a list; this module computes the result from it.

use std::collections::HashMap;
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, BooleanArray, Float64Array, UInt32Array};
use arrow::compute::{SortOptions, cast, sort_to_indices, take};
use arrow::datatypes::{DataType, FieldRef, Float64Type};
use arrow::row::{RowConverter, SortField};
use datafusion::common::{Result as DfResult, ScalarValue, exec_err};
use datafusion::functions_aggregate::array_agg::array_agg_udaf;
use datafusion::functions_aggregate::median::median_udaf;
use datafusion::functions_aggregate::percentile_cont::percentile_cont_udaf;
use datafusion::logical_expr::function::{AccumulatorArgs, StateFieldsArgs};
use datafusion::logical_expr::utils::AggregateOrderSensitivity;
use datafusion::logical_expr::{
    Accumulator, AggregateUDF, AggregateUDFImpl, EmitTo, GroupsAccumulator, ReversedUDAF, Signature, Volatility,
};
use datafusion::physical_expr::expressions::Literal;

use crate::collected;
use crate::sliding::sliding_percentile;

pub(crate) fn median() -> Arc<AggregateUDF> {
    let collects = median_udaf();
    let signature = collects.signature().clone();
    Arc::new(AggregateUDF::from(HolisticAggregate { name: "median", signature, collects }))
}

pub(crate) fn percentile() -> Arc<AggregateUDF> {
    let collects = percentile_cont_udaf();
    let signature = collects.signature().clone();
    Arc::new(AggregateUDF::from(HolisticAggregate { name: "percentile_cont", signature, collects }))
}

pub(crate) fn mode() -> Arc<AggregateUDF> {
    let signature = Signature::any(1, Volatility::Immutable);
    Arc::new(AggregateUDF::from(HolisticAggregate { name: "mode", signature, collects: array_agg_udaf() }))
}

pub(crate) fn discrete_percentile() -> Arc<AggregateUDF> {
    let signature = Signature::any(2, Volatility::Immutable);
    Arc::new(AggregateUDF::from(HolisticAggregate { name: "percentile_disc", signature, collects: array_agg_udaf() }))
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct HolisticAggregate {
    name: &'static str,
    signature: Signature,
    /// The aggregate that collects each group's values in a list.
    collects: Arc<AggregateUDF>,
}

/// The statistic to compute from a list.
#[derive(Debug, Clone, Copy)]
enum OrderStatistic {
    /// The interpolated value with this fraction of the others below it.
    Percentile(f64),
    /// The first value in sort order whose cumulative fraction reaches `share`.
    Discrete { share: f64, is_descending: bool },
    /// The most frequent value; the smallest one on a tie.
    Mode,
}

impl HolisticAggregate {
    fn end(&self, args: &AccumulatorArgs) -> DfResult<OrderStatistic> {
        let Some(share) = args.exprs.get(1) else {
            return Ok(if self.is_median() { OrderStatistic::Percentile(0.5) } else { OrderStatistic::Mode });
        };
        let share =
            share.downcast_ref::<Literal>().map(|share| share.value().cast_to(&DataType::Float64)).transpose()?;
        let Some(ScalarValue::Float64(Some(share))) = share else {
            return exec_err!("{} wants a number from 0 to 1", self.name);
        };
        if !(0.0..=1.0).contains(&share) {
            return exec_err!("{} wants a number from 0 to 1", self.name);
        }
        let is_descending = args.order_bys.first().is_some_and(|order| order.options.descending);
        if self.is_discrete() {
            return Ok(OrderStatistic::Discrete { share, is_descending });
        }
        Ok(OrderStatistic::Percentile(if is_descending { 1.0 - share } else { share }))
    }

    /// Whether reading the collector's state empties it. A DISTINCT collector keeps its values.
    fn is_emptied(&self, args: &AccumulatorArgs) -> bool {
        matches!(self.name, "median" | "percentile_cont") && !args.is_distinct
    }

    fn is_median(&self) -> bool {
        self.name == "median"
    }

    /// Whether the collector also computes the result. Its median of decimals is exact.
    fn is_left_to_collector(&self, args: &AccumulatorArgs) -> bool {
        self.is_median() && !args.return_field.data_type().is_floating()
    }

    fn is_discrete(&self) -> bool {
        self.name == "percentile_disc"
    }

    /// Adapts the arguments for the collector, which would take WITHIN GROUP as the order of its list.
    fn collector_args<'a>(&self, args: AccumulatorArgs<'a>) -> AccumulatorArgs<'a> {
        if self.is_discrete() { AccumulatorArgs { order_bys: &[], ..args } } else { args }
    }
}

impl AggregateUDFImpl for HolisticAggregate {
    fn name(&self) -> &str {
        self.name
    }

    fn aliases(&self) -> &[String] {
        if self.signature == *self.collects.signature() { self.collects.aliases() } else { &[] }
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, types: &[DataType]) -> DfResult<DataType> {
        match types {
            [of, _] if of.is_null() => Ok(DataType::Float64),
            [of, ..] => Ok(of.clone()),
            [] => exec_err!("{} takes an argument", self.name),
        }
    }

    fn state_fields(&self, args: StateFieldsArgs) -> DfResult<Vec<FieldRef>> {
        self.collects.state_fields(match self.is_discrete() {
            true => StateFieldsArgs { ordering_fields: &[], ..args },
            false => args,
        })
    }

    fn accumulator(&self, args: AccumulatorArgs) -> DfResult<Box<dyn Accumulator>> {
        if self.is_left_to_collector(&args) {
            return self.collects.accumulator(args);
        }
        let (end, to) = (self.end(&args)?, args.return_field.data_type().clone());
        let is_emptied = self.is_emptied(&args);
        Ok(Box::new(HolisticAccumulator {
            lists: self.collects.accumulator(self.collector_args(args))?,
            end,
            to,
            is_emptied,
        }))
    }

    fn create_sliding_accumulator(&self, args: AccumulatorArgs) -> DfResult<Box<dyn Accumulator>> {
        if let OrderStatistic::Percentile(share) = self.end(&args)?
            && let Some(sliding) = sliding_percentile(&args, share)
        {
            return Ok(sliding);
        }
        self.accumulator(args)
    }

    fn groups_accumulator_supported(&self, args: AccumulatorArgs) -> bool {
        self.collects.groups_accumulator_supported(self.collector_args(args))
    }

    fn create_groups_accumulator(&self, args: AccumulatorArgs) -> DfResult<Box<dyn GroupsAccumulator>> {
        if self.is_left_to_collector(&args) {
            return self.collects.create_groups_accumulator(args);
        }
        let (end, to) = (self.end(&args)?, args.return_field.data_type().clone());
        Ok(Box::new(HolisticGroupsAccumulator {
            lists: collected::groups_accumulator(&self.collects, self.collector_args(args))?,
            end,
            to,
        }))
    }

    fn order_sensitivity(&self) -> AggregateOrderSensitivity {
        if self.is_median() {
            AggregateOrderSensitivity::Insensitive
        } else {
            AggregateOrderSensitivity::HardRequirement
        }
    }

    fn reverse_expr(&self) -> ReversedUDAF {
        if self.is_median() { ReversedUDAF::Identical } else { ReversedUDAF::NotSupported }
    }

    fn supports_within_group_clause(&self) -> bool {
        self.is_discrete() || self.collects.inner().supports_within_group_clause()
    }
}

#[derive(Debug)]
struct HolisticAccumulator {
    lists: Box<dyn Accumulator>,
    end: OrderStatistic,
    to: DataType,
    /// Whether reading the list empties it. A window evaluates more than once.
    is_emptied: bool,
}

impl Accumulator for HolisticAccumulator {
    fn update_batch(&mut self, values: &[ArrayRef]) -> DfResult<()> {
        self.lists.update_batch(&values[..1])
    }

    fn retract_batch(&mut self, values: &[ArrayRef]) -> DfResult<()> {
        self.lists.retract_batch(&values[..1])
    }

    fn supports_retract_batch(&self) -> bool {
        self.lists.supports_retract_batch()
    }

    fn evaluate(&mut self) -> DfResult<ScalarValue> {
        let Some(list) = self.lists.state()?.into_iter().next() else { return ScalarValue::try_from(&self.to) };
        let list = list.to_array()?;
        let value = self.end.of(&list, &self.to)?;
        if self.is_emptied {
            self.lists.merge_batch(&[list])?;
        }
        ScalarValue::try_from_array(&value, 0)
    }

    fn state(&mut self) -> DfResult<Vec<ScalarValue>> {
        self.lists.state()
    }

    fn merge_batch(&mut self, states: &[ArrayRef]) -> DfResult<()> {
        self.lists.merge_batch(states)
    }

    fn size(&self) -> usize {
        self.lists.size()
    }
}

struct HolisticGroupsAccumulator {
    lists: Box<dyn GroupsAccumulator>,
    end: OrderStatistic,
    to: DataType,
}

impl GroupsAccumulator for HolisticGroupsAccumulator {
    fn update_batch(
        &mut self,
        values: &[ArrayRef],
        groups: &[usize],
        only: Option<&BooleanArray>,
        total: usize,
    ) -> DfResult<()> {
        self.lists.update_batch(&values[..1], groups, only, total)
    }

    fn evaluate(&mut self, emit_to: EmitTo) -> DfResult<ArrayRef> {
        let state = self.lists.state(emit_to)?;
        let Some(lists) = state.first() else { return exec_err!("no values were kept") };
        self.end.of(lists, &self.to)
    }

    fn state(&mut self, emit_to: EmitTo) -> DfResult<Vec<ArrayRef>> {
        self.lists.state(emit_to)
    }

    fn merge_batch(&mut self, states: &[ArrayRef], groups: &[usize], total: usize) -> DfResult<()> {
        self.lists.merge_batch(states, groups, total)
    }

    fn convert_to_state(&self, values: &[ArrayRef], only: Option<&BooleanArray>) -> DfResult<Vec<ArrayRef>> {
        self.lists.convert_to_state(&values[..1], only)
    }

    fn size(&self) -> usize {
        self.lists.size()
    }
}

impl OrderStatistic {
    /// Computes the statistic of each list.
    fn of(self, lists: &ArrayRef, to: &DataType) -> DfResult<ArrayRef> {
        let Some(lists) = lists.as_list_opt::<i32>() else {
            return Ok(arrow::array::new_null_array(to, lists.len()));
        };
        match self {
            Self::Percentile(share) => {
                let numbers = cast(lists.values(), &DataType::Float64)?;
                let numbers = numbers.as_primitive::<Float64Type>();
                let offsets = lists.value_offsets();
                let one = |at: usize| {
                    let (start, end) = (offsets[at] as usize, offsets[at + 1] as usize);
                    let mut values: Vec<f64> =
                        (start..end).filter(|at| numbers.is_valid(*at)).map(|at| numbers.value(at)).collect();
                    percentile_of(&mut values, share)
                };
                let values: Float64Array = (0..lists.len()).map(one).collect();
                Ok(cast(&values, to)?)
            }
            Self::Mode | Self::Discrete { .. } => {
                let offsets = lists.value_offsets();
                let place = |at: usize| -> DfResult<Option<u32>> {
                    if lists.is_null(at) {
                        return Ok(None);
                    }
                    let place = match self {
                        Self::Discrete { share, is_descending } => discrete(&lists.value(at), share, is_descending)?,
                        _ => most_frequent(&lists.value(at))?,
                    };
                    Ok(place.map(|place| offsets[at] as u32 + place))
                };
                let places = (0..lists.len()).map(place).collect::<DfResult<UInt32Array>>()?;
                Ok(take(lists.values(), &places, None)?)
            }
        }
    }
}

/// Interpolates linearly between the two values nearest to the percentile.
pub(crate) fn percentile_of(values: &mut [f64], share: f64) -> Option<f64> {
    let place = share * values.len().checked_sub(1)? as f64;
    let (_, low, above) = values.select_nth_unstable_by(place.floor() as usize, f64::total_cmp);
    let low = *low;
    let part = place - place.floor();
    if part == 0.0 {
        return Some(low);
    }
    let high = above.iter().copied().min_by(f64::total_cmp).unwrap_or(low);
    Some(interpolate(low, high, part))
}

/// Returns the value at `part` of the way from `low` to `high`.
pub(crate) fn interpolate(low: f64, high: f64, part: f64) -> f64 {
    if part == 0.0 {
        return low;
    }
    let distance = high - low;
    if distance.is_finite() {
        low + distance * part
    } else if low.is_finite() && high.is_finite() {
        // Halving and doubling such large values is exact.
        2.0 * interpolate(low / 2.0, high / 2.0, part)
    } else {
        low * (1.0 - part) + high * part
    }
}

/// Returns the index of the discrete percentile, ignoring NULLs.
fn discrete(list: &ArrayRef, share: f64, is_descending: bool) -> DfResult<Option<u32>> {
    let options = SortOptions { descending: is_descending, nulls_first: false };
    let order = sort_to_indices(list, Some(options), None)?;
    let place = (share * (list.len() - list.null_count()) as f64).ceil() as usize;
    Ok((list.null_count() < list.len()).then(|| order.value(place.saturating_sub(1))))
}

/// Returns the index of the most frequent value, ignoring NULLs.
fn most_frequent(list: &ArrayRef) -> DfResult<Option<u32>> {
    let converter = RowConverter::new(vec![SortField::new(list.data_type().clone())])?;
    let rows = converter.convert_columns(std::slice::from_ref(list))?;
    let mut counts = HashMap::new();
    for (at, row) in rows.iter().enumerate().filter(|(at, _)| list.is_valid(*at)) {
        counts.entry(row).or_insert((0u64, at as u32)).0 += 1;
    }
    let most = counts.into_iter().max_by(|(one, (many, _)), (other, (more, _))| many.cmp(more).then(other.cmp(one)));
    Ok(most.map(|(_, (_, at))| at))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_percentile_lies_between_its_neighbours() {
        let of = |share: f64| percentile_of(&mut [40.0, 10.0, 30.0, 20.0], share);
        assert_eq!([0.0, 0.5, 1.0].map(of), [Some(10.0), Some(25.0), Some(40.0)]);
        assert_eq!(percentile_of(&mut [1e6, 0.0], 0.000_000_5), Some(0.5));
        assert_eq!(percentile_of(&mut [], 0.5), None);
    }

    #[test]
    fn a_percentile_between_distant_values_does_not_overflow() {
        const INFINITY: f64 = f64::INFINITY;
        assert_eq!([0.5, 0.25].map(|part| interpolate(-1.7e308, 1.7e308, part)), [0.0, -8.5e307]);
        for (low, high, expected) in [
            (INFINITY, INFINITY, INFINITY),
            (-INFINITY, -INFINITY, -INFINITY),
            (1.0, INFINITY, INFINITY),
            (-INFINITY, 1.0, -INFINITY),
        ] {
            assert_eq!(interpolate(low, high, 0.5), expected);
        }
        assert!(interpolate(-INFINITY, INFINITY, 0.5).is_nan());
    }

    #[test]
    fn a_discrete_percentile_is_one_of_the_values() {
        let list: ArrayRef = Arc::new(Float64Array::from(vec![Some(40.0), None, Some(10.0), Some(30.0), Some(20.0)]));
        let of = |share, is_descending| discrete(&list, share, is_descending).unwrap();
        assert_eq!([0.0, 0.25, 0.5, 0.51, 1.0].map(|share| of(share, false)), [2, 2, 4, 3, 0].map(Some));
        assert_eq!(of(0.25, true), Some(0));
        assert_eq!(discrete(&arrow::array::new_null_array(&DataType::Utf8, 2), 0.5, false).unwrap(), None);
    }
}
