//! Percentiles: exact ones from all values of a group, and approximate ones from a summary.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, Float64Array, Int64Array, ListArray};
use arrow::buffer::{NullBuffer, OffsetBuffer};
use arrow::compute::{cast, filter, is_not_null};
use arrow::datatypes::{DataType, Float64Type, Int64Type};
use datafusion::common::{Result, ScalarValue};
use datafusion::logical_expr::{Expr, lit};
use shoal_functions::comparable_values;
use shoal_spark_plan::{Literal, SparkType};

use super::calls::{
    aggregate, constant, constant_integer, expect_plain, name_with_key, out_of_range, refuse_ignore_nulls,
};
use super::method::{AggregateDefinition, AggregateMethod, AggregateSetup, put_words, words};
use super::quantile_summary::QuantileSummary;
use super::totals::{integer_type, relabel};
use crate::function::FunctionFamily;
use crate::{FunctionCall, TypedExpr, error};

const DEFAULT_ACCURACY: i32 = 10_000;

pub(super) const FAMILY: FunctionFamily = FunctionFamily {
    functions: &[
        aggregate(&["median"], median),
        aggregate(&["percentile"], percentile),
        aggregate(&["percentile_cont"], |call| within_group(call, CONTINUOUS)),
        aggregate(&["percentile_disc"], |call| within_group(call, DISCRETE)),
        aggregate(&["percentile_approx", "approx_percentile"], approximate),
    ],
    kernels: &[],
};

pub(super) const DEFINITIONS: &[AggregateDefinition] = &[CONTINUOUS, DISCRETE, APPROXIMATE];

/// Their arguments are the value, the shares, the frequency, and whether the order is descending.
const CONTINUOUS: AggregateDefinition = AggregateDefinition::new::<ExactPercentile>("spark_percentile", returns);
const DISCRETE: AggregateDefinition = AggregateDefinition::new::<ExactPercentile>("spark_percentile_disc", returns);

/// Its arguments are the value, the shares and the relative error.
const APPROXIMATE: AggregateDefinition =
    AggregateDefinition::new::<ApproximatePercentile>("spark_percentile_approx", returns);

fn returns(types: &[DataType]) -> DataType {
    if types[1].is_nested() { DataType::new_list(types[0].clone(), false) } else { types[0].clone() }
}

fn median(call: &mut FunctionCall<'_>) -> Result<Expr> {
    expect_plain(call, 1..=1)?;
    Ok(CONTINUOUS.call(vec![measure(call, &call.arguments[0])?, lit(0.5), lit(1_i64), lit(false)], call))
}

fn percentile(call: &mut FunctionCall<'_>) -> Result<Expr> {
    expect_plain(call, 2..=3)?;
    call.default(2, Literal::Integer(1))?;
    if !call.arguments[2].data_type.is_integral() {
        return Err(call.mismatch(2, "\"INTEGRAL\""));
    }
    let (value, frequency) = (measure(call, &call.arguments[0])?, call.argument(2, &SparkType::Long)?);
    Ok(CONTINUOUS.call(vec![value, shares(call, 1)?, frequency, lit(false)], call))
}

fn within_group(call: &mut FunctionCall<'_>, definition: AggregateDefinition) -> Result<Expr> {
    refuse_ignore_nulls(call)?;
    call.expect(1..=1)?;
    let [key] = &call.modifiers.within_group[..] else {
        let class = if call.modifiers.within_group.is_empty() { "WITHIN_GROUP_MISSING" } else { "WRONG_NUM_ORDERINGS" };
        let what = format!("The function `{}` requires WITHIN GROUP with one ordering.", call.name);
        return Err(error(&format!("INVALID_WITHIN_GROUP_EXPRESSION.{class}"), what));
    };
    let value = measure(call, &call.context.value(key.expr.clone(), "")?)?;
    let is_descending = !key.asc;
    name_with_key(call, is_descending);
    Ok(definition.call(vec![value, shares(call, 0)?, lit(1_i64), lit(is_descending)], call))
}

fn approximate(call: &mut FunctionCall<'_>) -> Result<Expr> {
    expect_plain(call, 2..=3)?;
    call.default(2, Literal::Integer(DEFAULT_ACCURACY))?;
    let accuracy = constant_integer(call, 2)?;
    if !(1..=i32::MAX.into()).contains(&accuracy) {
        return Err(out_of_range(call, &format!("the accuracy must be between 1 and {}", i32::MAX)));
    }
    let value = match &call.arguments[0] {
        given if given.data_type.is_numeric() => given.expr.clone(),
        TypedExpr { data_type: SparkType::Date | SparkType::Timestamp | SparkType::TimestampNtz, expr, .. } => {
            expr.clone()
        }
        given => measure(call, given)?,
    };
    Ok(APPROXIMATE.call(vec![value, shares(call, 1)?, lit(1.0 / accuracy as f64)], call))
}

/// Returns a value as a double, unless it is an interval.
fn measure(call: &FunctionCall<'_>, value: &TypedExpr) -> Result<Expr> {
    match &value.data_type {
        SparkType::YearMonthInterval | SparkType::DayTimeInterval => Ok(value.expr.clone()),
        of if of.is_numeric() || matches!(of, SparkType::String | SparkType::Null) => {
            Ok(crate::cast(value.clone(), &SparkType::Double, call.context.cast_mode(), call.context)?.expr)
        }
        _ => Err(call.mismatch(0, "\"NUMERIC\" or \"ANSI INTERVAL\"")),
    }
}

/// Returns a constant share between 0 and 1, or an array of them.
fn shares(call: &FunctionCall<'_>, index: usize) -> Result<Expr> {
    let is_array = matches!(call.arguments[index].data_type, SparkType::Array { .. });
    let shares =
        constant(call, index, &if is_array { SparkType::array(SparkType::Double) } else { SparkType::Double })?;
    if !Shares::numbers(&shares)?.iter().all(|share| share.is_some_and(|share| (0.0..=1.0).contains(&share))) {
        return Err(out_of_range(call, "the percentage must be between 0.0 and 1.0"));
    }
    Ok(lit(shares))
}

/// The shares that a call asks for, and the type of its result.
#[derive(Debug)]
struct Shares {
    shares: Float64Array,
    value_type: DataType,
    returns: DataType,
}

impl Shares {
    fn new(setup: &AggregateSetup) -> Result<Self> {
        let shares = Self::numbers(setup.constant(1)?)?;
        Ok(Self { shares, value_type: setup.types[0].clone(), returns: setup.returns.clone() })
    }

    fn numbers(shares: &ScalarValue) -> Result<Float64Array> {
        let numbers = if let ScalarValue::List(list) = shares { list.value(0) } else { shares.to_array()? };
        Ok(numbers.as_primitive::<Float64Type>().clone())
    }

    fn doubles(values: &ArrayRef) -> Result<Float64Array> {
        let numbers = match integer_type(values.data_type()) {
            Some(integers) => relabel(values, &integers)?,
            None => Arc::clone(values),
        };
        Ok(comparable_values(&cast(&numbers, &DataType::Float64)?)?.as_primitive::<Float64Type>().clone())
    }

    /// Computes each share of each state. A state has values for all shares or for none.
    fn finish<S>(&self, states: &mut [S], at: impl Fn(&mut S, f64) -> Option<f64>) -> Result<ArrayRef> {
        let (mut doubles, mut lengths) = (Vec::new(), Vec::with_capacity(states.len()));
        for state in states {
            let start = doubles.len();
            doubles.extend(self.shares.values().iter().map(|share| at(state, *share)));
            lengths.push(doubles[start..].iter().flatten().count());
        }
        let values = match integer_type(&self.value_type) {
            Some(integers) => relabel(&cast(&Float64Array::from(doubles), &integers)?, &self.value_type)?,
            None => from_doubles(&Float64Array::from(doubles), &self.value_type)?,
        };
        let DataType::List(item) = &self.returns else { return Ok(values) };
        let nulls: NullBuffer = lengths.iter().map(|length| *length > 0).collect();
        let values = filter(&values, &is_not_null(&values)?)?;
        Ok(Arc::new(ListArray::try_new(Arc::clone(item), OffsetBuffer::from_lengths(lengths), values, Some(nulls))?))
    }
}

fn from_doubles(doubles: &Float64Array, to: &DataType) -> Result<ArrayRef> {
    match to {
        // The greatest longs round to 2⁶³, which a checked cast refuses.
        DataType::Int64 => Ok(Arc::new(doubles.unary::<_, Int64Type>(|double| double as i64))),
        _ => Ok(cast(doubles, to)?),
    }
}

#[derive(Debug)]
struct ExactPercentile {
    shares: Shares,
    is_discrete: bool,
    is_descending: bool,
}

impl ExactPercentile {
    fn at(&self, sorted: &[(f64, u64)], share: f64) -> Option<f64> {
        let count = sorted.iter().fold(0_u64, |count, (_, frequency)| count.saturating_add(*frequency));
        let nth = |position: f64| {
            let mut seen = 0_u64;
            let found = sorted.iter().find(|(_, frequency)| {
                seen = seen.saturating_add(*frequency);
                seen > position as u64
            });
            found.or(sorted.last()).map(|(value, _)| *value)
        };
        if self.is_discrete {
            return nth((count as f64 * share).ceil() - 1.0);
        }
        let position = count.checked_sub(1)? as f64 * share;
        let (below, above) = (position.floor(), position.ceil());
        let (low, high) = (nth(below)?, nth(above)?);
        Some(if below == above || low == high { low } else { (above - position) * low + (position - below) * high })
    }
}

impl AggregateMethod for ExactPercentile {
    /// Values with their frequencies.
    type State = Vec<(f64, u64)>;
    type Batch = (Float64Array, Int64Array);

    fn new(setup: &AggregateSetup) -> Result<Self> {
        let is_discrete = setup.definition.name == DISCRETE.name;
        Ok(Self { shares: Shares::new(setup)?, is_discrete, is_descending: setup.flag(3)? })
    }

    fn counted(&self, columns: &[ArrayRef]) -> Option<NullBuffer> {
        NullBuffer::union(columns[0].nulls(), columns[2].nulls())
    }

    fn read(&self, columns: &[ArrayRef]) -> Result<Self::Batch> {
        let frequencies = columns[2].as_primitive::<Int64Type>().clone();
        if let Some(negative) = frequencies.iter().flatten().find(|frequency| *frequency < 0) {
            let what = format!("Found the frequency {negative}, but expected a positive integral value.");
            return Err(error("NEGATIVE_VALUES_IN_FREQUENCY_EXPRESSION", what));
        }
        Ok((Shares::doubles(&columns[0])?, frequencies))
    }

    fn add(&self, state: &mut Self::State, (values, frequencies): &Self::Batch, row: usize) {
        if frequencies.value(row) > 0 {
            state.push((values.value(row), frequencies.value(row) as u64));
        }
    }

    fn encode(&self, state: &mut Self::State, out: &mut Vec<u8>) {
        sort_and_count(state, self.is_descending);
        put_words(out, state.iter().flat_map(|(value, frequency)| [value.to_bits(), *frequency]));
    }

    fn merge(&self, state: &mut Self::State, encoded: &[u8]) {
        let mut words = words(encoded);
        state.extend(std::iter::from_fn(|| Some((f64::from_bits(words.next()?), words.next()?))));
    }

    fn finish(&self, states: &mut [Self::State]) -> Result<ArrayRef> {
        states.iter_mut().for_each(|state| sort_and_count(state, self.is_descending));
        self.shares.finish(states, |sorted, share| self.at(sorted, share))
    }

    fn heap_bytes(state: &Self::State) -> usize {
        state.capacity() * size_of::<(f64, u64)>()
    }
}

/// Sorts values and adds up the frequencies of equal ones. The stable sort is quick on sorted runs.
fn sort_and_count(values: &mut Vec<(f64, u64)>, is_descending: bool) {
    values.sort_by(|(one, _), (other, _)| if is_descending { other.total_cmp(one) } else { one.total_cmp(other) });
    values.dedup_by(|(value, frequency), (kept, total)| {
        let is_same = value.total_cmp(kept).is_eq();
        *total = total.saturating_add(if is_same { *frequency } else { 0 });
        is_same
    });
}

#[derive(Debug)]
struct ApproximatePercentile {
    shares: Shares,
    error: f64,
}

impl AggregateMethod for ApproximatePercentile {
    type State = QuantileSummary;
    type Batch = Float64Array;

    fn new(setup: &AggregateSetup) -> Result<Self> {
        Ok(Self { shares: Shares::new(setup)?, error: setup.constant(2)?.clone().try_into()? })
    }

    fn read(&self, columns: &[ArrayRef]) -> Result<Float64Array> {
        Shares::doubles(&columns[0])
    }

    fn add(&self, summary: &mut QuantileSummary, values: &Float64Array, row: usize) {
        summary.add(values.value(row), self.error);
    }

    fn encode(&self, summary: &mut QuantileSummary, out: &mut Vec<u8>) {
        summary.encode(self.error, out);
    }

    fn merge(&self, summary: &mut QuantileSummary, encoded: &[u8]) {
        summary.merge(encoded, self.error);
    }

    fn finish(&self, summaries: &mut [QuantileSummary]) -> Result<ArrayRef> {
        self.shares.finish(summaries, |summary, share| summary.quantile(share, self.error))
    }

    fn heap_bytes(summary: &QuantileSummary) -> usize {
        summary.heap_bytes()
    }
}
