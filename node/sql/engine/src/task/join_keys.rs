//! Carries the keys of one side of a shuffled join to the other side, as a Bloom filter.

use std::sync::Arc;

use arrow::array::{Array, AsArray, RecordBatch, UInt32Array};
use arrow::datatypes::{DataType, Field, Schema, SchemaRef, UInt32Type};
use datafusion::common::Result as DfResult;
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::expressions::Column;
use datafusion::physical_expr_common::utils::evaluate_expressions_to_arrays;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::joins::HashJoinExec;
use futures::TryStreamExt;
use shoal_arrow::bloom::{BUILT_KEYS_MAX, BloomBuilder, BloomFilter, key_hashes};
use shoal_arrow::error::external;
use shoal_arrow::walk::Walk;
use shoal_exec::exchange::{BucketWriter, OutputSelection, SpillDir, TaskInputs, TaskOutput, TaskOutputs};
use shoal_tables::parquet_scan::{KeyRange, narrowed};

/// A task publishes at most this many times its even share of a filter's keys.
const SKEW_MAX: usize = 2;

/// It holds at most this many, in 32 MiB.
const TASK_KEYS_MAX: usize = 8 << 20;

/// Returns the schema of published key hashes. A NULL means that there were too many.
fn schema() -> SchemaRef {
    Arc::new(Schema::new(vec![Field::new("hash", DataType::UInt32, true)]))
}

/// Collects the keys of one task's rows.
pub(super) struct KeyWriter {
    keys: Vec<Arc<dyn PhysicalExpr>>,
    /// `None` once there are too many.
    hashes: Option<Vec<u32>>,
    hashes_max: usize,
}

impl KeyWriter {
    /// Creates the writer for one of `tasks` tasks.
    pub(super) fn new(keys: Vec<Arc<dyn PhysicalExpr>>, tasks: usize) -> Self {
        Self { keys, hashes: Some(Vec::new()), hashes_max: TASK_KEYS_MAX.min(BUILT_KEYS_MAX * SKEW_MAX / tasks.max(1)) }
    }

    pub(super) fn push(&mut self, batch: &RecordBatch) -> DfResult<()> {
        if let Some(hashes) = &mut self.hashes {
            let mut more = key_hashes(&evaluate_expressions_to_arrays(&self.keys, batch)?)?;
            more.dedup();
            hashes.extend(more);
        }
        self.hashes.take_if(|hashes| hashes.len() > self.hashes_max);
        Ok(())
    }

    pub(super) fn finish(self, outputs: &Arc<TaskOutputs>, spill_dir: &Arc<SpillDir>) -> DfResult<Arc<TaskOutput>> {
        let hashes = self.hashes.map_or_else(|| UInt32Array::new_null(1), UInt32Array::from);
        let mut writer = BucketWriter::new(schema(), 1, Arc::clone(outputs), Arc::clone(spill_dir));
        writer.push(0, RecordBatch::try_new(schema(), vec![Arc::new(hashes)])?).map_err(external)?;
        Ok(Arc::new(writer.finish().map_err(external)?.0))
    }
}

/// Builds a Bloom filter of the keys that an input has published. Returns `None` if there are too many.
pub(super) async fn published(inputs: &Arc<TaskInputs>, input: usize) -> DfResult<Option<Arc<BloomFilter>>> {
    let mut batches = inputs.in_order(inputs.producers(input)?, OutputSelection::Keys, &schema());
    let mut filter = BloomBuilder::default();
    while let Some(batch) = batches.try_next().await? {
        let more = batch.column(0).as_primitive::<UInt32Type>();
        if more.null_count() > 0 || !filter.push(more.values()) {
            return Ok(None);
        }
    }
    Ok(Some(Arc::new(filter.finish())))
}

/// Pushes the filter into the scan that produces its key. Returns `None` if that is not possible.
pub(super) fn in_scan(
    plan: &Arc<dyn ExecutionPlan>,
    keys: &[Arc<dyn PhysicalExpr>],
    bloom: &Arc<BloomFilter>,
) -> DfResult<Option<Arc<dyn ExecutionPlan>>> {
    let [key] = keys else { return Ok(None) };
    // An outer join turns a row that its scan drops into NULLs, and NULL may be a key.
    let keeps_unmatched = |node: &Arc<dyn ExecutionPlan>| {
        Ok(node.downcast_ref::<HashJoinExec>().is_some_and(|join| join.join_type().is_outer()))
    };
    match key.downcast_ref::<Column>() {
        Some(column) if !plan.exists(keeps_unmatched)? => {
            narrowed(plan, column.index(), &Arc::new(KeyRange::of(bloom)))
        }
        _ => Ok(None),
    }
}
