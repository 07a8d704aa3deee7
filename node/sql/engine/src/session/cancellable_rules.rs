//! Stops the planning of a query that nobody waits for.
//!
//! Planning can be aborted only where it yields, and the optimizers never do. So each rule first checks a flag.

use std::sync::Arc;

use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::Transformed;
use datafusion::common::{DFSchema, Result as DfResult};
use datafusion::logical_expr::LogicalPlan;
use datafusion::logical_expr::planner::{ExprPlanner, PlannerResult, RawAggregateExpr, RawBinaryExpr, RawScalarExpr};
use datafusion::optimizer::{ApplyOrder, OptimizerConfig, OptimizerRule};
use datafusion::physical_optimizer::{PhysicalOptimizerContext, PhysicalOptimizerRule};
use datafusion::physical_plan::ExecutionPlan;
use shoal_arrow::cancellation::check_cancelled;

type LogicalRule = Arc<dyn OptimizerRule + Send + Sync>;
type PhysicalRule = Arc<dyn PhysicalOptimizerRule + Send + Sync>;

/// Fails once the query is cancelled, while DataFusion turns its SQL into a plan. It must be the first planner.
#[derive(Debug)]
pub(crate) struct CancellablePlanner;

impl ExprPlanner for CancellablePlanner {
    fn plan_binary_op(&self, expr: RawBinaryExpr, _: &DFSchema) -> DfResult<PlannerResult<RawBinaryExpr>> {
        check_cancelled().map(|()| PlannerResult::Original(expr))
    }

    fn plan_scalar(&self, expr: RawScalarExpr, _: &DFSchema) -> DfResult<PlannerResult<RawScalarExpr>> {
        check_cancelled().map(|()| PlannerResult::Original(expr))
    }

    fn plan_aggregate(&self, expr: RawAggregateExpr) -> DfResult<PlannerResult<RawAggregateExpr>> {
        check_cancelled().map(|()| PlannerResult::Original(expr))
    }
}

/// Wraps an optimizer rule, and fails instead of applying it once the query is cancelled.
#[derive(Debug)]
pub(crate) struct CancellableRule<R>(R);

impl CancellableRule<LogicalRule> {
    pub(crate) fn logical(rule: LogicalRule) -> LogicalRule {
        Arc::new(Self(rule))
    }
}

impl CancellableRule<PhysicalRule> {
    pub(crate) fn physical(rule: PhysicalRule) -> PhysicalRule {
        Arc::new(Self(rule))
    }
}

impl OptimizerRule for CancellableRule<LogicalRule> {
    fn name(&self) -> &str {
        self.0.name()
    }

    fn apply_order(&self) -> Option<ApplyOrder> {
        self.0.apply_order()
    }

    fn rewrite(&self, plan: LogicalPlan, config: &dyn OptimizerConfig) -> DfResult<Transformed<LogicalPlan>> {
        check_cancelled()?;
        self.0.rewrite(plan, config)
    }
}

impl PhysicalOptimizerRule for CancellableRule<PhysicalRule> {
    fn optimize(&self, plan: Arc<dyn ExecutionPlan>, config: &ConfigOptions) -> DfResult<Arc<dyn ExecutionPlan>> {
        check_cancelled()?;
        self.0.optimize(plan, config)
    }

    fn optimize_with_context(
        &self,
        plan: Arc<dyn ExecutionPlan>,
        context: &dyn PhysicalOptimizerContext,
    ) -> DfResult<Arc<dyn ExecutionPlan>> {
        check_cancelled()?;
        self.0.optimize_with_context(plan, context)
    }

    fn name(&self) -> &str {
        self.0.name()
    }

    fn schema_check(&self) -> bool {
        self.0.schema_check()
    }
}
