//! Pushes filters into scans only where that keeps the result correct.
//!
//! ```text
//! before:  FilterExec: x > 1.5                -- x is a float from Parquet
//! after:   FilterExec: x > 1.5 OR isnan(x)
//! ```
//!
//! A scan skips the parts of a Parquet file whose maximum is below a filter's bound. NaN is greater
//! than every number but absent from statistics. So a comparison that NaN satisfies also tests
//! `isnan`, which statistics cannot rule out.
//!
//! DataFusion's physical pushdown assigns a filter to a join side by column name. After `a RIGHT
//! JOIN b` it pushes `a.id IS NULL` into the scan of `b`, if `b` has an `id` too. Version 56 goes
//! by position. Until then, this rule leaves filters above joins, where the logical optimizer put
//! them.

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

/// Runs DataFusion's filter pushdown on subtrees without joins or unions.
#[derive(Debug)]
pub struct PushFilters {
    plain: FilterPushdown,
}

impl PushFilters {
    /// Replaces DataFusion's rule in `rules`.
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
            let node = add_nan_tests(node, config)?;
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

/// Adds `OR isnan(x)` to float comparisons that NaN satisfies, in filters over Parquet scans.
fn add_nan_tests(plan: Arc<dyn ExecutionPlan>, config: &ConfigOptions) -> DfResult<Arc<dyn ExecutionPlan>> {
    plan.transform_up(|node| {
        let Some(filter) = node.downcast_ref::<FilterExec>() else { return Ok(Transformed::no(node)) };
        if filter.input().downcast_ref::<DataSourceExec>().is_none() {
            return Ok(Transformed::no(node));
        }
        let schema = filter.input().schema();
        let predicate = Arc::clone(filter.predicate()).transform_up(|expr| {
            let Some(float) = nan_operand(&expr, &schema) else { return Ok(Transformed::no(expr)) };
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

/// Returns the float operand for which NaN satisfies the comparison.
fn nan_operand(expr: &Arc<dyn PhysicalExpr>, schema: &Schema) -> Option<Arc<dyn PhysicalExpr>> {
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
