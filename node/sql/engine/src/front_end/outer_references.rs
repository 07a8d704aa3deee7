//! Notes which columns subqueries take from outer queries, before the analyzer turns them into joins.

use datafusion::common::Result as DfResult;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::logical_expr::{Expr, LogicalPlan};
use parking_lot::Mutex;
use shoal_arrow::walk::{Walk, WalkPlan};

/// An extension of a session, with the names of its last plan in lower case. `None` if that has no subquery.
#[derive(Debug, Default)]
pub(crate) struct OuterReferences(Mutex<Option<Vec<String>>>);

impl OuterReferences {
    pub(super) fn note(&self, plan: &LogicalPlan) -> DfResult<()> {
        let (mut names, mut has_subquery) = (Vec::new(), false);
        plan.dyn_apply_with_subqueries(|node: &LogicalPlan| {
            has_subquery |= matches!(node, LogicalPlan::Subquery(_));
            for expression in if has_subquery { node.expressions() } else { Vec::new() } {
                expression.exists(|part| {
                    if let Expr::OuterReferenceColumn(_, column) = part {
                        names.push(column.name.to_lowercase());
                    }
                    Ok(false)
                })?;
            }
            Ok(TreeNodeRecursion::Continue)
        })?;
        *self.0.lock() = has_subquery.then_some(names);
        Ok(())
    }

    pub(crate) fn take(&self) -> Option<Vec<String>> {
        self.0.lock().take()
    }
}
