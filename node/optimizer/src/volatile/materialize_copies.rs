//! Computes a subplan that draws random values once, if a rule has copied it.
//!
//! ```text
//! before                          after
//! Join                            MaterializedCte
//!   Filter: random() < 0.1          Filter: random() < 0.1
//!   Distinct                        Join
//!     Filter: random() < 0.1          MaterializedCteScan
//!                                     Distinct
//!                                       MaterializedCteScan
//! ```
//!
//! Each call has its own seed by now, so two calls with one seed are copies.

use std::collections::BTreeMap;
use std::sync::Arc;

use datafusion::common::Result as DfResult;
use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNode, TreeNodeRecursion};
use datafusion::logical_expr::{
    LogicalPlan, MaterializedCte, MaterializedCteId, MaterializedCtePlan, MaterializedCteScan,
};

use super::{drawn_twice_error, seeds_of};

const NAME: &str = "random values";

pub(super) fn materialize_copies(mut plan: LogicalPlan) -> DfResult<LogicalPlan> {
    while let Some(copied) = find_copied(&plan)? {
        plan = materialize(plan, &copied)?;
    }
    Ok(plan)
}

/// Finds a node with a call that another node has too. Fails if the two nodes differ.
fn find_copied(plan: &LogicalPlan) -> DfResult<Option<LogicalPlan>> {
    let (mut holders, mut copied) = (BTreeMap::new(), None);
    plan.apply_with_subqueries(|node| {
        for seed in seeds_of(node)? {
            // A correlated node draws for each outer row.
            if !node.all_out_ref_exprs().is_empty() {
                break;
            }
            match holders.insert(seed, node.clone()) {
                None => {}
                Some(earlier) if earlier == *node => {
                    copied = Some(earlier);
                    return Ok(TreeNodeRecursion::Stop);
                }
                Some(_) => return Err(drawn_twice_error()),
            }
        }
        Ok(TreeNodeRecursion::Continue)
    })?;
    Ok(copied)
}

/// Declares `body` at the lowest node above all its copies, where the CTEs that it reads are in scope.
fn materialize(plan: LogicalPlan, body: &LogicalPlan) -> DfResult<LogicalPlan> {
    let all = count_copies(&plan, body)?;
    let counts = plan.inputs().into_iter().map(|input| count_copies(input, body)).collect::<DfResult<Vec<_>>>()?;
    if counts.contains(&all) {
        let descend = |input: LogicalPlan| match count_copies(&input, body)? {
            0 => Ok(Transformed::no(input)),
            _ => materialize(input, body).map(Transformed::yes),
        };
        return plan.map_children(descend).data();
    }
    let id = MaterializedCteId::next();
    let scan = MaterializedCtePlan::Scan(MaterializedCteScan::new(id, NAME, Arc::clone(body.schema())));
    let readers = plan.transform_down_with_subqueries(|node| {
        Ok(if node == *body {
            Transformed::yes(LogicalPlan::MaterializedCte(scan.clone()))
        } else {
            Transformed::no(node)
        })
    })?;
    let cte = MaterializedCte::try_new(id, NAME, Arc::new(body.clone()), Arc::new(readers.data))?;
    Ok(LogicalPlan::MaterializedCte(MaterializedCtePlan::Cte(cte)))
}

fn count_copies(plan: &LogicalPlan, body: &LogicalPlan) -> DfResult<usize> {
    let mut count = 0;
    plan.apply_with_subqueries(|node| {
        count += usize::from(node == body);
        Ok(TreeNodeRecursion::Continue)
    })?;
    Ok(count)
}

#[cfg(test)]
mod tests {
    use datafusion::logical_expr::{LogicalPlanBuilder, lit};

    use super::*;
    use crate::volatile::{draw_once, function};

    fn drawing() -> LogicalPlan {
        let call = function("random", 1).unwrap().call(Vec::new());
        LogicalPlanBuilder::empty(true).project([call.alias("r")]).unwrap().build().unwrap()
    }

    fn union(one: LogicalPlan, other: LogicalPlan) -> DfResult<LogicalPlan> {
        LogicalPlanBuilder::from(one).union(other)?.build()
    }

    #[test]
    fn what_a_rule_copies_is_computed_once() {
        let plan = draw_once(drawing(), |plan| union(plan.clone(), plan)).unwrap().to_string();
        assert_eq!((plan.matches("random()").count(), plan.matches("MaterializedCteScan").count()), (1, 2), "{plan}");
    }

    #[test]
    fn what_the_query_has_twice_is_drawn_twice() {
        let plan = draw_once(union(drawing(), drawing()).unwrap(), Ok).unwrap().to_string();
        assert_eq!(plan.matches("random()").count(), 2, "{plan}");
    }

    #[test]
    fn a_call_that_a_rule_copies_into_another_node_is_refused() {
        let copy = |plan: LogicalPlan| {
            let call = plan.expressions().remove(0).unalias();
            LogicalPlanBuilder::from(plan).filter(call.lt(lit(0.5)))?.build()
        };
        assert!(draw_once(drawing(), copy).unwrap_err().to_string().contains("drawn anew"));
    }
}
