//! Expands `COLUMNS(…)` and the wildcards that DataFusion lacks: with RENAME or ILIKE, over merged columns, of structs.
//!
//! ```text
//! before:  SELECT max(COLUMNS('^p')) FROM t
//! after:   SELECT max(t.price) AS price, max(t.product) AS product FROM t
//! ```

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    BinaryOperator, Expr, Function, FunctionArg, FunctionArgExpr, FunctionArguments, Ident, IdentWithAlias, ObjectName,
    RenameSelectItem, SelectItem, SelectItemQualifiedWildcardKind, Spanned, Value, WildcardAdditionalOptions,
};
use regex::Regex;
use shoal_arrow::error::source_position;
use shoal_types::{Error, ErrorCode, Result};

use super::nested_types::fields_of;
use super::scope::{self, Scope, WildcardColumn};
use crate::limits;
use crate::tree::{self, named};
use crate::walk::{count_expressions, rewrite_expressions, visit_expressions};

const WANTED: &str = "COLUMNS takes a regular expression, COLUMNS('^price'), names, COLUMNS(['a', 'b']), or a star, COLUMNS(* EXCLUDE (a))";

/// Whether an expression contains `COLUMNS(…)`.
pub(crate) fn has_columns(expr: &Expr) -> bool {
    let found = visit_expressions(expr, |part| match call(part) {
        Some(_) => ControlFlow::Break(()),
        None => ControlFlow::Continue(()),
    });
    found.is_break()
}

fn call(expr: &Expr) -> Option<&Function> {
    match expr {
        Expr::Function(call) if call.name.to_string().eq_ignore_ascii_case("columns") => Some(call),
        _ => None,
    }
}

/// A selected column and the pattern's captures in its name, the whole match first.
struct SelectedColumn {
    column: WildcardColumn,
    found: Vec<String>,
}

/// Expands each select item that stands for several columns. Returns whether the list has fields of a struct.
pub(super) fn expand_select_list(items: &mut Vec<SelectItem>, scopes: &[Scope]) -> Result<bool> {
    let Some(scope) = scopes.last() else { return Ok(false) };
    let mut all = Vec::with_capacity(items.len());
    for item in std::mem::take(items) {
        match item {
            SelectItem::UnnamedExpr(expr) if has_columns(&expr) => {
                let is_alone = call(&expr).is_some();
                for (SelectedColumn { column, .. }, expr) in each(&expr, scope)? {
                    all.push(match is_alone && matches!(column.meant, Expr::CompoundIdentifier(_)) {
                        true => SelectItem::UnnamedExpr(expr),
                        false => named(expr, &column.name),
                    });
                }
            }
            SelectItem::ExprWithAlias { expr, alias } if has_columns(&expr) => {
                for (SelectedColumn { found, .. }, expr) in each(&expr, scope)? {
                    all.push(named(expr, substitute_captures(&alias.value, &found)));
                }
            }
            SelectItem::UnnamedExpr(expr) => match unnested_fields(&expr, scopes) {
                Some(fields) => all.extend(fields.into_iter().map(|field| named(field.meant, field.name))),
                None => all.push(SelectItem::UnnamedExpr(expr)),
            },
            SelectItem::Wildcard(options) if is_beyond_datafusion(&options) || scope.hides_columns() => {
                all.extend(star(scope.wildcard_columns(None), options)?)
            }
            SelectItem::QualifiedWildcard(SelectItemQualifiedWildcardKind::ObjectName(of), options) => {
                let columns = scope.wildcard_columns(Some(&of));
                // DataFusion finds `t.*` only if the table has no schema.
                let lacks_schema = columns.iter().flatten().any(|column| column.table.len() > of.0.len());
                if let Some(fields) = struct_fields(&of, columns.as_deref(), scopes) {
                    all.extend(star(Some(fields), options)?);
                } else if lacks_schema || is_beyond_datafusion(&options) || (columns.is_some() && scope.hides_columns())
                {
                    all.extend(star(columns, options)?);
                } else {
                    all.push(SelectItem::QualifiedWildcard(SelectItemQualifiedWildcardKind::ObjectName(of), options));
                }
            }
            SelectItem::QualifiedWildcard(SelectItemQualifiedWildcardKind::Expr(of), options) => {
                let what = || format!("the fields of {of} are not known{}", source_position(of.span()));
                let fields = fields_of(scopes, &of).ok_or_else(|| Error::invalid(what(), "name them: s.a, s.b"))?;
                all.extend(star(Some(fields), options)?);
            }
            other => all.push(other),
        }
        limits::check_columns("a SELECT", all.len())?;
    }
    let is_field = |expr: &Expr| matches!(expr, Expr::Function(call) if tree::function_name(call) == "get_field");
    let has_fields = all.iter().filter_map(tree::expression_of).any(is_field);
    *items = all;
    Ok(has_fields)
}

/// Expands `COLUMNS(…)` in a condition into a conjunction over the columns.
pub(super) fn condition(condition: &mut Expr, scope: &Scope) -> Result<()> {
    if !has_columns(condition) {
        return Ok(());
    }
    // Conjuncts without COLUMNS stay unchanged.
    if let Expr::BinaryOp { left, op: BinaryOperator::And, right } = condition {
        self::condition(left, scope)?;
        return self::condition(right, scope);
    }
    *condition = tree::nested(tree::all(each(condition, scope)?.into_iter().map(|(_, one)| tree::nested(one))));
    Ok(())
}

/// Lists the fields of the struct in `unnest(home)`.
fn unnested_fields(expr: &Expr, scopes: &[Scope]) -> Option<Vec<WildcardColumn>> {
    let Expr::Function(call) = expr else { return None };
    let [of] = tree::arguments(call)[..] else { return None };
    (tree::function_name(call) == "unnest").then(|| fields_of(scopes, of))?
}

/// Lists the fields of the struct in `home.*`. A table of that name comes first, unless the struct is all it has.
fn struct_fields(of: &ObjectName, table: Option<&[WildcardColumn]>, scopes: &[Scope]) -> Option<Vec<WildcardColumn>> {
    let parts: Vec<Ident> = of.0.iter().filter_map(|part| part.as_ident().cloned()).collect();
    let is_table = scopes.last()?.relations.iter().any(|relation| relation.is_called(&parts));
    if is_table && !matches!(table, Some([only]) if only.table.last() == Some(&only.name.to_lowercase())) {
        return None;
    }
    match &parts[..] {
        [name] => fields_of(scopes, &Expr::Identifier(name.clone())),
        _ => fields_of(scopes, &Expr::CompoundIdentifier(parts)),
    }
}

/// Copies an expression once for each column that its COLUMNS selects.
fn each(expr: &Expr, scope: &Scope) -> Result<Vec<(SelectedColumn, Expr)>> {
    let mut calls = Vec::new();
    let _ = visit_expressions(expr, |part| {
        calls.extend(call(part).cloned());
        ControlFlow::<()>::Continue(())
    });
    let Some((first, others)) = calls.split_first() else { return Ok(Vec::new()) };
    if let Some(other) = others.iter().find(|other| other.args != first.args) {
        let what = format!("{first} and {other} choose other columns{}", source_position(expr.span()));
        return Err(Error::invalid(what, "within one expression both take the same; write the columns out"));
    }
    let one = |chosen: SelectedColumn| {
        let mut expr = expr.clone();
        rewrite_expressions(&mut expr, |part| {
            if call(part).is_some() {
                *part = chosen.column.meant.clone();
            }
        });
        (chosen, expr)
    };
    let chosen = select_columns(first, scope)?;
    limits::check_expressions(chosen.len() * count_expressions(expr))?;
    Ok(chosen.into_iter().map(one).collect())
}

fn select_columns(call: &Function, scope: &Scope) -> Result<Vec<SelectedColumn>> {
    let refused = || Error::invalid(format!("{call} is not understood{}", source_position(call.span())), WANTED);
    let FunctionArguments::List(list) = &call.args else { return Err(refused()) };
    let [FunctionArg::Unnamed(of)] = &list.args[..] else { return Err(refused()) };
    let table = match of {
        FunctionArgExpr::QualifiedWildcard(table) => Some(table),
        _ => None,
    };
    let all = known(scope.wildcard_columns(table))?;
    let whole = |column: WildcardColumn| SelectedColumn { found: vec![column.name.clone()], column };
    let chosen: Vec<SelectedColumn> = match of {
        FunctionArgExpr::Wildcard | FunctionArgExpr::QualifiedWildcard(_) => all.iter().cloned().map(whole).collect(),
        FunctionArgExpr::WildcardWithOptions(options) if options.opt_replace.is_none() => {
            let left_out = left_out(options, &all)?;
            all.iter().filter(|column| !column.is_among(&left_out)).cloned().map(whole).collect()
        }
        FunctionArgExpr::Expr(Expr::Value(value)) => {
            let Value::SingleQuotedString(pattern) = &value.value else { return Err(refused()) };
            let pattern = Regex::new(pattern).map_err(|error| {
                let why = error.to_string();
                let why = why.lines().last().unwrap_or_default().trim_start_matches("error: ");
                Error::invalid(format!("the regular expression '{pattern}' cannot be read: {why}"), WANTED)
            })?;
            let matched = |column: &WildcardColumn| {
                let found = pattern.captures(&column.name)?;
                let part = |part: Option<regex::Match<'_>>| part.map_or_else(String::new, |part| part.as_str().into());
                Some(SelectedColumn { found: found.iter().map(part).collect(), column: column.clone() })
            };
            all.iter().filter_map(matched).collect()
        }
        FunctionArgExpr::Expr(Expr::Array(names)) => {
            let one = |name: &Expr| match name {
                Expr::Value(value) => match &value.value {
                    Value::SingleQuotedString(name) => Ok(column(&Ident::new(name), &all)?.name.clone()),
                    _ => Err(refused()),
                },
                _ => Err(refused()),
            };
            let names = names.elem.iter().map(one).collect::<Result<Vec<_>>>()?;
            all.iter().filter(|column| names.contains(&column.name)).cloned().map(whole).collect()
        }
        _ => return Err(refused()),
    };
    match chosen.is_empty() {
        true => {
            Err(Error::invalid(format!("{call} matches no column{}", source_position(call.span())), there_are(&all)))
        }
        false => Ok(chosen),
    }
}

fn known(shown: Option<Vec<WildcardColumn>>) -> Result<Vec<WildcardColumn>> {
    let what = "the columns of a table are not known here, as COLUMNS, RENAME and a star over USING need them";
    shown
        .ok_or_else(|| Error::invalid(what, "write the columns out, or put a SELECT with their names around the table"))
}

fn there_are(all: &[WildcardColumn]) -> String {
    let names: Vec<&str> = all.iter().map(|column| column.name.as_str()).collect();
    format!("there are: {}", names.join(", "))
}

/// Finds a column by name, preferring an exact match.
fn column<'a>(name: &Ident, all: &'a [WildcardColumn]) -> Result<&'a WildcardColumn> {
    let exact = all.iter().find(|column| column.name == name.value);
    exact.or_else(|| all.iter().find(|column| scope::matches(name, &column.name))).ok_or_else(|| {
        Error::invalid(format!("there is no column {}{}", name.value, source_position(name.span)), there_are(all))
            .with_code(ErrorCode::UndefinedColumn)
    })
}

/// Returns the columns that EXCLUDE or EXCEPT names. A name without a table stands for that of every table.
fn left_out<'a>(options: &WildcardAdditionalOptions, all: &'a [WildcardColumn]) -> Result<Vec<&'a WildcardColumn>> {
    let excluded =
        scope::excluded(options).iter().map(|name| name.0.iter().filter_map(|part| part.as_ident()).collect());
    let except = options.opt_except.iter();
    let except = except.flat_map(|except| std::iter::once(&except.first_element).chain(&except.additional_elements));
    let mut found = Vec::new();
    for parts in excluded.chain(except.map(|name| vec![name])) {
        let [tables @ .., name] = &parts[..] else { continue };
        let is_of_table = |column: &WildcardColumn| match (tables.last(), column.table.last()) {
            (Some(table), Some(its)) => scope::matches(table, its),
            (table, _) => table.is_none(),
        };
        let (spelling, before) = (&column(name, all)?.name, found.len());
        found.extend(all.iter().filter(|column| column.name == *spelling && is_of_table(column)));
        if found.len() == before {
            let what = format!("the star has no column {} of that table{}", name.value, source_position(name.span));
            return Err(Error::invalid(what, there_are(all)).with_code(ErrorCode::MissingColumn));
        }
    }
    Ok(found)
}

impl WildcardColumn {
    fn is_among(&self, columns: &[&Self]) -> bool {
        columns.iter().any(|column| std::ptr::eq(*column, self))
    }
}

fn is_beyond_datafusion(options: &WildcardAdditionalOptions) -> bool {
    options.opt_rename.is_some()
        || options.opt_ilike.is_some()
        || scope::excluded(options).iter().any(|name| name.0.len() > 1)
}

/// Expands a wildcard and applies all its options.
fn star(shown: Option<Vec<WildcardColumn>>, options: WildcardAdditionalOptions) -> Result<Vec<SelectItem>> {
    let all = known(shown)?;
    let left_out = left_out(&options, &all)?;
    let renamed: &[IdentWithAlias] = match &options.opt_rename {
        Some(RenameSelectItem::Single(one)) => std::slice::from_ref(one),
        Some(RenameSelectItem::Multiple(several)) => several,
        None => &[],
    };
    let renamed: Vec<(String, &Ident)> = renamed
        .iter()
        .map(|renamed| Ok((column(&renamed.ident, &all)?.name.clone(), &renamed.alias)))
        .collect::<Result<_>>()?;
    let replaced = options.opt_replace.iter().flat_map(|replace| &replace.items);
    let replaced: Vec<(String, &Expr)> =
        replaced.map(|item| Ok((column(&item.column_name, &all)?.name.clone(), &item.expr))).collect::<Result<_>>()?;
    let pattern = options.opt_ilike.as_ref().map(|like| like_pattern(&like.pattern)).transpose()?;
    let is_wanted = |column: &&WildcardColumn| {
        !column.is_among(&left_out) && pattern.as_ref().is_none_or(|pattern| pattern.is_match(&column.name))
    };
    let one = |column: &WildcardColumn| {
        let expr = replaced.iter().find(|(of, _)| *of == column.name).map_or(&column.meant, |(_, expr)| expr);
        match renamed.iter().find(|(of, _)| *of == column.name) {
            Some((_, alias)) => SelectItem::ExprWithAlias { expr: expr.clone(), alias: (*alias).clone() },
            // Without an alias, the columns of two tables may have the same name.
            None if *expr == column.meant && is_called(expr, &column.name) => SelectItem::UnnamedExpr(expr.clone()),
            None => named(expr.clone(), &column.name),
        }
    };
    let items: Vec<_> = all.iter().filter(is_wanted).map(one).collect();
    match items.is_empty() {
        true => Err(Error::invalid("the star matches no column", there_are(&all))),
        false => Ok(items),
    }
}

fn is_called(column: &Expr, name: &str) -> bool {
    matches!(column, Expr::CompoundIdentifier(parts) if parts.last().is_some_and(|last| last.value == name))
}

/// Compiles a LIKE pattern into a case-insensitive regular expression.
fn like_pattern(like: &str) -> Result<Regex> {
    let one = |sign: char| match sign {
        '%' => ".*".to_owned(),
        '_' => ".".to_owned(),
        other => regex::escape(&other.to_string()),
    };
    let pattern: String = like.chars().map(one).collect();
    Regex::new(&format!("(?is)^{pattern}$")).map_err(|error| Error::bug(error.to_string()))
}

/// Substitutes captures into an alias: `\0` is the whole match, `\1` the first group.
fn substitute_captures(alias: &str, found: &[String]) -> String {
    let mut name = String::new();
    let mut signs = alias.chars().peekable();
    while let Some(sign) = signs.next() {
        match signs.peek().and_then(|next| next.to_digit(10)).filter(|_| sign == '\\') {
            Some(group) => {
                signs.next();
                name.push_str(found.get(group as usize).map_or("", String::as_str));
            }
            None => name.push(sign),
        }
    }
    name
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_alias_takes_parts_of_the_name() {
        let found = ["jan_price".to_owned(), "jan".to_owned()];
        assert_eq!(substitute_captures(r"max_\0", &found), "max_jan_price");
        assert_eq!(substitute_captures(r"\1 \2\x", &found), r"jan \x");
    }

    #[test]
    fn a_star_is_chosen_from_whatever_the_case() {
        let pattern = like_pattern("p%e_").unwrap();
        assert!(pattern.is_match("Price1") && !pattern.is_match("price") && !pattern.is_match("a.price1"));
    }
}
