//! Converts values to timestamps, and timestamps between microseconds and nanoseconds.

use std::sync::Arc;

use arrow::array::{ArrayRef, Int64Array};
use arrow::compute::cast as cast_array;
use arrow::datatypes::{DataType, Field, FieldRef, TimeUnit};
use datafusion::common::{Result as DfResult, ScalarValue, internal_err, plan_err};
use datafusion::functions::math::round;
use datafusion::logical_expr::simplify::{ExprSimplifyResult, SimplifyContext};
use datafusion::logical_expr::{
    ColumnarValue, Expr, ReturnFieldArgs, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility, cast,
    lit, try_cast,
};
use shoal_arrow::error::external;
use shoal_types::Error;

use crate::UTC;
use crate::clock::ticks_of;
use crate::kernel::{ScalarDefinition, argument_type, value_type};

pub const TIMESTAMP_CAST: &str = "timestamp_cast";

/// `CAST(x AS TIMESTAMP)`, called with `x`, whether it is a `TRY_CAST`, and whether the type has a zone.
///
/// The result has microseconds, unless `x` has nanoseconds. A number counts seconds since 1970.
pub(crate) fn timestamp_cast() -> Arc<ScalarUDF> {
    Arc::new(ScalarUDF::from(TimestampCast { signature: Signature::any(3, Volatility::Immutable) }))
}

/// Returns the casts that a call of [`timestamp_cast`] stands for. `from` is the type of its value.
pub fn expand_timestamp_cast(args: Vec<Expr>, from: &DataType) -> DfResult<Expr> {
    let Ok([value, is_try, has_zone]) = <[Expr; 3]>::try_from(args) else {
        return plan_err!("{TIMESTAMP_CAST} takes three arguments");
    };
    let convert: fn(Expr, DataType) -> Expr = if is_true(is_try.as_literal()) { try_cast } else { cast };
    let value = if from.is_integer() {
        cast(convert(value, DataType::Int64), DataType::Timestamp(TimeUnit::Second, None))
    } else if from.is_numeric() {
        convert(round().call(vec![cast(value, DataType::Float64) * lit(1e6)]), DataType::Int64)
    } else {
        value
    };
    Ok(convert(value, target_type(from, is_true(has_zone.as_literal()))))
}

/// Converts microseconds to nanoseconds for a comparison. A time out of range becomes the first or
/// the last value, which compares the same.
pub fn clamped_nanoseconds() -> Arc<ScalarUDF> {
    let takes = |types: &[DataType]| in_unit(types, TimeUnit::Microsecond);
    let gives = |args: &ReturnFieldArgs| with_unit(&argument_type(args, 0), TimeUnit::Nanosecond);
    let compute = |args: &[ArrayRef], to: &DataType| {
        let clamped: Int64Array = ticks_of(&args[0])?.unary(|ticks| ticks.saturating_mul(1_000));
        Ok(cast_array(&clamped, to)?)
    };
    ScalarDefinition { name: "clamped_nanoseconds", takes, gives, compute }.into_function()
}

/// Converts nanoseconds to microseconds, and fails if that would lose digits.
pub fn exact_microseconds() -> Arc<ScalarUDF> {
    let takes = |types: &[DataType]| in_unit(types, TimeUnit::Nanosecond);
    let gives = |args: &ReturnFieldArgs| with_unit(&argument_type(args, 0), TimeUnit::Microsecond);
    let compute = |args: &[ArrayRef], to: &DataType| {
        if ticks_of(&args[0])?.iter().flatten().any(|ticks| ticks % 1_000 != 0) {
            return Err(external(Error::invalid(
                "no type holds both a time with nanoseconds and one before 1678 or after 2261",
                "cast(… AS TIMESTAMP(6)) drops the nanoseconds",
            )));
        }
        Ok(cast_array(&args[0], to)?)
    };
    ScalarDefinition { name: "exact_microseconds", takes, gives, compute }.into_function()
}

/// Returns the timestamp type that has this unit, and the zone of `of` if it has one.
pub fn with_unit(of: &DataType, unit: TimeUnit) -> DataType {
    match of {
        DataType::Timestamp(_, zone) => DataType::Timestamp(unit, zone.clone()),
        _ => DataType::Timestamp(unit, None),
    }
}

fn in_unit(types: &[DataType], unit: TimeUnit) -> DfResult<Vec<DataType>> {
    match types {
        [of] => Ok(vec![with_unit(of, unit)]),
        _ => plan_err!("a change of unit takes one timestamp"),
    }
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct TimestampCast {
    signature: Signature,
}

fn target_type(from: &DataType, has_zone: bool) -> DataType {
    let has_nanoseconds = matches!(value_type(from), DataType::Timestamp(TimeUnit::Nanosecond, _));
    let unit = if has_nanoseconds { TimeUnit::Nanosecond } else { TimeUnit::Microsecond };
    DataType::Timestamp(unit, has_zone.then(|| UTC.into()))
}

fn is_true(flag: Option<&ScalarValue>) -> bool {
    matches!(flag, Some(ScalarValue::Boolean(Some(true))))
}

impl ScalarUDFImpl for TimestampCast {
    fn name(&self) -> &'static str {
        TIMESTAMP_CAST
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, _: &[DataType]) -> DfResult<DataType> {
        internal_err!("the type of a cast follows from its arguments")
    }

    fn return_field_from_args(&self, args: ReturnFieldArgs) -> DfResult<FieldRef> {
        let has_zone = is_true(args.scalar_arguments.get(2).copied().flatten());
        Ok(Arc::new(Field::new(self.name(), target_type(&argument_type(&args, 0), has_zone), true)))
    }

    /// The arguments of a table function are simplified before the plan is analyzed.
    fn simplify(&self, args: Vec<Expr>, info: &SimplifyContext) -> DfResult<ExprSimplifyResult> {
        let from = args.first().map_or(Ok(DataType::Null), |value| info.get_data_type(value))?;
        Ok(ExprSimplifyResult::Simplified(expand_timestamp_cast(args, &from)?))
    }

    fn invoke_with_args(&self, _: ScalarFunctionArgs) -> DfResult<ColumnarValue> {
        internal_err!("{} should have become a cast", self.name())
    }
}
