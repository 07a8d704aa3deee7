//! Names the column of an operator, and reports operands that it does not take.

use datafusion::common::{DataFusionError, Result};
use shoal_spark_plan::SparkType;

use crate::{FunctionCall, error};

/// Checks that a call has two operands, and names it `(left symbol right)`.
pub(super) fn name_infix(call: &mut FunctionCall<'_>, symbol: &str) -> Result<()> {
    call.expect(2..=2)?;
    call.shown = Some(format!("({} {symbol} {})", call.arguments[0].name, call.arguments[1].name));
    Ok(())
}

/// Returns the error for two operands without a common type.
pub(super) fn different_operands(call: &FunctionCall<'_>) -> DataFusionError {
    let types: Vec<_> = call.arguments.iter().map(|operand| format!("\"{}\"", operand.data_type.sql())).collect();
    let (name, types) = (call.column_name(), types.join(" and "));
    let what = format!("Cannot resolve \"{name}\": the left and right operands have incompatible types ({types}).");
    error("DATATYPE_MISMATCH.BINARY_OP_DIFF_TYPES", what)
}

/// Returns the error for operands of a type that the operator does not take.
pub(super) fn wrong_operands(call: &FunctionCall<'_>, wanted: &str, given: &SparkType) -> DataFusionError {
    let (name, given) = (call.column_name(), given.sql());
    let what =
        format!("Cannot resolve \"{name}\": the operator requires the input type \"{wanted}\", not \"{given}\".");
    error("DATATYPE_MISMATCH.BINARY_OP_WRONG_TYPE", what)
}
