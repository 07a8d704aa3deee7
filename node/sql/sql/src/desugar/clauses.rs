//! Rewrites clauses that DataFusion's planner lacks, or refuses them and names an alternative.
//!
//! ```text
//! before:  FROM a SEMI JOIN b ON a.k = b.k
//! after:   FROM a LEFT SEMI JOIN b ON a.k = b.k
//!
//! before:  SELECT TOP 5 * FROM t
//! error:   TOP is not supported; write LIMIT 5 at the end of the query
//! ```

use std::ops::ControlFlow;

use datafusion::sql::parser::Statement;
use datafusion::sql::sqlparser::ast::{
    AccessExpr, DataType, Expr, Function, FunctionArguments, Ident, JoinOperator, LimitClause, ObjectName, OrderBy,
    OrderByKind, Query, Select, Spanned, Subscript, TableFactor, TopQuantity, UnaryOperator, Value, VisitorMut,
};
use datafusion::sql::sqlparser::tokenizer::Span;
use shoal_arrow::error::source_position;
use shoal_types::{Error, Result};

use super::{pivot, row_comparisons, table_functions, tuple_in};
use crate::copied_operands::check_copying_depth;
use crate::table_statement::cast;
use crate::walk::{flow, walk};
use crate::{limits, tree};

pub(super) fn desugar(statement: &mut Statement) -> Result<()> {
    let Statement::Statement(statement) = statement else { return Ok(()) };
    check_copying_depth(statement)?;
    walk(statement, &mut ClauseRewriter { expressions: 0 })?;
    limits::check(statement)
}

/// Builds the error for an unsupported clause, with an alternative as its hint.
fn unsupported_clause(clause: &str, at: Span, instead: impl Into<String>) -> Error {
    Error::not_supported(format!("{clause} is not supported{}", source_position(at)), instead)
}

struct ClauseRewriter {
    /// The expressions seen so far. Rewrites copy operands, so nested ones multiply.
    expressions: usize,
}

impl VisitorMut for ClauseRewriter {
    type Break = Error;

    fn pre_visit_query(&mut self, query: &mut Query) -> ControlFlow<Error> {
        flow(whole_query(query).and_then(|()| constant_sort_keys(query)))
    }

    fn pre_visit_select(&mut self, select: &mut Select) -> ControlFlow<Error> {
        flow(one_select(select))
    }

    fn pre_visit_table_factor(&mut self, table: &mut TableFactor) -> ControlFlow<Error> {
        flow(pivot::desugar(table))
    }

    fn pre_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<Error> {
        self.expressions += 1;
        flow(limits::check_expressions(self.expressions))?;
        flow(match expr {
            Expr::Collate { .. } => Err(unsupported_clause(
                "COLLATE",
                expr.span(),
                "text is compared by its code points; use lower(…) to ignore case",
            )),
            // It would return the internal key of a file's snapshot, not the file's name.
            Expr::Function(function) if function.name.to_string().eq_ignore_ascii_case("input_file_name") => {
                let instead =
                    "the table function lines('…') tells the file of each line; else query the files one by one";
                Err(unsupported_clause("input_file_name()", expr.span(), instead))
            }
            Expr::Function(function) => {
                ordered_any_value(function);
                Ok(())
            }
            Expr::CompoundFieldAccess { access_chain, .. } => {
                close_slices(access_chain);
                Ok(())
            }
            Expr::UnaryOp { op: UnaryOperator::Minus, expr: operand } => {
                sign_rank(operand);
                Ok(())
            }
            Expr::InSubquery { .. } => {
                tuple_in::as_value(expr);
                Ok(())
            }
            _ => row_comparisons::desugar(expr),
        })
    }
}

/// Rewrites `any_value(x ORDER BY y)` as the first value that is not NULL. DataFusion ignores the order.
fn ordered_any_value(call: &mut Function) {
    if tree::function_name(call) == "any_value"
        && matches!(&call.args, FunctionArguments::List(list) if !list.clauses.is_empty())
        && let [value] = tree::arguments(call)[..]
    {
        let has_value = Expr::IsNotNull(Box::new(tree::nested(value.clone())));
        call.filter = Some(Box::new(tree::all(call.filter.take().map(Expr::Nested).into_iter().chain([has_value]))));
        call.name = ObjectName::from(vec![Ident::new("first_value")]);
    }
}

fn whole_query(query: &Query) -> Result<()> {
    match &query.limit_clause {
        Some(LimitClause::LimitOffset { limit_by, .. }) if !limit_by.is_empty() => {
            let instead =
                "number the rows with row_number() OVER (PARTITION BY …), and choose by that in an outer query";
            Err(unsupported_clause("LIMIT … BY", query.body.span(), instead))
        }
        _ => Ok(()),
    }
}

/// A number in parentheses, as a parameter gives it, is a position. A text would sort nothing.
fn constant_sort_keys(query: &mut Query) -> Result<()> {
    let Some(OrderBy { kind: OrderByKind::Expressions(keys), .. }) = &mut query.order_by else { return Ok(()) };
    for key in keys {
        let Expr::Value(constant) = tree::without_parentheses(&key.expr) else { continue };
        match &constant.value {
            Value::Number(..) => key.expr = Expr::Value(constant.clone()),
            Value::SingleQuotedString(text) => {
                let instead =
                    "it is a constant; write a column's name without quotes or in double quotes, or its position";
                return Err(unsupported_clause(&format!("ORDER BY the text '{text}'"), constant.span, instead));
            }
            _ => {}
        }
    }
    Ok(())
}

/// Makes a BIGINT of a rank, which is unsigned and could not be negated.
fn sign_rank(operand: &mut Expr) {
    if let Expr::Function(call) = tree::without_parentheses(operand)
        && ["rank", "dense_rank", "row_number", "ntile"].contains(&tree::function_name(call).as_str())
    {
        *operand = cast(tree::take(operand), DataType::BigInt(None));
    }
}

/// Rewrites `list[2:]` as `list[2:-1]`, and `list[:2]` as `list[1:2]`.
fn close_slices(accesses: &mut [AccessExpr]) {
    for access in accesses {
        if let AccessExpr::Subscript(Subscript::Slice { lower_bound, upper_bound, stride: None }) = access {
            lower_bound.get_or_insert_with(|| tree::number(1));
            upper_bound.get_or_insert_with(|| tree::number(-1));
        }
    }
}

fn one_select(select: &mut Select) -> Result<()> {
    let at = select.select_token.0.span;
    if let Some(top) = &select.top {
        let rows = match &top.quantity {
            Some(TopQuantity::Constant(rows)) => rows.to_string(),
            Some(TopQuantity::Expr(rows)) => rows.to_string(),
            None => "10".to_owned(),
        };
        return Err(unsupported_clause("TOP", at, format!("write LIMIT {rows} at the end of the query")));
    }
    if let Some(first) = select.sort_by.first() {
        return Err(unsupported_clause("SORT BY", first.expr.span(), "use ORDER BY"));
    }
    if let Some(first) = select.cluster_by.first() {
        return Err(unsupported_clause("CLUSTER BY", first.span(), "leave it out, or use ORDER BY to sort the rows"));
    }
    if let Some(view) = select.lateral_views.first() {
        return Err(unsupported_clause(
            "LATERAL VIEW",
            view.lateral_view.span(),
            "FROM t, unnest(t.tags) AS tag gives a row per element",
        ));
    }
    if select.into.is_some() {
        return Err(unsupported_clause("SELECT … INTO", at, "write CREATE TABLE shop.t AS SELECT …"));
    }
    super::json_rows::desugar(select);
    table_functions::desugar(&mut select.from)?;
    if let Some(condition) = &mut select.selection {
        tuple_in::in_condition(condition);
    }
    select.from.iter_mut().flat_map(|from| &mut from.joins).try_for_each(|join| one_join(&mut join.join_operator, at))
}

fn one_join(operator: &mut JoinOperator, at: Span) -> Result<()> {
    let instead = match operator {
        JoinOperator::Semi(on) => {
            *operator = JoinOperator::LeftSemi(on.clone());
            return Ok(());
        }
        JoinOperator::Anti(on) => {
            *operator = JoinOperator::LeftAnti(on.clone());
            return Ok(());
        }
        JoinOperator::CrossApply | JoinOperator::OuterApply => "use CROSS JOIN LATERAL or LEFT JOIN LATERAL",
        JoinOperator::ArrayJoin | JoinOperator::LeftArrayJoin | JoinOperator::InnerArrayJoin => {
            "SELECT unnest(…) gives a row per element"
        }
        _ => return Ok(()),
    };
    Err(unsupported_clause("this kind of join", at, instead))
}
