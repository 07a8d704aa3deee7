//! Types the columns that are made of integer literals as `integer`, so that their sum divides as an integer.
//!
//! ```text
//! before:  FROM generate_series(1, 3) s (n)
//! after:   FROM (SELECT column1 <strict Integer> NULL AS column1 FROM generate_series(1, 3) s (column1)) s (n)
//! ```

use datafusion::sql::sqlparser::ast::{Expr, Query, SetExpr, TableAlias, TableAliasColumnDef, TableFactor};
use datafusion::sql::sqlparser::tokenizer::Span;

use super::StrictRewrite;
use crate::desugar::number_literal;
use crate::table_statement::text;
use crate::tree;

pub(super) fn are_integers<'a>(values: impl IntoIterator<Item = &'a Expr>) -> bool {
    let mut values = values.into_iter().filter(|value| **value != text(None)).peekable();
    values.peek().is_some() && values.all(|value| number_literal(value).is_some_and(|it| it.parse::<i32>().is_ok()))
}

/// Whether a table function gives one column of `integer`. It must see the arguments as they are written.
pub(super) fn gives_integers(factor: &TableFactor) -> bool {
    match factor {
        TableFactor::Table { name, args: Some(call), with_ordinality: false, .. } => {
            name.to_string() == "generate_series" && are_integers(tree::unnamed(&call.args))
        }
        TableFactor::UNNEST { array_exprs, with_ordinality: false, with_offset: false, .. } => {
            matches!(&array_exprs[..], [Expr::Array(array)] if are_integers(&array.elem))
        }
        _ => false,
    }
}

/// Rewrites a table function that [`gives_integers`].
pub(super) fn type_function(factor: &mut TableFactor) {
    if let TableFactor::Table { alias, .. } | TableFactor::UNNEST { alias, .. } = factor
        && let Some(outer) = alias.take_if(|alias| alias.columns.len() == 1)
    {
        *alias = Some(numbered_columns(1));
        *factor = tree::derived(typed_columns(tree::take_table(factor), &[true]), Some(outer));
    }
}

/// Rewrites a `VALUES` list that has this alias. The lists that a statement stores have none that the user wrote.
pub(super) fn type_values(query: &mut Query, alias: &TableAlias) {
    let SetExpr::Values(values) = query.body.as_ref() else { return };
    let width = values.rows.first().map_or(0, |row| row.len());
    let columns: Vec<_> = (0..width).map(|at| are_integers(values.rows.iter().filter_map(|row| row.get(at)))).collect();
    if columns.contains(&true) && alias.name.span != Span::empty() && query.with.is_none() {
        let rows = tree::derived(tree::query(tree::take_body(query)), Some(numbered_columns(width)));
        query.body = typed_columns(rows, &columns).body;
    }
}

fn column_name(at: usize) -> String {
    format!("column{}", at + 1)
}

fn numbered_columns(count: usize) -> TableAlias {
    let column = |at| TableAliasColumnDef { name: tree::quoted(column_name(at)), data_type: None };
    TableAlias { columns: (0..count).map(column).collect(), ..tree::alias("__shoal_rows") }
}

fn typed_columns(rows: TableFactor, are_integers: &[bool]) -> Query {
    let item = |(at, is_integer): (usize, &bool)| {
        let mut column = Expr::Identifier(tree::quoted(column_name(at)));
        if *is_integer {
            StrictRewrite::Integer.mark(&mut column);
        }
        tree::named(column, column_name(at))
    };
    tree::query_of(tree::select(are_integers.iter().enumerate().map(item).collect(), Some(rows)))
}
