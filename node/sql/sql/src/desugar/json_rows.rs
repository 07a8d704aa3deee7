//! Rewrites the functions in FROM that make rows of a JSON text, or of the parts of a text, as `unnest`.
//!
//! ```text
//! before:  FROM t, json_each(t.doc) e
//! after:   FROM t, unnest(__json_each_key(t.doc), __json_each_value(t.doc)) e (key, value)
//! ```

use datafusion::sql::sqlparser::ast::{
    Expr, FunctionArg, Ident, Join, JoinConstraint, Select, TableAlias, TableAliasColumnDef, TableFactor,
};
use shoal_arrow::function_names::JSON_DOCUMENT;

use crate::binder::normalize_name;
use crate::tree;
use crate::walk::any_expression;

/// Each function, with its number of arguments, and each of its columns with the function that gives that as a list.
type RowFunction = (&'static str, usize, &'static [(&'static str, &'static str)]);

const FUNCTIONS: [RowFunction; 6] = [
    ("json_each", 1, &[("key", "__json_each_key"), ("value", "__json_each_value")]),
    ("json_each_text", 1, &[("key", "__json_each_key"), ("value", "__json_each_text")]),
    ("json_array_elements", 1, &[("value", "__json_each_value")]),
    ("json_array_elements_text", 1, &[("value", "__json_each_text")]),
    ("regexp_split_to_table", 2, &[("regexp_split_to_table", "__regexp_split")]),
    ("string_to_table", 2, &[("string_to_table", "string_to_array")]),
];

pub(super) fn desugar(select: &mut Select) {
    let mut from = std::mem::take(&mut select.from);
    for tables in &mut from {
        let conditions: Vec<Expr> = tables.joins.iter().filter_map(condition).collect();
        let is_column = |name: &Ident| {
            let is_it =
                |part: &Expr| matches!(part, Expr::Identifier(it) if normalize_name(it) == normalize_name(name));
            any_expression(select, is_it) || any_expression(&conditions, is_it)
        };
        let factors = std::iter::once(&mut tables.relation).chain(tables.joins.iter_mut().map(|it| &mut it.relation));
        for factor in factors {
            if let Some(unnest) = as_unnest(factor, is_column) {
                *factor = unnest;
            }
        }
    }
    select.from = from;
}

pub(crate) fn makes_rows_of_text(factor: &TableFactor) -> bool {
    call_of(factor).is_some() && !matches!(factor, TableFactor::Table { sample: Some(_), .. })
}

fn condition(join: &Join) -> Option<Expr> {
    match (call_of(&join.relation), tree::constraint(join)?) {
        (Some(_), JoinConstraint::On(condition)) => Some(condition.clone()),
        _ => None,
    }
}

/// Returns the function that a table calls, its arguments, whether it numbers its rows, and its alias.
fn call_of(factor: &TableFactor) -> Option<(&'static RowFunction, Vec<&Expr>, bool, &Option<TableAlias>)> {
    let (name, arguments, is_numbered, alias) = match factor {
        TableFactor::Table { name, args: Some(call), with_ordinality, alias, .. } => {
            (name, &call.args, with_ordinality, alias)
        }
        TableFactor::Function { name, args, with_ordinality, alias, .. } => (name, args, with_ordinality, alias),
        _ => return None,
    };
    let (name, arguments) = (name.to_string().to_lowercase().replace("jsonb", "json"), tree::unnamed(arguments));
    let function = FUNCTIONS.iter().find(|(known, count, _)| *known == name && *count == arguments.len())?;
    Some((function, arguments, *is_numbered, alias))
}

/// As in PostgreSQL, the alias of a function with one column may stand for that column.
fn as_unnest(factor: &TableFactor, is_column: impl Fn(&Ident) -> bool) -> Option<TableFactor> {
    let ((name, _, columns), arguments, is_numbered, alias) = call_of(factor)?;
    let mut alias = alias.clone().unwrap_or_else(|| tree::alias(*name));
    let mut names: Vec<Ident> = columns.iter().map(|(column, _)| tree::quoted(*column)).collect();
    if let [only] = &mut names[..]
        && (only.value == *name || is_column(&alias.name))
    {
        only.clone_from(&alias.name);
    }
    names.extend(is_numbered.then(|| tree::quoted("ordinality")));
    let unnamed = names.into_iter().skip(alias.columns.len());
    alias.columns.extend(unnamed.map(|name| TableAliasColumnDef { name, data_type: None }));
    let is_jsonb = matches!(factor, TableFactor::Table { name, .. } | TableFactor::Function { name, .. }
        if name.to_string().to_lowercase().starts_with("jsonb"));
    let argument = |given: &&Expr| match name.starts_with("json_array") {
        true => tree::call("__json_array", [(*given).clone()]),
        false => (*given).clone(),
    };
    let list = |(_, function): &(&str, &str)| {
        let list = crate::table_statement::call(function, arguments.iter().map(argument).collect());
        let is_documents = is_jsonb && *function == "__json_each_value";
        FunctionArg::Unnamed(if is_documents { tree::call(JSON_DOCUMENT, [list]) } else { list }.into())
    };
    let (name, args) = (vec![Ident::new("unnest")].into(), columns.iter().map(list).collect());
    Some(TableFactor::Function { lateral: true, name, args, with_ordinality: is_numbered, alias: Some(alias) })
}
