//! Numbers the variables of lambdas so that they come after the columns of any input.
//!
//! ```text
//! before:  transform(xs@0, x -> x@2 + f@1)            over 2 columns
//! after:   transform(xs@0, x -> x@16777218 + f@1)
//! ```
//!
//! DataFusion numbers them from the width of the input. Its optimizer then moves projections and filters to wider
//! inputs, where a variable would be taken for a column.

use std::sync::Arc;

use datafusion::common::Result as DfResult;
use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::expressions::LambdaVariable;
use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::filter::{FilterExec, FilterExecBuilder};
use datafusion::physical_plan::projection::{ProjectionExec, ProjectionExpr};
use shoal_arrow::walk::Walk;

/// No input has so many columns.
const INDEX_MIN: usize = 1 << 24;

/// Gives the variables of lambdas indices that no column has. It must run before any rule that moves expressions.
#[derive(Debug)]
pub struct RenumberLambdaVariables;

impl PhysicalOptimizerRule for RenumberLambdaVariables {
    /// A lambda's variables must come after those of the lambdas around it. When operators merge, the lower one's
    /// expressions move into the upper one's, so lower operators get greater indices.
    fn optimize(&self, plan: Arc<dyn ExecutionPlan>, _: &ConfigOptions) -> DfResult<Arc<dyn ExecutionPlan>> {
        let mut unused = INDEX_MIN;
        plan.transform_down(|node| renumber_node(node, &mut unused)).data()
    }

    fn name(&self) -> &'static str {
        "renumber_lambda_variables"
    }

    fn schema_check(&self) -> bool {
        true
    }
}

fn renumber_node(node: Arc<dyn ExecutionPlan>, unused: &mut usize) -> DfResult<Transformed<Arc<dyn ExecutionPlan>>> {
    let offset = *unused;
    let mut renumber = |expr: &Arc<dyn PhysicalExpr>| {
        let shift = |part: Arc<dyn PhysicalExpr>| {
            let Some(variable) = part.downcast_ref::<LambdaVariable>() else { return Ok(Transformed::no(part)) };
            let index = offset + variable.index();
            *unused = (*unused).max(index + 1);
            Ok(Transformed::yes(Arc::new(LambdaVariable::new(index, Arc::clone(variable.field()))) as _))
        };
        Arc::clone(expr).transform_up(shift).data()
    };
    if let Some(filter) = node.downcast_ref::<FilterExec>() {
        let predicate = renumber(filter.predicate())?;
        if *unused > offset {
            return Ok(Transformed::yes(Arc::new(FilterExecBuilder::from(filter).with_predicate(predicate).build()?)));
        }
    } else if let Some(projection) = node.downcast_ref::<ProjectionExec>() {
        let item = |item: &ProjectionExpr| Ok(ProjectionExpr::new(renumber(&item.expr)?, item.alias.clone()));
        let items = projection.expr().iter().map(item).collect::<DfResult<Vec<_>>>()?;
        if *unused > offset {
            let input = Arc::clone(projection.input());
            let renumbered = ProjectionExec::try_new_with_schema_metadata(items, input, &node.schema())?;
            return Ok(Transformed::yes(Arc::new(renumbered)));
        }
    }
    Ok(Transformed::no(node))
}
