//! `AND`, `OR` and `NOT`.

use datafusion::common::Result;
use datafusion::logical_expr::{Expr, Operator, binary_expr};
use shoal_spark_plan::SparkType;

use super::operands::{different_operands, name_infix, wrong_operands};
use crate::function::{FunctionFamily, SparkFunction};
use crate::{FunctionCall, common_type};

pub(super) const FAMILY: FunctionFamily = FunctionFamily {
    functions: &[
        SparkFunction::scalar(&["and"], |call| connect(call, "AND", Operator::And)),
        SparkFunction::scalar(&["or"], |call| connect(call, "OR", Operator::Or)),
        SparkFunction::scalar(&["not", "!"], not),
    ],
    kernels: &[],
};

fn connect(call: &mut FunctionCall<'_>, symbol: &str, operator: Operator) -> Result<Expr> {
    name_infix(call, symbol)?;
    match common_type(&call.arguments[0].data_type, &call.arguments[1].data_type, call.context) {
        Some(SparkType::Boolean | SparkType::Null) => {}
        Some(other) => return Err(wrong_operands(call, "BOOLEAN", &other)),
        None => return Err(different_operands(call)),
    }
    let [left, right] = call.arguments_as([SparkType::Boolean, SparkType::Boolean])?;
    Ok(binary_expr(left, operator, right))
}

fn not(call: &mut FunctionCall<'_>) -> Result<Expr> {
    call.expect(1..=1)?;
    call.shown = Some(format!("(NOT {})", call.arguments[0].name));
    Ok(Expr::Not(Box::new(call.argument(0, &SparkType::Boolean)?)))
}
