//! Probes a table that a peer has built for all tasks of a stage.
//!
//! ```text
//! before                       after
//! HashJoinExec: CollectLeft    SharedJoinExec
//!   build                        probe
//!   probe
//! ```

use std::fmt;
use std::sync::Arc;

use datafusion::common::Result as DfResult;
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_plan::joins::HashJoinExec;
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::{DisplayAs, DisplayFormatType, ExecutionPlan, PlanProperties};
use futures::StreamExt;
use shoal_arrow::single_input_plan_methods;
use shoal_arrow::walk::Walk;

use super::{HashJoin, JoinTable};
use crate::exchange::limit_stream;

/// Replaces the joins for which `table_of` has a table.
pub fn with_shared_tables(
    plan: Arc<dyn ExecutionPlan>,
    table_of: fn(&HashJoinExec) -> Option<Arc<JoinTable>>,
) -> DfResult<Arc<dyn ExecutionPlan>> {
    let replace = |planned: &HashJoinExec| {
        Some(SharedJoinExec {
            table: table_of(planned)?,
            join: HashJoin::of(planned)?,
            probe: Arc::clone(planned.right()),
            fetch: planned.fetch(),
            properties: Arc::clone(planned.properties()),
        })
    };
    plan.transform_up(|node| match node.downcast_ref().and_then(replace) {
        Some(join) => Ok(Transformed::yes(Arc::new(join) as _)),
        None => Ok(Transformed::no(node)),
    })
    .data()
}

#[derive(Debug, Clone)]
struct SharedJoinExec {
    join: Arc<HashJoin>,
    table: Arc<JoinTable>,
    probe: Arc<dyn ExecutionPlan>,
    fetch: Option<usize>,
    properties: Arc<PlanProperties>,
}

impl DisplayAs for SharedJoinExec {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl ExecutionPlan for SharedJoinExec {
    fn name(&self) -> &'static str {
        "SharedJoinExec"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        &self.properties
    }

    single_input_plan_methods!(probe, |this, probe| Ok(Arc::new(Self { probe, ..this.clone() })));

    fn execute(&self, partition: usize, context: Arc<TaskContext>) -> DfResult<SendableRecordBatchStream> {
        let probe = self.probe.execute(partition, context)?.boxed();
        let rows = Arc::clone(&self.join).probe(Arc::clone(&self.table), probe);
        Ok(limit_stream(Box::pin(RecordBatchStreamAdapter::new(self.schema(), rows)), self.fetch, partition))
    }
}
