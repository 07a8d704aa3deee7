//! Filters that reach the scans they belong to.
//!
//! DataFusion's physical pushdown finds the side of a join to which a filter
//! belongs by the names of columns. After `a RIGHT JOIN b` it puts
//! `a.id IS NULL` to the scan of `b`, if that has an `id` too. Version 56 goes
//! by position. Until then filters stay above joins here, where the logical
//! optimizer, which knows the tables, has left them.
//!
//! And a scan leaves out parts of a Parquet file whose greatest value is below
//! what a filter wants. NaN is greater than all, and stands in no statistics:
//! so what may be met by NaN asks for it by name, which no statistics refute.

use std::sync::Arc;

use arrow::datatypes::Schema;
use datafusion::common::Result as DfResult;
use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNode, TreeNodeRecursion};
use datafusion::datasource::source::DataSourceExec;
use datafusion::functions::math::isnan;
use datafusion::logical_expr::Operator;
use datafusion::physical_expr::expressions::{BinaryExpr, Literal};
use datafusion::physical_expr::{PhysicalExpr, ScalarFunctionExpr};
use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_optimizer::filter_pushdown::FilterPushdown;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::filter::{FilterExec, FilterExecBuilder};

/// Pushes filters down where there is one way to go.
#[derive(Debug)]
pub struct PushFilters {
    plain: FilterPushdown,
}

impl PushFilters {
    /// Takes the place of DataFusion's rule.
    pub fn replace(rules: &mut [Arc<dyn PhysicalOptimizerRule + Send + Sync>]) {
        let plain = FilterPushdown::new();
        if let Some(rule) = rules.iter_mut().find(|rule| rule.name() == plain.name()) {
            *rule = Arc::new(Self { plain });
        }
    }
}

impl PhysicalOptimizerRule for PushFilters {
    fn optimize(&self, plan: Arc<dyn ExecutionPlan>, config: &ConfigOptions) -> DfResult<Arc<dyn ExecutionPlan>> {
        plan.transform_down(|node| {
            if forks(&node) {
                return Ok(Transformed::no(node));
            }
            let node = with_nan(node, config)?;
            Ok(Transformed::new(self.plain.optimize(node, config)?, true, TreeNodeRecursion::Jump))
        })
        .data()
    }

    fn name(&self) -> &'static str {
        "push_filters"
    }

    fn schema_check(&self) -> bool {
        self.plain.schema_check()
    }
}

/// Adds `OR isnan(x)` to the comparisons of floats that NaN meets, where the
/// rows come from Parquet files.
fn with_nan(plan: Arc<dyn ExecutionPlan>, config: &ConfigOptions) -> DfResult<Arc<dyn ExecutionPlan>> {
    plan.transform_up(|node| {
        let Some(filter) = node.downcast_ref::<FilterExec>() else { return Ok(Transformed::no(node)) };
        if filter.input().downcast_ref::<DataSourceExec>().is_none() {
            return Ok(Transformed::no(node));
        }
        let schema = filter.input().schema();
        let predicate = Arc::clone(filter.predicate()).transform_up(|expr| {
            let Some(float) = met_by_nan(&expr, &schema) else { return Ok(Transformed::no(expr)) };
            let options = Arc::new(config.clone());
            let is_nan = ScalarFunctionExpr::try_new(isnan(), vec![float], &schema, options)?;
            let either = BinaryExpr::new(expr, Operator::Or, Arc::new(is_nan));
            Ok(Transformed::yes(Arc::new(either) as Arc<dyn PhysicalExpr>))
        })?;
        if !predicate.transformed {
            return Ok(Transformed::no(node));
        }
        let filter = FilterExecBuilder::from(filter).with_predicate(predicate.data).build()?;
        Ok(Transformed::yes(Arc::new(filter)))
    })
    .data()
}

/// The float that a comparison finds greater than, or other than, the other side.
fn met_by_nan(expr: &Arc<dyn PhysicalExpr>, schema: &Schema) -> Option<Arc<dyn PhysicalExpr>> {
    let comparison = expr.downcast_ref::<BinaryExpr>()?;
    let (left, right) = (comparison.left(), comparison.right());
    let greater = match comparison.op() {
        Operator::Gt | Operator::GtEq => left,
        Operator::Lt | Operator::LtEq => right,
        Operator::NotEq if left.downcast_ref::<Literal>().is_some() => right,
        Operator::NotEq => left,
        _ => return None,
    };
    let is_value = greater.downcast_ref::<Literal>().is_some();
    (!is_value && greater.data_type(schema).ok()?.is_floating()).then(|| Arc::clone(greater))
}

fn forks(plan: &Arc<dyn ExecutionPlan>) -> bool {
    let children = plan.children();
    children.len() > 1 || children.into_iter().any(forks)
}
