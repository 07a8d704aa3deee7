//! What the functions of dates and times do alike with their arguments and results.

use arrow::array::ArrayRef;
use arrow::datatypes::{DataType, Date32Type, Int64Type, IntervalYearMonthType};
use datafusion::common::{DataFusionError, Result};
use datafusion::logical_expr::{Expr, lit};
use shoal_spark_plan::SparkType;

use super::SparkTimeZone;
use crate::{FunctionCall, KernelArguments, error};

/// An argument as a timestamp, with the zone whose clocks show it.
pub(super) struct ZonedArgument {
    pub expr: Expr,
    pub zone: Expr,
    pub data_type: SparkType,
}

impl ZonedArgument {
    /// A timestamp without zone stays one, and is shown in UTC. Anything else is cast to a timestamp.
    pub(super) fn of(call: &FunctionCall<'_>, index: usize) -> Result<Self> {
        let data_type = match call.arguments.get(index).map(|given| &given.data_type) {
            Some(SparkType::TimestampNtz) => SparkType::TimestampNtz,
            _ => SparkType::Timestamp,
        };
        Ok(Self { expr: call.argument(index, &data_type)?, zone: zone_of(call, &data_type), data_type })
    }
}

/// Returns the zone in which a kernel reads values of a type.
pub(super) fn zone_of(call: &FunctionCall<'_>, data_type: &SparkType) -> Expr {
    if *data_type == SparkType::TimestampNtz { lit("UTC") } else { call.time_zone() }
}

/// Returns whether the function is one that gives NULL where its namesake fails, for a kernel.
pub(super) fn is_try(call: &FunctionCall<'_>) -> Expr {
    lit(call.name.starts_with("try_"))
}

/// Returns an argument that must have one of some types already, or be NULL.
pub(super) fn exactly(call: &FunctionCall<'_>, index: usize, allowed: &[SparkType], to: &SparkType) -> Result<Expr> {
    match call.arguments.get(index).map(|given| &given.data_type) {
        Some(given) if *given != SparkType::Null && !allowed.contains(given) => {
            Err(call.mismatch(index, &format!("\"{}\"", to.sql())))
        }
        _ => call.argument(index, to),
    }
}

pub(super) fn zone_at(arguments: &KernelArguments<'_>, index: usize) -> Result<SparkTimeZone> {
    SparkTimeZone::named(arguments.constant_text(index)?)
}

pub(super) fn flag_at(arguments: &KernelArguments<'_>, index: usize) -> bool {
    arguments.constant(index) == Some(&true.into())
}

/// Computes dates, timestamps or intervals from what they store.
pub(super) fn temporal_by_row(
    arguments: &KernelArguments<'_>,
    is_try: bool,
    mut compute: impl FnMut(usize) -> Result<Option<i64>>,
) -> Result<ArrayRef> {
    fn or_null<T>(result: Result<Option<T>>, is_try: bool) -> Result<Option<T>> {
        if is_try { Ok(result.unwrap_or(None)) } else { result }
    }
    let mut narrow = |row, overflow: fn() -> DataFusionError| {
        or_null(compute(row).and_then(|n| n.map(|n| i32::try_from(n).map_err(|_| overflow())).transpose()), is_try)
    };
    match arguments.returns {
        DataType::Date32 => arguments.number_by_row::<Date32Type>(|row| narrow(row, overflow)),
        DataType::Interval(_) => arguments.number_by_row::<IntervalYearMonthType>(|row| narrow(row, interval_overflow)),
        _ => arguments.number_by_row::<Int64Type>(|row| or_null(compute(row), is_try)),
    }
}

/// Turns the `None` of an overflow into an error.
pub(super) fn in_range(result: Option<i64>) -> Result<Option<i64>> {
    result.map(Some).ok_or_else(overflow)
}

pub(super) fn overflow() -> DataFusionError {
    error("DATETIME_OVERFLOW", "Datetime operation overflow: the result is beyond the range of its type.")
}

pub(super) fn interval_overflow() -> DataFusionError {
    error("INTERVAL_ARITHMETIC_OVERFLOW.WITHOUT_SUGGESTION", "Integer overflow while operating with intervals.")
}
