//! Rewrites or refuses clauses that the parser accepts and DataFusion silently ignores.
//!
//! ```text
//! before:  SELECT a, b FROM t ORDER BY ALL FETCH FIRST 5 ROWS ONLY
//! after:   SELECT a, b FROM t ORDER BY 1, 2 LIMIT 5
//!
//! before:  SELECT * FROM t FOR UPDATE
//! error:   FOR UPDATE is not supported
//! ```

use std::collections::HashSet;
use std::ops::ControlFlow;
use std::sync::LazyLock;

use datafusion::sql::sqlparser::ast::{
    Cte, Expr, Fetch, Function, FunctionArguments, GroupByExpr, GroupByWithModifier, Ident, JoinConstraint,
    LimitClause, ObjectName, OrderByExpr, OrderByKind, OrderByOptions, Query, Select, SelectFlavor, SelectItem,
    SetExpr, Statement, TableAlias, TableFactor, TableWithJoins, VisitorMut,
};
use shoal_types::{Error, Result};

use crate::binder::{has_columns, normalize_name};
use crate::null_treatment::reclaim_null_treatment;
use crate::tree;
use crate::walk::{flow, walk};

/// Ensures that every clause of a query takes effect.
///
/// # Errors
/// Names the first clause that DataFusion would ignore.
pub(super) fn rewrite_or_refuse(statement: &mut Statement) -> Result<()> {
    walk(statement, &mut IgnoredClauses)
}

struct IgnoredClauses;

impl VisitorMut for IgnoredClauses {
    type Break = Error;

    fn pre_visit_query(&mut self, query: &mut Query) -> ControlFlow<Error> {
        if let Some(fetch) = query.fetch.take() {
            limit(query, fetch)?;
        }
        if let Some(order) = &mut query.order_by
            && let Some(options) = by_all(&mut order.kind)
        {
            match columns(&query.body) {
                Some(count) => order.kind = by_numbers(count, options),
                // DataFusion expands ORDER BY ALL only for a plain SELECT.
                None if matches!(query.body.as_ref(), SetExpr::Select(_)) => {}
                None => wrap_in_select(query),
            }
        }
        if let Some(with) = &mut query.with {
            for cte in &mut with.cte_tables {
                plain_alias(&cte.alias)?;
                if with.recursive {
                    recursive_union(cte)?;
                }
            }
        }
        refuse(!query.locks.is_empty(), "FOR UPDATE", "queries lock nothing: leave it out")?;
        refuse(query.for_clause.is_some(), "FOR XML, JSON or BROWSE", "choose how rows are written: --format json")?;
        refuse(query.format_clause.is_some(), "FORMAT", "choose how rows are written: --format json")?;
        refuse(query.settings.is_some(), "SETTINGS", "leave it out")
    }

    fn pre_visit_select(&mut self, select: &mut Select) -> ControlFlow<Error> {
        if matches!(select.flavor, SelectFlavor::FromFirstNoSelect) {
            // A bare `FROM t` selects all columns.
            select.projection = vec![SelectItem::Wildcard(Default::default())];
            select.flavor = SelectFlavor::FromFirst;
        }
        group_with(&mut select.group_by)?;
        select.from.iter().try_for_each(join_conditions)?;
        refuse(select.prewhere.is_some(), "PREWHERE", "say WHERE")?;
        refuse(!select.connect_by.is_empty(), "CONNECT BY", "use WITH RECURSIVE")?;
        refuse(!select.distribute_by.is_empty(), "DISTRIBUTE BY", "leave it out: rows are spread by themselves")?;
        refuse(select.value_table_mode.is_some(), "SELECT AS STRUCT or VALUE", "use named_struct('name', value, …)")?;
        refuse(select.exclude.is_some(), "EXCLUDE behind the columns", "put it behind the star: SELECT * EXCLUDE (a)")
    }

    fn pre_visit_table_factor(&mut self, factor: &mut TableFactor) -> ControlFlow<Error> {
        const SAMPLE: &str = "there are TABLESAMPLE (1 PERCENT) and (100 ROWS), each with REPEATABLE (seed)";
        alias_of(factor).into_iter().try_for_each(plain_alias)?;
        match factor {
            _ if crate::desugar::makes_rows_of_text(factor) => ControlFlow::Continue(()),
            TableFactor::Table {
                name,
                sample,
                version,
                with_ordinality,
                partitions,
                json_path,
                with_hints,
                args,
                ..
            } => {
                // psql calls it in its query for triggers, which is folded later.
                let is_folded = name.to_string() == "pg_partition_ancestors";
                refuse(args.as_ref().is_some_and(|args| args.settings.is_some()), "SETTINGS", "leave it out")?;
                refuse(sample.is_some(), "this form of TABLESAMPLE", SAMPLE)?;
                refuse(version.is_some(), "a table as of another time", "a query reads what is there now")?;
                refuse(*with_ordinality && !is_folded, "WITH ORDINALITY", "use row_number() OVER ()")?;
                refuse(!partitions.is_empty(), "PARTITION behind a table", "use WHERE, or name fewer files")?;
                refuse(json_path.is_some(), "a path behind a table", "choose the part in SELECT")?;
                refuse(!with_hints.is_empty(), "a hint behind a table", "leave out WITH (…)")
            }
            TableFactor::Derived { sample, .. } => refuse(sample.is_some(), "this form of TABLESAMPLE", SAMPLE),
            TableFactor::Function { name, with_ordinality, .. } => {
                let is_unnest = name.to_string().eq_ignore_ascii_case("unnest");
                refuse(*with_ordinality && !is_unnest, "WITH ORDINALITY", "use row_number() OVER ()")
            }
            TableFactor::UNNEST { with_offset, .. } => {
                refuse(*with_offset, "WITH OFFSET", "use WITH ORDINALITY, which counts from 1")
            }
            TableFactor::NestedJoin { table_with_joins, .. } => join_conditions(table_with_joins),
            _ => ControlFlow::Continue(()),
        }
    }

    fn pre_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<Error> {
        let Expr::Function(function) = expr else { return ControlFlow::Continue(()) };
        reclaim_null_treatment(function);
        let has_parameters = !matches!(function.parameters, FunctionArguments::None);
        refuse(has_parameters, &format!("{}(…)(…)", function.name), "put all arguments into one pair of parentheses")?;
        match clause_of_aggregates(function) {
            Some(clause) if SCALAR.contains(&function.name.to_string().to_ascii_lowercase()) => refuse(
                true,
                &format!("{clause} with {}", function.name),
                "only aggregates and window functions have it: this one gives a value for each row",
            ),
            _ => ControlFlow::Continue(()),
        }
    }
}

/// Counts the output columns of a query; `None` if it has a wildcard.
fn columns(body: &SetExpr) -> Option<usize> {
    let is_one = |item: &SelectItem| match item {
        SelectItem::UnnamedExpr(expr) | SelectItem::ExprWithAlias { expr, .. } => !has_columns(expr),
        _ => false,
    };
    match body {
        SetExpr::Select(select) => {
            let count = select.projection.len();
            (count > 0 && select.projection.iter().all(is_one)).then_some(count)
        }
        SetExpr::Query(query) => columns(&query.body),
        SetExpr::SetOperation { left, .. } => columns(left),
        _ => None,
    }
}

/// Builds `ORDER BY 1, 2, …`.
fn by_numbers(count: usize, options: OrderByOptions) -> OrderByKind {
    let one = |at| OrderByExpr { expr: tree::number(at), options: options.clone(), with_fill: None };
    OrderByKind::Expressions((1..=count).map(one).collect())
}

/// Wraps a set operation in a SELECT, so that DataFusion can order by all its columns.
fn wrap_in_select(query: &mut Query) {
    let rows = tree::derived(tree::query(tree::take_body(query)), Some(tree::alias("__rows")));
    *query.body = SetExpr::Select(Box::new(tree::select(vec![tree::wildcard([])], Some(rows))));
}

/// Keeps the clauses around a union in `WITH RECURSIVE`. DataFusion plans the two sides and drops the rest.
fn recursive_union(cte: &mut Cte) -> ControlFlow<Error> {
    let query = cte.query.as_mut();
    let has_clauses = query.with.is_some()
        || query.order_by.is_some()
        || query.limit_clause.is_some()
        || query.fetch.is_some()
        || !query.pipe_operators.is_empty();
    if !has_clauses || !matches!(*query.body, SetExpr::SetOperation { .. }) {
        return ControlFlow::Continue(());
    }
    flow(walk(query, &mut SelfReference(&cte.alias.name)))?;
    let whole = std::mem::replace(query, tree::query(tree::values(Vec::new())));
    *query.body = SetExpr::Query(Box::new(whole));
    ControlFlow::Continue(())
}

/// Refuses a reference to the CTE of this name.
struct SelfReference<'a>(&'a Ident);

impl VisitorMut for SelfReference<'_> {
    type Break = Error;

    fn pre_visit_relation(&mut self, table: &mut ObjectName) -> ControlFlow<Error> {
        let is_own =
            matches!(&table.0[..], [name] if name.as_ident().map(normalize_name) == Some(normalize_name(self.0)));
        let hint = "end the recursion with WHERE, and sort or limit in the query that reads it";
        refuse(is_own, "ORDER BY, LIMIT or WITH around the UNION of a recursive query", hint)
    }
}

/// Refuses a join without a condition, which DataFusion takes for a cross join.
fn join_conditions(from: &TableWithJoins) -> ControlFlow<Error> {
    let mut before = &from.relation;
    for join in &from.joins {
        // The parser takes this keyword for an alias.
        let is_positional = alias_of(before).is_some_and(|alias| {
            !alias.explicit && alias.name.quote_style.is_none() && alias.name.value.eq_ignore_ascii_case("positional")
        });
        let is_lateral = matches!(
            join.relation,
            TableFactor::Derived { lateral: true, .. } | TableFactor::Function { .. } | TableFactor::UNNEST { .. }
        );
        if tree::constraint(join) == Some(&JoinConstraint::None) {
            refuse(
                is_positional,
                "POSITIONAL JOIN",
                "number the rows of both by row_number() OVER (ORDER BY …), and join on that",
            )?;
            refuse(
                !is_lateral,
                "JOIN without a condition",
                "add ON or USING, or write CROSS JOIN for all pairs of rows",
            )?;
        }
        before = &join.relation;
    }
    ControlFlow::Continue(())
}

pub(crate) fn alias_of(table: &TableFactor) -> Option<&TableAlias> {
    use TableFactor as T;
    match table {
        T::Table { alias, .. } | T::Derived { alias, .. } | T::Function { alias, .. } | T::UNNEST { alias, .. } => {
            alias.as_ref()
        }
        T::NestedJoin { alias, .. } | T::Pivot { alias, .. } | T::Unpivot { alias, .. } => alias.as_ref(),
        _ => None,
    }
}

fn plain_alias(alias: &TableAlias) -> ControlFlow<Error> {
    let has_types = alias.columns.iter().any(|column| column.data_type.is_some());
    refuse(has_types, "a type in the column list of an alias", "cast the column in SELECT")?;
    refuse(alias.at.is_some(), "AT behind an alias", "use unnest(…) WITH ORDINALITY")
}

fn refuse(is_there: bool, what: &str, hint: &str) -> ControlFlow<Error> {
    match is_there {
        true => ControlFlow::Break(Error::not_supported(format!("{what} is not supported"), hint)),
        false => ControlFlow::Continue(()),
    }
}

/// Returns the options of `ORDER BY ALL`, if present. The parser reads ALL as a column name.
fn by_all(order: &mut OrderByKind) -> Option<OrderByOptions> {
    if let OrderByKind::Expressions(exprs) = order
        && let [only] = &exprs[..]
        && matches!(&only.expr, Expr::Identifier(name) if name.quote_style.is_none() && name.value.eq_ignore_ascii_case("all"))
    {
        *order = OrderByKind::All(only.options.clone());
    }
    match order {
        OrderByKind::All(options) => Some(options.clone()),
        OrderByKind::Expressions(_) => None,
    }
}

/// Rewrites `FETCH FIRST 5 ROWS ONLY` as `LIMIT 5`.
fn limit(query: &mut Query, fetch: Fetch) -> ControlFlow<Error> {
    refuse(fetch.with_ties, "FETCH … WITH TIES", "use rank() OVER (ORDER BY …) <= n in a subquery")?;
    refuse(fetch.percent, "FETCH … PERCENT", "use ntile(100) OVER (ORDER BY …) <= n in a subquery")?;
    let wanted = Some(fetch.quantity.unwrap_or_else(|| tree::number(1)));
    match &mut query.limit_clause {
        Some(LimitClause::LimitOffset { limit: limit @ None, .. }) => *limit = wanted,
        Some(_) => return refuse(true, "FETCH beside LIMIT", "leave out one of them"),
        none => *none = Some(LimitClause::LimitOffset { limit: wanted, offset: None, limit_by: Vec::new() }),
    }
    ControlFlow::Continue(())
}

/// Rewrites `GROUP BY a, b WITH ROLLUP` as `GROUP BY ROLLUP (a, b)`.
fn group_with(group_by: &mut GroupByExpr) -> ControlFlow<Error> {
    const HINT: &str = "say GROUP BY ROLLUP (a, b), CUBE (a, b) or GROUPING SETS ((a), (b))";
    let (exprs, modifiers) = match group_by {
        GroupByExpr::All(modifiers) => return refuse(!modifiers.is_empty(), "GROUP BY ALL WITH …", HINT),
        GroupByExpr::Expressions(exprs, modifiers) => (exprs, modifiers),
    };
    // The empty list is the one group of all rows, and adds nothing to other keys.
    if exprs.extract_if(.., |key| matches!(key, Expr::Tuple(keys) if keys.is_empty())).count() > 0 && exprs.is_empty() {
        exprs.push(Expr::GroupingSets(vec![Vec::new()]));
    }
    let sets = |exprs: &mut Vec<Expr>| std::mem::take(exprs).into_iter().map(|expr| vec![expr]).collect();
    match &modifiers[..] {
        [] => return ControlFlow::Continue(()),
        [GroupByWithModifier::Rollup] => *exprs = vec![Expr::Rollup(sets(exprs))],
        [GroupByWithModifier::Cube] => *exprs = vec![Expr::Cube(sets(exprs))],
        _ => return refuse(true, "this way of GROUP BY … WITH …", HINT),
    }
    modifiers.clear();
    ControlFlow::Continue(())
}

/// Returns a clause of the call that only aggregate and window functions support.
pub(crate) fn clause_of_aggregates(function: &Function) -> Option<&'static str> {
    let (is_distinct, is_ordered) = match &function.args {
        FunctionArguments::List(list) => (list.duplicate_treatment.is_some(), !list.clauses.is_empty()),
        _ => (false, false),
    };
    match function {
        Function { over: Some(_), .. } => Some("OVER"),
        Function { filter: Some(_), .. } => Some("FILTER"),
        Function { null_treatment: Some(_), .. } => Some("IGNORE or RESPECT NULLS"),
        Function { within_group, .. } if !within_group.is_empty() => Some("WITHIN GROUP"),
        _ if is_distinct => Some("DISTINCT"),
        _ if is_ordered => Some("ORDER BY"),
        _ => None,
    }
}

/// The names of all scalar functions.
pub(crate) static SCALAR: LazyLock<HashSet<String>> = LazyLock::new(|| {
    let functions = datafusion::functions::all_default_functions().into_iter();
    let functions = functions.chain(datafusion::functions_nested::all_default_nested_functions());
    let names = functions.flat_map(|function| [vec![function.name().to_owned()], function.aliases().to_vec()].concat());
    names.chain(["unnest".to_owned()]).collect()
});

#[cfg(test)]
mod tests {
    use datafusion::sql::parser::{DFParser, Statement as DfStatement};

    use super::*;

    fn check(sql: &str) -> Result<String> {
        let Some(DfStatement::Statement(mut statement)) = DFParser::parse_sql(sql).unwrap().pop_front() else {
            panic!("{sql}")
        };
        rewrite_or_refuse(&mut statement).map(|()| statement.to_string())
    }

    // DataFusion ignores each of these clauses, which gives a wrong result.
    #[test]
    fn what_would_be_left_out_is_refused_by_name() {
        for (sql, name) in [
            ("SELECT * FROM t TABLESAMPLE (10 PERCENT)", "TABLESAMPLE"),
            ("SELECT * FROM (SELECT 1 FROM t TABLESAMPLE BERNOULLI (1)) q", "TABLESAMPLE"),
            ("SELECT 1 FROM t FOR UPDATE", "FOR UPDATE"),
            ("SELECT 1 WHERE EXISTS (SELECT 1 FROM t DISTRIBUTE BY a)", "DISTRIBUTE BY"),
            ("SELECT quantile(0.5)(x) FROM t", "quantile"),
            ("SELECT upper(x) OVER () FROM t", "OVER"),
            ("SELECT abs(x) FILTER (WHERE x > 1) FROM t", "FILTER"),
            ("SELECT a, sum(b) FROM t GROUP BY a WITH TOTALS", "GROUP BY"),
            ("SELECT a FROM t FETCH FIRST 3 ROWS WITH TIES", "WITH TIES"),
            ("SELECT 1 FROM a JOIN b", "JOIN without a condition"),
            ("SELECT 1 FROM a, (b LEFT JOIN c)", "JOIN without a condition"),
            ("SELECT 1 FROM a POSITIONAL JOIN b", "POSITIONAL JOIN"),
            ("SELECT 1 FROM a AS t (x INT)", "a type"),
            ("SELECT unnest(DISTINCT l) FROM t", "DISTINCT"),
            ("WITH RECURSIVE r AS (SELECT 1 UNION ALL SELECT 1 FROM r LIMIT 3) FROM r", "recursive"),
        ] {
            let Err(Error::Invalid { what, hint, .. }) = check(sql) else { panic!("taken: {sql}") };
            assert!(what.contains(name) && !hint.is_empty(), "{sql}: {what}");
        }
    }

    #[test]
    fn what_can_be_said_otherwise_is() {
        for (sql, same) in [
            ("FROM t", "FROM t SELECT *"),
            ("SELECT a FROM t FETCH FIRST 3 ROWS ONLY", "SELECT a FROM t LIMIT 3"),
            ("SELECT a FROM t OFFSET 2 ROWS FETCH NEXT ROW ONLY", "SELECT a FROM t LIMIT 1 OFFSET 2 ROWS"),
            ("SELECT a FROM t GROUP BY a, b WITH ROLLUP", "SELECT a FROM t GROUP BY ROLLUP (a, b)"),
            (
                "SELECT a FROM t UNION SELECT b FROM t ORDER BY ALL DESC LIMIT 1",
                "SELECT a FROM t UNION SELECT b FROM t ORDER BY 1 DESC LIMIT 1",
            ),
            (
                "SELECT * FROM t UNION SELECT b FROM t ORDER BY ALL",
                "SELECT * FROM (SELECT * FROM t UNION SELECT b FROM t) AS \"__rows\" ORDER BY ALL",
            ),
            ("SELECT a, count(*) FROM t ORDER BY ALL", "SELECT a, count(*) FROM t ORDER BY 1, 2"),
            ("SELECT sum(DISTINCT a) FILTER (WHERE b) FROM t", "SELECT sum(DISTINCT a) FILTER (WHERE b) FROM t"),
        ] {
            assert_eq!(check(sql).unwrap(), same, "{sql}");
        }
    }
}
