//! Keeps the order of a sorted subquery or CTE for the query around it, and drops sorts that cannot matter.
//!
//! ```text
//! before                               after
//! Limit: 3                             Limit: 3
//!   Filter: id IN (subquery)             Projection: id
//!     Projection: id                       Sort: __order_0 DESC
//!       Sort: y DESC                         Filter: id IN (subquery)
//!                                              Projection: id, y AS __order_0
//! ```
//!
//! The standard leaves this order open; PostgreSQL and DuckDB keep it. It reaches the result, `LIMIT`,
//! `row_number() OVER ()` and aggregates such as `array_agg`. A join, a union, a grouping or another sort ends it.

use std::sync::Arc;

use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::common::{Column, Result as DfResult, internal_err};
use datafusion::logical_expr::{
    Aggregate, Expr, Filter, Limit, LogicalPlan, LogicalPlanBuilder, Projection, Sort, SortExpr, SubqueryAlias, Window,
    WindowFrameUnits,
};
use shoal_arrow::walk::{Walk, WalkPlan};
use shoal_functions::without_alias;

/// The aggregate and window functions whose value depends on the order of rows.
const SENSITIVE: [&str; 9] =
    ["array_agg", "string_agg", "first_value", "last_value", "nth_value", "row_number", "ntile", "lag", "lead"];

/// The window functions for which an order would change which rows are peers.
const RANKS: [&str; 4] = ["rank", "dense_rank", "percent_rank", "cume_dist"];

pub(super) fn analyze(plan: LogicalPlan) -> DfResult<LogicalPlan> {
    in_order(plan)
}

/// Rewrites a plan whose order matters.
fn in_order(plan: LogicalPlan) -> DfResult<LogicalPlan> {
    let passes_order = match &plan {
        LogicalPlan::Sort(_) => return with_inputs(plan, in_any_order),
        // A subquery becomes a join.
        LogicalPlan::Projection(projection) => !projection.expr.iter().any(has_subquery),
        LogicalPlan::Filter(filter) => !has_subquery(&filter.predicate) && !is_sorted(&plan),
        LogicalPlan::Unnest(unnest) if is_sorted(&unnest.input) => return with_inputs(plan, in_one_stream),
        LogicalPlan::Limit(_) | LogicalPlan::SubqueryAlias(_) | LogicalPlan::Unnest(_) => true,
        LogicalPlan::MaterializedCte(_) => true,
        _ => false,
    };
    if passes_order {
        return with_inputs(plan, in_order);
    }
    if !is_sorted(&plan) {
        return in_any_order(plan);
    }
    let columns = plan.schema().columns();
    project(columns, lift(plan)?.sorted()?)
}

/// Keeps the sort below an unnest, which DataFusion would remove. Sorting afterwards would mix the elements of a list.
fn in_one_stream(plan: LogicalPlan) -> DfResult<LogicalPlan> {
    const ALL_ROWS: usize = usize::MAX >> 8;
    LogicalPlanBuilder::from(in_order(plan)?).limit(0, Some(ALL_ROWS))?.build()
}

/// Rewrites a plan whose order does not matter.
fn in_any_order(plan: LogicalPlan) -> DfResult<LogicalPlan> {
    match plan {
        LogicalPlan::Sort(Sort { input, fetch: None, .. }) => in_any_order(Arc::unwrap_or_clone(input)),
        LogicalPlan::Limit(_) => with_inputs(plan, in_order),
        LogicalPlan::Window(ref window) if needs_order(window) && is_sorted(&plan) => {
            project(plan.schema().columns(), lift(plan)?.plan)
        }
        LogicalPlan::Aggregate(aggregate)
            if aggregate.aggr_expr.iter().any(is_unordered_aggregate) && is_sorted(&aggregate.input) =>
        {
            let input = lift(Arc::unwrap_or_clone(aggregate.input))?;
            let keys = input.keys()?;
            let ordered = |call| if is_unordered_aggregate(&call) { ordered_by(call, &keys) } else { call };
            let calls = aggregate.aggr_expr.into_iter().map(ordered).collect();
            Aggregate::try_new(Arc::new(input.plan), aggregate.group_expr, calls).map(LogicalPlan::Aggregate)
        }
        other => with_inputs(other, in_any_order),
    }
}

fn with_inputs(plan: LogicalPlan, rewrite: fn(LogicalPlan) -> DfResult<LogicalPlan>) -> DfResult<LogicalPlan> {
    with_subqueries(plan)?.map_children(|input| rewrite(input).map(Transformed::yes)).data()
}

fn with_subqueries(plan: LogicalPlan) -> DfResult<LogicalPlan> {
    plan.dyn_map_subqueries(|subquery| in_any_order(subquery).map(Transformed::yes)).data()
}

fn has_subquery(expr: &Expr) -> bool {
    let is_subquery = |part: &Expr| {
        matches!(part, Expr::ScalarSubquery(_) | Expr::Exists(_) | Expr::InSubquery(_) | Expr::SetComparison(_))
    };
    expr.exists(|part| Ok(is_subquery(part))).unwrap_or(true)
}

/// Whether a plan's rows come from a sort, one for one.
fn is_sorted(plan: &LogicalPlan) -> bool {
    match plan {
        LogicalPlan::Sort(sort) => sort.fetch.is_none(),
        LogicalPlan::Projection(Projection { input, .. })
        | LogicalPlan::Filter(Filter { input, .. })
        | LogicalPlan::Limit(Limit { input, .. })
        | LogicalPlan::SubqueryAlias(SubqueryAlias { input, .. })
        | LogicalPlan::Window(Window { input, .. }) => is_sorted(input),
        _ => false,
    }
}

/// A plan without its sort, which has the sort keys as further columns.
struct Lifted {
    plan: LogicalPlan,
    /// The sort that was removed. Its expressions only give the number and the directions of the keys.
    order: Vec<SortExpr>,
}

impl Lifted {
    fn keys(&self) -> DfResult<Vec<SortExpr>> {
        let key = |(at, sort): (usize, &SortExpr)| {
            let column = self.plan.schema().qualified_field_with_unqualified_name(&key_name(at))?;
            Ok(sort.with_expr(Expr::from(column)))
        };
        self.order.iter().enumerate().map(key).collect()
    }

    fn sorted(self) -> DfResult<LogicalPlan> {
        Ok(LogicalPlan::Sort(Sort { expr: self.keys()?, input: Arc::new(self.plan), fetch: None }))
    }
}

fn key_name(at: usize) -> String {
    format!("__order_{at}")
}

/// Carries the keys of a sorted plan up to its top.
fn lift(plan: LogicalPlan) -> DfResult<Lifted> {
    let plan = with_subqueries(plan)?;
    if let LogicalPlan::Sort(Sort { expr: order, input, .. }) = plan {
        let keys = order.iter().enumerate().map(|(at, key)| key.expr.clone().unalias().alias(key_name(at)));
        let exprs = input.schema().columns().into_iter().map(Expr::Column).chain(keys).collect();
        let input = Arc::new(in_any_order(Arc::unwrap_or_clone(input))?);
        return Ok(Lifted { plan: LogicalPlan::Projection(Projection::try_new(exprs, input)?), order });
    }
    let [input] = plan.inputs()[..] else { return internal_err!("no sort below {}", plan.display()) };
    let input = lift(input.clone())?;
    let (keys, order) = (input.keys()?, input.order.clone());
    let plan = match plan {
        LogicalPlan::Limit(limit) => LogicalPlan::Limit(Limit { input: Arc::new(input.sorted()?), ..limit }),
        LogicalPlan::Projection(Projection { mut expr, .. }) => {
            expr.extend(keys.into_iter().map(|key| key.expr));
            LogicalPlan::Projection(Projection::try_new(expr, Arc::new(input.plan))?)
        }
        LogicalPlan::Window(window) => {
            let is_needed = needs_order(&window);
            let calls =
                window.window_expr.into_iter().map(|call| if is_needed { ordered_by(call, &keys) } else { call });
            LogicalPlan::Window(Window::try_new(calls.collect(), Arc::new(input.plan))?)
        }
        other => other.with_new_exprs(other.expressions(), vec![input.plan])?,
    };
    Ok(Lifted { plan, order })
}

fn project(columns: Vec<Column>, plan: LogicalPlan) -> DfResult<LogicalPlan> {
    Projection::try_new(columns.into_iter().map(Expr::Column).collect(), Arc::new(plan)).map(LogicalPlan::Projection)
}

fn is_unordered_aggregate(expr: &Expr) -> bool {
    matches!(without_alias(expr), Expr::AggregateFunction(call)
        if SENSITIVE.contains(&call.func.name()) && call.params.order_by.is_empty() && !call.params.distinct)
}

/// Whether the functions of a window have no order, some depend on one, and all can be given one.
fn needs_order(window: &Window) -> bool {
    let mut is_needed = false;
    for call in &window.window_expr {
        let Expr::WindowFunction(call) = without_alias(call) else { return false };
        let (name, frame) = (call.fun.name(), &call.params.window_frame);
        if !call.params.order_by.is_empty() || frame.units != WindowFrameUnits::Rows || RANKS.contains(&name) {
            return false;
        }
        is_needed |= SENSITIVE.contains(&name) || !frame.start_bound.is_unbounded() || !frame.end_bound.is_unbounded();
    }
    is_needed
}

/// Gives an aggregate or window call an order. Its column keeps its name.
fn ordered_by(call: Expr, keys: &[SortExpr]) -> Expr {
    let name = call.schema_name().to_string();
    let mut call = without_alias(&call).clone();
    match &mut call {
        Expr::AggregateFunction(aggregate) => aggregate.params.order_by = keys.to_vec(),
        Expr::WindowFunction(window) => window.params.order_by = keys.to_vec(),
        _ => {}
    }
    call.alias(name)
}
