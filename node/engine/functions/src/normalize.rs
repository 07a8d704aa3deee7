//! Gives values that are equal in SQL the same bits, in the order of SQL.
//!
//! Arrow compares, sorts and hashes bits. So -0.0 sorts before 0.0, a NaN with its sign set (as x86
//! makes of `inf - inf`) before all numbers, and an interval of 25 hours before one of a day.

use std::sync::Arc;

use arrow::array::{
    Array, ArrayData, ArrayRef, ArrowPrimitiveType, AsArray, IntervalMonthDayNanoArray, PrimitiveArray, make_array,
};
use arrow::datatypes::{DataType, Field, FieldRef, Float32Type, Float64Type, IntervalMonthDayNanoType};
use datafusion::common::float_semantics::has_float_leaf;
use datafusion::common::{Result as DfResult, internal_err};
use datafusion::logical_expr::{
    ColumnarValue, ReturnFieldArgs, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility,
};

use crate::intervals::{INTERVAL, in_days, length_ns};
use crate::kernel::over_arrays;

/// Normalizes intervals, and floats at any depth. It copies floats only if one of them changes.
pub fn normalize() -> Arc<ScalarUDF> {
    Arc::new(ScalarUDF::from(Normalize { keeps_zeros: false, signature: Signature::any(1, Volatility::Immutable) }))
}

/// Normalizes NaN only, which changes nothing that a query can show.
pub fn normalize_nan() -> Arc<ScalarUDF> {
    Arc::new(ScalarUDF::from(Normalize { keeps_zeros: true, signature: Signature::any(1, Volatility::Immutable) }))
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct Normalize {
    keeps_zeros: bool,
    signature: Signature,
}

impl ScalarUDFImpl for Normalize {
    fn name(&self) -> &'static str {
        if self.keeps_zeros { "comparable_nan" } else { "comparable" }
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, types: &[DataType]) -> DfResult<DataType> {
        Ok(types.first().cloned().unwrap_or(DataType::Null))
    }

    fn return_field_from_args(&self, args: ReturnFieldArgs) -> DfResult<FieldRef> {
        let [of] = args.arg_fields else { return internal_err!("{} takes one argument", self.name()) };
        Ok(Arc::new(Field::clone(of).with_name(self.name())))
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> DfResult<ColumnarValue> {
        // Adding 0.0 turns -0.0 into 0.0. Adding -0.0 changes nothing.
        over_arrays(&args.args, |arrays| normalize_array(&arrays[0], if self.keeps_zeros { -0.0 } else { 0.0 }))
    }
}

/// Does to an array what the function `comparable` does in a plan.
pub fn comparable_values(values: &ArrayRef) -> DfResult<ArrayRef> {
    normalize_array(values, 0.0)
}

fn normalize_array(values: &ArrayRef, zero: f32) -> DfResult<ArrayRef> {
    Ok(match values.data_type() {
        DataType::Float32 => {
            let normal = |value: f32| if value.is_nan() { f32::NAN } else { value + zero };
            replace::<Float32Type>(values, normal, |value| value.to_bits().into())
        }
        DataType::Float64 => {
            let normal = |value: f64| if value.is_nan() { f64::NAN } else { value + f64::from(zero) };
            replace::<Float64Type>(values, normal, f64::to_bits)
        }
        of if *of == INTERVAL => {
            let intervals = values.as_primitive::<IntervalMonthDayNanoType>();
            let normal: IntervalMonthDayNanoArray = intervals.try_unary(|span| in_days(length_ns(span)))?;
            Arc::new(normal)
        }
        of if of.is_nested() => {
            let data = values.to_data();
            let normal = |child: &ArrayData| match has_float_leaf(child.data_type()) {
                true => Ok(normalize_array(&make_array(child.clone()), zero)?.to_data()),
                false => Ok(child.clone()),
            };
            let children = data.child_data().iter().map(normal).collect::<DfResult<_>>()?;
            make_array(data.into_builder().child_data(children).build()?)
        }
        _ => Arc::clone(values),
    })
}

fn replace<T: ArrowPrimitiveType>(
    values: &ArrayRef,
    normal: impl Fn(T::Native) -> T::Native,
    bits: impl Fn(T::Native) -> u64,
) -> ArrayRef {
    let floats = values.as_primitive::<T>();
    // Without an early exit, the loop is vectorized.
    if floats.values().iter().fold(0, |changed, value| changed | (bits(*value) ^ bits(normal(*value)))) == 0 {
        return Arc::clone(values);
    }
    let replaced: PrimitiveArray<T> = floats.unary(normal);
    Arc::new(replaced)
}
