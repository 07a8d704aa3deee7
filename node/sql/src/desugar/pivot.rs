//! Rewrites `PIVOT` and `UNPIVOT` as subqueries.
//!
//! ```text
//! before:  t PIVOT (sum(x) FOR kind IN ('a'))
//! after:   (SELECT * EXCLUDE (kind, x), sum(x) FILTER (WHERE kind = 'a') AS "a" FROM t GROUP BY ALL)
//!
//! before:  t UNPIVOT (v FOR name IN (jan, feb))
//! after:   (SELECT * EXCLUDE (jan, feb), 'jan' AS name, jan AS v FROM t WHERE jan IS NOT NULL UNION ALL …)
//! ```

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    Expr, ExprWithAlias, Ident, NullInclusion, PivotValueSource, TableFactor, Value,
};
use shoal_types::{Error, Result};

use crate::dialect::parse_generated_query;
use crate::walk::visit_expressions;

/// Replaces a pivoted or unpivoted table by a subquery.
pub(super) fn desugar(table: &mut TableFactor) -> Result<()> {
    let (sql, alias) = match table {
        TableFactor::Pivot { table, aggregate_functions, value_column, value_source, default_on_null, alias } => {
            let [column] = &value_column[..] else {
                return Err(unsupported_error(
                    "PIVOT by several columns",
                    "put them together first: a || '-' || b AS ab",
                ));
            };
            let PivotValueSource::List(values) = value_source else {
                return Err(unsupported_error("PIVOT without a list of values", LIST));
            };
            if default_on_null.is_some() {
                return Err(unsupported_error("DEFAULT ON NULL", "use coalesce(…, 0) in the SELECT around it"));
            }
            (pivot(table, aggregate_functions, column, values)?, alias.take())
        }
        TableFactor::Unpivot { table, value, name, columns, null_inclusion, alias } => {
            let with_nulls = matches!(null_inclusion, Some(NullInclusion::IncludeNulls));
            (unpivot(table, value, name, columns, with_nulls), alias.take())
        }
        _ => return Ok(()),
    };
    *table =
        TableFactor::Derived { lateral: false, subquery: Box::new(parse_generated_query(&sql)?), alias, sample: None };
    Ok(())
}

const LIST: &str = "name the values that become columns: FROM t PIVOT (sum(x) FOR kind IN ('a', 'b'))";

fn unsupported_error(what: &str, hint: &str) -> Error {
    Error::invalid(format!("{what} is not supported"), hint)
}

/// Builds a query with one filtered aggregate per value, grouped by all other columns.
fn pivot(table: &TableFactor, aggregates: &[ExprWithAlias], by: &Expr, values: &[ExprWithAlias]) -> Result<String> {
    let mut used = vec![by.to_string()];
    for aggregate in aggregates {
        let _ = visit_expressions(&aggregate.expr, |part| {
            if let Expr::Identifier(name) = part
                && !used.contains(&name.to_string())
            {
                used.push(name.to_string());
            }
            ControlFlow::<()>::Continue(())
        });
    }
    let mut outputs = Vec::with_capacity(values.len() * aggregates.len());
    for value in values {
        let of = value.alias.as_ref().map_or_else(|| plain(&value.expr), |alias| alias.value.clone());
        for ExprWithAlias { expr, alias } in aggregates {
            let Expr::Function(function) = expr else {
                return Err(unsupported_error(&format!("{expr} in PIVOT"), "it takes aggregates, as sum(x)"));
            };
            let mut function = function.clone();
            let is_value = format!("{by} = {}", value.expr);
            let condition = match function.filter.take() {
                Some(filter) => format!("{is_value} AND ({filter})"),
                None => is_value,
            };
            let name = match alias {
                Some(alias) if aggregates.len() > 1 => format!("{of}_{}", alias.value),
                None if aggregates.len() > 1 => format!("{of}_{expr}"),
                _ => of.clone(),
            };
            outputs.push(format!("{function} FILTER (WHERE {condition}) AS {}", Ident::with_quote('"', name)));
        }
    }
    Ok(format!("SELECT * EXCLUDE ({}), {} FROM {table} GROUP BY ALL", used.join(", "), outputs.join(", ")))
}

/// Builds a union with one branch per listed column.
fn unpivot(table: &TableFactor, value: &Expr, name: &Ident, columns: &[ExprWithAlias], with_nulls: bool) -> String {
    let all: Vec<String> = columns.iter().map(|column| column.expr.to_string()).collect();
    let all = all.join(", ");
    let one = |column: &ExprWithAlias| {
        let of = column.alias.as_ref().map_or_else(|| plain(&column.expr), |alias| alias.value.clone());
        let of = Value::SingleQuotedString(of);
        let only = if with_nulls { String::new() } else { format!(" WHERE {} IS NOT NULL", column.expr) };
        format!("SELECT * EXCLUDE ({all}), {of} AS {name}, {} AS {value} FROM {table}{only}", column.expr)
    };
    columns.iter().map(one).collect::<Vec<_>>().join(" UNION ALL ")
}

/// Returns a value or column name without quotes.
fn plain(expr: &Expr) -> String {
    match expr {
        Expr::Value(value) => match &value.value {
            Value::SingleQuotedString(text) => text.clone(),
            other => other.to_string(),
        },
        Expr::Identifier(name) => name.value.clone(),
        other => other.to_string(),
    }
}
