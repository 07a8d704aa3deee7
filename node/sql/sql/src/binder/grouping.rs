//! Finds the keys by which a SELECT groups, and expands `GROUP BY ALL`.
//!
//! ```text
//! before:  SELECT k, sum(x), rank() OVER (ORDER BY k) FROM t GROUP BY ALL
//! after:   SELECT k, sum(x), rank() OVER (ORDER BY k) FROM t GROUP BY 1
//! ```

use datafusion::sql::sqlparser::ast::{Expr, GroupByExpr, Select, SelectItem};

use super::scope::{self, Scope};
use crate::tree;
use crate::walk::any_own_expression;

/// Tells whether a lowercase name is that of an aggregate function.
pub type IsAggregate<'a> = &'a dyn Fn(&str) -> bool;

pub(crate) fn is_aggregate_call(expr: &Expr, is_aggregate: IsAggregate<'_>) -> bool {
    matches!(expr, Expr::Function(call) if call.over.is_none() && is_aggregate(&tree::function_name(call)))
}

fn is_window_call(expr: &Expr) -> bool {
    matches!(expr, Expr::Function(call) if call.over.is_some())
}

/// Whether a select list calls a window function. DataFusion's `GROUP BY ALL` would group by it.
pub(super) fn has_windows(select: &Select) -> bool {
    select.projection.iter().filter_map(tree::expression_of).any(|expr| any_own_expression(expr, is_window_call))
}

/// Replaces `GROUP BY ALL` by the positions of the outputs that have no aggregate and no window function.
pub(super) fn expand_group_by_all(select: &mut Select, is_aggregate: IsAggregate<'_>) {
    if matches!(select.group_by, GroupByExpr::All(_))
        && let Some(outputs) = select.projection.iter().map(tree::expression_of).collect::<Option<Vec<_>>>()
    {
        let keys = outputs.into_iter().zip(1..).filter(|(expr, _)| is_key(expr, is_aggregate));
        select.group_by = GroupByExpr::Expressions(keys.map(|(_, at)| tree::number(at)).collect(), Vec::new());
    }
}

/// Replaces the positions in `ROLLUP`, `CUBE` and `GROUPING SETS` by their outputs. DataFusion takes them for constants.
pub(super) fn expand_positions_in_sets(select: &mut Select, is_aggregate: IsAggregate<'_>) {
    let outputs: Vec<&Expr> = select.projection.iter().map_while(tree::expression_of).collect();
    let GroupByExpr::Expressions(terms, _) = &mut select.group_by else { return };
    for term in terms {
        let (Expr::Rollup(sets) | Expr::Cube(sets) | Expr::GroupingSets(sets)) = term else { continue };
        for key in sets.iter_mut().flatten() {
            if let Expr::Value(position) = key
                && let Some(at) = position.to_string().parse::<usize>().ok().and_then(|it| it.checked_sub(1))
                && let Some(output) = outputs.get(at).filter(|output| is_key(output, is_aggregate))
            {
                key.clone_from(output);
            }
        }
    }
}

fn is_key(output: &Expr, is_aggregate: IsAggregate<'_>) -> bool {
    !any_own_expression(output, |part| is_window_call(part) || is_aggregate_call(part, is_aggregate))
}

/// Returns the group keys of a bound SELECT; `None` if it does not group, or if a wildcard hides its keys.
pub(super) fn keys(select: &Select, scope: &Scope, is_aggregate: IsAggregate<'_>) -> Option<Vec<Expr>> {
    let outputs: Vec<&Expr> = select.projection.iter().map(tree::expression_of).collect::<Option<_>>()?;
    let GroupByExpr::Expressions(terms, _) = &select.group_by else {
        return Some(outputs.into_iter().filter(|expr| is_key(expr, is_aggregate)).cloned().collect());
    };
    let aggregates = |expr: &&Expr| any_own_expression(expr, |part| is_aggregate_call(part, is_aggregate));
    if terms.is_empty() && !outputs.iter().any(aggregates) {
        return None;
    }
    let terms = terms.iter().flat_map(|term| match term {
        Expr::Rollup(sets) | Expr::Cube(sets) | Expr::GroupingSets(sets) => sets.iter().flatten().collect(),
        Expr::Tuple(terms) => terms.iter().collect(),
        term => vec![term],
    });
    let output = |term: &Expr| match term {
        Expr::Value(position) => outputs.get(position.to_string().parse::<usize>().ok()?.checked_sub(1)?).copied(),
        Expr::Identifier(name) if !scope.names().any(|column| scope::matches(name, column)) => {
            select.projection.iter().find_map(|item| match item {
                SelectItem::ExprWithAlias { expr, alias } if scope::matches(name, &alias.value) => Some(expr),
                _ => None,
            })
        }
        _ => None,
    };
    Some(terms.map(|term| output(term).unwrap_or(term).clone()).collect())
}

/// Like [`keys`] where the columns are not known: a name that an output has counts as that output.
pub(crate) fn group_keys(select: &Select, is_aggregate: IsAggregate<'_>) -> Option<Vec<Expr>> {
    let has_terms = !matches!(&select.group_by, GroupByExpr::Expressions(terms, _) if terms.is_empty());
    has_terms.then(|| keys(select, &Scope::default(), is_aggregate))?
}
