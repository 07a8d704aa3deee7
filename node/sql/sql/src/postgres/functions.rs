//! Expands PostgreSQL's functions that Shoal lacks, or has with another meaning.

use std::collections::HashMap;
use std::sync::LazyLock;

use datafusion::sql::sqlparser::ast::{
    Array, BinaryOperator, DataType, Expr, Function, FunctionArg, FunctionArgExpr, FunctionArguments, Ident, Spanned,
    Value,
};
use datafusion::sql::sqlparser::parser::Parser;
use datafusion::sql::sqlparser::tokenizer::Span;
use shoal_types::{Error, Result};

use super::casts::{constant_text, type_number};
use super::integer_rows::are_integers;
use super::padded_names::with_padded_names;
use super::{SERVER_VERSION, StrictRewrite, TypedRewrite, aggregates, patterns};
use crate::copied_operands::substitute;
use crate::dialect::ShoalDialect;
use crate::session::SessionSettings;
use crate::table_statement::cast;
use crate::tree;
use crate::unsupported::SCALAR;
use crate::walk::{any_expression, count_expressions};

/// The calls that mean the same, and their meaning in Shoal's dialect.
const RULES: &[(&str, &str)] = &[
    // The session.
    ("current_database(), current_catalog()", "'shoal'"),
    (
        "current_user(), session_user(), current_role(), user(), pg_get_userbyid(o)",
        "coalesce(current_setting('session_authorization', true), 'shoal')",
    ),
    ("pg_backend_pid()", "current_setting('backend_pid', true)::INT"),
    ("pg_is_in_recovery(), pg_is_other_temp_schema(o), pg_relation_is_publishable(o)", "false"),
    ("pg_my_temp_schema()", "coalesce(pg_lookup('schema oid', 'pg_temp')::BIGINT, 0)"),
    ("pg_encoding_to_char(e), pg_client_encoding(), getdatabaseencoding()", "'UTF8'"),
    ("pg_advisory_unlock_all(), pg_tablespace_location(o)", "''"),
    // Names and OIDs.
    ("regclass(r)", "pg_lookup('oid', r)::BIGINT"),
    ("to_regclass(r)", "pg_lookup('optional oid', r)::BIGINT"),
    ("regclassout(r)", "coalesce(pg_lookup('name', r), r::TEXT)"),
    ("regnamespace(s), to_regnamespace(s)", "pg_lookup('schema oid', s)::BIGINT"),
    ("regnamespaceout(s)", "pg_lookup('schema name', s)"),
    ("regtype(t)", "pg_type_oid(t, 'required')::BIGINT"),
    ("to_regtype(t)", "pg_type_oid(t)::BIGINT"),
    ("regtypeout(t)", "format_type(t, NULL)"),
    ("regproc(f)", "replace(f::TEXT, 'pg_catalog.', '')"),
    // The catalogue.
    ("pg_table_is_visible(r)", "pg_lookup('is visible', r)::BOOLEAN"),
    ("pg_type_is_visible(o), pg_function_is_visible(o), pg_collation_is_visible(o)", "true"),
    ("obj_description(r), obj_description(r, c)", "pg_lookup('comment', r)"),
    ("col_description(r, n)", "pg_lookup('column comment', concat_ws(':', r, n))"),
    ("pg_get_viewdef(r), pg_get_viewdef(r, p)", "pg_lookup('view query', pg_lookup('oid', r))"),
    ("pg_get_expr(e, r), pg_get_expr(e, r, p)", "e::TEXT"),
    (
        "pg_table_size(r), pg_relation_size(r), pg_total_relation_size(r)",
        "pg_lookup('bytes', pg_lookup('oid', r))::BIGINT",
    ),
    ("pg_indexes_size(r), pg_stat_get_numscans(r)", "0"),
    ("pg_partition_ancestors(r)", "unnest(generate_series(1, 0))"),
    ("pg_database_size(d), pg_tablespace_size(t)", "NULL::BIGINT"),
    ("pg_get_constraintdef(o), pg_get_constraintdef(o, p)", "pg_lookup('key definition', o)"),
    ("pg_get_indexdef(o)", "pg_lookup('index definition', concat_ws(':', o, 0, false))"),
    ("pg_get_indexdef(o, n, p)", "pg_lookup('index definition', concat_ws(':', o, n, p))"),
    ("pg_get_partkeydef(r), pg_get_serial_sequence(r, c), shobj_description(o, c)", "NULL::TEXT"),
    // The catalogue has only what the caller may read.
    (
        "has_table_privilege(r, p), has_table_privilege(u, r, p), has_any_column_privilege(r, p), \
         has_any_column_privilege(u, r, p), has_column_privilege(r, c, p), has_column_privilege(u, r, c, p)",
        "pg_lookup('may write', pg_lookup('oid', r)) IN ('true', (p !~* 'select')::TEXT)",
    ),
    (
        "has_schema_privilege(s, p), has_schema_privilege(u, s, p)",
        "coalesce(pg_lookup('may write schema', s) IN ('true', (p !~* 'usage')::TEXT), false)",
    ),
    ("has_database_privilege(d, p), has_database_privilege(u, d, p), pg_has_role(r, p), pg_has_role(u, r, p)", "true"),
    // Arrays and sets.
    ("array_length(a, d), array_upper(a, d)", "nullif(array_length(a, d)::INT, 0::INT)"),
    ("array_lower(a, d)", "CASE WHEN array_length(a, d) > 0 THEN 1::INT END"),
    ("generate_series(a, b)", "unnest(generate_series(a, b))"),
    ("generate_series(a, b, s)", "unnest(generate_series(a, b, s))"),
    ("generate_subscripts(a, d)", "unnest(generate_series(1, array_length(a, d)::BIGINT))"),
    (
        "_pg_expandarray(a)",
        "named_struct('x', unnest(a), 'n', unnest(generate_series(1, array_length(a, 1)::BIGINT))::INT)",
    ),
    ("string_to_table(s, d)", "unnest(string_to_array(s, d))"),
    ("array_remove(a, e)", "CASE WHEN e IS NULL THEN array_compact(a) ELSE array_remove_all(a, e) END"),
    ("array_replace(a, e, f)", "array_replace_all(a, e, f)"),
    ("pg_found_or_unknown(f, a)", "(f OR cardinality(array_compact(a)) < cardinality(a) AND NULL::BOOLEAN)"),
    ("pg_sorted(a)", "array_sort(a, 'ASC', 'NULLS LAST')"),
    // Texts.
    ("parse_ident(s)", "string_to_array(pg_name_parts(s), chr(31))"),
    ("quote_literal(s)", "nullif(pg_format('%L', s), 'NULL')"),
    ("quote_nullable(s)", "pg_format('%L', s)"),
    ("pg_substring_matching(s, p)", "regexp_match(s, p)[1]"),
    ("pg_regexp_group(s, p, n, f)", "regexp_extract_all(s, p, n, f)[1]"),
    ("pg_unless_null(a, b)", "CASE WHEN a IS NOT NULL THEN b END"),
    ("regexp_substr(s, p)", "regexp_extract_all(s, p)[1]"),
    ("pg_base64(b)", "regexp_replace(encode(b, 'base64pad'), '.{75}[^=]', '\\&\n', 'g')"),
    // JSON.
    ("to_jsonb(v)", "to_json(v)"),
    ("json_array_length(j), jsonb_array_length(j)", "json_array_length(j)::INT"),
    ("json_object_keys(j), jsonb_object_keys(j)", "unnest(json_keys(j))"),
    (
        "json_typeof(j), jsonb_typeof(j)",
        "CASE translate(left(json_extract(j, '$'), 1), 'f-123456789', 't0000000000') WHEN '{' THEN 'object' \
         WHEN '[' THEN 'array' WHEN '\"' THEN 'string' WHEN 't' THEN 'boolean' WHEN 'n' THEN 'null' \
         WHEN '0' THEN 'number' END",
    ),
    // Times.
    ("age(a, b)", "pg_age(a::TIMESTAMP(6), b::TIMESTAMP(6))"),
    ("age(t)", "pg_age(current_date::TIMESTAMP(6), t::TIMESTAMP(6))"),
    ("date_trunc(u, t, z)", "date_trunc(u, t::TIMESTAMPTZ AT TIME ZONE z) AT TIME ZONE z"),
    ("transaction_timestamp()", "now()"),
    ("date(t)", "t::DATE"),
    ("timezone(z, t)", "t AT TIME ZONE z"),
    ("to_timestamp(s)", "TIMESTAMPTZ '1970-01-01 00:00:00Z' + to_microseconds((s::DOUBLE * 1000000)::BIGINT)"),
    ("to_timestamp(s, f)", "to_timestamp(s, f)::TIMESTAMPTZ"),
    ("pg_seconds(t, n)", "date_part('microsecond', t)::DOUBLE / n"),
];

/// The functions that are called without parentheses, and that the parser may take for columns.
const KEYWORDS: [&str; 6] =
    ["current_catalog", "current_role", "current_schema", "current_user", "session_user", "user"];

/// The parameters and the meaning of each rule, by its name and its number of arguments.
type Macros = HashMap<(String, usize), (Vec<Expr>, Expr)>;

static MACROS: LazyLock<Macros> = LazyLock::new(|| {
    let mut macros = Macros::new();
    for (calls, meaning) in RULES {
        let Ok(meaning) = Parser::new(&ShoalDialect).try_with_sql(meaning).and_then(|mut it| it.parse_expr()) else {
            continue;
        };
        for (name, parameters) in calls.split(')').filter_map(|call| call.trim_start_matches(", ").split_once('(')) {
            let parameters: Vec<_> = parameters.split_terminator(", ").map(|it| Expr::Identifier(it.into())).collect();
            macros.insert((name.to_owned(), parameters.len()), (parameters, meaning.clone()));
        }
    }
    macros
});

pub(super) fn keyword_function(expr: &Expr) -> Option<&'static str> {
    let Expr::Identifier(Ident { value, quote_style: None, .. }) = expr else { return None };
    KEYWORDS.into_iter().find(|keyword| keyword == value)
}

/// Whether a call is known to be no aggregate.
pub(super) fn is_scalar(call: &Function) -> bool {
    let name = tree::function_name(call);
    ["pg_", "_pg_", "current_", "format", "quote_", "json_build_"].iter().any(|start| name.starts_with(start))
        || ["array", "oidvectortypes"].contains(&name.as_str())
        || SCALAR.contains(&name)
        || MACROS.contains_key(&(name, tree::arguments(call).len()))
}

/// Returns the meaning of a call by its rule.
pub(super) fn expanded(name: &str, arguments: &[&Expr]) -> Result<Expr> {
    let rule = MACROS.get(&(name.to_owned(), arguments.len()));
    let (parameters, meaning) = rule.cloned().ok_or_else(|| Error::bug(format!("there is no rule for {name}")))?;
    substitute(meaning, &parameters, arguments.iter().copied().cloned().collect())
}

/// Expands the calls that stand for other syntax of PostgreSQL, which is then rewritten in turn.
pub(super) fn expand_shorthand(expr: &mut Expr) -> Result<()> {
    let Expr::Function(call @ Function { over: None, filter: None, .. }) = expr else { return Ok(()) };
    let (name, arguments) = (call.name.to_string(), tree::arguments(call));
    *expr = match (name.replace("jsonb", "json").as_str(), &arguments[..]) {
        ("date", [_]) | ("timezone", [_, _]) => expanded(&name, &arguments)?,
        // The zone is copied before it is rewritten, so it must not hold further calls.
        ("date_trunc", [_, _, zone]) if count_expressions(*zone) == 1 => expanded(&name, &arguments)?,
        ("json_extract_path" | "json_extract_path_text", [json, keys @ ..]) => {
            let operator =
                if name.ends_with("text") { BinaryOperator::HashLongArrow } else { BinaryOperator::HashArrow };
            let path = Array { elem: keys.iter().copied().cloned().collect(), named: true };
            tree::binary((*json).clone(), operator, Expr::Array(path))
        }
        _ => return Ok(()),
    };
    Ok(())
}

pub(super) fn rewrite(expr: &mut Expr, settings: &SessionSettings) -> Result<()> {
    let Expr::Function(call) = expr else { return Ok(()) };
    let gives_integers = match (tree::function_name(call).as_str(), &tree::arguments(call)[..]) {
        ("generate_series", bounds) => are_integers(bounds.iter().copied()),
        ("unnest", [Expr::Array(array)]) => are_integers(&array.elem),
        _ => false,
    };
    rewrite_call(expr, settings)?;
    if gives_integers {
        StrictRewrite::Integer.mark(expr);
    }
    Ok(())
}

fn rewrite_call(expr: &mut Expr, settings: &SessionSettings) -> Result<()> {
    let Expr::Function(call) = expr else { return Ok(()) };
    aggregates::rewrite(call);
    patterns::respell_argument(call);
    if let ("generate_series", FunctionArguments::List(list)) = (tree::function_name(call).as_str(), &mut call.args) {
        super::expressions::type_series(&mut list.args);
    }
    let (name, arguments) = (tree::function_name(call), tree::arguments(call));
    let is_plain = call.over.is_none() && call.filter.is_none() && call.within_group.is_empty();
    match (name.as_str(), &arguments[..]) {
        ("_pg_expandarray", [_]) => *expr = expanded(&name, &arguments)?,
        _ if call.name.0.len() > 1 => {}
        ("to_jsonb", [_]) if is_plain => {
            *expr = expanded(&name, &arguments)?;
            StrictRewrite::Jsonb.mark(expr);
        }
        ("to_char", [time, pattern]) if let Some(pattern) = constant_text(pattern) => {
            if let Some(padded) = with_padded_names(time, pattern)? {
                *expr = padded;
            }
        }
        _ if is_plain && MACROS.contains_key(&(name.clone(), arguments.len())) => *expr = expanded(&name, &arguments)?,
        ("version", []) => {
            *expr = tree::text(format!("PostgreSQL {SERVER_VERSION} (Shoal {})", env!("CARGO_PKG_VERSION")));
        }
        ("current_schemas", [has_implicit]) => {
            let path = Expr::Array(Array { elem: settings.search_path.iter().map(tree::text).collect(), named: true });
            let whole = tree::call("array_prepend", [tree::text(super::PG_CATALOG), path.clone()]);
            *expr = tree::call("if", [(*has_implicit).clone(), whole, path]);
        }
        ("pg_typeof", [value]) => {
            *expr = (*value).clone();
            type_number(expr);
            TypedRewrite::TypeName.mark(expr);
        }
        ("row_number" | "rank" | "dense_rank", _) => *expr = cast(tree::take(expr), DataType::BigInt(None)),
        ("ntile" | "cardinality" | "array_position" | "array_ndims" | "length", _) => {
            *expr = cast(tree::take(expr), DataType::Int(None));
        }
        ("date_part", _) => *expr = cast(tree::take(expr), DataType::DoublePrecision),
        // The queries that change rows have sums of their own, which have no position.
        ("sum", _) if call.name.span() != Span::empty() => {
            change_arguments(call, type_number);
            TypedRewrite::Sum.mark(expr);
        }
        ("avg", _) => {
            change_arguments(call, crate::desugar::as_decimal);
            change_arguments(call, |value| StrictRewrite::Averaged.mark(value));
            TypedRewrite::Exact.mark(expr);
        }
        ("round" | "trunc", _) => {
            change_arguments(call, crate::desugar::as_decimal);
            TypedRewrite::Rounded.mark(expr);
        }
        ("coalesce" | "nullif" | "greatest" | "least", _) => {
            change_arguments(call, type_number);
            TypedRewrite::Choice.mark(expr);
        }
        (crate::RowAction::ASSIGN, _) => TypedRewrite::Assignment.mark(expr),
        ("date_trunc", [unit, time]) => {
            let mut time = (*time).clone();
            TypedRewrite::Moment.mark(&mut time);
            *expr = tree::call("date_trunc", [(*unit).clone(), time]);
        }
        ("array_agg", [_]) | ("string_agg", [_, _]) if aggregates::is_distinct(call) => {
            *expr = aggregates::sorted(call)?
        }
        ("make_interval", _) => *expr = interval_of(call)?,
        ("encode", [bytes, format]) if constant_text(format) == Some("base64") => {
            *expr = expanded("pg_base64", &[bytes])?
        }
        ("regexp_match", [text, pattern, flags @ ..]) => {
            if let Some(groups) = patterns::with_all_groups(text, pattern, flags.first().copied())? {
                *expr = groups;
            }
        }
        ("every", _) => call.name = vec![Ident::new("bool_and")].into(),
        ("format" | "concat" | "concat_ws", _) => {
            change_arguments(call, crate::desugar::as_decimal);
            change_arguments(call, |value| TypedRewrite::Output.mark(value));
            call.name = vec![Ident::new(name.replace("format", "pg_format"))].into();
        }
        ("setval", [_, number] | [_, number, _]) => *expr = greatest_number(number)?,
        ("regexp_matches", _) => {
            let hint = "regexp_match gives the groups of the first match, and regexp_extract_all every match";
            return Err(Error::not_supported("regexp_matches is not supported", hint));
        }
        _ => {}
    }
    Ok(())
}

/// Returns the result of a `setval` that moves a sequence behind a column's `max`. Identity columns do that themselves.
fn greatest_number(number: &Expr) -> Result<Expr> {
    let is_max = |part: &Expr| matches!(part, Expr::Function(call) if tree::function_name(call) == "max");
    let is_offset = |part: &Expr| match part {
        Expr::Value(literal) => match &literal.value {
            Value::Number(digits, _) => !matches!(digits.as_str(), "0" | "1"),
            other => matches!(other, Value::Placeholder(_)),
        },
        _ => false,
    };
    if any_expression(number, is_max) && !any_expression(number, is_offset) {
        return Ok(cast(number.clone(), DataType::BigInt(None)));
    }
    let hint = "new numbers always exceed those of the table; to skip more, say ALTER TABLE … ALTER … RESTART WITH n";
    Err(Error::not_supported("setval to another number than the column's max is not supported", hint))
}

/// `make_interval(days => n, mins => 5)` is `to_days(n) + to_minutes(5)`.
fn interval_of(call: &Function) -> Result<Expr> {
    const UNITS: [&str; 7] = ["years", "months", "weeks", "days", "hours", "mins", "secs"];
    let part = |(at, argument): (usize, &FunctionArg)| {
        let (unit, count) = match argument {
            FunctionArg::Unnamed(FunctionArgExpr::Expr(count)) => (UNITS.get(at)?, count),
            FunctionArg::Named { name, arg: FunctionArgExpr::Expr(count), .. } => {
                (UNITS.iter().find(|unit| **unit == name.value)?, count)
            }
            _ => return None,
        };
        Some(tree::call(&format!("to_{unit}").replace("mins", "minutes").replace("secs", "seconds"), [count.clone()]))
    };
    let parts = match &call.args {
        FunctionArguments::List(list) => list.args.iter().enumerate().map(part).collect(),
        _ => None,
    };
    let sum =
        parts.and_then(|parts| tree::balanced(parts, |left, right| tree::binary(left, BinaryOperator::Plus, right)));
    sum.ok_or_else(|| {
        Error::invalid(format!("make_interval takes {}", UNITS.join(", ")), "write make_interval(days => 3)")
    })
}

fn change_arguments(call: &mut Function, change: fn(&mut Expr)) {
    if let FunctionArguments::List(list) = &mut call.args {
        super::expressions::values_of(&mut list.args).for_each(change);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_rule_can_be_read() {
        assert_eq!(MACROS.len(), RULES.iter().map(|(calls, _)| calls.matches('(').count()).sum::<usize>());
    }
}
