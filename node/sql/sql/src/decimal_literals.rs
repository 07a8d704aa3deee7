//! Marks the expressions in which a literal such as `1.19` may meet a DECIMAL, with the digits as they are written.
//!
//! ```text
//! before:  round(price * (1 + 0.190), 2)
//! after:   round((price * (1 + 0.190)) <with literals> '0.190', 2)
//! ```
//!
//! Only DataFusion's planner knows the types, and it shows them to the planners of binary operators alone. So the mark
//! is an operator, which `shoal-functions` plans as its left operand, with decimals where they belong.

use std::ops::ControlFlow;

use datafusion::sql::parser::Statement;
use datafusion::sql::sqlparser::ast::{BinaryOperator, Expr, Query, Select, UnaryOperator, VisitorMut};
use shoal_arrow::function_names::{CHOOSING_FUNCTIONS, COMMON_TYPE, FULL_QUOTIENT, WHOLE_QUOTIENT, WITH_LITERALS};
use shoal_types::{Error, Result};

use crate::binder::{IsAggregate, group_keys, is_aggregate_call};
use crate::common_types::marked_operand;
use crate::desugar::with_point;
use crate::tree;
use crate::walk::{any_expression, walk};

/// Marks a statement whose names are bound.
pub fn mark_decimal_literals(statement: &mut Statement, is_aggregate: IsAggregate<'_>) -> Result<()> {
    let Statement::Statement(statement) = statement else { return Ok(()) };
    walk(statement, &mut LiteralMarker { is_aggregate, open: Vec::new(), keys: Vec::new() })
}

struct LiteralMarker<'a> {
    is_aggregate: IsAggregate<'a>,
    /// The expressions that the walk is in.
    open: Vec<OpenExpression>,
    /// For each query that the walk is in, the operations by which it groups.
    keys: Vec<Vec<Expr>>,
}

#[derive(Default)]
struct OpenExpression {
    /// For an operation, the literals among its operands so far.
    literals: Option<Vec<String>>,
    /// A group key has one type wherever it is repeated, so its literals meet nothing outside it.
    is_key: bool,
    is_in_aggregate: bool,
}

impl VisitorMut for LiteralMarker<'_> {
    type Break = Error;

    fn pre_visit_query(&mut self, _: &mut Query) -> ControlFlow<Error> {
        self.keys.push(Vec::new());
        self.open.push(OpenExpression::default());
        ControlFlow::Continue(())
    }

    fn pre_visit_select(&mut self, select: &mut Select) -> ControlFlow<Error> {
        if let Some(keys) = self.keys.last_mut() {
            *keys = group_keys(select, self.is_aggregate).unwrap_or_default();
            keys.retain(|key| is_operation(key) && any_expression(key, |part| with_point(part).is_some()));
        }
        ControlFlow::Continue(())
    }

    fn post_visit_query(&mut self, _: &mut Query) -> ControlFlow<Error> {
        self.keys.pop();
        self.open.pop();
        ControlFlow::Continue(())
    }

    fn pre_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<Error> {
        let is_in_aggregate = self.open.last().is_some_and(|parent| parent.is_in_aggregate);
        let is_key = |key: &Expr| tree::without_parentheses(key) == expr;
        self.open.push(OpenExpression {
            literals: is_operation(expr).then(Vec::new),
            is_key: !is_in_aggregate && self.keys.last().is_some_and(|keys| keys.iter().any(is_key)),
            is_in_aggregate: is_in_aggregate || is_aggregate_call(expr, self.is_aggregate),
        });
        ControlFlow::Continue(())
    }

    fn post_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<Error> {
        let OpenExpression { literals, is_key, .. } = self.open.pop().unwrap_or_default();
        let below = literals.unwrap_or_default();
        // The literals of a choice must be exact before it gets its type, also within a larger operation.
        if let Expr::BinaryOp { op: BinaryOperator::Custom(name), right, .. } = expr
            && name == COMMON_TYPE
        {
            **right = tree::text(below.join(" "));
        }
        match self.open.last_mut().and_then(|parent| parent.literals.as_mut()).filter(|_| !is_key) {
            Some(literals) if matches!(expr, Expr::Value(_)) => literals.extend(with_point(expr)),
            Some(literals) => literals.extend(below),
            // Some functions want a literal, with or without a sign.
            _ if below.is_empty() || with_point(tree::without_parentheses(expr)).is_some() => {}
            _ => {
                let mark = BinaryOperator::Custom(WITH_LITERALS.into());
                *expr = tree::binary(tree::take(expr), mark, tree::text(below.join(" ")));
            }
        }
        ControlFlow::Continue(())
    }
}

/// Whether an expression computes with its operands, compares them, or chooses one.
fn is_operation(expr: &Expr) -> bool {
    use BinaryOperator::{Divide, Eq, Gt, GtEq, Lt, LtEq, Minus, Modulo, Multiply, NotEq, Plus};
    if let Some(operand) = marked_operand(expr, &[COMMON_TYPE, FULL_QUOTIENT, WHOLE_QUOTIENT]) {
        return is_operation(operand);
    }
    match expr {
        Expr::BinaryOp { op, .. } => {
            matches!(op, Plus | Minus | Multiply | Divide | Modulo | Eq | NotEq | Lt | LtEq | Gt | GtEq)
        }
        Expr::UnaryOp { op, .. } => matches!(op, UnaryOperator::Plus | UnaryOperator::Minus),
        Expr::Function(call) => CHOOSING_FUNCTIONS.contains(&tree::function_name(call).as_str()),
        Expr::Nested(_) | Expr::Case { .. } | Expr::Between { .. } | Expr::InList { .. } => true,
        _ => matches!(expr, Expr::IsDistinctFrom(..) | Expr::IsNotDistinctFrom(..)),
    }
}
