//! An aggregate over a window that takes its filter as a last argument.

use std::sync::Arc;

use arrow::array::ArrayRef;
use arrow::compute::filter;
use arrow::datatypes::{DataType, FieldRef};
use datafusion::common::cast::as_boolean_array;
use datafusion::common::{Result as DfResult, ScalarValue, internal_err};
use datafusion::logical_expr::function::AccumulatorArgs;
use datafusion::logical_expr::{Accumulator, AggregateUDF, AggregateUDFImpl, ReversedUDAF, Signature};

/// Wraps an aggregate, and keeps its name.
#[derive(Debug, PartialEq, Eq, Hash)]
pub struct FilteredAggregate {
    pub plain: Arc<AggregateUDF>,
    signature: Signature,
    is_reversible: bool,
}

impl FilteredAggregate {
    pub fn over(plain: Arc<AggregateUDF>) -> Arc<AggregateUDF> {
        Self::wrap(plain, false)
    }

    /// If `is_reversible`, the planner may reverse the window to save a sort.
    pub(super) fn wrap(plain: Arc<AggregateUDF>, is_reversible: bool) -> Arc<AggregateUDF> {
        let signature = Signature::variadic_any(plain.signature().volatility);
        Arc::new(AggregateUDF::from(Self { plain, signature, is_reversible }))
    }

    pub fn of(function: &AggregateUDF) -> Option<&Self> {
        function.inner().downcast_ref()
    }
}

impl AggregateUDFImpl for FilteredAggregate {
    fn name(&self) -> &str {
        self.plain.name()
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, types: &[DataType]) -> DfResult<DataType> {
        self.plain.return_type(without_last(types))
    }

    fn return_field(&self, fields: &[FieldRef]) -> DfResult<FieldRef> {
        self.plain.return_field(without_last(fields))
    }

    fn accumulator(&self, args: AccumulatorArgs) -> DfResult<Box<dyn Accumulator>> {
        Ok(Box::new(FilteredAccumulator(self.plain.accumulator(without_filter(args))?)))
    }

    fn create_sliding_accumulator(&self, args: AccumulatorArgs) -> DfResult<Box<dyn Accumulator>> {
        Ok(Box::new(FilteredAccumulator(self.plain.create_sliding_accumulator(without_filter(args))?)))
    }

    fn reverse_expr(&self) -> ReversedUDAF {
        if self.is_reversible { ReversedUDAF::Identical } else { ReversedUDAF::NotSupported }
    }

    fn default_value(&self, data_type: &DataType) -> DfResult<ScalarValue> {
        self.plain.default_value(data_type)
    }
}

fn without_filter(args: AccumulatorArgs<'_>) -> AccumulatorArgs<'_> {
    AccumulatorArgs { exprs: without_last(args.exprs), expr_fields: without_last(args.expr_fields), ..args }
}

fn without_last<T>(all: &[T]) -> &[T] {
    &all[..all.len().saturating_sub(1)]
}

#[derive(Debug)]
struct FilteredAccumulator(Box<dyn Accumulator>);

impl Accumulator for FilteredAccumulator {
    fn update_batch(&mut self, values: &[ArrayRef]) -> DfResult<()> {
        self.0.update_batch(&passing(values)?)
    }

    fn retract_batch(&mut self, values: &[ArrayRef]) -> DfResult<()> {
        self.0.retract_batch(&passing(values)?)
    }

    fn supports_retract_batch(&self) -> bool {
        self.0.supports_retract_batch()
    }

    fn evaluate(&mut self) -> DfResult<ScalarValue> {
        self.0.evaluate()
    }

    fn state(&mut self) -> DfResult<Vec<ScalarValue>> {
        self.0.state()
    }

    fn merge_batch(&mut self, states: &[ArrayRef]) -> DfResult<()> {
        self.0.merge_batch(states)
    }

    fn size(&self) -> usize {
        self.0.size()
    }
}

/// Filters the arguments by the last one.
fn passing(values: &[ArrayRef]) -> DfResult<Vec<ArrayRef>> {
    let Some((passes, arguments)) = values.split_last() else { return internal_err!("an aggregate has no filter") };
    let passes = as_boolean_array(passes)?;
    arguments.iter().map(|argument| Ok(filter(argument, passes)?)).collect()
}
