//! Stops the planning of a query that nobody waits for.
//!
//! Planning can be aborted only where it yields, and the optimizers never do. So each rule first checks a flag.

use std::future::Future;
use std::sync::Arc;

use datafusion::common::Result as DfResult;
use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::Transformed;
use datafusion::logical_expr::LogicalPlan;
use datafusion::optimizer::{ApplyOrder, OptimizerConfig, OptimizerRule};
use datafusion::physical_optimizer::{PhysicalOptimizerContext, PhysicalOptimizerRule};
use datafusion::physical_plan::ExecutionPlan;
use shoal_arrow::error::external;
use shoal_exec::operators::Cancellation;
use shoal_types::{Error, Result};

type LogicalRule = Arc<dyn OptimizerRule + Send + Sync>;
type PhysicalRule = Arc<dyn PhysicalOptimizerRule + Send + Sync>;

tokio::task_local! {
    /// The flag of the work that is being polled. Sessions and their rules outlive a query, so they cannot hold it.
    static CANCELLATION: Cancellation;
}

/// Runs `work` so that the planning in it stops once `cancellation` is set.
pub fn cancellable<F: Future>(cancellation: Cancellation, work: F) -> impl Future<Output = F::Output> {
    CANCELLATION.scope(cancellation, work)
}

/// Fails if the current work is cancelled. Call it between the long steps of planning.
pub(crate) fn check_cancelled() -> Result<()> {
    if CANCELLATION.try_with(Cancellation::is_cancelled).unwrap_or(false) { Err(Error::Cancelled) } else { Ok(()) }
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
        check_cancelled().map_err(external)?;
        self.0.rewrite(plan, config)
    }
}

impl PhysicalOptimizerRule for CancellableRule<PhysicalRule> {
    fn optimize(&self, plan: Arc<dyn ExecutionPlan>, config: &ConfigOptions) -> DfResult<Arc<dyn ExecutionPlan>> {
        check_cancelled().map_err(external)?;
        self.0.optimize(plan, config)
    }

    fn optimize_with_context(
        &self,
        plan: Arc<dyn ExecutionPlan>,
        context: &dyn PhysicalOptimizerContext,
    ) -> DfResult<Arc<dyn ExecutionPlan>> {
        check_cancelled().map_err(external)?;
        self.0.optimize_with_context(plan, context)
    }

    fn name(&self) -> &str {
        self.0.name()
    }

    fn schema_check(&self) -> bool {
        self.0.schema_check()
    }
}
