//! How an aggregate is computed, and the function of DataFusion that stands for it in a plan.

use std::fmt::Debug;
use std::hash::{Hash, Hasher};
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, ListArray, new_empty_array};
use arrow::buffer::{NullBuffer, OffsetBuffer};
use arrow::datatypes::{DataType, Field, FieldRef};
use arrow::row::SortField;
use datafusion::common::{Result, ScalarValue, internal_datafusion_err};
use datafusion::logical_expr::function::{AccumulatorArgs, StateFieldsArgs};
use datafusion::logical_expr::utils::{AggregateOrderSensitivity, format_state_name};
use datafusion::logical_expr::{
    Accumulator, AggregateUDF, AggregateUDFImpl, Expr, GroupsAccumulator, Signature, Volatility,
};
use datafusion::physical_expr::expressions::Literal;

use super::accumulators::{ManyGroups, OneGroup, SlidingFrame};
use super::distinct::DistinctMethod;
use crate::FunctionCall;

/// Computes an aggregate from the states of its groups.
///
/// `columns` are the arguments of the call, and then the keys of its `order_by`.
pub(super) trait AggregateMethod: Debug + Send + Sync + Sized + 'static {
    /// What a group keeps of its rows. The default is that of no rows.
    type State: Debug + Default + Clone + Send + Sync;
    /// The columns of a batch, in the form from which rows are added.
    type Batch: Debug + Send + Sync;

    fn new(setup: &AggregateSetup) -> Result<Self>;

    /// Marks the rows that count. `None` stands for all.
    fn counted(&self, columns: &[ArrayRef]) -> Option<NullBuffer> {
        columns[0].logical_nulls()
    }

    fn read(&self, columns: &[ArrayRef]) -> Result<Self::Batch>;

    fn add(&self, state: &mut Self::State, batch: &Self::Batch, row: usize);

    fn encode(&self, state: &mut Self::State, out: &mut Vec<u8>);

    /// Adds the encoded state of later rows.
    fn merge(&self, state: &mut Self::State, encoded: &[u8]);

    /// Returns one value for each state. A window adds more rows afterwards.
    fn finish(&self, states: &mut [Self::State]) -> Result<ArrayRef>;

    /// It is called for each row, so it must take constant time.
    fn heap_bytes(_: &Self::State) -> usize {
        0
    }

    /// The end of a sliding frame, if its row alone decides the value.
    fn deciding_end(&self) -> Option<FrameEnd> {
        None
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum FrameEnd {
    First,
    Last,
}

/// What a method knows of its call.
#[derive(Debug, Clone)]
pub(super) struct AggregateSetup {
    pub definition: AggregateDefinition,
    pub types: Vec<DataType>,
    /// The value of each argument that is a literal.
    constants: Vec<Option<ScalarValue>>,
    pub order: Vec<SortField>,
    pub returns: DataType,
}

/// An aggregate that tasks find by name.
#[derive(Debug, Clone, Copy)]
pub(super) struct AggregateDefinition {
    /// Begins with `spark_`.
    pub name: &'static str,
    returns: fn(&[DataType]) -> DataType,
    /// If not, no rows give zero or an empty array.
    is_nullable: bool,
    is_distinct: bool,
    pub accumulators: AccumulatorFactories,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct AccumulatorFactories {
    pub groups: fn(&AggregateSetup) -> Result<Box<dyn GroupsAccumulator>>,
    one_group: fn(&AggregateSetup) -> Result<Box<dyn Accumulator>>,
    sliding: fn(&AggregateSetup) -> Result<Box<dyn Accumulator>>,
}

impl AggregateSetup {
    /// Returns an argument that the caller has given as a literal.
    pub(super) fn constant(&self, index: usize) -> Result<&ScalarValue> {
        let value = self.constants.get(index).and_then(Option::as_ref);
        value.ok_or_else(|| internal_datafusion_err!("argument {index} of {} is no literal", self.definition.name))
    }

    pub(super) fn flag(&self, index: usize) -> Result<bool> {
        Ok(*self.constant(index)? == ScalarValue::from(true))
    }
}

impl AccumulatorFactories {
    const fn of<M: AggregateMethod>() -> Self {
        Self {
            groups: |setup| Ok(Box::new(ManyGroups::new(M::new(setup)?))),
            one_group: |setup| Ok(Box::new(OneGroup::new(M::new(setup)?))),
            sliding: |setup| Ok(Box::new(SlidingFrame::new(M::new(setup)?))),
        }
    }
}

impl AggregateDefinition {
    pub(super) const fn new<M: AggregateMethod>(name: &'static str, returns: fn(&[DataType]) -> DataType) -> Self {
        Self { name, returns, is_nullable: true, is_distinct: false, accumulators: AccumulatorFactories::of::<M>() }
    }

    pub(super) const fn never_null(self) -> Self {
        Self { is_nullable: false, ..self }
    }

    pub(super) const fn always_distinct(self) -> Self {
        Self { is_distinct: true, ..self }
    }

    pub(super) fn call(&self, arguments: Vec<Expr>, call: &FunctionCall<'_>) -> Expr {
        super::calls::call_of(self.function(), arguments, call)
    }

    pub(super) fn function(&self) -> Arc<AggregateUDF> {
        let signature = Signature::variadic_any(Volatility::Immutable);
        Arc::new(AggregateUDF::new_from_impl(Aggregate { definition: *self, signature }))
    }
}

#[derive(Debug)]
struct Aggregate {
    definition: AggregateDefinition,
    signature: Signature,
}

impl Aggregate {
    fn setup(&self, call: &AccumulatorArgs<'_>) -> Result<(AccumulatorFactories, AggregateSetup)> {
        let definition = self.definition;
        let types = call.expr_fields.iter().map(|field| field.data_type().clone()).collect();
        let constants = call.exprs.iter().map(|expr| Some(expr.downcast_ref::<Literal>()?.value().clone())).collect();
        let mut order = Vec::new();
        for key in call.order_bys {
            order.push(SortField::new_with_options(key.expr.data_type(call.schema)?, key.options));
        }
        let is_distinct = call.is_distinct || definition.is_distinct;
        let accumulators =
            if is_distinct { AccumulatorFactories::of::<DistinctMethod>() } else { definition.accumulators };
        Ok((accumulators, AggregateSetup { definition, types, constants, order, returns: call.return_type().clone() }))
    }
}

impl PartialEq for Aggregate {
    fn eq(&self, other: &Self) -> bool {
        self.name() == other.name()
    }
}

impl Eq for Aggregate {}

impl Hash for Aggregate {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.name().hash(state);
    }
}

impl AggregateUDFImpl for Aggregate {
    fn name(&self) -> &str {
        self.definition.name
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        Ok((self.definition.returns)(types))
    }

    fn return_field(&self, arguments: &[FieldRef]) -> Result<FieldRef> {
        let types: Vec<_> = arguments.iter().map(|field| field.data_type().clone()).collect();
        Ok(Arc::new(Field::new(self.name(), self.return_type(&types)?, self.definition.is_nullable)))
    }

    fn state_fields(&self, call: StateFieldsArgs<'_>) -> Result<Vec<FieldRef>> {
        Ok(vec![Arc::new(Field::new(format_state_name(call.name, "state"), DataType::LargeBinary, true))])
    }

    fn accumulator(&self, call: AccumulatorArgs<'_>) -> Result<Box<dyn Accumulator>> {
        self.setup(&call).and_then(|(accumulators, setup)| (accumulators.one_group)(&setup))
    }

    fn groups_accumulator_supported(&self, _: AccumulatorArgs<'_>) -> bool {
        true
    }

    fn create_groups_accumulator(&self, call: AccumulatorArgs<'_>) -> Result<Box<dyn GroupsAccumulator>> {
        self.setup(&call).and_then(|(accumulators, setup)| (accumulators.groups)(&setup))
    }

    fn create_sliding_accumulator(&self, call: AccumulatorArgs<'_>) -> Result<Box<dyn Accumulator>> {
        self.setup(&call).and_then(|(accumulators, setup)| (accumulators.sliding)(&setup))
    }

    /// A state keeps the keys of its rows, so the input need not be sorted.
    fn order_sensitivity(&self) -> AggregateOrderSensitivity {
        AggregateOrderSensitivity::Beneficial
    }

    fn with_beneficial_ordering(self: Arc<Self>, _: bool) -> Result<Option<Arc<dyn AggregateUDFImpl>>> {
        Ok(Some(self))
    }

    fn default_value(&self, data_type: &DataType) -> Result<ScalarValue> {
        match data_type {
            _ if self.definition.is_nullable => ScalarValue::try_from(data_type),
            DataType::List(item) => {
                let (offsets, values) = (OffsetBuffer::new_zeroed(1), new_empty_array(item.data_type()));
                Ok(ScalarValue::List(Arc::new(ListArray::try_new(Arc::clone(item), offsets, values, None)?)))
            }
            _ => ScalarValue::new_zero(data_type),
        }
    }
}

/// Reads the eight-byte words of an encoded state.
pub(super) fn words(encoded: &[u8]) -> impl Iterator<Item = u64> {
    encoded.as_chunks().0.iter().map(|word| u64::from_le_bytes(*word))
}

pub(super) fn put_words(out: &mut Vec<u8>, words: impl IntoIterator<Item = u64>) {
    for word in words {
        out.extend(word.to_le_bytes());
    }
}

/// Encodes a computed float of a state. Verification compares states as bytes, so every NaN has the same word.
pub(super) fn float_word(value: f64) -> u64 {
    if value.is_nan() { f64::NAN } else { value }.to_bits()
}
