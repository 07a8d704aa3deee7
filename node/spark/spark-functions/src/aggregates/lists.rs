//! Aggregates that list their values: `collect_list`, `collect_set` and `listagg`.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, LargeBinaryBuilder, ListArray};
use arrow::buffer::{NullBuffer, OffsetBuffer};
use arrow::compute::cast;
use arrow::datatypes::{DataType, Field};
use datafusion::common::{Result, ScalarValue};
use datafusion::logical_expr::Expr;
use shoal_spark_plan::{Literal, SparkType};

use super::calls::{aggregate, evaluate, refuse_ignore_nulls, refuse_within_group};
use super::keyed::{self, FIRST_KEY, KeyedFormat, KeyedRows, OPTION};
use super::method::{AggregateDefinition, AggregateMethod, AggregateSetup};
use super::row_format::{pairs, put_pair};
use crate::function::FunctionFamily;
use crate::{FunctionCall, error};

pub(super) const FAMILY: FunctionFamily = FunctionFamily {
    functions: &[
        aggregate(&["collect_list", "array_agg"], collect_list),
        aggregate(&["collect_set"], collect_set),
        aggregate(&["listagg", "string_agg"], listagg),
    ],
    kernels: &[],
};

pub(super) const DEFINITIONS: &[AggregateDefinition] = &[LIST, SET, LIST_WITH_NULLS, SET_WITH_NULLS, JOINED, TOP];

pub(super) const LIST: AggregateDefinition =
    AggregateDefinition::new::<List>("spark_collect_list", without_nulls).never_null();
const SET: AggregateDefinition =
    AggregateDefinition::new::<List>("spark_collect_set", without_nulls).never_null().always_distinct();

/// For `RESPECT NULLS`. Their option is true.
pub(super) const LIST_WITH_NULLS: AggregateDefinition =
    AggregateDefinition::new::<List>("spark_list_with_nulls", with_nulls).never_null();
const SET_WITH_NULLS: AggregateDefinition =
    AggregateDefinition::new::<List>("spark_set_with_nulls", with_nulls).never_null().always_distinct();

/// Its option is the delimiter.
pub(super) const JOINED: AggregateDefinition =
    AggregateDefinition::new::<List>("spark_listagg", |types| types[0].clone());

/// Its option is the number of values. It skips the rows whose key is NULL.
pub(super) const TOP: AggregateDefinition = AggregateDefinition::new::<List>("spark_top_by", with_nulls);

fn with_nulls(types: &[DataType]) -> DataType {
    DataType::new_list(types[0].clone(), true)
}

fn without_nulls(types: &[DataType]) -> DataType {
    DataType::new_list(types[0].clone(), types[0].is_null())
}

fn collect_list(call: &mut FunctionCall<'_>) -> Result<Expr> {
    call.name = "collect_list";
    collect(call, LIST, LIST_WITH_NULLS)
}

fn collect_set(call: &mut FunctionCall<'_>) -> Result<Expr> {
    if call.arguments.iter().any(|given| given.data_type.has_map()) {
        let what = format!("Cannot resolve \"{}\": the input cannot have the type \"MAP\".", call.column_name());
        return Err(error("DATATYPE_MISMATCH.UNSUPPORTED_INPUT_TYPE", what));
    }
    collect(call, SET, SET_WITH_NULLS)
}

fn collect(call: &mut FunctionCall<'_>, plain: AggregateDefinition, with_nulls: AggregateDefinition) -> Result<Expr> {
    refuse_within_group(call)?;
    call.expect(1..=1)?;
    let keeps_nulls = call.modifiers.respects_nulls;
    if keeps_nulls {
        call.shown = Some(format!("{} RESPECT NULLS", call.column_name()));
    }
    let arguments = keyed::arguments(call.arguments[0].expr.clone(), keeps_nulls.into(), &[]);
    Ok(if keeps_nulls { with_nulls } else { plain }.call(arguments, call))
}

fn listagg(call: &mut FunctionCall<'_>) -> Result<Expr> {
    refuse_ignore_nulls(call)?;
    call.expect(1..=2)?;
    call.default(1, Literal::Null(SparkType::Null))?;
    let (given, order) = (&call.arguments[0], &call.modifiers.within_group);
    if call.modifiers.is_distinct && order.iter().any(|key| key.expr != given.expr) {
        let what = format!("With DISTINCT, `{}` can be ordered only by its input.", call.name);
        return Err(error("INVALID_WITHIN_GROUP_EXPRESSION.MISMATCH_WITH_DISTINCT_INPUT", what));
    }
    let of = if given.data_type == SparkType::Binary { SparkType::Binary } else { SparkType::String };
    let delimiter = evaluate(call, 1, &of)?.ok_or_else(|| call.not_constant(1))?;
    let arguments = keyed::arguments(call.argument(0, &of)?, delimiter.cast_to(&DataType::Binary)?, order);
    if !order.is_empty() {
        call.name = "listagg";
        let keys = call.modifiers.key_names.join(", ");
        call.shown = Some(format!("{} WITHIN GROUP (ORDER BY {keys})", call.column_name()));
    }
    Ok(JOINED.call(arguments, call))
}

#[derive(Debug)]
struct List {
    format: KeyedFormat,
    shape: Shape,
    returns: DataType,
}

#[derive(Debug)]
enum Shape {
    All,
    AllWithNulls,
    Top(usize),
    Joined(Vec<u8>),
}

impl AggregateMethod for List {
    /// Pairs of a key and a value.
    type State = Vec<u8>;
    type Batch = KeyedRows;

    fn new(setup: &AggregateSetup) -> Result<Self> {
        let shape = match setup.constant(OPTION)? {
            ScalarValue::Binary(delimiter) => Shape::Joined(delimiter.clone().unwrap_or_default()),
            ScalarValue::Int64(Some(count)) => Shape::Top(*count as usize),
            ScalarValue::Boolean(Some(true)) => Shape::AllWithNulls,
            _ => Shape::All,
        };
        Ok(Self { format: KeyedFormat::new(setup)?, shape, returns: setup.returns.clone() })
    }

    fn counted(&self, columns: &[ArrayRef]) -> Option<NullBuffer> {
        match self.shape {
            Shape::All | Shape::Joined(_) => columns[0].logical_nulls(),
            Shape::Top(_) => columns[FIRST_KEY].logical_nulls(),
            Shape::AllWithNulls => None,
        }
    }

    fn read(&self, columns: &[ArrayRef]) -> Result<KeyedRows> {
        self.format.read(columns)
    }

    fn add(&self, state: &mut Vec<u8>, batch: &KeyedRows, row: usize) {
        let (key, value) = batch.get(row);
        put_pair(state, key, value);
    }

    fn encode(&self, state: &mut Vec<u8>, out: &mut Vec<u8>) {
        match self.shape {
            Shape::Top(_) => self.in_order(state).into_iter().for_each(|(key, value)| put_pair(out, key, value)),
            Shape::All | Shape::AllWithNulls | Shape::Joined(_) => out.extend_from_slice(state),
        }
    }

    fn merge(&self, state: &mut Vec<u8>, encoded: &[u8]) {
        state.extend_from_slice(encoded);
    }

    fn finish(&self, states: &mut [Vec<u8>]) -> Result<ArrayRef> {
        let (mut values, mut lengths) = (Vec::new(), Vec::with_capacity(states.len()));
        for state in states.iter() {
            let pairs = self.in_order(state);
            lengths.push(pairs.len());
            values.extend(pairs.into_iter().map(|(_, value)| value));
        }
        if i32::try_from(values.len()).is_err() {
            return Err(error("COLLECTION_SIZE_LIMIT_EXCEEDED.FUNCTION", "The lists have too many elements."));
        }
        let values = self.format.values.columns(values.into_iter())?.swap_remove(0);
        let is_top = matches!(self.shape, Shape::Top(_));
        if let Shape::Joined(delimiter) = &self.shape {
            return Ok(cast(&join(&values, &lengths, delimiter)?, &self.returns)?);
        }
        let nulls = is_top.then(|| lengths.iter().map(|length| *length > 0).collect());
        let has_nulls = !matches!(self.shape, Shape::All) || values.data_type().is_null();
        let item = Field::new_list_field(values.data_type().clone(), has_nulls);
        Ok(Arc::new(ListArray::try_new(Arc::new(item), OffsetBuffer::from_lengths(lengths), values, nulls)?))
    }

    fn heap_bytes(state: &Vec<u8>) -> usize {
        state.capacity()
    }
}

impl List {
    fn in_order<'a>(&self, state: &'a [u8]) -> Vec<(&'a [u8], &'a [u8])> {
        let mut pairs: Vec<_> = pairs(state).collect();
        pairs.sort_by_key(|(key, _)| *key);
        if let Shape::Top(count) = self.shape {
            pairs.truncate(count);
        }
        pairs
    }
}

/// Joins runs of values. An empty run gives NULL.
fn join(values: &ArrayRef, lengths: &[usize], delimiter: &[u8]) -> Result<ArrayRef> {
    let values = cast(values, &DataType::BinaryView)?;
    let (mut values, mut joined) = (values.as_binary_view().iter().flatten(), LargeBinaryBuilder::new());
    for length in lengths {
        let run: Vec<&[u8]> = values.by_ref().take(*length).collect();
        joined.append_option((!run.is_empty()).then(|| run.join(delimiter)));
    }
    Ok(cast(&joined.finish(), &DataType::Binary)?)
}
