//! Rewrites the calls of aggregates that mean something else in PostgreSQL.
//!
//! ```text
//! before:  array_agg(DISTINCT x),             mode() WITHIN GROUP (ORDER BY x)
//! after:   array_agg(DISTINCT x ORDER BY x),  mode(x)
//! ```

use datafusion::sql::sqlparser::ast::{
    DuplicateTreatment, Expr, Function, FunctionArg, FunctionArgExpr, FunctionArgumentClause, FunctionArguments,
    JoinOperator, OrderByExpr, OrderByOptions, Select,
};
use shoal_types::{Error, Result};

use super::TypedRewrite;
use crate::tree;
use crate::walk::any_own_expression;

pub(super) fn rewrite(call: &mut Function) {
    let name = tree::function_name(call);
    let FunctionArguments::List(list) = &mut call.args else { return };
    let is_distinct = list.duplicate_treatment == Some(DuplicateTreatment::Distinct);
    match (name.as_str(), &tree::unnamed(&list.args)[..], &mut call.within_group[..]) {
        // PostgreSQL finds distinct values by sorting, and queries rely on that order.
        ("array_agg" | "string_agg", [value, ..], [])
            if is_distinct && list.clauses.is_empty() && call.over.is_none() =>
        {
            let key = OrderByExpr { expr: (*value).clone(), options: OrderByOptions::default(), with_fill: None };
            list.clauses.push(FunctionArgumentClause::OrderBy(vec![key]));
        }
        ("percentile_cont", _, [key]) => TypedRewrite::Float.mark(&mut key.expr),
        ("mode", [], [key]) if key.options == OrderByOptions::default() => {
            let value = tree::take(&mut key.expr);
            call.within_group.clear();
            tree::push_argument(call, value);
        }
        _ => {}
    }
}

/// Refuses `count(t.*)` over an outer join. DataFusion would count the rows without a match too.
pub(super) fn check_counted_rows(select: &Select) -> Result<()> {
    use JoinOperator::{FullOuter, Left, LeftOuter, Right, RightOuter};
    let counts_rows = |expr: &Expr| {
        matches!(expr, Expr::Function(call @ Function { args: FunctionArguments::List(list), .. })
            if matches!(list.args[..], [FunctionArg::Unnamed(FunctionArgExpr::QualifiedWildcard(_))])
                && tree::function_name(call) == "count")
    };
    let mut joins = select.from.iter().flat_map(|table| &table.joins).map(|join| &join.join_operator);
    let mut outputs = select.projection.iter().filter_map(tree::expression_of).chain(&select.having);
    if joins.any(|join| matches!(join, Left(_) | LeftOuter(_) | Right(_) | RightOuter(_) | FullOuter(_)))
        && outputs.any(|output| any_own_expression(output, counts_rows))
    {
        let hint = "count the column by which that table is joined, as in count(orders.customer_id)";
        return Err(Error::invalid("count(table.*) over an outer join is not supported", hint));
    }
    Ok(())
}
