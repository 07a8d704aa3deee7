//! A hash aggregate that finds the groups of rows faster than DataFusion's.
//!
//! It mostly uses DataFusion's accumulators, and has the same partial states. Groups come out in the order of their first
//! rows. If the groups of a final aggregate outgrow its memory, DataFusion's operator takes over and spills.
//!
//! ```text
//! before                     after
//! AggregateExec: gby=[k]     HashAggregateExec
//!   input                      input
//! ```

mod best_row;
mod direct_index;
mod distinct_count;
mod distinct_merge;
pub(super) mod group_keys;
mod hash_index;
mod joined_texts;
mod kept_rows;
pub(super) mod key_column;
mod known_codes;
mod ordered_values;
mod partial;
mod table;
#[cfg(test)]
mod tests;

use std::fmt;
use std::sync::Arc;

use arrow::array::RecordBatch;
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::common::{Result as DfResult, internal_datafusion_err};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::expressions::Column;
use datafusion::physical_expr::utils::collect_columns;
use datafusion::physical_plan::aggregates::{
    AggregateExec, AggregateInputMode, AggregateMode, AggregateOutputMode, GroupClusteringMode, aggregate_expressions,
};
use datafusion::physical_plan::execution_plan::replace_children_if_necessary;
use datafusion::physical_plan::{DisplayAs, DisplayFormatType, ExecutionPlan, PlanProperties};
use futures::stream::{self, StreamExt, TryStreamExt};
use shoal_arrow::batches::BatchStream;
use shoal_arrow::error::external;
use shoal_arrow::replacing_plan_methods;
use shoal_arrow::walk::Walk;

use self::known_codes::KEY_CODES_MAX;
use self::partial::aggregate_partially;
use self::table::GroupTable;
use super::streamed_input::StreamedInput;
use super::yielding::yielding;
use crate::exchange::{BucketWriter, SpillDir, TaskOutputs, read_local};

/// Replaces aggregates by integers, decimals, times and texts. Those with grouping sets, a limit or sorted input stay.
pub fn with_hash_aggregates(
    plan: Arc<dyn ExecutionPlan>,
    outputs: &Arc<TaskOutputs>,
    spill_dir: &Arc<SpillDir>,
) -> DfResult<Arc<dyn ExecutionPlan>> {
    plan.transform_up(|planned| {
        if !planned.downcast_ref().is_some_and(may_replace) {
            return Ok(Transformed::no(planned));
        }
        let (outputs, spill_dir) = (Arc::clone(outputs), Arc::clone(spill_dir));
        Ok(Transformed::yes(Arc::new(HashAggregateExec { planned, outputs, spill_dir }) as _))
    })
    .data()
}

/// Makes a plan return these columns as dictionary arrays while they have at most so many combinations, if it can.
pub type KeyCoding = fn(&Arc<dyn ExecutionPlan>, &[usize], usize) -> DfResult<Option<Arc<dyn ExecutionPlan>>>;

/// Lets the inputs of hash aggregates hand over their keys as dictionary codes.
pub fn with_coded_inputs(plan: Arc<dyn ExecutionPlan>, coding: KeyCoding) -> DfResult<Arc<dyn ExecutionPlan>> {
    plan.transform_up(|node| {
        let Some(aggregate) = node.downcast_ref::<HashAggregateExec>() else { return Ok(Transformed::no(node)) };
        let planned = aggregate.planned()?;
        match pure_key_columns(planned).map(|keys| coding(planned.input(), &keys, KEY_CODES_MAX)).transpose()? {
            Some(Some(input)) => Ok(Transformed::yes(replace_children_if_necessary(node, vec![input])?)),
            _ => Ok(Transformed::no(node)),
        }
    })
    .data()
}

/// Returns the input columns that are the keys of an aggregate of rows, if it does nothing else with them.
fn pure_key_columns(aggregate: &AggregateExec) -> Option<Vec<usize>> {
    let index = |(key, _): &(Arc<dyn PhysicalExpr>, String)| Some(key.downcast_ref::<Column>()?.index());
    let keys: Vec<usize> = aggregate.group_expr().expr().iter().map(index).collect::<Option<_>>()?;
    let arguments = aggregate_expressions(aggregate.aggr_expr(), aggregate.mode(), keys.len()).ok()?;
    let others = arguments.iter().flatten().chain(aggregate.filter_expr().iter().flatten());
    let is_shared = others.flat_map(collect_columns).any(|column| keys.contains(&column.index()));
    (aggregate.mode().input_mode() == AggregateInputMode::Raw && !is_shared).then_some(keys)
}

fn may_replace(aggregate: &AggregateExec) -> bool {
    let (keys, schema) = (aggregate.group_expr(), aggregate.schema());
    !keys.is_empty()
        && !keys.has_grouping_set()
        && *aggregate.mode() != AggregateMode::PartialReduce
        && *aggregate.group_clustering_mode() == GroupClusteringMode::None
        && aggregate.limit_options().is_none()
        && schema.fields().iter().take(keys.expr().len()).all(|key| key_column::stored_type(key.data_type()).is_some())
}

/// Runs in place of the planned aggregate, over the same input.
#[derive(Debug, Clone)]
struct HashAggregateExec {
    planned: Arc<dyn ExecutionPlan>,
    outputs: Arc<TaskOutputs>,
    spill_dir: Arc<SpillDir>,
}

impl HashAggregateExec {
    fn planned(&self) -> DfResult<&AggregateExec> {
        self.planned.downcast_ref().ok_or_else(|| internal_datafusion_err!("HashAggregateExec replaces an aggregate"))
    }

    /// Reads all input, and returns the result of each group.
    async fn aggregate_fully(self, mut input: BatchStream, context: Arc<TaskContext>) -> DfResult<BatchStream> {
        let mut table = GroupTable::new(self.planned()?, &context)?;
        while let Some(batch) = input.try_next().await? {
            table.add(&batch)?;
            if !table.reserve_memory()? {
                return self.hand_over(table, input, context).await;
            }
        }
        drop(input);
        Ok(stream::iter(table.into_results(self.schema())?).boxed())
    }

    /// Lets DataFusion merge the states of a full table with those of the remaining rows.
    async fn hand_over(
        &self,
        mut table: GroupTable,
        rest: BatchStream,
        context: Arc<TaskContext>,
    ) -> DfResult<BatchStream> {
        let (planned, states) = (self.planned()?, Arc::clone(table.state_schema()));
        let mut writer =
            BucketWriter::new(Arc::clone(&states), 1, Arc::clone(&self.outputs), Arc::clone(&self.spill_dir));
        for batch in table.take_states()? {
            writer.push(0, batch?).map_err(external)?;
            tokio::task::consume_budget().await;
        }
        let stored = read_local(Arc::new(writer.finish().map_err(external)?.0), 0, &states)?;
        let rest = match planned.mode().input_mode() {
            AggregateInputMode::Raw => aggregate_partially(table, rest),
            AggregateInputMode::Partial => {
                drop(table);
                rest
            }
        };
        let calls = planned.aggr_expr().iter().map(|call| distinct_merge::for_merge(call, planned.input_schema()));
        let merge = AggregateExec::try_new(
            AggregateMode::Final,
            planned.group_expr().as_final(),
            calls.collect::<DfResult<Vec<_>>>()?,
            vec![None; planned.aggr_expr().len()],
            StreamedInput::plan(states, stored.chain(rest).boxed())?,
            planned.input_schema(),
        )?;
        let schema = self.schema();
        let renamed = move |batch: DfResult<RecordBatch>| -> DfResult<RecordBatch> {
            Ok(RecordBatch::try_new(Arc::clone(&schema), batch?.columns().to_vec())?)
        };
        Ok(merge.execute(0, context)?.map(renamed).boxed())
    }
}

impl DisplayAs for HashAggregateExec {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("HashAggregateExec")
    }
}

impl ExecutionPlan for HashAggregateExec {
    fn name(&self) -> &'static str {
        "HashAggregateExec"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        self.planned.properties()
    }

    fn children(&self) -> Vec<&Arc<dyn ExecutionPlan>> {
        self.planned.children()
    }

    replacing_plan_methods!(|this, children| {
        let planned = replace_children_if_necessary(Arc::clone(&this.planned), children)?;
        Ok(Arc::new(Self { planned, ..Self::clone(&this) }))
    });

    fn execute(&self, partition: usize, context: Arc<TaskContext>) -> DfResult<SendableRecordBatchStream> {
        let planned = self.planned()?;
        let input = planned.input().execute(partition, Arc::clone(&context))?.boxed();
        let rows = match planned.mode().output_mode() {
            AggregateOutputMode::Partial => aggregate_partially(GroupTable::new(planned, &context)?, input),
            AggregateOutputMode::Final => {
                stream::once(self.clone().aggregate_fully(input, context)).try_flatten().boxed()
            }
        };
        Ok(yielding(self.schema(), rows))
    }
}
