//! Bounds DataFusion's window operators, and lets a cancel stop them.
//!
//! They evaluate an aggregate for all rows of a batch or a partition without yielding. So the aggregate itself looks
//! whether its task is cancelled, and counts the bytes of its large values.

use std::hash::{Hash, Hasher};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use arrow::array::{ArrayRef, RecordBatch};
use arrow::datatypes::{DataType, FieldRef};
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::common::{Result as DfResult, ScalarValue};
use datafusion::logical_expr::function::AccumulatorArgs;
use datafusion::logical_expr::{Accumulator, AggregateUDF, AggregateUDFImpl, Signature, WindowFunctionDefinition};
use datafusion::physical_expr::window::{PlainAggregateWindowExpr, SlidingAggregateWindowExpr, WindowExpr};
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::windows::{BoundedWindowAggExec, WindowAggExec, create_window_expr};
use shoal_arrow::allowance;
use shoal_arrow::cancellation::Cancellation;
use shoal_arrow::error::external;
use shoal_arrow::walk::Walk;
use shoal_types::Error;

use super::map_batches::{Batches, MapBatchesExec};

/// Smaller values are not counted: they grow no faster than the rows.
const LARGE_VALUE_BYTES: usize = 4 << 10;

/// A window that collects lists or texts takes so many rows at once.
const COLLECTING_ROWS: usize = 128;

pub fn with_guarded_windows(
    plan: Arc<dyn ExecutionPlan>,
    cancellation: &Cancellation,
) -> DfResult<Arc<dyn ExecutionPlan>> {
    plan.transform_up(|node| {
        let guard = || Arc::new(Guard { cancellation: cancellation.clone(), made_bytes: AtomicUsize::new(0) });
        let guarded: Arc<dyn ExecutionPlan> = if let Some(window) = node.downcast_ref::<BoundedWindowAggExec>() {
            let (guard, mut input) = (guard(), Arc::clone(window.input()));
            let calls = guard.over(window.window_expr(), input.as_ref())?;
            let collects = |field: FieldRef| field.data_type().is_nested() || field.data_type().is_string();
            if calls.iter().any(|call| call.field().is_ok_and(collects)) {
                input = guard.with_small_batches(input);
            }
            Arc::new(BoundedWindowAggExec::try_new(calls, input, window.input_order_mode.clone(), false)?)
        } else if let Some(window) = node.downcast_ref::<WindowAggExec>() {
            let calls = guard().over(window.window_expr(), window.input().as_ref())?;
            Arc::new(WindowAggExec::try_new(calls, Arc::clone(window.input()), false)?)
        } else {
            return Ok(Transformed::no(node));
        };
        Ok(Transformed::yes(guarded))
    })
    .data()
}

#[derive(Debug)]
struct Guard {
    cancellation: Cancellation,
    /// The bytes of the large values since the window took its last batch.
    made_bytes: AtomicUsize,
}

impl Guard {
    fn over(
        self: &Arc<Self>,
        calls: &[Arc<dyn WindowExpr>],
        input: &dyn ExecutionPlan,
    ) -> DfResult<Vec<Arc<dyn WindowExpr>>> {
        let guarded = |call: &Arc<dyn WindowExpr>| {
            let plain = call.as_any().downcast_ref().map(PlainAggregateWindowExpr::get_aggregate_expr);
            let sliding = || call.as_any().downcast_ref().map(SlidingAggregateWindowExpr::get_aggregate_expr);
            // A FILTER is an argument of its aggregate here.
            let Some(aggregate) = plain.or_else(sliding) else {
                return Ok(Arc::clone(call));
            };
            let frame = call.get_window_frame();
            let function = GuardedAggregate {
                plain: Arc::new(aggregate.fun().clone()),
                guard: Arc::clone(self),
                is_copied: frame.start_bound.is_unbounded() && frame.end_bound.is_unbounded(),
            };
            create_window_expr(
                &WindowFunctionDefinition::AggregateUDF(Arc::new(function.into())),
                call.name().to_owned(),
                &aggregate.expressions(),
                call.partition_by(),
                call.order_by(),
                Arc::clone(frame),
                input.schema(),
                aggregate.ignore_nulls(),
                aggregate.is_distinct(),
                None,
            )
        };
        calls.iter().map(guarded).collect()
    }

    fn with_small_batches(self: Arc<Self>, input: Arc<dyn ExecutionPlan>) -> Arc<dyn ExecutionPlan> {
        let properties = Arc::clone(input.properties());
        let map = move |batch: RecordBatch, _| -> Batches {
            let guard = Arc::clone(&self);
            Box::new((0..batch.num_rows()).step_by(COLLECTING_ROWS).map(move |start| {
                guard.made_bytes.store(0, Ordering::Relaxed);
                Ok(batch.slice(start, COLLECTING_ROWS.min(batch.num_rows() - start)))
            }))
        };
        Arc::new(MapBatchesExec { input, properties, map: Arc::new(map) })
    }

    fn count(&self, value: &ScalarValue, copies: usize) -> DfResult<()> {
        if self.cancellation.is_cancelled() {
            return Err(external(Error::Cancelled));
        }
        let bytes = Some(value.size()).filter(|bytes| *bytes > LARGE_VALUE_BYTES).unwrap_or(0).saturating_mul(copies);
        if bytes > 0
            && self.made_bytes.fetch_add(bytes, Ordering::Relaxed).saturating_add(bytes) > allowance::call_bytes()
        {
            let what =
                format!("a window makes more than {} MiB of lists or texts at once", allowance::call_bytes() >> 20);
            let hint = format!("give it a smaller frame, or use GROUP BY and a join; {}", allowance::MORE_MEMORY);
            return Err(external(Error::invalid(what, hint)));
        }
        Ok(())
    }
}

#[derive(Debug)]
struct GuardedAggregate {
    plain: Arc<AggregateUDF>,
    guard: Arc<Guard>,
    /// Whether one value serves all rows of a partition.
    is_copied: bool,
}

impl PartialEq for GuardedAggregate {
    fn eq(&self, other: &Self) -> bool {
        self.plain == other.plain
    }
}

impl Eq for GuardedAggregate {}

impl Hash for GuardedAggregate {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.plain.hash(state);
    }
}

impl GuardedAggregate {
    fn guarded(&self, plain: Box<dyn Accumulator>) -> Box<dyn Accumulator> {
        Box::new(GuardedAccumulator { plain, guard: Arc::clone(&self.guard), rows: self.is_copied.then_some(0) })
    }
}

impl AggregateUDFImpl for GuardedAggregate {
    fn name(&self) -> &str {
        self.plain.name()
    }

    fn signature(&self) -> &Signature {
        self.plain.signature()
    }

    fn return_type(&self, types: &[DataType]) -> DfResult<DataType> {
        self.plain.return_type(types)
    }

    fn return_field(&self, fields: &[FieldRef]) -> DfResult<FieldRef> {
        self.plain.return_field(fields)
    }

    fn accumulator(&self, args: AccumulatorArgs) -> DfResult<Box<dyn Accumulator>> {
        Ok(self.guarded(self.plain.accumulator(args)?))
    }

    fn create_sliding_accumulator(&self, args: AccumulatorArgs) -> DfResult<Box<dyn Accumulator>> {
        Ok(self.guarded(self.plain.create_sliding_accumulator(args)?))
    }

    fn default_value(&self, data_type: &DataType) -> DfResult<ScalarValue> {
        self.plain.default_value(data_type)
    }
}

#[derive(Debug)]
struct GuardedAccumulator {
    plain: Box<dyn Accumulator>,
    guard: Arc<Guard>,
    /// The rows since the last value, if each gets a copy of the next.
    rows: Option<usize>,
}

impl Accumulator for GuardedAccumulator {
    fn update_batch(&mut self, values: &[ArrayRef]) -> DfResult<()> {
        self.rows.iter_mut().zip(values).for_each(|(rows, values)| *rows += values.len());
        self.plain.update_batch(values)
    }

    fn retract_batch(&mut self, values: &[ArrayRef]) -> DfResult<()> {
        self.plain.retract_batch(values)
    }

    fn supports_retract_batch(&self) -> bool {
        self.plain.supports_retract_batch()
    }

    fn evaluate(&mut self) -> DfResult<ScalarValue> {
        let value = self.plain.evaluate()?;
        // The copies of a view share its bytes.
        let copies = self.rows.as_mut().map(std::mem::take).filter(|_| !matches!(value, ScalarValue::Utf8View(_)));
        self.guard.count(&value, copies.unwrap_or(1)).map(|()| value)
    }

    fn state(&mut self) -> DfResult<Vec<ScalarValue>> {
        self.plain.state()
    }

    fn merge_batch(&mut self, states: &[ArrayRef]) -> DfResult<()> {
        self.plain.merge_batch(states)
    }

    fn size(&self) -> usize {
        self.plain.size()
    }
}
