//! Spark's operators.

mod arithmetic;
mod bitwise;
mod comparison;
mod decimals;
mod kernels;
mod logic;

pub(crate) use comparison::{check_is_ordered, comparable};

use datafusion::common::{DataFusionError, Result};
use shoal_spark_plan::SparkType;

use crate::function::Family;
use crate::{Call, error};

pub(crate) const FAMILIES: &[Family] = &[arithmetic::FAMILY, bitwise::FAMILY, comparison::FAMILY, logic::FAMILY];

/// Checks that a call has two operands, and names it `(left symbol right)`.
fn name_infix(call: &mut Call<'_>, symbol: &str) -> Result<()> {
    call.expect(2..=2)?;
    call.shown = Some(format!("({} {symbol} {})", call.arguments[0].name, call.arguments[1].name));
    Ok(())
}

/// Returns the error for two operands without a common type.
fn different_operands(call: &Call<'_>) -> DataFusionError {
    let types: Vec<_> = call.arguments.iter().map(|operand| format!("\"{}\"", operand.data_type.sql())).collect();
    let (name, types) = (call.column_name(), types.join(" and "));
    let what = format!("Cannot resolve \"{name}\": the left and right operands have incompatible types ({types}).");
    error("DATATYPE_MISMATCH.BINARY_OP_DIFF_TYPES", what)
}

/// Returns the error for operands of a type that the operator does not take.
fn wrong_operands(call: &Call<'_>, wanted: &str, given: &SparkType) -> DataFusionError {
    let (name, given) = (call.column_name(), given.sql());
    let what =
        format!("Cannot resolve \"{name}\": the operator requires the input type \"{wanted}\", not \"{given}\".");
    error("DATATYPE_MISMATCH.BINARY_OP_WRONG_TYPE", what)
}
