//! Marks the arithmetic that is computed in other types than an answer shows: that of ranks, and PostgreSQL's quotients.
//!
//! ```text
//! before:  place - 1,                  sqrt(a / b <postgres Exact> NULL)
//! after:   (place - 1) <signed> NULL,  sqrt(a / b <postgres Exact> NULL) <postgres Inexact> NULL
//! ```
//!
//! Like those of `decimal_literals`, the marks are operators whose planners see the types.

mod bare_calls;

use std::collections::HashSet;
use std::ops::ControlFlow;

use datafusion::sql::parser::Statement;
use datafusion::sql::sqlparser::ast::{
    self, BinaryOperator, Expr, Query, Select, SelectItem, TableAlias, TableFactor, UnaryOperator, VisitorMut,
};
use shoal_arrow::function_names::{CHOOSING_FUNCTIONS, FULL_QUOTIENT, SIGNED, SIGNED_CHOICE};
use shoal_types::Error;

use self::bare_calls::{BareCalls, is_constant};
use crate::binder::normalize_name;
use crate::common_types::{mark, marked_operand};
use crate::postgres::TypedRewrite;
use crate::table_statement::{cast, text};
use crate::walk::{any_expression, rewrite_expressions, walk_uncancelled};
use crate::{RowAction, tree};

/// The functions that give a BIGINT UNSIGNED.
const COUNTING: [&str; 12] = [
    "row_number",
    "rank",
    "dense_rank",
    "ntile",
    "approx_distinct",
    "cardinality",
    "array_length",
    "array_ndims",
    "array_position",
    "list_length",
    "list_position",
    "json_array_length",
];

const RANKS: [&str; 3] = ["row_number", "rank", "dense_rank"];
const ESTIMATES: [&str; 1] = ["approx_distinct"];

/// Beside those that choose, these functions keep a quotient exact.
const EXACT: [&str; 18] = [
    "abs",
    "any_value",
    "avg",
    "ceil",
    "count",
    "first_value",
    "floor",
    "grouping",
    "lag",
    "last_value",
    "lead",
    "max",
    "min",
    "nth_value",
    "round",
    "sum",
    "trunc",
    RowAction::ASSIGN,
];

/// Whether a statement whose names are bound has such arithmetic.
pub fn has_exact_arithmetic(statement: &mut Statement) -> bool {
    let Statement::Statement(statement) = statement else { return false };
    let counts = CountNames::of(statement);
    any_expression(statement, |part| is_exact_mark(part) || counts.are_computed_with(part))
}

/// If `has_rank_fractions`, a bare rank over a variable and a division by `approx_distinct` keep their fractions.
pub fn mark_exact_arithmetic(statement: &mut Statement, has_rank_fractions: bool) {
    let Statement::Statement(statement) = statement else { return };
    let [ranks, estimates] = [&RANKS[..], &ESTIMATES].map(|functions| BareCalls::of(statement, functions));
    let is_fraction = |part: &Expr| match part {
        Expr::BinaryOp { left, op: BinaryOperator::Divide, right } => {
            has_rank_fractions && (ranks.has(left) && !is_constant(right) || estimates.has(right))
        }
        _ => false,
    };
    let (counts, has_quotients) = (CountNames::of(statement), any_expression(statement, is_exact_mark));
    let is_exact = |name: String| EXACT.contains(&name.as_str()) || CHOOSING_FUNCTIONS.contains(&name.as_str());
    rewrite_expressions(statement, |part| {
        if marked_operand(part, &[FULL_QUOTIENT]).is_some()
            && let Expr::BinaryOp { left: quotient, .. } = part
        {
            sign_dividend(quotient, &ranks);
        }
        if counts.are_computed_with(part) && !is_fraction(part) {
            if let Expr::UnaryOp { expr: count, .. } = part {
                *part = tree::binary(tree::number(0), BinaryOperator::Minus, tree::take(count));
            }
            *part = tree::binary(tree::take(part), BinaryOperator::Custom(SIGNED.into()), text(None));
        } else if has_quotients && matches!(part, Expr::Function(call) if !is_exact(tree::function_name(call))) {
            TypedRewrite::Inexact.mark(part);
        }
    });
}

/// Makes integers of the ranks that are divided by a constant. `nullif(rank, 9)` and its like are DECIMALs.
fn sign_dividend(quotient: &mut Expr, ranks: &BareCalls) {
    use BinaryOperator::{Custom, Divide, Minus, Multiply, Plus};
    let mut operands = match quotient {
        Expr::BinaryOp { left, op: Custom(_), .. } => return sign_dividend(left, ranks),
        Expr::BinaryOp { left, op: Divide, right } if is_constant(right) => vec![left.as_mut()],
        _ => return,
    };
    while let Some(operand) = operands.pop() {
        if ranks.has(operand) {
            mark(operand, SIGNED_CHOICE);
            continue;
        }
        match operand {
            Expr::Nested(inner) | Expr::BinaryOp { left: inner, op: Custom(_), .. } => operands.push(inner),
            Expr::BinaryOp { left, op: Plus | Minus | Multiply, right } => {
                operands.extend([left.as_mut(), right.as_mut()]);
            }
            _ => {}
        }
    }
}

/// Casts all ranks and lengths to BIGINT, for a query in which a function or a subscript refuses them as they are.
/// Returns whether the statement has any.
pub fn make_counts_signed(statement: &mut Statement) -> bool {
    let Statement::Statement(statement) = statement else { return false };
    let mut has_counts = false;
    rewrite_expressions(statement, |part| {
        if is_counting(part) {
            (*part, has_counts) = (cast(tree::take(part), ast::DataType::BigInt(None)), true);
        }
    });
    has_counts
}

/// Takes away the marks that PostgreSQL's dialect has made.
pub fn unmark_exact_arithmetic(statement: &mut Statement) {
    let Statement::Statement(statement) = statement else { return };
    rewrite_expressions(statement, |part| {
        if is_exact_mark(part)
            && let Expr::BinaryOp { left, .. } = part
        {
            *part = tree::take(left);
        }
    });
}

fn is_exact_mark(expr: &Expr) -> bool {
    matches!(expr, Expr::BinaryOp { op, .. } if TypedRewrite::of_operator(op) == Some(TypedRewrite::Exact))
}

/// The names of the columns that may hold a rank or a length; `None` in a statement that has none of those.
struct CountNames(Option<HashSet<String>>);

impl CountNames {
    fn of(statement: &mut ast::Statement) -> Self {
        if !any_expression(statement, is_counting) {
            return Self(None);
        }
        let mut names = Self(Some(HashSet::new()));
        // This visitor has no errors.
        let _ = walk_uncancelled(statement, &mut names);
        names
    }

    fn add_columns(&mut self, alias: &TableAlias, query: &Query) {
        if !alias.columns.is_empty() && any_expression(query, |part| self.is_count(part)) {
            let names = alias.columns.iter().map(|column| normalize_name(&column.name).to_lowercase());
            self.0.get_or_insert_default().extend(names);
        }
    }

    fn is_count(&self, expr: &Expr) -> bool {
        let name = match expr {
            Expr::Identifier(name) => Some(name),
            Expr::CompoundIdentifier(parts) => parts.last(),
            _ => return is_counting(expr),
        };
        name.zip(self.0.as_ref()).is_some_and(|(name, names)| names.contains(&normalize_name(name).to_lowercase()))
    }

    fn are_computed_with(&self, expr: &Expr) -> bool {
        use BinaryOperator::{Divide, DuckIntegerDivide, Minus, Modulo, Multiply, Plus};
        match expr {
            _ if self.0.is_none() => false,
            Expr::BinaryOp { op: Plus | Minus | Multiply | Divide | DuckIntegerDivide | Modulo, .. } => {
                any_expression(expr, |part| self.is_count(part))
            }
            Expr::UnaryOp { op: UnaryOperator::Minus, expr } => self.is_count(tree::without_parentheses(expr)),
            _ => false,
        }
    }
}

impl VisitorMut for CountNames {
    type Break = Error;

    fn post_visit_query(&mut self, query: &mut Query) -> ControlFlow<Error> {
        query.with.iter().flat_map(|with| &with.cte_tables).for_each(|cte| self.add_columns(&cte.alias, &cte.query));
        ControlFlow::Continue(())
    }

    fn post_visit_table_factor(&mut self, factor: &mut TableFactor) -> ControlFlow<Error> {
        if let TableFactor::Derived { subquery, alias: Some(alias), .. } = factor {
            self.add_columns(alias, subquery);
        }
        ControlFlow::Continue(())
    }

    fn post_visit_select(&mut self, select: &mut Select) -> ControlFlow<Error> {
        for item in &select.projection {
            if let SelectItem::ExprWithAlias { expr, alias } = item
                && any_expression(expr, |part| self.is_count(part))
            {
                self.0.get_or_insert_default().insert(normalize_name(alias).to_lowercase());
            }
        }
        ControlFlow::Continue(())
    }
}

fn is_counting(expr: &Expr) -> bool {
    matches!(expr, Expr::Function(call) if COUNTING.contains(&tree::function_name(call).as_str()))
}
