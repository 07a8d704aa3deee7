//! Expands functions of DuckDB, PostgreSQL and others into functions that DataFusion has.
//!
//! ```text
//! before:  SELECT year(t), count_if(x > 0)
//! after:   SELECT date_part('year', t) AS "year(t)", count(*) FILTER (WHERE (x > 0)) AS "count_if(x > 0)"
//! ```

use std::collections::HashMap;
use std::ops::ControlFlow;
use std::sync::{LazyLock, OnceLock};

use datafusion::sql::parser::Statement;
use datafusion::sql::sqlparser::ast::{
    Array, BinaryOperator, CastKind, DataType, Expr, Function, FunctionArg, FunctionArgExpr, FunctionArguments, Ident,
    Query, Select, TableAlias, TableAliasColumnDef, Value, VisitorMut,
};
use datafusion::sql::sqlparser::parser::Parser;
use shoal_arrow::function_names::{JSON_EXTRACT, JSON_EXTRACT_TEXT};
use shoal_types::{Error, Result};

use super::{OTHER_NAMES, YIELDING_RULES, interval_arithmetic, output_names, time_formats, timestamps, window_macros};
use crate::copied_operands::substitute;
use crate::dialect::ShoalDialect;
use crate::tree;
use crate::walk::walk;

/// Each macro's call and expansion. Calls with another number of arguments are left to DataFusion,
/// which knows some of the names too.
pub(crate) const RULES: &[(&str, &str)] = &[
    // Dates and times.
    ("year(t)", "date_part('year', t)"),
    ("quarter(t)", "date_part('quarter', t)"),
    ("month(t)", "date_part('month', t)"),
    ("week(t)", "date_part('week', t)"),
    ("weekofyear(t)", "date_part('week', t)"),
    ("day(t)", "date_part('day', t)"),
    ("dayofmonth(t)", "date_part('day', t)"),
    ("dayofweek(t)", "date_part('dow', t)"),
    ("weekday(t)", "date_part('dow', t)"),
    ("isodow(t)", "date_part('isodow', t)"),
    ("dayofyear(t)", "date_part('doy', t)"),
    ("hour(t)", "date_part('hour', t)"),
    ("minute(t)", "date_part('minute', t)"),
    ("second(t)", "date_part('second', t)"),
    ("epoch(t)", "date_part('epoch', t)"),
    ("dayname(t)", "strftime(t, '%A')"),
    ("monthname(t)", "strftime(t, '%B')"),
    ("isoyear(t)", "date_part('isoyear', t)"),
    ("yearweek(t)", "date_part('yearweek', t)"),
    ("decade(t)", "date_part('decade', t)"),
    ("century(t)", "date_part('century', t)"),
    ("millennium(t)", "date_part('millennium', t)"),
    ("millisecond(t)", "date_part('millisecond', t)"),
    ("microsecond(t)", "date_part('microsecond', t)"),
    ("to_timestamp(x)", "timestamp_cast(x, false, false)"),
    ("to_timestamp_seconds(s, f)", "CAST(parse_timestamp(s, f) AS TIMESTAMP(0))"),
    ("to_timestamp_millis(s, f)", "CAST(parse_timestamp(s, f) AS TIMESTAMP(3))"),
    ("to_timestamp_micros(s, f)", "CAST(parse_timestamp(s, f) AS TIMESTAMP(6))"),
    ("to_timestamp_nanos(s, f)", "CAST(parse_timestamp(s, f) AS TIMESTAMP(9))"),
    ("to_unixtime(s, f)", "to_unixtime(parse_timestamp(s, f))"),
    ("make_timestamp(n)", "to_timestamp_micros(n)"),
    ("make_timestamp(y, m, d, h, n, s)", "make_date(y, m, d) + make_time(h, n, 0) + INTERVAL '1 second' * s"),
    ("last_day(t)", "CAST(date_trunc('month', t) + INTERVAL '1 month' - INTERVAL '1 day' AS DATE)"),
    ("date_add(t, i)", "t + i"),
    ("date_sub(t, i)", "t - i"),
    ("to_years(n)", "scaled_interval(INTERVAL '1 year', n)"),
    ("to_months(n)", "scaled_interval(INTERVAL '1 month', n)"),
    ("to_weeks(n)", "scaled_interval(INTERVAL '7 days', n)"),
    ("to_days(n)", "scaled_interval(INTERVAL '1 day', n)"),
    ("to_hours(n)", "scaled_interval(INTERVAL '1 hour', n)"),
    ("to_minutes(n)", "scaled_interval(INTERVAL '1 minute', n)"),
    ("to_seconds(n)", "scaled_interval(INTERVAL '1 second', n)"),
    ("to_milliseconds(n)", "scaled_interval(INTERVAL '1 millisecond', n)"),
    ("to_microseconds(n)", "scaled_interval(INTERVAL '1 microsecond', n)"),
    ("gen_random_uuid()", "uuid()"),
    // Strings.
    ("lcase(s)", "lower(s)"),
    ("ucase(s)", "upper(s)"),
    ("strlen(s)", "octet_length(s)"),
    ("prefix(s, p)", "starts_with(s, p)"),
    ("suffix(s, p)", "ends_with(s, p)"),
    ("str_split(s, p)", "string_split(s, p)"),
    ("split(s, p)", "string_split(s, p)"),
    ("regexp_matches(s, p)", "regexp_like(s, p)"),
    ("regexp_matches(s, p, o)", "regexp_like(s, p, o)"),
    ("regexp_full_match(s, p)", "regexp_like(s, '^(?:' || p || ')$')"),
    // Numbers.
    ("mod(a, b)", "a % b"),
    ("sign(x)", "signum(x)"),
    ("xor(a, b)", "a XOR b"),
    ("isinf(x)", "abs(CAST(x AS DOUBLE)) = CAST('inf' AS DOUBLE)"),
    ("isfinite(x)", "abs(CAST(x AS DOUBLE)) < CAST('inf' AS DOUBLE)"),
    // Conditions.
    ("if(c, a, b)", "CASE WHEN c THEN a ELSE b END"),
    ("iif(c, a, b)", "CASE WHEN c THEN a ELSE b END"),
    ("iff(c, a, b)", "CASE WHEN c THEN a ELSE b END"),
    // Lists and structs.
    ("list_unique(l)", "length(array_distinct(array_compact(l)))"),
    ("list_distinct(l)", "array_distinct(array_compact(l))"),
    ("list_sort(l)", "array_sort(l, 'ASC', 'NULLS LAST')"),
    ("list_sort(l, o)", "array_sort(l, o, 'NULLS LAST')"),
    ("list_min(l)", "array_min(l)"),
    ("list_sum(l)", "array_sum(l)"),
    ("list_avg(l)", "array_avg(l)"),
    ("list_last(l)", "l[-1]"),
    ("list_reverse_sort(l)", "array_sort(l, 'DESC', 'NULLS LAST')"),
    ("list_apply(l, f)", "array_transform(l, f)"),
    ("array_apply(l, f)", "array_transform(l, f)"),
    ("struct_extract(s, k)", "get_field(s, k)"),
    // Aggregates.
    ("count_if(c)", "count(*) FILTER (WHERE c)"),
    ("countif(c)", "count(*) FILTER (WHERE c)"),
    ("arg_max(x, y)", "first_value(x ORDER BY y DESC) FILTER (WHERE x IS NOT NULL AND y IS NOT NULL)"),
    ("arg_min(x, y)", "first_value(x ORDER BY y) FILTER (WHERE x IS NOT NULL AND y IS NOT NULL)"),
    ("max_by(x, y)", "first_value(x ORDER BY y DESC) FILTER (WHERE x IS NOT NULL AND y IS NOT NULL)"),
    ("min_by(x, y)", "first_value(x ORDER BY y) FILTER (WHERE x IS NOT NULL AND y IS NOT NULL)"),
    ("group_concat(s)", "string_agg(s, ',')"),
    ("group_concat(s, p)", "string_agg(s, p)"),
    ("listagg(s)", "string_agg(s, ',')"),
    ("listagg(s, p)", "string_agg(s, p)"),
    ("string_agg(s)", "string_agg(s, ',')"),
    ("list(x)", "array_agg(x)"),
    ("first(x)", "first_value(x)"),
    ("last(x)", "last_value(x)"),
    ("arbitrary(x)", "any_value(x)"),
    ("variance(x)", "var_samp(x)"),
    ("approx_count_distinct(x)", "approx_distinct(x)"),
    ("approx_quantile(x, p)", "approx_percentile_cont(x, p)"),
    ("quantile_disc(x, p)", "percentile_disc(x, p)"),
    ("quantile(x, p)", "percentile_disc(x, p)"),
];

struct FunctionMacro {
    parameters: Vec<Expr>,
    meaning: Expr,
    /// Whether the expansion says where the call's window goes.
    has_window: bool,
}

/// The rules of one name. They are parsed at its first call, since parsing all takes a new process some milliseconds.
#[derive(Default)]
struct Overloads {
    rules: Vec<(&'static str, &'static str)>,
    has_window: bool,
    parsed: OnceLock<Vec<FunctionMacro>>,
}

type Macros = HashMap<&'static str, Overloads>;

static BY_NAME: LazyLock<Macros> = LazyLock::new(|| by_name(&[RULES, YIELDING_RULES].concat(), false));
static WINDOWS_BY_NAME: LazyLock<Macros> = LazyLock::new(|| by_name(window_macros::RULES, true));

fn by_name(rules: &[(&'static str, &'static str)], has_window: bool) -> Macros {
    let mut macros = Macros::new();
    for &(call, meaning) in rules {
        let name = call.split('(').next().unwrap_or(call);
        macros
            .entry(name)
            .or_insert_with(|| Overloads { has_window, ..Overloads::default() })
            .rules
            .push((call, meaning));
    }
    macros
}

impl Overloads {
    fn macros(&self) -> &[FunctionMacro] {
        let parsed =
            |sql: &str| Parser::new(&ShoalDialect).try_with_sql(sql).and_then(|mut parser| parser.parse_expr()).ok();
        let rule = |(call, meaning): &(&str, &str)| {
            let Some(Expr::Function(call)) = parsed(call) else { return None };
            let parameters = arguments(&call)?.into_iter().cloned().collect();
            Some(FunctionMacro { parameters, meaning: parsed(meaning)?, has_window: self.has_window })
        };
        self.parsed.get_or_init(|| self.rules.iter().filter_map(rule).collect())
    }
}

/// Expands every macro call. An output column keeps the name of the original call.
pub(super) fn desugar(statement: &mut Statement) -> Result<()> {
    let Statement::Statement(statement) = statement else { return Ok(()) };
    walk(statement, &mut MacroExpander)
}

struct MacroExpander;

impl VisitorMut for MacroExpander {
    type Break = Error;

    fn pre_visit_query(&mut self, query: &mut Query) -> ControlFlow<Error> {
        output_names::order_by_position(query);
        ControlFlow::Continue(())
    }

    fn pre_visit_select(&mut self, select: &mut Select) -> ControlFlow<Error> {
        output_names::name_outputs(select);
        ControlFlow::Continue(())
    }

    fn post_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<Error> {
        if let Expr::BinaryOp { left, op, right } = expr
            && matches!(op, BinaryOperator::Arrow | BinaryOperator::LongArrow)
        {
            let name = if *op == BinaryOperator::Arrow { JSON_EXTRACT } else { JSON_EXTRACT_TEXT };
            *expr = tree::call(name, [left.as_ref().clone(), right.as_ref().clone()]);
            return ControlFlow::Continue(());
        }
        if let Expr::Cast { data_type, kind, expr: value, .. } = expr {
            let is_uuid = *data_type == DataType::Uuid && !matches!(kind, CastKind::TryCast | CastKind::SafeCast);
            plain_type(data_type);
            if is_uuid {
                *expr = tree::call("pg_uuid", [tree::take(value)]);
            }
        }
        if let Expr::Function(call) = expr {
            respell(call);
            if let Some(list) = array_of_rows(call) {
                *expr = list;
            }
        }
        if let Some(mut several) = several_percentiles(expr) {
            if let Err(error) = walk(&mut several, self) {
                return ControlFlow::Break(error);
            }
            *expr = several;
            return ControlFlow::Continue(());
        }
        if let Expr::Function(call) = expr {
            time_formats::desugar(call);
        }
        timestamps::desugar(expr);
        interval_arithmetic::desugar(expr);
        unit_as_text(expr);
        let Some(rule) = rule(expr) else { return ControlFlow::Continue(()) };
        let Expr::Function(call) = expr else { return ControlFlow::Continue(()) };
        match expand_macro(call, rule) {
            Ok(meaning) => {
                *expr = meaning;
                ControlFlow::Continue(())
            }
            Err(error) => ControlFlow::Break(error),
        }
    }
}

fn rule(expr: &Expr) -> Option<&'static FunctionMacro> {
    let Expr::Function(call) = expr else { return None };
    let [name] = &call.name.0[..] else { return None };
    let (name, count) = (name.as_ident()?.value.to_lowercase(), arguments(call)?.len());
    let find = |all: &'static Macros| all.get(name.as_str())?.macros().iter().find(|it| it.parameters.len() == count);
    let FunctionArguments::List(list) = &call.args else { return None };
    let is_plain = list.duplicate_treatment.is_none() && list.clauses.is_empty();
    (call.over.is_some() && is_plain).then(|| find(&WINDOWS_BY_NAME)).flatten().or_else(|| find(&BY_NAME))
}

/// Returns the arguments of a call, if all are unnamed expressions.
fn arguments(call: &Function) -> Option<Vec<&Expr>> {
    let FunctionArguments::List(list) = &call.args else { return None };
    list.args
        .iter()
        .map(|argument| match argument {
            FunctionArg::Unnamed(FunctionArgExpr::Expr(expr)) => Some(expr),
            _ => None,
        })
        .collect()
}

/// Maps the types of other dialects to the types that store them here.
fn plain_type(data_type: &mut DataType) {
    match data_type {
        DataType::Blob(_) => *data_type = DataType::Bytea,
        DataType::JSON | DataType::JSONB => *data_type = DataType::Varchar(None),
        _ => {}
    }
}

/// Gives a call the name that DataFusion knows. `list_aggregate(l, 'min')` is `list_min(l)`.
fn respell(call: &mut Function) {
    let name = tree::function_name(call);
    if let ("min" | "max", FunctionArguments::List(list)) = (name.as_str(), &mut call.args) {
        // Duplicates change nothing, and removing them costs a shuffle.
        list.duplicate_treatment = None;
    }
    let known = match (name.as_str(), &tree::arguments(call)[..]) {
        (
            "list_aggregate" | "list_aggr" | "array_aggregate" | "array_aggr" | "aggregate",
            [_, Expr::Value(function)],
        ) => {
            let Some(function) = function.value.clone().into_string() else { return };
            if let FunctionArguments::List(list) = &mut call.args {
                list.args.truncate(1);
            }
            format!("list_{}", function.to_lowercase())
        }
        _ => match OTHER_NAMES.iter().find(|(other, _)| *other == name) {
            Some((_, known)) => (*known).to_owned(),
            None => return,
        },
    };
    call.name = vec![Ident::new(known)].into();
}

/// Expands `ARRAY(query)` as `coalesce((SELECT array_agg(element) FROM (query) AS elements (element)), [])`.
pub(crate) fn array_of_rows(call: &Function) -> Option<Expr> {
    let (FunctionArguments::Subquery(query), "array") = (&call.args, tree::function_name(call).as_str()) else {
        return None;
    };
    let element = tree::quoted("__element");
    let columns = vec![TableAliasColumnDef { name: element.clone(), data_type: None }];
    let rows = tree::derived(query.as_ref().clone(), Some(TableAlias { columns, ..tree::alias("__elements") }));
    let list = tree::named(tree::call("array_agg", [Expr::Identifier(element)]), "array");
    let list = Expr::Subquery(Box::new(tree::query_of(tree::select(vec![list], Some(rows)))));
    Some(tree::call("coalesce", [list, tree::call("make_array", [])]))
}

/// Expands `quantile_cont(x, [0.25, 0.75])` into a list of two calls.
fn several_percentiles(expr: &Expr) -> Option<Expr> {
    const NAMES: [&str; 6] =
        ["quantile_cont", "quantile_disc", "quantile", "percentile_cont", "percentile_disc", "approx_quantile"];
    let Expr::Function(call) = expr else { return None };
    if !NAMES.contains(&call.name.to_string().to_lowercase().as_str()) {
        return None;
    }
    let [_, Expr::Array(shares)] = arguments(call)?[..] else { return None };
    let one = |share: &Expr| {
        let mut call = call.clone();
        if let FunctionArguments::List(list) = &mut call.args {
            list.args.truncate(1);
            list.args.push(FunctionArg::Unnamed(FunctionArgExpr::Expr(share.clone())));
        }
        Expr::Function(call)
    };
    Some(Expr::Array(Array { elem: shares.elem.iter().map(one).collect(), named: shares.named }))
}

/// Quotes the unit in `datediff(day, a, b)`, which other dialects leave bare.
pub(crate) fn unit_as_text(expr: &mut Expr) {
    if let Expr::Function(call) = expr
        && ["datediff", "date_diff", "dateadd", "date_trunc"].contains(&call.name.to_string().to_lowercase().as_str())
        && let FunctionArguments::List(list) = &mut call.args
        && let Some(FunctionArg::Unnamed(FunctionArgExpr::Expr(unit))) = list.args.first_mut()
        && let Expr::Identifier(name) = unit
        && UNITS.contains(&name.value.to_lowercase().as_str())
    {
        *unit = Expr::value(Value::SingleQuotedString(name.value.to_lowercase()));
    }
}

const UNITS: [&str; 9] = ["microsecond", "millisecond", "second", "minute", "hour", "day", "week", "month", "year"];

/// Expands a macro with the arguments and clauses of the call.
fn expand_macro(call: &Function, rule: &FunctionMacro) -> Result<Expr> {
    let operand = |given: &Expr| match given {
        Expr::Identifier(_) | Expr::Value(_) | Expr::Function(_) | Expr::Lambda(_) => given.clone(),
        _ => tree::nested(given.clone()),
    };
    let given = arguments(call).unwrap_or_default().into_iter().map(operand).collect();
    let is_distinct = matches!(&call.args, FunctionArguments::List(list) if list.duplicate_treatment.is_some());
    let is_of_aggregates = matches!(rule.meaning, Expr::Nested(_)) && !is_distinct;
    let mut meaning = rule.meaning.clone();
    if is_of_aggregates {
        window_macros::mark_aggregates(&mut meaning);
    }
    let mut meant = substitute(meaning, &rule.parameters, given)?;
    if rule.has_window || is_of_aggregates {
        window_macros::apply_clauses(call, &mut meant);
    } else {
        with_clauses(call, &mut meant)?;
    }
    Ok(match meant {
        function @ Expr::Function(_) => function,
        other => Expr::Nested(Box::new(other)),
    })
}

/// Copies the call's OVER, FILTER, DISTINCT and ORDER BY to its expansion.
fn with_clauses(call: &Function, meant: &mut Expr) -> Result<()> {
    let FunctionArguments::List(given) = &call.args else { return Ok(()) };
    let is_plain = call.filter.is_none()
        && call.over.is_none()
        && call.null_treatment.is_none()
        && given.duplicate_treatment.is_none()
        && given.clauses.is_empty();
    if is_plain {
        return Ok(());
    }
    let what = format!("{} takes no OVER, FILTER, DISTINCT or ORDER BY", call.name);
    let hint = format!("write what it stands for: {meant}");
    let refused = || Err(Error::invalid(what, hint));
    let Expr::Function(function) = &mut *meant else { return refused() };
    let FunctionArguments::List(list) = &mut function.args else { return refused() };
    if !given.clauses.is_empty() && !list.clauses.is_empty() || call.over.is_some() && !list.clauses.is_empty() {
        return refused();
    }
    list.clauses.extend(given.clauses.iter().cloned());
    list.duplicate_treatment = list.duplicate_treatment.or(given.duplicate_treatment);
    function.over.clone_from(&call.over);
    function.null_treatment = call.null_treatment;
    function.filter = match (function.filter.take(), call.filter.clone()) {
        (Some(one), Some(other)) => {
            Some(Box::new(Expr::BinaryOp { left: one, op: BinaryOperator::And, right: Box::new(Expr::Nested(other)) }))
        }
        (one, other) => one.or(other),
    };
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use datafusion::sql::parser::DFParser;

    use super::*;

    fn check(sql: &str, same: &str) {
        let mut statement = DFParser::parse_sql(sql).unwrap().pop_front().unwrap();
        desugar(&mut statement).unwrap();
        assert_eq!(statement.to_string(), same);
    }

    #[test]
    fn every_rule_can_be_read() {
        let distinct = |all: &Macros| -> usize {
            let counts = |it: &Overloads| BTreeSet::from_iter(it.macros().iter().map(|it| it.parameters.len())).len();
            all.values().map(counts).sum()
        };
        assert_eq!(distinct(&BY_NAME), RULES.len() + YIELDING_RULES.len());
        assert_eq!(distinct(&WINDOWS_BY_NAME), window_macros::RULES.len());
    }

    #[test]
    fn a_call_keeps_its_clauses_and_its_name() {
        check(
            "SELECT Year(d + 1) FROM t GROUP BY year(d + 1)",
            "SELECT date_part('year', (d + 1)) AS \"year(d + 1)\" FROM t GROUP BY date_part('year', (d + 1))",
        );
        check(
            "SELECT count_if(a OR b) FILTER (WHERE c) AS n, list(DISTINCT x ORDER BY x) AS l FROM t",
            "SELECT count(*) FILTER (WHERE (a OR b) AND (c)) AS n, array_agg(DISTINCT x ORDER BY x) AS l FROM t",
        );
        check("SELECT a FROM t WHERE if(a, b, c) = 1", "SELECT a FROM t WHERE (CASE WHEN a THEN b ELSE c END) = 1");
    }
}
