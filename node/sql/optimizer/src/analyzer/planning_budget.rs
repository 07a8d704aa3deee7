//! Refuses a plan that would take DataFusion too long to optimize.
//!
//! Some of its passes cannot be cancelled, and two of their costs grow faster than the plan. It finds a column by
//! comparing the name with each column of the input. To find the types of a call's arguments, it prints the name of
//! each expression in them. The budget counts steps and no time, so all peers accept the same statements.

use datafusion::common::Result as DfResult;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::logical_expr::{Expr, LogicalPlan};
use shoal_arrow::error::external;
use shoal_arrow::walk::{Walk, WalkPlan};
use shoal_types::Error;
use shoal_types::limits::LAMBDA_DEPTH_MAX;

/// The budget of a plan. A step is the comparison of two names.
const STEPS_MAX: u64 = 1_000_000_000;

/// The steps that a node of the plan, a node of an expression, and printing such a node count for.
const OPERATOR_STEPS: u64 = 5_000;
const EXPRESSION_STEPS: u64 = 300;
const PRINT_STEPS: u64 = 10;

/// Fails if a plan exceeds the budget. It stops counting there, so parts that a plan shares may multiply to any size.
pub(super) fn within_budget(plan: LogicalPlan) -> DfResult<LogicalPlan> {
    let mut steps = Steps::default();
    plan.dyn_apply_with_subqueries(|node| {
        let columns: usize = node.inputs().iter().map(|input| input.schema().fields().len()).sum();
        steps.size += OPERATOR_STEPS;
        node.dyn_apply_expressions(|expr| {
            steps.count(expr, columns as u64);
            Ok(TreeNodeRecursion::Continue)
        })?;
        steps.check().map(|()| TreeNodeRecursion::Continue)
    })?;
    Ok(plan)
}

/// The steps so far, by their cause.
#[derive(Default)]
struct Steps {
    size: u64,
    width: u64,
    depth: u64,
    /// The most lambdas within each other. This counts levels, and not steps.
    lambda_depth: usize,
}

impl Steps {
    /// A node is printed as part of each expression around it, once for each call around that.
    fn count(&mut self, expr: &Expr, columns: u64) {
        let mut pending = vec![(expr, 0, 0, 0)];
        while let Some((part, calls, prints, lambdas)) = pending.pop() {
            let lambdas: usize = lambdas + usize::from(matches!(part, Expr::Lambda(_)));
            self.lambda_depth = self.lambda_depth.max(lambdas);
            let calls: u64 = calls + u64::from(matches!(part, Expr::ScalarFunction(_) | Expr::HigherOrderFunction(_)));
            let prints: u64 = prints + calls;
            self.size += EXPRESSION_STEPS;
            self.depth += prints * PRINT_STEPS;
            self.width += if matches!(part, Expr::Column(_)) { columns / 2 } else { 0 };
            // The closure never fails.
            let _ = part.apply_children(|child| {
                pending.push((child, calls, prints, lambdas));
                Ok(TreeNodeRecursion::Continue)
            });
        }
    }

    fn check(&self) -> DfResult<()> {
        if self.lambda_depth > LAMBDA_DEPTH_MAX {
            let what = format!("lambdas nest more than {LAMBDA_DEPTH_MAX} levels deep");
            return Err(external(Error::invalid(what, "compute the inner ones as columns, or use unnest")));
        }
        if self.size + self.width + self.depth <= STEPS_MAX {
            return Ok(());
        }
        let (cause, remedy) = if self.depth >= self.size.max(self.width) {
            ("its calls are nested too deeply", "compute the inner calls as columns of a subquery or a CTE")
        } else if self.width >= self.size {
            (
                "too many of its steps have thousands of columns",
                "select only the needed columns, or keep values in a list",
            )
        } else {
            ("its plan has too many operators and expressions", "store a part of it first, and query that table")
        };
        Err(external(Error::invalid(format!("the query is too costly to plan: {cause}"), remedy)))
    }
}
