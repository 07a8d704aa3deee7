//! Marks the places where values of different types may meet, and where DataFusion would choose another type than
//! PostgreSQL and DuckDB do.
//!
//! ```text
//! before:  coalesce(n, '0'),                     a / b,                       VALUES (day), ('2026-01-31')
//! after:   coalesce(n, '0') <common type> NULL,  (a / b) <full quotient> NULL,  SELECT * FROM (VALUES …)
//! ```
//!
//! Like those of `decimal_literals`, the marks are operators whose planners see the types. A plan without them has the
//! types of release 0.6.0, which the state of its materialized views needs.

use std::ops::ControlFlow;

use datafusion::sql::parser::Statement;
use datafusion::sql::sqlparser::ast::{
    BinaryOperator, DataType, Expr, Interval, Query, SetExpr, Value, Values, VisitorMut,
};
use shoal_arrow::function_names::{CHOOSING_FUNCTIONS, COMMON_TYPE, FULL_QUOTIENT, SET_OPERATION, WHOLE_QUOTIENT};
use shoal_types::{Error, Result};

use crate::desugar::number_literal;
use crate::postgres::{PgType, TypedRewrite, respelled_time};
use crate::tree;
use crate::walk::walk;

/// Beside those that choose, these functions need one type for several arguments, or for an argument and a list's items.
/// Each of those that begin with `array_` is also called `list_…`.
const MERGING_FUNCTIONS: [&str; 21] = [
    "nvl2",
    "make_array",
    "make_list",
    "array_append",
    "array_cat",
    "array_concat",
    "array_contains",
    "array_except",
    "array_has",
    "array_has_all",
    "array_has_any",
    "array_indexof",
    "array_intersect",
    "array_position",
    "array_positions",
    "array_prepend",
    "array_push_back",
    "array_push_front",
    "array_remove",
    "array_remove_all",
    "array_union",
];

/// Marks a statement whose names are bound, before [`mark_decimal_literals`](crate::mark_decimal_literals).
///
/// Returns whether it has a set operation or `VALUES` whose rows may differ in their types. PostgreSQL's dialect has
/// its own rules for quotients.
pub fn mark_common_types(statement: &mut Statement, is_postgres: bool) -> Result<bool> {
    let Statement::Statement(statement) = statement else { return Ok(false) };
    let mut marker = CommonTypeMarker { is_postgres, merges_rows: false };
    walk(statement, &mut marker)?;
    Ok(marker.merges_rows)
}

/// Returns the operand of an operator that is one of `marks`.
pub(crate) fn marked_operand<'a>(expr: &'a Expr, marks: &[&str]) -> Option<&'a Expr> {
    match expr {
        Expr::BinaryOp { left, op: BinaryOperator::Custom(name), .. } if marks.contains(&name.as_str()) => Some(left),
        _ => None,
    }
}

pub(crate) fn mark(expr: &mut Expr, name: &str) {
    *expr = tree::binary(tree::take(expr), BinaryOperator::Custom(name.into()), Expr::value(Value::Null));
}

/// Removes a mark, and returns whether it was there.
fn unmark(expr: &mut Expr, name: &str) -> bool {
    let is_marked = marked_operand(expr, &[name]).is_some();
    if is_marked && let Expr::BinaryOp { left, .. } = expr {
        *expr = tree::take(left);
    }
    is_marked
}

struct CommonTypeMarker {
    is_postgres: bool,
    merges_rows: bool,
}

impl VisitorMut for CommonTypeMarker {
    type Break = Error;

    fn post_visit_query(&mut self, query: &mut Query) -> ControlFlow<Error> {
        let mut bodies = vec![query.body.as_mut()];
        while let Some(body) = bodies.pop() {
            if matches!(body, SetExpr::Values(values) if may_mix_types(values)) {
                // Only a table in FROM is offered to a planner of ours.
                let rows = tree::derived(tree::query(std::mem::replace(body, tree::values(Vec::new()))), None);
                *body = SetExpr::Select(Box::new(tree::select(vec![tree::wildcard([])], Some(rows))));
                self.merges_rows = true;
            } else if let SetExpr::SetOperation { left, right, .. } = body {
                bodies.extend([left.as_mut(), right.as_mut()]);
                self.merges_rows = true;
            }
        }
        ControlFlow::Continue(())
    }

    fn post_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<Error> {
        respell_interval(expr);
        let name = match expr {
            Expr::Case { .. } => Some(COMMON_TYPE),
            Expr::Array(list) => (list.elem.len() > 1).then_some(COMMON_TYPE),
            Expr::Function(call) => merges_arguments(&tree::function_name(call)).then_some(COMMON_TYPE),
            Expr::BinaryOp { op: BinaryOperator::Divide, .. } if !self.is_postgres => Some(FULL_QUOTIENT),
            Expr::BinaryOp { op: BinaryOperator::DuckIntegerDivide, .. } => Some(WHOLE_QUOTIENT),
            // That dialect reads the literals of a choice by its own rules.
            Expr::BinaryOp { left, op, .. } if TypedRewrite::of_operator(op) == Some(TypedRewrite::Choice) => {
                unmark(left, COMMON_TYPE);
                None
            }
            Expr::Subquery(query) | Expr::InSubquery { subquery: query, .. } => {
                is_set_operation(query).then_some(SET_OPERATION)
            }
            // DataFusion looks for the subquery itself here.
            Expr::AnyOp { right, .. } | Expr::AllOp { right, .. } => {
                unmark(right, SET_OPERATION).then_some(SET_OPERATION)
            }
            _ => None,
        };
        if let Some(name) = name {
            mark(expr, name);
        }
        ControlFlow::Continue(())
    }
}

fn merges_arguments(function: &str) -> bool {
    let known = function.strip_prefix("list_").map_or_else(|| function.to_owned(), |rest| format!("array_{rest}"));
    CHOOSING_FUNCTIONS.contains(&function) || MERGING_FUNCTIONS.contains(&known.as_str())
}

fn is_set_operation(query: &Query) -> bool {
    match query.body.as_ref() {
        SetExpr::Query(inner) => is_set_operation(inner),
        body => matches!(body, SetExpr::SetOperation { .. }),
    }
}

/// What the syntax of a value tells about its type.
#[derive(PartialEq)]
enum WrittenType<'a> {
    Text,
    Number,
    Boolean,
    Named(&'a DataType),
    Unknown,
}

fn may_mix_types(values: &Values) -> bool {
    let is_mixed = |at: usize| {
        let mut types = values.rows.iter().filter_map(|row| written_type(row.get(at)?));
        types.next().is_some_and(|first| types.any(|other| other != first || other == WrittenType::Unknown))
    };
    (0..values.rows.first().map_or(0, |row| row.len())).any(is_mixed)
}

/// Returns `None` for NULL.
fn written_type(value: &Expr) -> Option<WrittenType<'_>> {
    Some(match tree::without_parentheses(value) {
        number if number_literal(number).is_some() => WrittenType::Number,
        Expr::Value(literal) => match literal.value {
            Value::Null => return None,
            Value::SingleQuotedString(_) => WrittenType::Text,
            Value::Boolean(_) => WrittenType::Boolean,
            _ => WrittenType::Unknown,
        },
        Expr::Cast { data_type: DataType::Varchar(_), .. } => WrittenType::Text,
        Expr::Cast { data_type, .. } => WrittenType::Named(data_type),
        Expr::TypedString(typed) => WrittenType::Named(&typed.data_type),
        _ => WrittenType::Unknown,
    })
}

/// Gives each number of a constant interval its unit, because the type of `day + interval` depends on them.
fn respell_interval(expr: &mut Expr) {
    if let Expr::Interval(Interval { value, leading_field: None, .. })
    | Expr::Cast { expr: value, data_type: DataType::Interval { fields: None, .. }, .. } = expr
        && let Expr::Value(literal) = value.as_mut()
        && let Value::SingleQuotedString(text) = &mut literal.value
        && let Some(respelled) = respelled_time(text, PgType::INTERVAL)
    {
        *text = respelled;
    }
}
