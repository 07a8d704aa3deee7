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
    Expr, JoinOperator, LimitClause, Query, Select, Spanned, TableFactor, TopQuantity, VisitorMut,
};
use datafusion::sql::sqlparser::tokenizer::Span;
use shoal_arrow::error::source_position;
use shoal_types::{Error, Result};

use super::{pivot, tuple_in};
use crate::walk::walk;

pub(super) fn desugar(statement: &mut Statement) -> Result<()> {
    let Statement::Statement(statement) = statement else { return Ok(()) };
    walk(statement, &mut ClauseRewriter)
}

/// Builds the error for an unsupported clause, with an alternative as its hint.
fn unsupported_clause(clause: &str, at: Span, instead: impl Into<String>) -> Error {
    Error::invalid(format!("{clause} is not supported{}", source_position(at)), instead)
}

struct ClauseRewriter;

impl VisitorMut for ClauseRewriter {
    type Break = Error;

    fn pre_visit_query(&mut self, query: &mut Query) -> ControlFlow<Error> {
        flow(whole_query(query))
    }

    fn pre_visit_select(&mut self, select: &mut Select) -> ControlFlow<Error> {
        flow(one_select(select))
    }

    fn pre_visit_table_factor(&mut self, table: &mut TableFactor) -> ControlFlow<Error> {
        flow(pivot::desugar(table))
    }

    fn pre_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<Error> {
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
            Expr::InSubquery { .. } => tuple_in::as_value(expr),
            _ => Ok(()),
        })
    }
}

fn flow(checked: Result<()>) -> ControlFlow<Error> {
    match checked {
        Ok(()) => ControlFlow::Continue(()),
        Err(error) => ControlFlow::Break(error),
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
            "SELECT unnest(…) gives a row per element",
        ));
    }
    if select.into.is_some() {
        return Err(unsupported_clause("SELECT … INTO", at, "write the rows to a file with: shoal sql -o FILE"));
    }
    let tables = select
        .from
        .iter()
        .flat_map(|from| std::iter::once(&from.relation).chain(from.joins.iter().map(|join| &join.relation)));
    for table in tables {
        if let TableFactor::UNNEST { array_exprs, .. } = table
            && array_exprs.iter().any(|list| matches!(list, Expr::Identifier(_) | Expr::CompoundIdentifier(_)))
        {
            let instead = "put it behind SELECT, which gives a row per element: SELECT id, unnest(tags) AS tag FROM …";
            return Err(unsupported_clause("unnest(…) of a column behind FROM", table.span(), instead));
        }
    }
    if let Some(condition) = &mut select.selection {
        tuple_in::in_condition(condition)?;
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
