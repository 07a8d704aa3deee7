//! Splits long chains of projections, filters and unions, so that building them takes linear time.
//!
//! ```text
//! before                       after
//! Filter                       Filter
//!   32 more steps                ClearEquivalences
//!     scan                         32 more steps
//!                                    scan
//! ```
//!
//! A physical filter estimates the rows of all filters below it when it is made. A physical projection notes that
//! `b` equals `a + 1`, and carries all such facts from below. Both stop at a
//! [`ClearEquivalencesExec`](shoal_exec::operators::ClearEquivalencesExec).

use std::fmt;
use std::iter::successors;
use std::sync::Arc;

use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNode};
use datafusion::common::{DFSchemaRef, Result as DfResult, internal_err};
use datafusion::logical_expr::{Expr, Extension, LogicalPlan, UserDefinedLogicalNodeCore};

/// Shorter chains stay whole, since a join above a split does not know how many rows it gets.
const STEPS_MAX: usize = 32;

/// Splits the chains of an optimized plan.
pub(super) fn split_long_chains(plan: LogicalPlan) -> DfResult<LogicalPlan> {
    let split = |input: LogicalPlan| {
        if !has_steps(&input, STEPS_MAX) || may_be_sorted(&input) {
            return Ok(Transformed::no(input));
        }
        Ok(Transformed::yes(LogicalPlan::Extension(Extension { node: Arc::new(ClearEquivalencesNode { input }) })))
    };
    plan.transform_up(|node| {
        if has_steps(&node, STEPS_MAX + 1) { node.map_children(split) } else { Ok(Transformed::no(node)) }
    })
    .data()
}

/// Whether a chain of at least this many steps ends at `plan`.
fn has_steps(plan: &LogicalPlan, steps: usize) -> bool {
    match plan {
        _ if steps == 0 => true,
        LogicalPlan::SubqueryAlias(alias) => has_steps(&alias.input, steps),
        LogicalPlan::Projection(_) | LogicalPlan::Filter(_) | LogicalPlan::Union(_) => {
            plan.inputs().into_iter().any(|input| has_steps(input, steps - 1))
        }
        _ => false,
    }
}

/// DataFusion would drop a sort below a split, since nothing above is known to keep its order.
fn may_be_sorted(plan: &LogicalPlan) -> bool {
    let mut below = successors(Some(plan), |node| match node.inputs()[..] {
        [input] => Some(input),
        _ => None,
    });
    below.any(|node| matches!(node, LogicalPlan::Sort(_)))
}

/// The place of a split.
#[derive(Debug, PartialEq, Eq, PartialOrd, Hash)]
pub(super) struct ClearEquivalencesNode {
    input: LogicalPlan,
}

impl UserDefinedLogicalNodeCore for ClearEquivalencesNode {
    fn name(&self) -> &str {
        "ClearEquivalences"
    }

    fn inputs(&self) -> Vec<&LogicalPlan> {
        vec![&self.input]
    }

    fn schema(&self) -> &DFSchemaRef {
        self.input.schema()
    }

    fn expressions(&self) -> Vec<Expr> {
        Vec::new()
    }

    fn fmt_for_explain(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ClearEquivalences")
    }

    fn with_exprs_and_inputs(&self, _: Vec<Expr>, mut inputs: Vec<LogicalPlan>) -> DfResult<Self> {
        match inputs.pop() {
            Some(input) => Ok(Self { input }),
            None => internal_err!("ClearEquivalences has one input"),
        }
    }
}
