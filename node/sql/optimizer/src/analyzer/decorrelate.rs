//! Turns subqueries into joins: `IN`, `EXISTS`, `ANY`, `ALL`, `LATERAL` and correlated values.
//!
//! ```text
//! before                                    after
//! Filter: EXISTS (                          LeftSemi Join: t.id = o.id
//!     Filter: t.id = outer_ref(o.id)          TableScan: o
//!       TableScan: t)                         TableScan: t
//!   TableScan: o
//! ```
//!
//! The method is that of Neumann and Kemper, "Unnesting Arbitrary Queries"; see `docs/design/planner.md`. It replaces
//! DataFusion's rules, which refuse many subqueries and answer some wrongly (apache/datafusion#25340, #24960, #8241).
//! Only uncorrelated scalar subqueries remain in the plan.
//!
//! The innermost subquery goes first. References to queries further out stay as they are until their turn comes.
//!
//! | module | job |
//! |---|---|
//! | `expressions` | says which joins give the value of each kind of subquery |
//! | `join_clause` | does the same for `LATERAL`, and for subqueries in `ON` |
//! | `outer` | joins a subquery to the rows that it refers to |
//! | `one_row` | reads a subquery of at most one row as expressions |
//! | `domain` | joins with the distinct outer values |
//! | `flatten`, `flatten_groups`, `flatten_joins` | remove the outer references from each kind of node |
//! | `repeatable` | tells whether a plan may run twice |
//! | `nodes` | builds plan nodes and unique names |

mod domain;
mod expressions;
mod flatten;
mod flatten_groups;
mod flatten_joins;
mod join_clause;
mod nodes;
mod one_row;
mod outer;
mod repeatable;

use std::cell::RefCell;
use std::sync::Arc;

use datafusion::common::tree_node::{Transformed, TreeNodeRecursion};
use datafusion::common::{Column, DataFusionError, Result as DfResult, TableReference};
use datafusion::logical_expr::utils::split_conjunction_owned;
use datafusion::logical_expr::{Expr, Filter, LogicalPlan, LogicalPlanBuilder, Sort, TableScan};
use shoal_arrow::error::external;
use shoal_arrow::walk::{Walk, WalkPlan};
use shoal_types::Error;

use expressions::needs_join;
use nodes::{UniqueNames, columns, filter, keep_name, outer_references, project, select, values_as_union};
use outer::OuterPlan;

pub(super) fn analyze(plan: LogicalPlan) -> DfResult<LogicalPlan> {
    if !plan.exists(|node| Ok(has_subquery(node) || node.contains_outer_reference()))? {
        return Ok(plan);
    }
    let names = UniqueNames::default();
    // For each node on the way down, whether it is a lateral join.
    let laterals = RefCell::new(Vec::new());
    let down = |node: LogicalPlan| {
        laterals.borrow_mut().push(join_clause::is_lateral(&node));
        node.map_children(|child| Ok(Transformed::yes(join_clause::without_lateral_marker(child))))
    };
    let up = |node: LogicalPlan| {
        let is_lateral = laterals.borrow_mut().pop().unwrap_or_default();
        rewrite(&names, node.recompute_schema()?, is_lateral).map(Transformed::yes)
    };
    let plan = plan.dyn_transform_down_up_with_subqueries(down, up)?.data;
    match outer_references(&plan).first() {
        None => Ok(plan),
        Some(column) => Err(external(Error::invalid(
            format!("a subquery uses the column {}, which the rows around it do not have", column.name),
            "after GROUP BY or DISTINCT it can use only the columns that these keep: add the column there",
        ))),
    }
}

/// Replaces the subqueries of one node. Those of its inputs and of the subqueries themselves are already gone.
fn rewrite(names: &UniqueNames, node: LogicalPlan, is_lateral: bool) -> DfResult<LogicalPlan> {
    match node {
        LogicalPlan::Join(join) => join_clause::rewrite(names, join, is_lateral),
        LogicalPlan::Subquery(mut subquery) => {
            subquery.outer_ref_columns = subquery.subquery.all_out_ref_exprs();
            Ok(LogicalPlan::Subquery(subquery))
        }
        LogicalPlan::TableScan(scan) if scan.table_name.table().ends_with("()") => name_apart(names, scan),
        node if !has_subquery(&node) || !node.expressions().iter().any(needs_join) => Ok(node),
        LogicalPlan::Filter(Filter { predicate, input, .. }) => {
            rewrite_filter(names, Arc::unwrap_or_clone(input), split_conjunction_owned(predicate))
        }
        LogicalPlan::Sort(sort) => rewrite_sort(names, sort),
        LogicalPlan::Values(values) => values_as_union(&values, |row| rewrite(names, row, false)),
        LogicalPlan::Window(_) => {
            let shown = columns(&node);
            select(rewrite_values(names, node, &[])?, &shown)
        }
        LogicalPlan::Projection(_) | LogicalPlan::Aggregate(_) | LogicalPlan::Distinct(_) => {
            rewrite_values(names, node, &[])
        }
        _ => Err(unsupported("a subquery in this clause", "compute its value in a WITH query")),
    }
}

/// Gives the scan of a table function a name of its own. DataFusion compares scans by name, so it would take two
/// subqueries over `range(3)` and `range(5)` for one.
fn name_apart(names: &UniqueNames, scan: TableScan) -> DfResult<LogicalPlan> {
    let name = TableReference::bare(names.column("function").name);
    LogicalPlanBuilder::scan(name, scan.source, scan.projection)?.alias(scan.table_name)?.build()
}

fn has_subquery(node: &LogicalPlan) -> bool {
    let mut found = false;
    let visited = node.dyn_apply_subqueries(|_| {
        found = true;
        Ok(TreeNodeRecursion::Stop)
    });
    found || visited.is_err()
}

/// Applies the plain conditions first, so that subqueries are computed for fewer rows.
fn rewrite_filter(names: &UniqueNames, input: LogicalPlan, conditions: Vec<Expr>) -> DfResult<LogicalPlan> {
    let shown = columns(&input);
    let (joined, plain): (Vec<_>, Vec<_>) = conditions.into_iter().partition(needs_join);
    let input = filter(input, plain)?;
    if joined.is_empty() {
        return Ok(input);
    }
    let (plan, remaining) = OuterPlan::join_to(names, input, &[], |outer| outer.restrict(joined.clone()))?;
    select(filter(plan, remaining)?, &shown)
}

/// A subquery in `ORDER BY` may refer to columns that `SELECT` leaves out, so they are added for the sort.
fn rewrite_sort(names: &UniqueNames, mut sort: Sort) -> DfResult<LogicalPlan> {
    let shown = columns(&sort.input);
    let mut added = Vec::new();
    if let LogicalPlan::Projection(projection) = sort.input.as_ref() {
        let used: Vec<Column> = sort.expr.iter().flat_map(|term| expressions::used_columns(&term.expr)).collect();
        let left_out = columns(&projection.input).into_iter().filter(|it| used.contains(it) && !shown.contains(it));
        added = left_out.map(|column| (column, names.column("sorted"))).collect();
        let more = added.iter().map(|(column, name)| nodes::named(Expr::Column(column.clone()), name));
        let all = projection.expr.iter().cloned().chain(more).collect();
        sort.input = Arc::new(project(LogicalPlan::clone(&projection.input), all)?);
    }
    select(rewrite_values(names, LogicalPlan::Sort(sort), &added)?, &shown)
}

/// Joins the subqueries of a node to its only input. `renamed` lists outer columns that the input has by another name.
fn rewrite_values(names: &UniqueNames, node: LogicalPlan, renamed: &[(Column, Column)]) -> DfResult<LogicalPlan> {
    let Some(input) = node.inputs().into_iter().next().cloned() else { return Ok(node) };
    let is_named = !matches!(node, LogicalPlan::Sort(_));
    let (mut input, values) = OuterPlan::join_to(names, input, renamed, |outer| {
        let mut value = |expr| outer.value(expr);
        let values = node.expressions().into_iter();
        let values = values.map(|expr| if is_named { keep_name(expr, &mut value) } else { value(expr) });
        values.collect::<DfResult<Vec<_>>>()
    })?;
    let mut values = values.into_iter();
    let node = node.map_children(|_| Ok(Transformed::yes(std::mem::take(&mut input))))?.data;
    node.dyn_map_expressions(|old| Ok(Transformed::yes(values.next().unwrap_or(old))))?.data.recompute_schema()
}

fn unsupported(what: &str, hint: &str) -> DataFusionError {
    external(Error::not_supported(format!("{what} is not supported"), hint))
}
