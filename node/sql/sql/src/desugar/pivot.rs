//! Rewrites `PIVOT` and `UNPIVOT` as subqueries.
//!
//! ```text
//! before:  t PIVOT (sum(x) FOR kind IN ('a'))
//! after:   (SELECT * EXCLUDE (kind, x), sum(x) FILTER (WHERE kind = 'a') AS "a" FROM t GROUP BY ALL)
//!
//! before:  t UNPIVOT (v FOR name IN (jan, feb))
//! after:   (WITH __wide AS (SELECT * FROM t)
//!           SELECT * EXCLUDE (jan, feb), 'jan' AS name, jan AS v FROM __wide WHERE jan IS NOT NULL UNION ALL …)
//! ```

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::helpers::attached_token::AttachedToken;
use datafusion::sql::sqlparser::ast::{
    BinaryOperator, Cte, Expr, ExprWithAlias, GroupByExpr, Ident, NullInclusion, PivotValueSource, Query, Select,
    SelectItem, SetExpr, SetQuantifier, TableFactor, Value, With,
};
use shoal_types::{Error, Result};

use crate::binder::normalize_name;
use crate::pivot_on::PIVOT_ON;
use crate::walk::visit_expressions;
use crate::{limits, tree};

/// The name of the table that is unpivoted.
const WIDE: &str = "__wide";

/// The most columns that one UNPIVOT turns into rows. Each is a pass over the table.
const UNPIVOTED_MAX: usize = 1_000;

const LIST: &str = "name the values that become columns: FROM t PIVOT (sum(x) FOR kind IN ('a', 'b'))";

/// Replaces a pivoted or unpivoted table by a subquery.
pub(super) fn desugar(table: &mut TableFactor) -> Result<()> {
    let (subquery, alias) = match table {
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
            (pivot(tree::take_table(table), aggregate_functions, column, values)?, alias.take())
        }
        TableFactor::Unpivot { table, value, name, columns, null_inclusion, alias } => {
            let with_nulls = matches!(null_inclusion, Some(NullInclusion::IncludeNulls));
            (unpivot(tree::take_table(table), value, name, columns, with_nulls)?, alias.take())
        }
        _ => return Ok(()),
    };
    *table = tree::derived(subquery, alias);
    Ok(())
}

fn unsupported_error(what: &str, hint: &str) -> Error {
    Error::not_supported(format!("{what} is not supported"), hint)
}

/// Builds a query with one filtered aggregate per value, grouped by all other columns.
fn pivot(table: TableFactor, aggregates: &[ExprWithAlias], by: &Expr, values: &[ExprWithAlias]) -> Result<Query> {
    let (groups, aggregates) = match aggregates.split_last() {
        Some((ExprWithAlias { expr: Expr::Function(mark), .. }, others)) if tree::function_name(mark) == PIVOT_ON => {
            (Some(tree::arguments(mark)), others)
        }
        _ => (None, aggregates),
    };
    limits::check_columns("the PIVOT", values.len() * aggregates.len())?;
    let (mut used, mut size) = (Vec::<Ident>::new(), 0);
    for expr in aggregates.iter().map(|aggregate| &aggregate.expr).chain([by]) {
        let _ = visit_expressions(expr, |part| {
            let is_new = |name: &&Ident| used.iter().all(|known| normalize_name(known) != normalize_name(name));
            used.extend(column_name(part).filter(is_new).cloned());
            size += 1;
            ControlFlow::<()>::Continue(())
        });
    }
    limits::check_expressions(size * values.len())?;
    let mut items = match groups.as_deref() {
        None | Some([]) => vec![tree::wildcard(used)],
        Some(groups) => groups.iter().map(|group| SelectItem::UnnamedExpr((*group).clone())).collect(),
    };
    for value in values {
        let of = label(value);
        for ExprWithAlias { expr, alias } in aggregates {
            let Expr::Function(mut function) = tree::without_parentheses(expr).clone() else {
                return Err(unsupported_error(&format!("{expr} in PIVOT"), "it takes aggregates, as sum(x)"));
            };
            let is_value = match &value.expr {
                Expr::Value(null) if null.value == Value::Null => Expr::IsNull(Box::new(by.clone())),
                value => tree::binary(by.clone(), BinaryOperator::Eq, value.clone()),
            };
            let own = function.filter.take().map(Expr::Nested);
            function.filter = Some(Box::new(tree::all(std::iter::once(is_value).chain(own))));
            let name = match alias {
                Some(alias) if aggregates.len() > 1 || groups.is_some() => format!("{of}_{}", alias.value),
                None if aggregates.len() > 1 => format!("{of}_{expr}"),
                _ => of.clone(),
            };
            items.push(tree::named(Expr::Function(function), name));
        }
    }
    Ok(tree::query_of(Select { group_by: GroupByExpr::All(Vec::new()), ..tree::select(items, Some(table)) }))
}

/// Builds a union with one branch per listed column.
fn unpivot(
    table: TableFactor,
    value: &Expr,
    name: &Ident,
    columns: &[ExprWithAlias],
    with_nulls: bool,
) -> Result<Query> {
    const HINT: &str = "name one value and plain columns: FROM t UNPIVOT (x FOR month IN (jan, feb))";
    let names: Option<Vec<Ident>> = columns.iter().map(|column| column_name(&column.expr).cloned()).collect();
    let (Some(names), Some(value)) = (names, column_name(value)) else {
        return Err(unsupported_error("UNPIVOT of expressions or into several values", HINT));
    };
    if names.len() > UNPIVOTED_MAX {
        let what = format!("UNPIVOT of more than {UNPIVOTED_MAX} columns");
        return Err(unsupported_error(&what, "use SELECT unnest(['jan', 'feb']) AS month, unnest([jan, feb]) AS x"));
    }
    let branch = |(column, listed): (&Ident, &ExprWithAlias)| {
        let column = Expr::Identifier(column.clone());
        let items = vec![
            tree::wildcard(names.iter().cloned()),
            SelectItem::ExprWithAlias { expr: tree::text(label(listed)), alias: name.clone() },
            SelectItem::ExprWithAlias { expr: column.clone(), alias: value.clone() },
        ];
        let selection = (!with_nulls).then(|| Expr::IsNotNull(Box::new(column)));
        SetExpr::Select(Box::new(Select { selection, ..tree::select(items, Some(tree::table(tree::quoted(WIDE)))) }))
    };
    let branches = names.iter().zip(columns).map(branch).collect();
    let body = tree::balanced(branches, |left, right| tree::union(left, SetQuantifier::All, right));
    let wide = Cte {
        alias: tree::alias(WIDE),
        query: Box::new(tree::query_of(tree::select(vec![tree::wildcard([])], Some(table)))),
        from: None,
        materialized: None,
        closing_paren_token: AttachedToken::empty(),
    };
    let with = With { with_token: AttachedToken::empty(), recursive: false, cte_tables: vec![wide] };
    Ok(Query { with: Some(with), ..tree::query(body.ok_or_else(|| unsupported_error("UNPIVOT of no columns", HINT))?) })
}

fn column_name(expr: &Expr) -> Option<&Ident> {
    match tree::without_parentheses(expr) {
        Expr::Identifier(name) => Some(name),
        Expr::CompoundIdentifier(parts) => parts.last(),
        _ => None,
    }
}

/// Returns the alias of a listed value or column, or else its text without quotes.
fn label(listed: &ExprWithAlias) -> String {
    match (listed.alias.as_ref().or_else(|| column_name(&listed.expr)), &listed.expr) {
        (Some(name), _) => name.value.clone(),
        (None, Expr::Value(value)) => value.value.clone().into_string().unwrap_or_else(|| value.to_string()),
        (None, other) => other.to_string(),
    }
}
