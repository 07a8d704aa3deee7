//! Implements `min` and `max` of floats and intervals in the order of SQL.
//!
//! NaN is greater than every number, and intervals go by their length. DataFusion's grouped versions
//! keep whichever of a number and NaN comes last (apache/datafusion#24432), and Parquet statistics
//! ignore NaN. This module maps the values to integers of the right order and passes those to
//! DataFusion's accumulators. Other types use DataFusion's implementation unchanged.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, BooleanArray, PrimitiveArray};
use arrow::datatypes::{
    ArrowPrimitiveType, DataType, Decimal256Type, Field, FieldRef, Float16Type, Float32Type, Float64Type, Int16Type,
    Int32Type, Int64Type, IntervalMonthDayNano, IntervalMonthDayNanoType, i256,
};
use datafusion::common::{Result as DfResult, ScalarValue};
use datafusion::functions_aggregate::min_max::{max_udaf, min_udaf};
use datafusion::logical_expr::function::{AccumulatorArgs, StateFieldsArgs};
use datafusion::logical_expr::utils::AggregateOrderSensitivity;
use datafusion::logical_expr::{
    Accumulator, AggregateUDF, AggregateUDFImpl, EmitTo, GroupsAccumulator, ReversedUDAF, SetMonotonicity, Signature,
    StatisticsArgs,
};

use crate::intervals::{INTERVAL, length_ns};

pub fn min() -> Arc<AggregateUDF> {
    Arc::new(AggregateUDF::from(MinMax { plain: min_udaf() }))
}

pub fn max() -> Arc<AggregateUDF> {
    Arc::new(AggregateUDF::from(MinMax { plain: max_udaf() }))
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct MinMax {
    plain: Arc<AggregateUDF>,
}

type Half = <Float16Type as ArrowPrimitiveType>::Native;

/// Returns the integer type in which floats or intervals of this type are compared.
fn comparable(data_type: &DataType) -> Option<DataType> {
    match data_type {
        DataType::Float16 => Some(DataType::Int16),
        DataType::Float32 => Some(DataType::Int32),
        DataType::Float64 => Some(DataType::Int64),
        of if *of == INTERVAL => Some(Decimal256Type::DATA_TYPE),
        _ => None,
    }
}

/// Creates one of DataFusion's accumulators, over integers if the values are compared as such.
fn over_numbers(
    args: AccumulatorArgs,
    create: impl FnOnce(AccumulatorArgs) -> DfResult<Box<dyn Accumulator>>,
) -> DfResult<Box<dyn Accumulator>> {
    let Some(numbers) = comparable(args.return_type()) else { return create(args) };
    let return_field = Arc::new(Field::new(args.return_field.name(), numbers, true));
    Ok(Box::new(MappedAccumulator { numbers: create(AccumulatorArgs { return_field, ..args })? }))
}

impl AggregateUDFImpl for MinMax {
    fn name(&self) -> &str {
        self.plain.name()
    }

    fn signature(&self) -> &Signature {
        self.plain.signature()
    }

    fn return_type(&self, types: &[DataType]) -> DfResult<DataType> {
        self.plain.return_type(types)
    }

    fn accumulator(&self, args: AccumulatorArgs) -> DfResult<Box<dyn Accumulator>> {
        over_numbers(args, |args| self.plain.accumulator(args))
    }

    fn state_fields(&self, args: StateFieldsArgs) -> DfResult<Vec<FieldRef>> {
        self.plain.state_fields(args)
    }

    fn groups_accumulator_supported(&self, args: AccumulatorArgs) -> bool {
        self.plain.groups_accumulator_supported(args)
    }

    fn create_groups_accumulator(&self, args: AccumulatorArgs) -> DfResult<Box<dyn GroupsAccumulator>> {
        let Some(numbers) = comparable(args.return_type()) else { return self.plain.create_groups_accumulator(args) };
        let return_field = Arc::new(Field::new(args.return_field.name(), numbers, true));
        let numbers = self.plain.create_groups_accumulator(AccumulatorArgs { return_field, ..args })?;
        Ok(Box::new(MappedGroupsAccumulator { numbers }))
    }

    fn create_sliding_accumulator(&self, args: AccumulatorArgs) -> DfResult<Box<dyn Accumulator>> {
        over_numbers(args, |args| self.plain.create_sliding_accumulator(args))
    }

    fn order_sensitivity(&self) -> AggregateOrderSensitivity {
        self.plain.order_sensitivity()
    }

    fn reverse_expr(&self) -> ReversedUDAF {
        ReversedUDAF::Identical
    }

    fn coerce_types(&self, types: &[DataType]) -> DfResult<Vec<DataType>> {
        self.plain.coerce_types(types)
    }

    fn is_descending(&self) -> Option<bool> {
        self.plain.is_descending()
    }

    fn value_from_stats(&self, args: &StatisticsArgs) -> Option<ScalarValue> {
        match comparable(args.return_type) {
            Some(_) => None,
            None => self.plain.value_from_stats(args),
        }
    }

    /// A running extreme may begin with NULLs, but DataFusion would take it for sorted with NULLs last.
    fn set_monotonicity(&self, _: &DataType) -> SetMonotonicity {
        SetMonotonicity::NotMonotonic
    }
}

/// An accumulator that stores values as integers of the same order.
#[derive(Debug)]
struct MappedAccumulator {
    numbers: Box<dyn Accumulator>,
}

impl Accumulator for MappedAccumulator {
    fn update_batch(&mut self, values: &[ArrayRef]) -> DfResult<()> {
        self.numbers.update_batch(&to_numbers(values))
    }

    /// Only the count of the values that leave a frame matters, so they need no mapping.
    fn retract_batch(&mut self, values: &[ArrayRef]) -> DfResult<()> {
        self.numbers.retract_batch(values)
    }

    fn supports_retract_batch(&self) -> bool {
        self.numbers.supports_retract_batch()
    }

    fn evaluate(&mut self) -> DfResult<ScalarValue> {
        ScalarValue::try_from_array(&to_values(&self.numbers.evaluate()?.to_array()?), 0)
    }

    fn state(&mut self) -> DfResult<Vec<ScalarValue>> {
        Ok(vec![self.evaluate()?])
    }

    fn merge_batch(&mut self, states: &[ArrayRef]) -> DfResult<()> {
        self.update_batch(states)
    }

    fn size(&self) -> usize {
        self.numbers.size()
    }
}

/// A grouped accumulator that stores values as integers of the same order.
struct MappedGroupsAccumulator {
    numbers: Box<dyn GroupsAccumulator>,
}

impl GroupsAccumulator for MappedGroupsAccumulator {
    fn update_batch(
        &mut self,
        values: &[ArrayRef],
        groups: &[usize],
        only: Option<&BooleanArray>,
        total: usize,
    ) -> DfResult<()> {
        self.numbers.update_batch(&to_numbers(values), groups, only, total)
    }

    fn evaluate(&mut self, emit_to: EmitTo) -> DfResult<ArrayRef> {
        Ok(to_values(&self.numbers.evaluate(emit_to)?))
    }

    fn state(&mut self, emit_to: EmitTo) -> DfResult<Vec<ArrayRef>> {
        Ok(self.numbers.state(emit_to)?.iter().map(to_values).collect())
    }

    fn merge_batch(&mut self, states: &[ArrayRef], groups: &[usize], total: usize) -> DfResult<()> {
        self.numbers.merge_batch(&to_numbers(states), groups, total)
    }

    fn convert_to_state(&self, values: &[ArrayRef], only: Option<&BooleanArray>) -> DfResult<Vec<ArrayRef>> {
        Ok(self.numbers.convert_to_state(&to_numbers(values), only)?.iter().map(to_values).collect())
    }

    fn size(&self) -> usize {
        self.numbers.size()
    }
}

fn to_numbers(values: &[ArrayRef]) -> Vec<ArrayRef> {
    let to_number = |values: &ArrayRef| -> ArrayRef {
        match values.data_type() {
            DataType::Float16 => {
                let key =
                    |value: Half| flip_negative16(if value.is_nan() { Half::NAN } else { value }.to_bits() as i16);
                Arc::new(values.as_primitive::<Float16Type>().unary::<_, Int16Type>(key))
            }
            DataType::Float32 => {
                let key = |value: f32| flip_negative32(if value.is_nan() { f32::NAN } else { value }.to_bits() as i32);
                Arc::new(values.as_primitive::<Float32Type>().unary::<_, Int32Type>(key))
            }
            DataType::Float64 => {
                let key = |value: f64| flip_negative64(if value.is_nan() { f64::NAN } else { value }.to_bits() as i64);
                Arc::new(values.as_primitive::<Float64Type>().unary::<_, Int64Type>(key))
            }
            of if *of == INTERVAL => {
                Arc::new(values.as_primitive::<IntervalMonthDayNanoType>().unary::<_, Decimal256Type>(pack_interval))
            }
            _ => Arc::clone(values),
        }
    };
    values.iter().map(to_number).collect()
}

fn to_values(numbers: &ArrayRef) -> ArrayRef {
    match numbers.data_type() {
        DataType::Int16 => {
            let floats: PrimitiveArray<Float16Type> =
                numbers.as_primitive::<Int16Type>().unary(|key| Half::from_bits(flip_negative16(key) as u16));
            Arc::new(floats)
        }
        DataType::Int32 => {
            let floats: PrimitiveArray<Float32Type> =
                numbers.as_primitive::<Int32Type>().unary(|key| f32::from_bits(flip_negative32(key) as u32));
            Arc::new(floats)
        }
        DataType::Int64 => {
            let floats: PrimitiveArray<Float64Type> =
                numbers.as_primitive::<Int64Type>().unary(|key| f64::from_bits(flip_negative64(key) as u64));
            Arc::new(floats)
        }
        DataType::Decimal256(..) => {
            Arc::new(numbers.as_primitive::<Decimal256Type>().unary::<_, IntervalMonthDayNanoType>(unpack_interval))
        }
        _ => Arc::clone(numbers),
    }
}

/// Puts the length of an interval into the high half of a number, and its months and days into the low half.
fn pack_interval(interval: IntervalMonthDayNano) -> i256 {
    i256::from_parts((u128::from(interval.months as u32) << 32) | u128::from(interval.days as u32), length_ns(interval))
}

fn unpack_interval(number: i256) -> IntervalMonthDayNano {
    let (low, length) = number.to_parts();
    let whole = IntervalMonthDayNano::new((low >> 32) as i32, low as i32, 0);
    IntervalMonthDayNano { nanoseconds: length.wrapping_sub(length_ns(whole)) as i64, ..whole }
}

/// Inverts the magnitude bits of a negative float, so that floats sort as integers. The function is
/// its own inverse.
fn flip_negative16(bits: i16) -> i16 {
    bits ^ (((bits >> 15) as u16) >> 1) as i16
}

fn flip_negative32(bits: i32) -> i32 {
    bits ^ (((bits >> 31) as u32) >> 1) as i32
}

pub(crate) fn flip_negative64(bits: i64) -> i64 {
    bits ^ (((bits >> 63) as u64) >> 1) as i64
}

#[cfg(test)]
mod tests {
    use arrow::array::{Float32Array, Float64Array};

    use super::*;

    #[test]
    fn floats_sort_as_their_numbers_and_come_back() {
        let sorted = [f64::NEG_INFINITY, -1.5, -0.0, 0.0, f64::MIN_POSITIVE, 2.0, f64::INFINITY, f64::NAN];
        let floats: ArrayRef = Arc::new(Float64Array::from(sorted.to_vec()));
        let numbers = to_numbers(&[Arc::clone(&floats)]).remove(0);
        assert!(numbers.as_primitive::<Int64Type>().values().is_sorted());
        assert_eq!(to_values(&numbers).to_data(), floats.to_data());

        let floats: ArrayRef = Arc::new(Float32Array::from(vec![-f32::NAN, 1.0, f32::MAX]));
        let numbers = to_numbers(&[floats]).remove(0);
        let numbers = numbers.as_primitive::<Int32Type>().values();
        assert!(numbers[0] > numbers[2] && numbers[2] > numbers[1], "NaN is greatest whatever its sign");
    }
}
