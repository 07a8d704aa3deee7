//! Implements a `sum` that fails on overflow instead of wrapping.
//!
//! DataFusion adds integers in 64 bits and decimals in 128, and both wrap. This module adds both in
//! 128 bits and reports a result that does not fit its type. Partial sums of 64-bit integers cannot
//! overflow, so the error does not depend on row order.
//!
//! Floats, durations and intervals use DataFusion's implementation. A sum of booleans counts the
//! true ones: `sum(price > 10)`.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, ArrowPrimitiveType, AsArray, BooleanArray, Decimal128Array, PrimitiveArray};
use arrow::compute::cast;
use arrow::datatypes::{DataType, Decimal128Type, DecimalType, Field, FieldRef, Int64Type, UInt64Type};
use datafusion::common::{Result as DfResult, ScalarValue, exec_err};
use datafusion::functions_aggregate::sum::sum_udaf;
use datafusion::logical_expr::function::{AccumulatorArgs, StateFieldsArgs};
use datafusion::logical_expr::utils::{AggregateOrderSensitivity, format_state_name};
use datafusion::logical_expr::{
    Accumulator, AggregateUDF, AggregateUDFImpl, EmitTo, GroupsAccumulator, ReversedUDAF, SetMonotonicity, Signature,
    TypeSignature,
};
use shoal_arrow::error::external;
use shoal_types::{Error, ErrorCode};

use crate::sliding::sliding_sum;

/// The decimal digits that always fit in 128 bits.
const DIGITS_MAX: u8 = 38;

pub(crate) fn sum() -> Arc<AggregateUDF> {
    let plain = sum_udaf();
    let conditions = TypeSignature::Exact(vec![DataType::Boolean]);
    let signature = TypeSignature::OneOf(vec![plain.signature().type_signature.clone(), conditions]);
    Arc::new(AggregateUDF::from(Sum { signature: Signature::new(signature, plain.signature().volatility), plain }))
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct Sum {
    signature: Signature,
    plain: Arc<AggregateUDF>,
}

impl AggregateUDFImpl for Sum {
    fn name(&self) -> &'static str {
        "sum"
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, types: &[DataType]) -> DfResult<DataType> {
        if let [DataType::Boolean] = types {
            return Ok(DataType::Int64);
        }
        self.plain.return_type(types)
    }

    fn accumulator(&self, args: AccumulatorArgs) -> DfResult<Box<dyn Accumulator>> {
        let to = args.return_type().clone();
        match (is_wide(&to), args.is_distinct) {
            (false, _) => self.plain.accumulator(args),
            (true, false) => Ok(Box::new(SumAccumulator::new(to))),
            (true, true) => Ok(Box::new(DistinctSumAccumulator { values: self.plain.accumulator(args)?, to })),
        }
    }

    fn state_fields(&self, args: StateFieldsArgs) -> DfResult<Vec<FieldRef>> {
        if args.is_distinct || !is_wide(args.return_type()) {
            return self.plain.state_fields(args);
        }
        Ok(vec![Arc::new(Field::new(format_state_name(args.name, "sum"), state_type(args.return_type()), true))])
    }

    fn groups_accumulator_supported(&self, args: AccumulatorArgs) -> bool {
        self.plain.groups_accumulator_supported(args)
    }

    fn create_groups_accumulator(&self, args: AccumulatorArgs) -> DfResult<Box<dyn GroupsAccumulator>> {
        match is_wide(args.return_type()) {
            true => Ok(Box::new(SumGroupsAccumulator::new(args.return_type().clone()))),
            false => self.plain.create_groups_accumulator(args),
        }
    }

    fn create_sliding_accumulator(&self, args: AccumulatorArgs) -> DfResult<Box<dyn Accumulator>> {
        match args.return_type() {
            _ if args.is_distinct => self.plain.create_sliding_accumulator(args),
            DataType::Float64 => Ok(sliding_sum()),
            to if is_wide(to) => Ok(Box::new(SumAccumulator::new(to.clone()))),
            _ => self.plain.create_sliding_accumulator(args),
        }
    }

    fn order_sensitivity(&self) -> AggregateOrderSensitivity {
        self.plain.order_sensitivity()
    }

    fn reverse_expr(&self) -> ReversedUDAF {
        ReversedUDAF::Identical
    }

    /// A running sum may begin with NULLs, but DataFusion would take it for sorted with NULLs last.
    fn set_monotonicity(&self, _: &DataType) -> SetMonotonicity {
        SetMonotonicity::NotMonotonic
    }
}

/// Whether sums of this type accumulate in 128 bits.
fn is_wide(to: &DataType) -> bool {
    matches!(to, DataType::Int64 | DataType::UInt64 | DataType::Decimal128(_, _))
}

/// Returns the type of a partial sum.
fn state_type(to: &DataType) -> DataType {
    match to {
        DataType::Decimal128(_, scale) => DataType::Decimal128(DIGITS_MAX, *scale),
        _ => DataType::Decimal128(DIGITS_MAX, 0),
    }
}

pub(crate) fn too_large(to: &DataType) -> datafusion::common::DataFusionError {
    let (name, hint) = match to {
        DataType::Int64 => ("BIGINT", "sum(cast(… AS DECIMAL(38, 0))) holds 38 digits"),
        DataType::UInt64 => ("BIGINT UNSIGNED", "sum(cast(… AS DECIMAL(38, 0))) holds 38 digits"),
        _ => {
            ("DECIMAL of 38 digits", "cast to a DECIMAL with fewer digits after the point, or to DOUBLE, before adding")
        }
    };
    external(Error::invalid(format!("a sum is too large for {name}"), hint).with_code(ErrorCode::Overflow))
}

/// Converts a sum to its result type, or fails if it does not fit.
fn narrow_sum(sum: i128, to: &DataType) -> DfResult<ScalarValue> {
    let value = match to {
        DataType::Int64 => i64::try_from(sum).ok().map(|sum| ScalarValue::Int64(Some(sum))),
        DataType::UInt64 => u64::try_from(sum).ok().map(|sum| ScalarValue::UInt64(Some(sum))),
        DataType::Decimal128(precision, scale) => {
            fits(sum, *precision, *scale).then_some(ScalarValue::Decimal128(Some(sum), *precision, *scale))
        }
        _ => None,
    };
    value.ok_or_else(|| too_large(to))
}

fn fits(sum: i128, precision: u8, scale: i8) -> bool {
    Decimal128Type::validate_decimal_precision(sum, precision, scale).is_ok()
}

/// Casts booleans to 0 and 1, and passes numbers through.
fn numbers(values: &ArrayRef) -> DfResult<ArrayRef> {
    match values.data_type() {
        DataType::Boolean => Ok(cast(values, &DataType::Int64)?),
        _ => Ok(Arc::clone(values)),
    }
}

/// Calls `add` with each non-null value.
fn each<T: ArrowPrimitiveType<Native: Into<i128>>>(values: &PrimitiveArray<T>, mut add: impl FnMut(usize, i128)) {
    match values.nulls().filter(|nulls| nulls.null_count() > 0) {
        None => values.values().iter().enumerate().for_each(|(at, value)| add(at, (*value).into())),
        Some(nulls) => nulls.valid_indices().for_each(|at| add(at, values.value(at).into())),
    }
}

fn each_of(values: &ArrayRef, add: impl FnMut(usize, i128)) -> DfResult<()> {
    match values.data_type() {
        DataType::Int64 => each(values.as_primitive::<Int64Type>(), add),
        DataType::UInt64 => each(values.as_primitive::<UInt64Type>(), add),
        DataType::Decimal128(_, _) => each(values.as_primitive::<Decimal128Type>(), add),
        other => return exec_err!("sum does not add values of type {other}"),
    }
    Ok(())
}

/// Adds each value to its group's sum, and returns whether a sum overflowed. This is the hot loop
/// of grouped queries; it handles neither NULLs nor filters.
fn add_all<T>(values: &PrimitiveArray<T>, groups: &[usize], sums: &mut [i128]) -> bool
where
    T: ArrowPrimitiveType<Native: Into<i128>>,
{
    let mut wrapped = false;
    for (value, group) in values.values().iter().zip(groups) {
        let sum = &mut sums[*group];
        let (next, over) = sum.overflowing_add((*value).into());
        (*sum, wrapped) = (next, wrapped | over);
    }
    wrapped
}

/// Adds values to their groups' sums until one would overflow. Returns how many it added.
fn add_while_narrow(values: &[i64], groups: &[usize], sums: &mut [i64]) -> usize {
    for (added, (value, group)) in values.iter().zip(groups).enumerate() {
        let Some(sum) = sums[*group].checked_add(*value) else { return added };
        sums[*group] = sum;
    }
    values.len()
}

/// Whether every group from `known` on occurs in `groups`, in order of first appearance. Some may
/// be missing, because rows that a FILTER drops create groups too.
fn has_new_groups(groups: &[usize], known: usize, total: usize) -> bool {
    let mut next = known;
    for group in groups {
        if next == total {
            break;
        }
        next += usize::from(*group == next);
    }
    next == total
}

/// Accumulates one sum, also over a sliding window.
#[derive(Debug)]
struct SumAccumulator {
    sum: i128,
    count: i64,
    to: DataType,
}

impl SumAccumulator {
    fn new(to: DataType) -> Self {
        Self { sum: 0, count: 0, to }
    }

    fn add(&mut self, values: &ArrayRef, sign: i64) -> DfResult<()> {
        let (mut sum, mut wrapped) = (0_i128, false);
        each_of(values, |_, value| {
            let (next, over) = sum.overflowing_add(value);
            (sum, wrapped) = (next, wrapped | over);
        })?;
        self.count += sign * (values.len() - values.null_count()) as i64;
        let total = if sign > 0 { self.sum.checked_add(sum) } else { self.sum.checked_sub(sum) };
        self.sum = total.filter(|_| !wrapped).ok_or_else(|| too_large(&self.to))?;
        Ok(())
    }
}

impl Accumulator for SumAccumulator {
    fn update_batch(&mut self, values: &[ArrayRef]) -> DfResult<()> {
        self.add(&numbers(&values[0])?, 1)
    }

    fn retract_batch(&mut self, values: &[ArrayRef]) -> DfResult<()> {
        self.add(&numbers(&values[0])?, -1)
    }

    fn supports_retract_batch(&self) -> bool {
        true
    }

    fn evaluate(&mut self) -> DfResult<ScalarValue> {
        if self.count == 0 { ScalarValue::try_from(&self.to) } else { narrow_sum(self.sum, &self.to) }
    }

    fn state(&mut self) -> DfResult<Vec<ScalarValue>> {
        let state = state_type(&self.to);
        Ok(vec![if self.count == 0 { ScalarValue::try_from(&state)? } else { narrow_sum(self.sum, &state)? }])
    }

    fn merge_batch(&mut self, states: &[ArrayRef]) -> DfResult<()> {
        self.add(&states[0], 1)
    }

    fn size(&self) -> usize {
        size_of_val(self)
    }
}

/// Sums the distinct values that DataFusion's accumulator collects.
#[derive(Debug)]
struct DistinctSumAccumulator {
    values: Box<dyn Accumulator>,
    to: DataType,
}

impl Accumulator for DistinctSumAccumulator {
    fn update_batch(&mut self, values: &[ArrayRef]) -> DfResult<()> {
        self.values.update_batch(values)
    }

    fn evaluate(&mut self) -> DfResult<ScalarValue> {
        let mut total = SumAccumulator::new(self.to.clone());
        for state in self.values.state()? {
            if let ScalarValue::List(list) = state {
                total.add(list.values(), 1)?;
            }
        }
        total.evaluate()
    }

    fn state(&mut self) -> DfResult<Vec<ScalarValue>> {
        self.values.state()
    }

    fn merge_batch(&mut self, states: &[ArrayRef]) -> DfResult<()> {
        self.values.merge_batch(states)
    }

    fn size(&self) -> usize {
        self.values.size()
    }
}

/// Accumulates one sum per group.
#[derive(Debug)]
struct SumGroupsAccumulator {
    sums: Vec<i128>,
    /// Holds the sums instead while all fit into 64 bits. Twice as many then stay in the processor's caches.
    narrow: Option<Vec<i64>>,
    /// Marks the groups that have a value; `None` while all of them do.
    seen: Option<Vec<bool>>,
    to: DataType,
}

impl SumGroupsAccumulator {
    fn new(to: DataType) -> Self {
        Self { sums: Vec::new(), narrow: Some(Vec::new()), seen: None, to }
    }

    fn add(&mut self, values: &ArrayRef, groups: &[usize], only: Option<&BooleanArray>, total: usize) -> DfResult<()> {
        let known = self.narrow.as_ref().map_or(self.sums.len(), Vec::len);
        let may_miss = values.null_count() > 0 || only.is_some() || !has_new_groups(groups, known, total);
        if let (Some(narrow), Some(wholes), false) =
            (&mut self.narrow, values.as_primitive_opt::<Int64Type>(), may_miss)
        {
            narrow.resize(total, 0);
            let added = add_while_narrow(wholes.values(), groups, narrow);
            if added == values.len() {
                return Ok(());
            }
            self.widen();
            return self.add(&values.slice(added, values.len() - added), &groups[added..], None, total);
        }
        self.widen();
        if self.seen.is_none() && may_miss {
            self.seen = Some(vec![true; self.sums.len()]);
        }
        self.sums.resize(total, 0);
        let sums = &mut self.sums;
        let mut wrapped = false;
        match &mut self.seen {
            None => {
                wrapped = match values.data_type() {
                    DataType::Int64 => add_all(values.as_primitive::<Int64Type>(), groups, sums),
                    DataType::UInt64 => add_all(values.as_primitive::<UInt64Type>(), groups, sums),
                    _ => add_all(values.as_primitive::<Decimal128Type>(), groups, sums),
                }
            }
            Some(seen) => {
                seen.resize(total, false);
                each_of(values, |at, value| {
                    if only.is_none_or(|only| only.is_valid(at) && only.value(at)) {
                        let sum = &mut sums[groups[at]];
                        let (next, over) = sum.overflowing_add(value);
                        (*sum, wrapped) = (next, wrapped | over);
                        seen[groups[at]] = true;
                    }
                })?;
            }
        }
        if wrapped { Err(too_large(&self.to)) } else { Ok(()) }
    }

    fn widen(&mut self) {
        if let Some(narrow) = self.narrow.take() {
            self.sums = narrow.into_iter().map(i128::from).collect();
        }
    }

    fn take(&mut self, emit_to: EmitTo) -> (Vec<i128>, Option<arrow::buffer::NullBuffer>) {
        self.widen();
        let sums = emit_to.take_needed(&mut self.sums);
        let seen = self.seen.as_mut().map(|seen| emit_to.take_needed(seen).into());
        (sums, seen)
    }
}

impl GroupsAccumulator for SumGroupsAccumulator {
    fn update_batch(
        &mut self,
        values: &[ArrayRef],
        groups: &[usize],
        only: Option<&BooleanArray>,
        total: usize,
    ) -> DfResult<()> {
        self.add(&numbers(&values[0])?, groups, only, total)
    }

    fn evaluate(&mut self, emit_to: EmitTo) -> DfResult<ArrayRef> {
        let (sums, nulls) = self.take(emit_to);
        // An empty group has the sum 0, which fits every type.
        let too_large = || too_large(&self.to);
        Ok(match &self.to {
            DataType::Int64 => {
                let sums: Option<Vec<i64>> = sums.into_iter().map(|sum| i64::try_from(sum).ok()).collect();
                Arc::new(PrimitiveArray::<Int64Type>::new(sums.ok_or_else(too_large)?.into(), nulls))
            }
            DataType::UInt64 => {
                let sums: Option<Vec<u64>> = sums.into_iter().map(|sum| u64::try_from(sum).ok()).collect();
                Arc::new(PrimitiveArray::<UInt64Type>::new(sums.ok_or_else(too_large)?.into(), nulls))
            }
            DataType::Decimal128(precision, scale) => {
                if !sums.iter().all(|sum| fits(*sum, *precision, *scale)) {
                    return Err(too_large());
                }
                Arc::new(Decimal128Array::new(sums.into(), nulls).with_data_type(self.to.clone()))
            }
            other => return exec_err!("sum does not give values of type {other}"),
        })
    }

    fn state(&mut self, emit_to: EmitTo) -> DfResult<Vec<ArrayRef>> {
        let (sums, nulls) = self.take(emit_to);
        Ok(vec![Arc::new(Decimal128Array::new(sums.into(), nulls).with_data_type(state_type(&self.to)))])
    }

    fn merge_batch(&mut self, states: &[ArrayRef], groups: &[usize], total: usize) -> DfResult<()> {
        self.add(&states[0], groups, None, total)
    }

    fn convert_to_state(&self, values: &[ArrayRef], only: Option<&BooleanArray>) -> DfResult<Vec<ArrayRef>> {
        let rows = values[0].len();
        let mut alone = Self::new(self.to.clone());
        let groups: Vec<usize> = (0..rows).collect();
        alone.add(&numbers(&values[0])?, &groups, only, rows)?;
        alone.state(EmitTo::All)
    }

    fn size(&self) -> usize {
        let narrow = self.narrow.as_ref().map_or(0, Vec::capacity) * size_of::<i64>();
        narrow + self.sums.capacity() * size_of::<i128>() + self.seen.as_ref().map_or(0, Vec::capacity)
    }
}

#[cfg(test)]
mod tests {
    use arrow::array::Int64Array;

    use super::*;

    #[test]
    fn sums_of_groups_may_leave_64_bits_and_come_back() {
        type Batch<'a> = (&'a [Option<i64>], &'a [usize], usize);
        let of = |batches: &[Batch]| {
            let mut sums = SumGroupsAccumulator::new(DataType::Int64);
            for (values, groups, total) in batches {
                sums.update_batch(&[Arc::new(Int64Array::from(values.to_vec()))], groups, None, *total)?;
            }
            sums.evaluate(EmitTo::All).map(|sums| sums.as_primitive::<Int64Type>().iter().collect::<Vec<_>>())
        };
        let (most, one) = (Some(i64::MAX), Some(1));
        let beyond = (&[one, most, most, one, one][..], &[0, 1, 1, 0, 2][..], 3);
        assert_eq!(of(&[beyond, (&[Some(-i64::MAX)], &[1], 3)]).unwrap(), [Some(2), most, one]);
        assert!(of(&[beyond]).is_err());
        assert_eq!(of(&[(&[one], &[0], 1), (&[None, one], &[1, 0], 2)]).unwrap(), [Some(2), None]);
    }
}
