//! Marks the expressions that need their types to get PostgreSQL's value or error.
//!
//! ```text
//! before:  a / b,                          x::numeric
//! after:   (a / b) <strict Checked> NULL,  x::numeric <strict Lossless> NULL
//! ```
//!
//! These marks stand around those of [`TypedRewrite`](super::TypedRewrite). Some change the type of a result, so a
//! materialized view of release 0.6.0 or earlier is planned without them.

use datafusion::sql::parser::Statement;
use datafusion::sql::sqlparser::ast::{AccessExpr, BinaryOperator, CastKind, DataType, Expr, Subscript, Value};

use super::{ColumnType, PgType};
use crate::desugar::number_literal;
use crate::table_statement::text;
use crate::tree;
use crate::walk::rewrite_expressions;

/// The functions that have another value, or none, for some floats.
const CHECKED_FUNCTIONS: [&str; 14] =
    ["acos", "acosh", "asin", "atanh", "cos", "exp", "ln", "log", "log10", "pow", "power", "round", "sin", "tan"];

/// A rewrite that the engine plans once the type of an expression is known.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StrictRewrite {
    /// Arithmetic, a call or a cast that may be of floats, or a subscript that may be negative.
    Checked,
    /// A cast to `numeric` without a precision, which must keep all digits.
    Lossless,
    /// Such a cast within an expression that is rounded anyway.
    BeforeRounding,
    /// A text that must be JSON.
    Json,
    /// The same, which is also normalized.
    Jsonb,
    /// A value that is known to be an `integer`.
    Integer,
    /// The argument of `avg`, where an integer counts as a `numeric`.
    Averaged,
    /// The result of `extract`, which is a `numeric` also if it has a fraction.
    Extracted,
    /// A literal such as `1e3`, which is a `numeric`.
    Exponent,
}

impl StrictRewrite {
    pub fn of_operator(operator: &BinaryOperator) -> Option<Self> {
        use StrictRewrite::*;
        let is_strict = matches!(operator, BinaryOperator::Custom(name) if name.starts_with("<strict"));
        let all = [Checked, Lossless, BeforeRounding, Json, Jsonb, Integer, Averaged, Extracted, Exponent];
        all.into_iter().find(|it| is_strict && it.operator() == *operator)
    }

    fn operator(self) -> BinaryOperator {
        BinaryOperator::Custom(format!("<strict {self:?}>"))
    }

    pub(super) fn mark(self, expr: &mut Expr) {
        *expr = tree::binary(tree::take(expr), self.operator(), text(None));
    }

    /// Chooses the mark for an expression that is not rewritten yet. `is_rounded` says that one around it [`rounds`].
    pub(super) fn of(expr: &Expr, is_rounded: bool) -> Option<Self> {
        use BinaryOperator::{BitwiseXor, Divide, Minus, Multiply, PGExp, Plus};
        let is_checked = match expr {
            Expr::BinaryOp { op, .. } => matches!(op, Plus | Minus | Multiply | Divide | PGExp | BitwiseXor),
            Expr::Function(call) => CHECKED_FUNCTIONS.contains(&tree::function_name(call).as_str()),
            Expr::CompoundFieldAccess { access_chain, .. } => access_chain.iter().any(may_be_negative),
            Expr::Extract { .. } => return Some(Self::Extracted),
            _ => match cast_target(expr) {
                Some((PgType::NUMERIC, false)) if is_rounded => return Some(Self::BeforeRounding),
                Some((PgType::NUMERIC, false)) => return Some(Self::Lossless),
                Some((PgType::JSON, _)) => return Some(Self::Json),
                target => matches!(target, Some((PgType::INT2 | PgType::INT4 | PgType::INT8, _))),
            },
        };
        is_checked.then_some(Self::Checked)
    }
}

/// Takes away all marks of [`StrictRewrite`].
pub fn unmark_strict(statement: &mut Statement) {
    let Statement::Statement(statement) = statement else { return };
    rewrite_expressions(statement, |part| {
        if let Expr::BinaryOp { left, op, .. } = part
            && StrictRewrite::of_operator(op).is_some()
        {
            *part = tree::take(left);
        }
    });
}

/// Whether an expression drops the last decimal places of what it computes.
pub(super) fn rounds(expr: &Expr) -> bool {
    match expr {
        Expr::Function(call) => ["round", "trunc", "to_char"].contains(&tree::function_name(call).as_str()),
        _ => {
            matches!(cast_target(expr), Some((PgType::NUMERIC, true) | (PgType::INT2 | PgType::INT4 | PgType::INT8, _)))
        }
    }
}

/// Returns the type of a cast that can fail, and whether that has a modifier.
fn cast_target(expr: &Expr) -> Option<(PgType, bool)> {
    let Expr::Cast { kind: CastKind::Cast | CastKind::DoubleColon, expr: value, data_type, .. } = expr else {
        return None;
    };
    let is_unknown = matches!(tree::without_parentheses(value),
        Expr::Value(it) if matches!(it.value, Value::Null | Value::Placeholder(_)));
    if is_unknown || matches!(data_type, DataType::Array(_)) {
        return None;
    }
    let name = data_type.to_string();
    Some((ColumnType::named(&name)?.base, name.contains('(')))
}

fn may_be_negative(access: &AccessExpr) -> bool {
    let is_open = |position: &Expr| number_literal(position).is_none_or(|number| number.starts_with('-'));
    match access {
        AccessExpr::Subscript(Subscript::Index { index }) => is_open(index),
        AccessExpr::Subscript(Subscript::Slice { lower_bound, upper_bound, .. }) => {
            lower_bound.iter().chain(upper_bound).any(is_open)
        }
        AccessExpr::Dot(_) => false,
    }
}
