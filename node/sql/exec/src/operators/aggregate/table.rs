//! The groups of an aggregate: their keys, their accumulators and the memory for both.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, BooleanArray, RecordBatch, new_empty_array};
use arrow::compute::{cast, filter_record_batch, prep_null_mask_filter};
use arrow::datatypes::{Schema, SchemaRef};
use datafusion::common::cast::as_boolean_array;
use datafusion::common::{DataFusionError, Result as DfResult};
use datafusion::execution::TaskContext;
use datafusion::execution::memory_pool::{MemoryConsumer, MemoryReservation};
use datafusion::functions_aggregate::array_agg::ArrayAgg;
use datafusion::logical_expr::{EmitTo, GroupsAccumulator};
use datafusion::physical_expr::aggregate::AggregateFunctionExpr;
use datafusion::physical_expr::{GroupsAccumulatorAdapter, PhysicalExpr};
use datafusion::physical_expr_common::utils::evaluate_expressions_to_arrays;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::aggregates::{AggregateExec, AggregateInputMode, aggregate_expressions};

use super::best_row::BestRow;
use super::distinct_count::DistinctCount;
use super::group_keys::{GroupKeys, KeyLookup};
use super::joined_texts::JoinedTexts;
use super::ordered_values::OrderedValues;

/// A table with more groups counts as full, so that their numbers fit into 32 bits.
const GROUPS_MAX: usize = 1 << 30;

/// Aggregates rows, or merges their partial states.
pub(super) struct GroupTable {
    key_exprs: Vec<Arc<dyn PhysicalExpr>>,
    keys: GroupKeys,
    calls: Vec<AggregateCall>,
    input_mode: AggregateInputMode,
    state_schema: SchemaRef,
    memory: MemoryReservation,
}

/// One call of an aggregate function.
struct AggregateCall {
    function: Arc<AggregateFunctionExpr>,
    arguments: Vec<Arc<dyn PhysicalExpr>>,
    filter: Option<Arc<dyn PhysicalExpr>>,
    accumulator: Box<dyn GroupsAccumulator>,
}

impl GroupTable {
    pub(super) fn new(aggregate: &AggregateExec, context: &TaskContext) -> DfResult<Self> {
        let key_exprs = aggregate.group_expr().input_exprs();
        let mut fields: Vec<_> = aggregate.schema().fields().iter().take(key_exprs.len()).cloned().collect();
        let lookup = if aggregate.aggr_expr().is_empty() { KeyLookup::NewKeys } else { KeyLookup::Groups };
        let keys = GroupKeys::new(fields.iter().map(|field| field.data_type().clone()).collect(), lookup)?;
        let arguments = aggregate_expressions(aggregate.aggr_expr(), aggregate.mode(), key_exprs.len())?;
        let mut calls = Vec::new();
        for ((function, arguments), filter) in aggregate.aggr_expr().iter().zip(arguments).zip(aggregate.filter_expr())
        {
            fields.extend(function.state_fields()?);
            let accumulator = new_accumulator(function)?;
            calls.push(AggregateCall {
                function: Arc::clone(function),
                arguments,
                filter: filter.clone(),
                accumulator,
            });
        }
        Ok(Self {
            key_exprs,
            keys,
            calls,
            input_mode: aggregate.mode().input_mode(),
            state_schema: Arc::new(Schema::new_with_metadata(fields, aggregate.schema().metadata().clone())),
            memory: MemoryConsumer::new("an aggregate").with_can_spill(true).register(context.memory_pool()),
        })
    }

    /// Returns the number of groups.
    pub(super) fn len(&self) -> usize {
        self.keys.len()
    }

    pub(super) fn state_schema(&self) -> &SchemaRef {
        &self.state_schema
    }

    pub(super) fn add(&mut self, batch: &RecordBatch) -> DfResult<()> {
        if batch.num_rows() == 0 {
            return Ok(());
        }
        self.keys.assign(&evaluate_expressions_to_arrays(&self.key_exprs, batch)?)?;
        let (groups, total) = (self.keys.groups_of_rows(), self.keys.len());
        for call in &mut self.calls {
            match self.input_mode {
                AggregateInputMode::Raw => call.update(batch, groups, total)?,
                AggregateInputMode::Partial => {
                    let states = evaluate_expressions_to_arrays(&call.arguments, batch)?;
                    call.accumulator.merge_batch(&states, groups, total)?;
                }
            }
        }
        Ok(())
    }

    /// Accounts for the table's memory. Returns false if the task has too little.
    pub(super) fn reserve_memory(&self) -> DfResult<bool> {
        let accumulators: usize = self.calls.iter().map(|call| call.accumulator.size()).sum();
        match self.memory.try_resize(self.keys.bytes() + accumulators) {
            Ok(()) => Ok(self.len() <= GROUPS_MAX),
            Err(DataFusionError::ResourcesExhausted(_)) => Ok(false),
            Err(error) => Err(error),
        }
    }

    pub(super) fn release_memory(&self) {
        self.memory.free();
    }

    /// Whether [`Self::states_of_rows`] costs much less than grouping the rows.
    pub(super) fn converts_rows_quickly(&self) -> bool {
        !self.keys.has_bitmap() && self.calls.iter().all(|call| call.function.groups_accumulator_supported())
    }

    /// Returns the partial states of rows, as if each were a group.
    pub(super) fn states_of_rows(&self, batch: &RecordBatch) -> DfResult<RecordBatch> {
        let keys = evaluate_expressions_to_arrays(&self.key_exprs, batch)?;
        let keys = keys.iter().zip(self.state_schema.fields()).map(|(key, field)| cast(key, field.data_type()));
        let mut columns = keys.collect::<Result<Vec<_>, _>>()?;
        for call in &self.calls {
            columns.extend(call.states_of_rows(batch)?);
        }
        Ok(RecordBatch::try_new(Arc::clone(&self.state_schema), columns)?)
    }

    /// Empties the table, and returns the partial states of its groups. Their memory stays reserved.
    pub(super) fn take_states(&mut self) -> DfResult<impl Iterator<Item = DfResult<RecordBatch>> + use<>> {
        let mut states = Vec::new();
        for call in self.calls.iter_mut().filter(|_| self.keys.len() > 0) {
            states.extend(call.accumulator.state(EmitTo::All)?);
            call.accumulator = new_accumulator(&call.function)?;
        }
        Ok(batches(self.keys.take()?, states, Arc::clone(&self.state_schema)))
    }

    /// Returns the results of all groups. The memory is released with the iterator.
    pub(super) fn into_results(mut self, schema: SchemaRef) -> DfResult<impl Iterator<Item = DfResult<RecordBatch>>> {
        let has_groups = self.len() > 0;
        let keys = self.keys.take()?;
        let calls = self.calls.into_iter().filter(|_| has_groups);
        let results = calls.map(|mut call| call.accumulator.evaluate(EmitTo::All)).collect::<DfResult<_>>()?;
        let mut memory = Some(self.memory);
        let end = std::iter::from_fn(move || memory.take().and(None));
        Ok(batches(keys, results, schema).chain(end))
    }
}

impl AggregateCall {
    /// Adds rows to their groups. Arguments are computed only for the rows that pass the filter: others may fail.
    fn update(&mut self, batch: &RecordBatch, groups: &[usize], total: usize) -> DfResult<()> {
        let Some(passes) = self.passing_rows(batch)? else {
            let values = evaluate_expressions_to_arrays(&self.arguments, batch)?;
            return self.accumulator.update_batch(&values, groups, None, total);
        };
        let groups: Vec<usize> = passes.values().set_indices().map(|row| groups[row]).collect();
        let values = if groups.is_empty() {
            let empty =
                |argument: &Arc<dyn PhysicalExpr>| Ok(new_empty_array(&argument.data_type(batch.schema_ref())?));
            self.arguments.iter().map(empty).collect::<DfResult<_>>()?
        } else {
            evaluate_expressions_to_arrays(&self.arguments, &filter_record_batch(batch, &passes)?)?
        };
        self.accumulator.update_batch(&values, &groups, None, total)
    }

    fn states_of_rows(&self, batch: &RecordBatch) -> DfResult<Vec<ArrayRef>> {
        let passes = self.passing_rows(batch)?;
        let values = self.arguments.iter().map(|argument| match &passes {
            Some(passes) => argument.evaluate_selection(batch, passes)?.into_array_of_size(batch.num_rows()),
            None => argument.evaluate(batch)?.into_array_of_size(batch.num_rows()),
        });
        self.accumulator.convert_to_state(&values.collect::<DfResult<Vec<_>>>()?, passes.as_ref())
    }

    /// Evaluates the filter, with false for NULL.
    fn passing_rows(&self, batch: &RecordBatch) -> DfResult<Option<BooleanArray>> {
        let Some(filter) = &self.filter else { return Ok(None) };
        let passes = filter.evaluate(batch)?.into_array_of_size(batch.num_rows())?;
        let passes = as_boolean_array(&passes)?;
        Ok(Some(if passes.null_count() > 0 { prep_null_mask_filter(passes) } else { passes.clone() }))
    }
}

fn new_accumulator(function: &Arc<AggregateFunctionExpr>) -> DfResult<Box<dyn GroupsAccumulator>> {
    if let Some(count) = DistinctCount::of(function)? {
        return Ok(Box::new(count));
    }
    if let Some(row) = BestRow::of(function)? {
        return Ok(Box::new(row));
    }
    if let Some(texts) = JoinedTexts::of(function)? {
        return Ok(Box::new(texts));
    }
    if function.fun().inner().is::<ArrayAgg>()
        && let Some(values) = OrderedValues::of(function)?
    {
        return Ok(Box::new(values));
    }
    if function.groups_accumulator_supported() {
        return function.create_groups_accumulator();
    }
    let function = Arc::clone(function);
    Ok(Box::new(GroupsAccumulatorAdapter::new(move || function.create_accumulator())))
}

/// Puts each chunk of keys beside its slice of `values`.
fn batches(
    keys: impl Iterator<Item = DfResult<Vec<ArrayRef>>>,
    values: Vec<ArrayRef>,
    schema: SchemaRef,
) -> impl Iterator<Item = DfResult<RecordBatch>> {
    let mut start = 0;
    keys.map(move |keys| {
        let mut columns = keys?;
        let rows = columns.first().map_or(0, |key| key.len());
        columns.extend(values.iter().map(|column| column.slice(start, rows)));
        start += rows;
        Ok(RecordBatch::try_new(Arc::clone(&schema), columns)?)
    })
}
