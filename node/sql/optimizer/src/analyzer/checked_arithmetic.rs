//! Makes integer arithmetic fail on overflow in plans that run in one task.
//!
//! ```text
//! before:  Window: max(a + 1) FILTER (WHERE k > 0)
//! after:   Window: max(checked_add(a, 1)) FILTER (WHERE k > 0)
//! ```
//!
//! Stages get checked arithmetic when they are decoded. A single-task plan is
//! never encoded, and DataFusion cannot map the expressions of a physical plan.
//! So this rule rewrites the optimized logical plan, where it reaches all of them.

use std::sync::Arc;

use arrow::compute::kernels::numeric::{add, mul, sub};
use arrow::datatypes::{DataType, Field, FieldRef};
use datafusion::common::tree_node::Transformed;
use datafusion::common::{DFSchema, Result as DfResult, internal_err};
use datafusion::logical_expr::{
    BinaryExpr, ColumnarValue, Expr, ExprSchemable, LogicalPlan, Operator, ReturnFieldArgs, ScalarFunctionArgs,
    ScalarUDF, ScalarUDFImpl, Signature, Volatility, binary_expr,
};
use datafusion::physical_expr_common::datum::apply;

use super::overflow::can_wrap;
use super::rewrite_expressions::rewrite_expressions;

/// Replaces `+`, `-` and `*` of integers by functions that fail on overflow.
pub fn check_arithmetic(plan: LogicalPlan) -> DfResult<LogicalPlan> {
    rewrite_expressions(plan, |expr, inputs| {
        Ok(match expr {
            Expr::BinaryExpr(BinaryExpr { left, op, right })
                if can_wrap(&op) && is_integer(&left, inputs) && is_integer(&right, inputs) =>
            {
                let function = CheckedArithmetic { op, signature: Signature::any(2, Volatility::Immutable) };
                Transformed::yes(ScalarUDF::from(function).call(vec![*left, *right]))
            }
            other => Transformed::no(other),
        })
    })
}

fn is_integer(expr: &Expr, inputs: &DFSchema) -> bool {
    expr.get_type(inputs).is_ok_and(|data_type| data_type.is_integer())
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct CheckedArithmetic {
    op: Operator,
    signature: Signature,
}

impl ScalarUDFImpl for CheckedArithmetic {
    fn name(&self) -> &'static str {
        match self.op {
            Operator::Plus => "checked_add",
            Operator::Minus => "checked_sub",
            _ => "checked_mul",
        }
    }

    /// A column keeps the name that the operator gave it.
    fn schema_name(&self, args: &[Expr]) -> DfResult<String> {
        let [left, right] = args else { return internal_err!("{} takes two arguments", self.name()) };
        Ok(binary_expr(left.clone(), self.op, right.clone()).schema_name().to_string())
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, types: &[DataType]) -> DfResult<DataType> {
        Ok(types.first().cloned().unwrap_or(DataType::Null))
    }

    fn return_field_from_args(&self, args: ReturnFieldArgs) -> DfResult<FieldRef> {
        let [left, right] = args.arg_fields else { return internal_err!("{} takes two arguments", self.name()) };
        Ok(Arc::new(Field::new(self.name(), left.data_type().clone(), left.is_nullable() || right.is_nullable())))
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> DfResult<ColumnarValue> {
        let [left, right] = &args.args[..] else { return internal_err!("{} takes two arguments", self.name()) };
        match self.op {
            Operator::Plus => apply(left, right, add),
            Operator::Minus => apply(left, right, sub),
            _ => apply(left, right, mul),
        }
    }
}
