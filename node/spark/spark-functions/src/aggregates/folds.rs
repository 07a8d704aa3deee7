//! Aggregates that combine their values by one operator: `product`, `bit_and`, `bit_or` and `bit_xor`.

use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, Float64Array, Int64Array};
use arrow::compute::cast;
use arrow::datatypes::{DataType, Float64Type, Int64Type};
use datafusion::common::Result;
use datafusion::logical_expr::Expr;
use shoal_spark_plan::SparkType;

use super::calls::{aggregate, expect_plain};
use super::method::{AggregateDefinition, AggregateMethod, AggregateSetup, float_word, put_words, words};
use crate::FunctionCall;
use crate::function::FunctionFamily;

pub(super) const FAMILY: FunctionFamily = FunctionFamily {
    functions: &[
        aggregate(&["product"], product),
        aggregate(&["bit_and"], |call| bitwise(call, AND)),
        aggregate(&["bit_or"], |call| bitwise(call, OR)),
        aggregate(&["bit_xor"], |call| bitwise(call, XOR)),
    ],
    kernels: &[],
};

pub(super) const DEFINITIONS: &[AggregateDefinition] = &[PRODUCT, WRAPPED_PRODUCT, AND, OR, XOR];

const PRODUCT: AggregateDefinition = AggregateDefinition::new::<Fold>("spark_product", |_| DataType::Float64);
pub(super) const WRAPPED_PRODUCT: AggregateDefinition =
    AggregateDefinition::new::<Fold>("spark_wrapped_product", |_| DataType::Int64);
const AND: AggregateDefinition = AggregateDefinition::new::<Fold>("spark_bit_and", |types| types[0].clone());
const OR: AggregateDefinition = AggregateDefinition::new::<Fold>("spark_bit_or", |types| types[0].clone());
const XOR: AggregateDefinition = AggregateDefinition::new::<Fold>("spark_bit_xor", |types| types[0].clone());

fn product(call: &mut FunctionCall<'_>) -> Result<Expr> {
    expect_plain(call, 1..=1)?;
    Ok(PRODUCT.call(vec![call.argument(0, &SparkType::Double)?], call))
}

fn bitwise(call: &FunctionCall<'_>, operator: AggregateDefinition) -> Result<Expr> {
    expect_plain(call, 1..=1)?;
    let value = match &call.arguments[0] {
        given if given.data_type.is_integral() => given.expr.clone(),
        given if given.data_type == SparkType::Null => call.argument(0, &SparkType::Integer)?,
        _ => return Err(call.mismatch(0, "\"INTEGRAL\"")),
    };
    Ok(operator.call(vec![value], call))
}

/// Works on the bits of integers or of doubles.
#[derive(Debug)]
struct Fold {
    operator: fn(u64, u64) -> u64,
    returns: DataType,
}

impl Fold {
    fn fold(&self, state: &mut Option<u64>, bits: u64) {
        *state = Some(state.map_or(bits, |known| (self.operator)(known, bits)));
    }
}

impl AggregateMethod for Fold {
    type State = Option<u64>;
    type Batch = Vec<u64>;

    fn new(setup: &AggregateSetup) -> Result<Self> {
        let operator: fn(u64, u64) -> u64 = match setup.definition.name {
            name if name == AND.name => |one, other| one & other,
            name if name == OR.name => |one, other| one | other,
            name if name == XOR.name => |one, other| one ^ other,
            name if name == WRAPPED_PRODUCT.name => u64::wrapping_mul,
            _ => |one, other| float_word(f64::from_bits(one) * f64::from_bits(other)),
        };
        Ok(Self { operator, returns: setup.returns.clone() })
    }

    fn read(&self, columns: &[ArrayRef]) -> Result<Vec<u64>> {
        if let Some(doubles) = columns[0].as_primitive_opt::<Float64Type>() {
            return Ok(doubles.values().iter().map(|double| double.to_bits()).collect());
        }
        let integers = cast(&columns[0], &DataType::Int64)?;
        Ok(integers.as_primitive::<Int64Type>().values().iter().map(|integer| *integer as u64).collect())
    }

    fn add(&self, state: &mut Option<u64>, batch: &Vec<u64>, row: usize) {
        self.fold(state, batch[row]);
    }

    fn encode(&self, state: &mut Option<u64>, out: &mut Vec<u8>) {
        put_words(out, *state);
    }

    fn merge(&self, state: &mut Option<u64>, encoded: &[u8]) {
        words(encoded).for_each(|bits| self.fold(state, bits));
    }

    fn finish(&self, states: &mut [Option<u64>]) -> Result<ArrayRef> {
        if self.returns == DataType::Float64 {
            return Ok(Arc::new(states.iter().map(|bits| bits.map(f64::from_bits)).collect::<Float64Array>()));
        }
        let integers: Int64Array = states.iter().map(|bits| bits.map(|bits| bits as i64)).collect();
        Ok(cast(&integers, &self.returns)?)
    }
}
