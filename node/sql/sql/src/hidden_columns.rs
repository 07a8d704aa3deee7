//! Finds what a query asks of the hidden columns of a log: `_at` and `_append`.

use std::ops::ControlFlow;

use datafusion::sql::parser::Statement;
use datafusion::sql::sqlparser::ast::{self, BinaryOperator, Expr, SetExpr, TableFactor, TableWithJoins};

use crate::binder::normalize_name;
use crate::desugar::number_literal;
use crate::tree::without_parentheses;
use crate::walk::{any_expression, visit_expressions};

/// The column with the time of a row's append.
pub const AT_COLUMN: &str = "_at";

/// The column with the number of a row's append.
pub const APPEND_COLUMN: &str = "_append";

/// A field with this key in its metadata can be named, but is no part of `*`.
pub const HIDDEN_KEY: &str = "shoal.hidden";

/// What a query asks of the hidden columns.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct HiddenColumns {
    pub names_at: bool,
    pub names_append: bool,
    /// The query needs no rows of appends up to this one.
    pub after: u64,
    /// It needs no rows of appends behind this one.
    pub up_to: Option<u64>,
}

impl HiddenColumns {
    pub fn of(statement: &Statement) -> Self {
        let mut found = Self::default();
        let Statement::Statement(statement) = statement else { return found };
        let _ = visit_expressions(statement, |expr| {
            found.names_at |= is_column(expr, AT_COLUMN);
            found.names_append |= is_column(expr, APPEND_COLUMN);
            ControlFlow::<()>::Continue(())
        });
        if found.names_append
            && let Some(condition) = only_condition(statement)
        {
            found.narrow(condition);
        }
        found
    }

    /// Takes the bounds of `_append` from the terms of a conjunction.
    fn narrow(&mut self, condition: &Expr) {
        let Expr::BinaryOp { left, op, right } = without_parentheses(condition) else { return };
        if *op == BinaryOperator::And {
            self.narrow(left);
            return self.narrow(right);
        }
        let number = number_literal(without_parentheses(right)).and_then(|digits| digits.parse::<u64>().ok());
        let Some(number) = number.filter(|_| is_column(left, APPEND_COLUMN)) else { return };
        let (after, up_to) = match op {
            BinaryOperator::Gt => (number, None),
            BinaryOperator::GtEq => (number.saturating_sub(1), None),
            BinaryOperator::Eq => (number.saturating_sub(1), Some(number)),
            BinaryOperator::Lt | BinaryOperator::LtEq => (0, Some(number)),
            _ => return,
        };
        (self.after, self.up_to) = (self.after.max(after), self.up_to.into_iter().chain(up_to).min());
    }
}

fn is_column(expr: &Expr, name: &str) -> bool {
    let last = match expr {
        Expr::Identifier(only) => Some(only),
        Expr::CompoundIdentifier(parts) => parts.last(),
        _ => None,
    };
    last.is_some_and(|last| last.value.starts_with('_') && normalize_name(last) == name)
}

/// Returns the WHERE of a statement that reads one table once.
fn only_condition(statement: &ast::Statement) -> Option<&Expr> {
    let ast::Statement::Query(query) = statement else { return None };
    let SetExpr::Select(select) = query.body.as_ref() else { return None };
    let [TableWithJoins { relation: TableFactor::Table { alias, .. }, joins }] = &select.from[..] else { return None };
    let is_subquery = |expr: &Expr| match expr {
        Expr::Function(call) => matches!(call.args, ast::FunctionArguments::Subquery(_)),
        other => matches!(other, Expr::Subquery(_) | Expr::Exists { .. } | Expr::InSubquery { .. }),
    };
    let is_plain = query.with.is_none()
        && query.pipe_operators.is_empty()
        && joins.is_empty()
        && alias.as_ref().is_none_or(|alias| alias.columns.is_empty())
        && !any_expression(statement, is_subquery);
    select.selection.as_ref().filter(|_| is_plain)
}
