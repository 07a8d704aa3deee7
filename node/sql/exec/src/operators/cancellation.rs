//! Stops the joins of a cancelled task promptly.
//!
//! A task can only be aborted where it yields. A join may compute for hours on rows that it has already read, with
//! or without finding matches, and never yield.
//!
//! ```text
//! before                           after
//! NestedLoopJoinExec: a.x < b.y    YieldingExec
//!                                    NestedLoopJoinExec: CancellableExpr(a.x < b.y)
//! ```

use std::fmt;
use std::hash::{Hash, Hasher};
use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::datatypes::{DataType, Schema};
use datafusion::common::Result as DfResult;
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::logical_expr::ColumnarValue;
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::joins::utils::JoinFilter;
use datafusion::physical_plan::joins::{
    CrossJoinExec, HashJoinExec, NestedLoopJoinExec, NestedLoopJoinExecBuilder, SortMergeJoinExec,
};
use shoal_arrow::cancellation::Cancellation;
use shoal_arrow::error::external;
use shoal_arrow::walk::Walk;
use shoal_types::Error;

use super::yielding::YieldingExec;

/// Makes joins yield after some batches. Nested loop joins also check for cancellation in their filter.
pub fn with_cancellation(
    plan: Arc<dyn ExecutionPlan>,
    cancellation: &Cancellation,
) -> DfResult<Arc<dyn ExecutionPlan>> {
    plan.transform_up(|node| {
        let join: Arc<dyn ExecutionPlan> = if let Some(join) = node.downcast_ref::<NestedLoopJoinExec>() {
            let filter = join.filter().map(|filter| {
                let expr = Arc::new(CancellableExpr {
                    expr: Arc::clone(filter.expression()),
                    cancellation: cancellation.clone(),
                });
                JoinFilter::new(expr, filter.column_indices().to_vec(), Arc::clone(filter.schema()))
            });
            Arc::new(NestedLoopJoinExecBuilder::from(join).with_filter(filter).build()?)
        } else if node.downcast_ref::<CrossJoinExec>().is_some()
            || node.downcast_ref::<HashJoinExec>().is_some()
            || node.downcast_ref::<SortMergeJoinExec>().is_some()
        {
            node
        } else {
            return Ok(Transformed::no(node));
        };
        Ok(Transformed::yes(Arc::new(YieldingExec { input: join }) as Arc<dyn ExecutionPlan>))
    })
    .data()
}

/// Wraps an expression, and fails once its task is cancelled.
#[derive(Debug)]
struct CancellableExpr {
    expr: Arc<dyn PhysicalExpr>,
    cancellation: Cancellation,
}

impl PartialEq for CancellableExpr {
    fn eq(&self, other: &Self) -> bool {
        self.expr.eq(&other.expr)
    }
}

impl Eq for CancellableExpr {}

impl Hash for CancellableExpr {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.expr.hash(state);
    }
}

impl fmt::Display for CancellableExpr {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.expr.fmt(f)
    }
}

impl PhysicalExpr for CancellableExpr {
    fn data_type(&self, schema: &Schema) -> DfResult<DataType> {
        self.expr.data_type(schema)
    }

    fn nullable(&self, schema: &Schema) -> DfResult<bool> {
        self.expr.nullable(schema)
    }

    fn evaluate(&self, batch: &RecordBatch) -> DfResult<ColumnarValue> {
        if self.cancellation.is_cancelled() {
            return Err(external(Error::Cancelled));
        }
        self.expr.evaluate(batch)
    }

    fn children(&self) -> Vec<&Arc<dyn PhysicalExpr>> {
        vec![&self.expr]
    }

    fn with_new_children(self: Arc<Self>, children: Vec<Arc<dyn PhysicalExpr>>) -> DfResult<Arc<dyn PhysicalExpr>> {
        let expr = children.into_iter().next().unwrap_or_else(|| Arc::clone(&self.expr));
        Ok(Arc::new(Self { expr, cancellation: self.cancellation.clone() }))
    }

    fn fmt_sql(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.expr.fmt_sql(f)
    }
}
