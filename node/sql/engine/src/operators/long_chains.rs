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

use std::collections::HashSet;
use std::fmt;
use std::iter::successors;
use std::sync::Arc;

use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNodeRecursion};
use datafusion::common::{DFSchemaRef, Result as DfResult, internal_err};
use datafusion::logical_expr::{Expr, Extension, LogicalPlan, UserDefinedLogicalNodeCore};
use shoal_arrow::walk::Walk;

/// Shorter chains stay whole, since a join above a split does not know how many rows it gets.
const STEPS_MAX: usize = 32;

/// An aggregate without groups that has more results is split from the steps above it.
const TOTALS_MAX: usize = 48;

/// Finding the type of nested calls takes time in the cube of their depth.
const MERGED_DEPTH_MAX: usize = 24;

/// Whether an expression is too deep to be merged into another.
pub fn is_deep_expression(expr: &Expr) -> bool {
    fn visit(expr: &Expr, levels: usize) -> DfResult<TreeNodeRecursion> {
        if levels == 0 { Ok(TreeNodeRecursion::Stop) } else { expr.apply_children(|child| visit(child, levels - 1)) }
    }
    matches!(visit(expr, MERGED_DEPTH_MAX), Ok(TreeNodeRecursion::Stop))
}

/// Keeps the optimizer from merging two projections that both have deep expressions.
pub fn split_deep_projections(plan: LogicalPlan) -> DfResult<LogicalPlan> {
    let is_deep =
        |node: &LogicalPlan| matches!(node, LogicalPlan::Projection(it) if it.expr.iter().any(is_deep_expression));
    let split = |input| Ok(if is_deep(&input) { split_above(input) } else { Transformed::no(input) });
    plan.transform_up(|node| if is_deep(&node) { node.map_children(split) } else { Ok(Transformed::no(node)) }).data()
}

/// Splits the chains of an optimized plan.
pub(crate) fn split_long_chains(plan: LogicalPlan) -> DfResult<LogicalPlan> {
    let split = |input| Ok(if has_steps(&input, STEPS_MAX) { split_above(input) } else { Transformed::no(input) });
    split_above_totals(plan)?
        .transform_up(|node| {
            if has_steps(&node, STEPS_MAX + 1) { node.map_children(split) } else { Ok(Transformed::no(node)) }
        })
        .data()
}

/// Each result of an aggregate without groups is a known constant, and a physical projection goes through all of its
/// expressions for each constant. `SUMMARIZE` has ten results for a column. Below a join, the row count matters more.
fn split_above_totals(plan: LogicalPlan) -> DfResult<LogicalPlan> {
    let is_wide = |node: &LogicalPlan| matches!(node, LogicalPlan::Aggregate(it) if it.group_expr.is_empty() && it.aggr_expr.len() > TOTALS_MAX);
    if !successors(Some(&plan), only_input).skip(1).any(is_wide) {
        return Ok(plan);
    }
    let split = |input: LogicalPlan| match is_wide(&input) {
        true => {
            let node = LogicalPlan::Extension(Extension { node: Arc::new(ClearEquivalencesNode { input }) });
            Ok(Transformed::new(node, true, TreeNodeRecursion::Stop))
        }
        false => Ok(Transformed::no(input)),
    };
    plan.transform_down(split).data()
}

fn only_input<'p>(node: &&'p LogicalPlan) -> Option<&'p LogicalPlan> {
    match node.inputs()[..] {
        [input] => Some(input),
        _ => None,
    }
}

fn split_above(input: LogicalPlan) -> Transformed<LogicalPlan> {
    if may_be_sorted(&input) {
        return Transformed::no(input);
    }
    Transformed::yes(LogicalPlan::Extension(Extension { node: Arc::new(ClearEquivalencesNode { input }) }))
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
    successors(Some(plan), only_input).any(|node| matches!(node, LogicalPlan::Sort(_)))
}

/// The place of a split.
#[derive(Debug, PartialEq, Eq, PartialOrd, Hash)]
pub(crate) struct ClearEquivalencesNode {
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

    fn prevent_predicate_push_down_columns(&self) -> HashSet<String> {
        let is_passed =
            |at: usize| matches!(&self.input, LogicalPlan::Projection(it) if it.expr[at].try_as_col().is_some());
        let computed = self.input.schema().fields().iter().enumerate().filter(|(at, _)| !is_passed(*at));
        computed.map(|(_, field)| field.name().clone()).collect()
    }

    fn necessary_children_exprs(&self, outputs: &[usize]) -> Option<Vec<Vec<usize>>> {
        Some(vec![outputs.to_vec()])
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
