//! Keeps a filter's terms without columns above the nodes whose output they would change.
//!
//! ```text
//! before                       DataFusion's pushdown, which returns a row
//! Filter: 'total' = 'day'      Aggregate: sum(x)
//!   Aggregate: sum(x)            Filter: 'total' = 'day'
//! ```
//!
//! DataFusion moves a term below a node if all of its columns may pass, which holds for any term that has none.

use datafusion::logical_expr::{Expr, LogicalPlan};

/// Whether a term has no columns, and must not move below `input`.
pub(crate) fn must_stay_above(term: &Expr, input: &LogicalPlan) -> bool {
    let changes_output = match input {
        // Without keys, or with an empty grouping set, even no input gives a row.
        LogicalPlan::Aggregate(aggregate) => {
            matches!(aggregate.group_expr[..], [] | [Expr::GroupingSet(_), ..]) || term.is_volatile()
        }
        LogicalPlan::Window(_) | LogicalPlan::Distinct(_) | LogicalPlan::Unnest(_) => term.is_volatile(),
        // So may a program.
        LogicalPlan::Extension(extension) => !extension.node.prevent_predicate_push_down_columns().is_empty(),
        _ => false,
    };
    changes_output && !term.any_column_refs()
}
