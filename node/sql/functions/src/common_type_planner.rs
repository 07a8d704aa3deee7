//! Plans the expressions whose operands need a [common type](crate::common_type), and those that compute with a string
//! literal.
//!
//! ```text
//! before:  coalesce(n, '0') <common type> '',  at + '1 day'
//! after:   coalesce(n, 0),                     at + CAST('1 day' AS INTERVAL)
//! ```
//!
//! It happens while the expression is planned, so every node above it sees the final type.

use arrow::datatypes::DataType;
use datafusion::common::{DFSchema, Result as DfResult};
use datafusion::logical_expr::expr::ScalarFunction;
use datafusion::logical_expr::planner::{ExprPlanner, PlannerResult, RawBinaryExpr};
use datafusion::logical_expr::{Expr, ExprSchemable, cast, lit};
use datafusion::sql::sqlparser::ast::BinaryOperator;
use shoal_arrow::function_names::{CHOOSING_FUNCTIONS, COMMON_TYPE};

use crate::coalesce::coalesce;
use crate::common_type::{TypedValue, number_of, unify, unify_with_exact_literals};
use crate::decimal_literals::with_decimal_literals;
use crate::intervals::{INTERVAL, is_span};

#[derive(Debug)]
pub(crate) struct CommonTypePlanner;

impl ExprPlanner for CommonTypePlanner {
    fn plan_binary_op(&self, mut expr: RawBinaryExpr, schema: &DFSchema) -> DfResult<PlannerResult<RawBinaryExpr>> {
        use BinaryOperator::{Custom, Divide, DuckIntegerDivide, Minus, Modulo, Multiply, Plus};
        match &expr.op {
            Custom(name) if name == COMMON_TYPE => {
                // A call by another name, such as `ifnull`, has that name as its alias.
                let mut merge = expr.left;
                let call = if let Expr::Alias(alias) = &mut merge { alias.expr.as_mut() } else { &mut merge };
                *call = with_decimal_literals(std::mem::take(call), &expr.right, schema);
                unify_operands(call, schema);
                return Ok(PlannerResult::Planned(merge));
            }
            op @ (Plus | Minus | Multiply | Divide | DuckIntegerDivide | Modulo) => {
                type_operand(&mut expr.left, &expr.right, *op == Plus, schema);
                type_operand(&mut expr.right, &expr.left, *op == Plus, schema);
            }
            _ => {}
        }
        Ok(PlannerResult::Original(expr))
    }
}

/// A string literal is a number in arithmetic with a number, and an interval where it is added to a time.
fn type_operand(operand: &mut Expr, other: &Expr, is_sum: bool, schema: &DFSchema) {
    let Some(text) = operand.as_literal().and_then(|value| value.try_as_str()?) else { return };
    let to = match other.get_type(schema) {
        Ok(of) if of.is_numeric() => number_of(text, &of).map(|number| number.data_type()),
        Ok(of) if is_sum && (matches!(of, DataType::Timestamp(..)) || is_span(&of)) => Some(INTERVAL),
        _ => None,
    };
    if let Some(to) = to {
        *operand = cast(lit(text.trim()), to);
    }
}

fn unify_operands(merge: &mut Expr, schema: &DFSchema) {
    match merge {
        Expr::Case(case) => {
            let results = case.when_then_expr.iter_mut().map(|(_, result)| result.as_mut());
            unify(&mut typed(results.chain(case.else_expr.as_deref_mut()), schema));
        }
        Expr::ScalarFunction(call) => unify_arguments(call, schema),
        _ => {}
    }
}

fn unify_arguments(ScalarFunction { func, args }: &mut ScalarFunction, schema: &DFSchema) {
    match (func.name(), &mut args[..]) {
        (name, values) if CHOOSING_FUNCTIONS.contains(&name) => {
            let mut values = typed(values, schema);
            unify(&mut values);
            // For some pairs of integers, `nvl` would choose a float. Beside a column of text it chooses text.
            if name == "nvl" && !values.iter().any(|value| value.of.is_string()) {
                *func = coalesce();
            }
        }
        ("nvl2", [_, values @ ..]) => unify_with_exact_literals(&mut typed(values, schema)),
        ("array_prepend", [item, list])
        | (
            "array_append" | "array_has" | "array_position" | "array_positions" | "array_remove" | "array_remove_all",
            [list, item, ..],
        ) => unify_with_items(list, item, schema),
        (_, values) => unify_with_exact_literals(&mut typed(values, schema)),
    }
}

fn unify_with_items(list: &mut Expr, value: &mut Expr, schema: &DFSchema) {
    let Ok(DataType::List(item) | DataType::LargeList(item) | DataType::FixedSizeList(item, _)) = list.get_type(schema)
    else {
        return;
    };
    let mut items = Expr::default();
    let mut values = typed([value], schema);
    values.push(TypedValue { expr: &mut items, of: item.data_type().clone() });
    unify_with_exact_literals(&mut values);
    if let Some(items) = values.pop().filter(|items| items.of != *item.data_type()) {
        *list = cast(std::mem::take(list), DataType::new_list(items.of, true));
    }
}

/// An operand without a type counts as NULL. Its error is reported later.
fn typed<'a>(exprs: impl IntoIterator<Item = &'a mut Expr>, schema: &DFSchema) -> Vec<TypedValue<'a>> {
    exprs.into_iter().map(|expr| TypedValue { of: expr.get_type(schema).unwrap_or(DataType::Null), expr }).collect()
}
