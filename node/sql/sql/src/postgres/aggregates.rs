//! Rewrites the calls of aggregates that mean something else in PostgreSQL.
//!
//! ```text
//! before:  array_agg(DISTINCT x),              mode() WITHIN GROUP (ORDER BY x)
//! after:   array_sort(array_agg(DISTINCT x)),  mode(x)
//! ```

use datafusion::sql::sqlparser::ast::{
    DuplicateTreatment, Expr, Function, FunctionArg, FunctionArgExpr, FunctionArguments, JoinOperator, OrderByOptions,
    Select,
};
use shoal_types::{Error, Result};

use super::TypedRewrite;
use super::functions::expanded;
use crate::tree;
use crate::walk::any_own_expression;

pub(super) fn rewrite(call: &mut Function) {
    let name = tree::function_name(call);
    let FunctionArguments::List(list) = &mut call.args else { return };
    match (name.as_str(), &tree::unnamed(&list.args)[..], &mut call.within_group[..]) {
        ("percentile_cont", _, [key]) => TypedRewrite::Float.mark(&mut key.expr),
        ("mode", [], [key]) if key.options == OrderByOptions::default() => {
            let value = tree::take(&mut key.expr);
            call.within_group.clear();
            tree::push_argument(call, value);
        }
        _ => {}
    }
}

/// Whether a call gathers distinct values, and names no order.
pub(super) fn is_distinct(call: &Function) -> bool {
    matches!(&call.args, FunctionArguments::List(list)
        if list.duplicate_treatment == Some(DuplicateTreatment::Distinct) && list.clauses.is_empty())
}

/// PostgreSQL finds distinct values by sorting, and queries rely on that order. The list is sorted afterwards,
/// because DataFusion refuses two such aggregates with different orders.
pub(super) fn sorted(call: &Function) -> Result<Expr> {
    let mut values = Function { name: vec![tree::quoted("array_agg")].into(), ..call.clone() };
    let (FunctionArguments::List(list), &[text, separator]) = (&mut values.args, &tree::arguments(call)[..]) else {
        return expanded("pg_sorted", &[&Expr::Function(call.clone())]);
    };
    list.args.truncate(1);
    let conditions = call.filter.as_deref().cloned().into_iter().chain([Expr::IsNotNull(Box::new(text.clone()))]);
    values.filter = Some(Box::new(tree::all(conditions)));
    Ok(tree::call("array_to_string", [expanded("pg_sorted", &[&Expr::Function(values)])?, separator.clone()]))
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
        return Err(Error::not_supported("count(table.*) over an outer join is not supported", hint));
    }
    Ok(())
}
