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
use datafusion::sql::sqlparser::ast::{BinaryOperator, Expr, UnaryOperator, VisitorMut};
use shoal_arrow::function_names::{CHOOSING_FUNCTIONS, WITH_LITERALS};
use shoal_types::{Error, Result};

use crate::desugar::with_point;
use crate::tree;
use crate::walk::walk;

/// Marks a statement whose names are bound.
pub fn mark_decimal_literals(statement: &mut Statement) -> Result<()> {
    let Statement::Statement(statement) = statement else { return Ok(()) };
    walk(statement, &mut LiteralMarker(Vec::new()))
}

/// For each expression that the walk is in, whether it is an operation, and the literals among its operands so far.
struct LiteralMarker(Vec<Option<Vec<String>>>);

impl VisitorMut for LiteralMarker {
    type Break = Error;

    fn pre_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<Error> {
        self.0.push(is_operation(expr).then(Vec::new));
        ControlFlow::Continue(())
    }

    fn post_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<Error> {
        let below = self.0.pop().flatten().unwrap_or_default();
        match self.0.last_mut() {
            Some(Some(literals)) if matches!(expr, Expr::Value(_)) => literals.extend(with_point(expr)),
            Some(Some(literals)) => literals.extend(below),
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
