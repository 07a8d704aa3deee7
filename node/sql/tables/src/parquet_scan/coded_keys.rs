//! Hands the keys of an aggregate over as codes into the dictionaries of their row group.

use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, RecordBatch};
use arrow::compute::cast;
use arrow::datatypes::{DataType, FieldRef, Schema, SchemaRef, UInt8Type, UInt16Type};
use arrow::error::ArrowError;
use datafusion::common::Result as DfResult;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::execution_plan::replace_children_if_necessary;
use shoal_arrow::kernels::dictionary_array;

use super::compact::CompactArray;
use super::exec::ColumnScanExec;

/// The columns of a scan that may stay coded, and how many combinations of entries and NULLs they may have.
#[derive(Debug, Clone, Default)]
pub(super) struct CodedKeys {
    pub columns: Vec<usize>,
    pub combinations_max: usize,
}

/// Returns a scan in whose batches these columns may be dictionary arrays, whatever its schema says. Returns `None` if
/// the plan is more than a scan.
pub fn with_coded_keys(
    plan: &Arc<dyn ExecutionPlan>,
    columns: &[usize],
    combinations_max: usize,
) -> DfResult<Option<Arc<dyn ExecutionPlan>>> {
    if let Some(scan) = plan.downcast_ref::<ColumnScanExec>() {
        return Ok(Some(Arc::new(scan.with_coded_keys(CodedKeys { columns: columns.to_vec(), combinations_max }))));
    }
    let ("CooperativeExec", [input]) = (plan.name(), &plan.children()[..]) else { return Ok(None) };
    let scan = with_coded_keys(input, columns, combinations_max)?;
    scan.map(|scan| replace_children_if_necessary(Arc::clone(plan), vec![scan])).transpose()
}

impl CodedKeys {
    /// Returns a batch of these columns in the types of `schema`, but for keys that can all stay coded.
    pub(super) fn batch(
        &self,
        schema: &SchemaRef,
        columns: &[CompactArray],
    ) -> Result<Option<RecordBatch>, ArrowError> {
        let combine = |count: usize, at: &usize| match columns.get(*at)? {
            CompactArray::Dictionary { values, .. } => count.checked_mul(values.len() + 1),
            _ => None,
        };
        let combinations = self.columns.iter().try_fold(1, combine);
        if self.columns.is_empty() || combinations.is_none_or(|count| count > self.combinations_max) {
            return Ok(None);
        }
        let column = |(at, column): (usize, &CompactArray)| match column {
            CompactArray::Dictionary { keys, values } if self.columns.contains(&at) => coded(keys, values),
            other => other.expand(),
        };
        let columns: Vec<_> = columns.iter().enumerate().map(column).collect::<Result<_, _>>()?;
        let field =
            |(field, column): (&FieldRef, &ArrayRef)| field.as_ref().clone().with_data_type(column.data_type().clone());
        let fields: Vec<_> = schema.fields().iter().zip(&columns).map(field).collect();
        RecordBatch::try_new(Arc::new(Schema::new(fields)), columns).map(Some)
    }
}

/// Gives a batch with coded keys the types of `schema`.
pub(super) fn decoded(batch: RecordBatch, schema: &SchemaRef) -> Result<RecordBatch, ArrowError> {
    if Arc::ptr_eq(batch.schema_ref(), schema) {
        return Ok(batch);
    }
    let columns = batch.columns().iter().zip(schema.fields()).map(|(column, field)| cast(column, field.data_type()));
    RecordBatch::try_new(Arc::clone(schema), columns.collect::<Result<_, _>>()?)
}

fn coded(keys: &ArrayRef, values: &ArrayRef) -> Result<ArrayRef, ArrowError> {
    let values = Arc::clone(values);
    Ok(match keys.data_type() {
        DataType::UInt8 => Arc::new(dictionary_array(keys.as_primitive::<UInt8Type>().clone(), values)?),
        _ => Arc::new(dictionary_array(cast(keys, &DataType::UInt16)?.as_primitive::<UInt16Type>().clone(), values)?),
    })
}
