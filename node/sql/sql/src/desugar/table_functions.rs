//! Rewrites `unnest`, `range` and `generate_series` in FROM as subqueries, where their arguments are not constant.
//!
//! ```text
//! before:  FROM t, unnest(t.tags) AS u (tag)
//! after:   FROM t CROSS JOIN LATERAL (SELECT unnest(t.tags) AS tag) AS u
//!
//! before:  FROM range((SELECT max(n) FROM t)) r
//! after:   FROM (SELECT unnest(range((SELECT max(n) FROM t))) AS value) r
//! ```
//!
//! DataFusion's table functions take constants alone.

use datafusion::sql::sqlparser::ast::{
    CastKind, DataType, Expr, Ident, Join, JoinConstraint, JoinOperator, ObjectName, SelectItem, TableFactor,
    TableWithJoins, TimezoneInfo, Value,
};
use shoal_types::{Error, Result};

use crate::tree;
use crate::tree::call;
use crate::walk::any_expression;

/// The column of a series.
pub(crate) const SERIES_COLUMN: &str = "value";

/// Returns the name of a function that makes a series; `None` for other names.
pub(crate) fn series(name: &ObjectName) -> Option<&'static str> {
    ["range", "generate_series"].into_iter().find(|known| name.to_string().eq_ignore_ascii_case(known))
}

/// Rewrites the table functions of one FROM clause.
pub(super) fn desugar(from: &mut Vec<TableWithJoins>) -> Result<()> {
    for mut next in std::mem::take(from) {
        let has_tables_before = !from.is_empty();
        let mut is_lateral = rewrite(&mut next.relation, has_tables_before, "unnest")?;
        for join in &mut next.joins {
            is_lateral |= rewrite_joined(join)?;
        }
        // A comma binds less tightly than JOIN, but the function must be joined to the tables that it reads.
        if is_lateral && has_tables_before && !next.joins.iter().any(keeps_right_rows) {
            let mut before = std::mem::take(from).into_iter();
            from.extend(before.next());
            let joins = before.map(as_one_table).chain([next.relation]).map(cross_join).chain(next.joins);
            from[0].joins.extend(joins);
        } else {
            from.push(next);
        }
    }
    Ok(())
}

fn rewrite_joined(join: &mut Join) -> Result<bool> {
    let is_true = |expr: &Expr| matches!(expr, Expr::Value(value) if value.value == Value::Boolean(true));
    let keeps_every_row = match &join.join_operator {
        JoinOperator::Left(on) | JoinOperator::LeftOuter(on) => match on {
            JoinConstraint::On(condition) => is_true(tree::without_parentheses(condition)),
            other => *other == JoinConstraint::None,
        },
        _ => false,
    };
    let lateral = !keeps_right_rows(join);
    // `unnest_outer` gives a row of NULL for a list that is empty or NULL.
    let is_rewritten = rewrite(&mut join.relation, lateral, if keeps_every_row { "unnest_outer" } else { "unnest" })?;
    if is_rewritten && keeps_every_row {
        join.join_operator = JoinOperator::CrossJoin(JoinConstraint::None);
    }
    Ok(is_rewritten)
}

fn keeps_right_rows(join: &Join) -> bool {
    use JoinOperator as J;
    matches!(join.join_operator, J::Right(_) | J::RightOuter(_) | J::FullOuter(_) | J::RightSemi(_) | J::RightAnti(_))
}

fn as_one_table(tables: TableWithJoins) -> TableFactor {
    match tables.joins.is_empty() {
        true => tables.relation,
        false => TableFactor::NestedJoin { table_with_joins: Box::new(tables), alias: None },
    }
}

fn cross_join(relation: TableFactor) -> Join {
    Join { relation, global: false, join_operator: JoinOperator::CrossJoin(JoinConstraint::None) }
}

/// Replaces a table function by a subquery that calls `unnest`. Returns whether it did.
fn rewrite(table: &mut TableFactor, lateral: bool, unnest: &str) -> Result<bool> {
    let (name, arguments, with_ordinality, alias) = match &*table {
        TableFactor::UNNEST { array_exprs, with_offset: false, with_ordinality, alias, .. } => {
            ("unnest", array_exprs.iter().collect(), *with_ordinality, alias)
        }
        TableFactor::Function { name, args, with_ordinality, alias, .. } => {
            let is_unnest = name.to_string().eq_ignore_ascii_case("unnest");
            let Some(name) = series(name).or(is_unnest.then_some("unnest")) else { return Ok(false) };
            (name, tree::unnamed(args), *with_ordinality, alias)
        }
        TableFactor::Table { name, args: Some(call), alias, .. } => {
            let Some(name) = series(name) else { return Ok(false) };
            (name, tree::unnamed(&call.args), false, alias)
        }
        _ => return Ok(false),
    };
    let is_named_list = name == "unnest" && alias.is_some() && matches!(arguments[..], [Expr::Array(_)]);
    let is_native = !matches!(table, TableFactor::Function { .. }) && !with_ordinality && !is_named_list;
    if is_native && arguments.iter().all(|argument| is_constant(argument)) {
        return Ok(false);
    }
    let mut lists: Vec<Expr> = arguments.into_iter().cloned().collect();
    let mut names: Vec<Ident> = match (name, alias) {
        ("unnest", Some(alias)) if lists.len() == 1 => vec![alias.name.clone()],
        ("unnest", _) if lists.len() == 1 => vec![tree::quoted("unnest")],
        ("unnest", _) => (1..=lists.len()).map(|at| tree::quoted(format!("unnest_{at}"))).collect(),
        (series, _) => {
            lists = vec![series_list(series, lists)?];
            vec![tree::quoted(SERIES_COLUMN)]
        }
    };
    if with_ordinality {
        let length = |list: &Expr| cast(call("array_length", [list.clone()]), DataType::BigInt(None));
        let longest = lists.iter().map(length).reduce(|one, other| call("greatest", [one, other]));
        lists.extend(longest.map(|longest| call("generate_series", [tree::number(1), longest])));
        names.push(tree::quoted("ordinality"));
    }
    let item = |(list, alias)| SelectItem::ExprWithAlias { expr: call(unnest, [list]), alias };
    let subquery = tree::query_of(tree::select(lists.into_iter().zip(names).map(item).collect(), None));
    let alias = alias.clone();
    *table = TableFactor::Derived { lateral, subquery: Box::new(subquery), alias, sample: None };
    Ok(true)
}

/// Builds the call that gives a series as a list.
fn series_list(name: &str, arguments: Vec<Expr>) -> Result<Expr> {
    let mut arguments = arguments.into_iter();
    match [arguments.next(), arguments.next(), arguments.next(), arguments.next()] {
        [Some(end), None, ..] => Ok(call(name, [end])),
        [Some(start), Some(end), None, _] => Ok(call(name, [start, end])),
        [Some(start), Some(end), Some(step), None]
            if any_expression(&step, |part| matches!(part, Expr::Interval(_))) =>
        {
            // A series between dates has timestamps. Unlike a cast, this leaves a moment its zone.
            let no_time = cast(Expr::value(Value::Null), DataType::Timestamp(None, TimezoneInfo::None));
            let [start, end] = [start, end].map(|bound| call("coalesce", [bound, no_time.clone()]));
            Ok(call(name, [start, end, step]))
        }
        [Some(start), Some(end), Some(step), None] => Ok(call(name, [start, end, step])),
        _ => Err(Error::invalid(format!("{name} takes one to three arguments"), format!("{name}(start, end, step)"))),
    }
}

fn cast(expr: Expr, data_type: DataType) -> Expr {
    Expr::Cast { kind: CastKind::Cast, expr: Box::new(expr), data_type, format: None }
}

fn is_constant(expr: &Expr) -> bool {
    !any_expression(expr, |part| matches!(part, Expr::Identifier(_) | Expr::CompoundIdentifier(_) | Expr::Subquery(_)))
}
