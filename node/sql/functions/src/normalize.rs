//! Gives values that are equal in SQL the same bits, in the order of SQL.
//!
//! Arrow compares, sorts and hashes bits. So -0.0 sorts before 0.0, a NaN with its sign set (as x86
//! makes of `inf - inf`) before all numbers, and an interval of 25 hours before one of a day.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, IntervalMonthDayNanoArray};
use arrow::datatypes::{DataType, Field, FieldRef, IntervalMonthDayNanoType};
use datafusion::common::{Result as DfResult, internal_err};
use datafusion::logical_expr::{
    ColumnarValue, ReturnFieldArgs, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility,
};
use shoal_arrow::floats::{normalize_nans, normalize_nans_and_zeros};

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
        over_arrays(&args.args, |arrays| match self.keeps_zeros {
            true => Ok(normalize_nans(&arrays[0])?),
            false => comparable_values(&arrays[0]),
        })
    }
}

/// Does to an array what the function `comparable` does in a plan.
pub fn comparable_values(values: &ArrayRef) -> DfResult<ArrayRef> {
    if *values.data_type() != INTERVAL {
        return Ok(normalize_nans_and_zeros(values)?);
    }
    let intervals = values.as_primitive::<IntervalMonthDayNanoType>();
    let normal: IntervalMonthDayNanoArray = intervals.try_unary(|span| in_days(length_ns(span)))?;
    Ok(Arc::new(normal))
}
