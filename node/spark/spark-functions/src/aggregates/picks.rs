//! Aggregates that pick the value of one row: `first`, `last`, `any_value`, `min_by` and `max_by`.

use arrow::array::{Array, ArrayRef};
use arrow::buffer::NullBuffer;
use datafusion::common::{Result, ScalarValue};
use datafusion::logical_expr::Expr;

use super::calls::{
    aggregate, constant_integer, expect_plain, orderable, out_of_range, refuse_within_group, take_flag,
};
use super::keyed::{self, FIRST_KEY, KeyedFormat, KeyedRows, OPTION};
use super::lists;
use super::method::{AggregateDefinition, AggregateMethod, AggregateSetup, FrameEnd};
use super::row_format::{pairs, put_pair};
use crate::FunctionCall;
use crate::function::FunctionFamily;

/// Spark's limit for the `k` of `max_by`.
const TOP_ROWS_MAX: i64 = 100_000;

pub(super) const FAMILY: FunctionFamily = FunctionFamily {
    functions: &[
        aggregate(&["first", "first_value", "any_value"], |call| at_end(call, FIRST)),
        aggregate(&["last", "last_value"], |call| at_end(call, LAST)),
        aggregate(&["min_by", "max_by"], by_key),
    ],
    kernels: &[],
};

pub(super) const DEFINITIONS: &[AggregateDefinition] = &[FIRST, LAST, LAST_BY];

/// Their option says whether NULLs are skipped.
pub(super) const FIRST: AggregateDefinition = AggregateDefinition::new::<Pick>("spark_first", |types| types[0].clone());
pub(super) const LAST: AggregateDefinition = AggregateDefinition::new::<Pick>("spark_last", |types| types[0].clone());

/// It skips the rows whose key is NULL.
const LAST_BY: AggregateDefinition = AggregateDefinition::new::<Pick>("spark_last_by", |types| types[0].clone());

fn at_end(call: &mut FunctionCall<'_>, end: AggregateDefinition) -> Result<Expr> {
    refuse_within_group(call)?;
    call.expect(1..=2)?;
    let ignores_nulls = take_flag(call, 1)? || call.modifiers.ignores_nulls;
    let arguments = keyed::arguments(call.arguments[0].expr.clone(), ignores_nulls.into(), &[]);
    // The first distinct value is the first value.
    Ok(end.function().call(arguments))
}

fn by_key(call: &mut FunctionCall<'_>) -> Result<Expr> {
    expect_plain(call, 2..=3)?;
    let (value, key, is_max) = (call.arguments[0].expr.clone(), orderable(call, 1)?, call.name == "max_by");
    if call.arguments.len() == 2 {
        return Ok(at_extreme(value, key, is_max, call));
    }
    let count = constant_integer(call, 2)?;
    if !(1..=TOP_ROWS_MAX).contains(&count) {
        return Err(out_of_range(call, &format!("k must be between 1 and {TOP_ROWS_MAX}")));
    }
    Ok(lists::TOP.call(keyed::arguments(value, ScalarValue::from(count), &[key.sort(!is_max, !is_max)]), call))
}

/// Returns the value at the greatest or the least key. A NULL inside a key is less than all values.
pub(super) fn at_extreme(value: Expr, key: Expr, is_max: bool, call: &FunctionCall<'_>) -> Expr {
    LAST_BY.call(keyed::arguments(value, false.into(), &[key.sort(is_max, is_max)]), call)
}

#[derive(Debug)]
struct Pick {
    format: KeyedFormat,
    end: FrameEnd,
    /// The column in which a row must have a value.
    required: Option<usize>,
}

impl Pick {
    fn offer(&self, picked: &mut Vec<u8>, (key, value): (&[u8], &[u8])) {
        let wins = |(known, _)| if self.end == FrameEnd::First { key < known } else { key >= known };
        if pairs(picked).next().is_none_or(wins) {
            picked.clear();
            put_pair(picked, key, value);
        }
    }
}

impl AggregateMethod for Pick {
    /// The key and the value, or nothing.
    type State = Vec<u8>;
    type Batch = KeyedRows;

    fn new(setup: &AggregateSetup) -> Result<Self> {
        let name = setup.definition.name;
        let end = if name == FIRST.name { FrameEnd::First } else { FrameEnd::Last };
        let required = if name == LAST_BY.name { Some(FIRST_KEY) } else { setup.flag(OPTION)?.then_some(0) };
        Ok(Self { format: KeyedFormat::new(setup)?, end, required })
    }

    fn counted(&self, columns: &[ArrayRef]) -> Option<NullBuffer> {
        columns[self.required?].logical_nulls()
    }

    fn read(&self, columns: &[ArrayRef]) -> Result<KeyedRows> {
        self.format.read(columns)
    }

    fn add(&self, state: &mut Vec<u8>, batch: &KeyedRows, row: usize) {
        self.offer(state, batch.get(row));
    }

    fn encode(&self, state: &mut Vec<u8>, out: &mut Vec<u8>) {
        out.extend_from_slice(state);
    }

    fn merge(&self, state: &mut Vec<u8>, encoded: &[u8]) {
        pairs(encoded).for_each(|pair| self.offer(state, pair));
    }

    fn finish(&self, states: &mut [Vec<u8>]) -> Result<ArrayRef> {
        let values: Vec<_> = states.iter().map(|state| pairs(state).next().map(|(_, value)| value)).collect();
        self.format.values.column(&values)
    }

    fn heap_bytes(state: &Vec<u8>) -> usize {
        state.capacity()
    }

    fn deciding_end(&self) -> Option<FrameEnd> {
        (self.required != Some(FIRST_KEY)).then_some(self.end)
    }
}
