//! Operators and functions on the bits of integers.

use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, Int8Array, Int32Array, Int64Array};
use arrow::compute::{binary, cast};
use arrow::datatypes::{DataType, Int32Type, Int64Type};
use datafusion::common::Result;
use datafusion::logical_expr::{Expr, Operator, binary_expr, lit};
use shoal_spark_plan::SparkType;

use super::operands::{different_operands, name_infix, wrong_operands};
use crate::function::{FunctionFamily, SparkFunction};
use crate::{FunctionCall, Kernel, KernelArguments, common_type, error};

pub(super) const FAMILY: FunctionFamily = FunctionFamily {
    functions: &[
        SparkFunction::scalar(&["&"], |call| combine(call, Operator::BitwiseAnd)),
        SparkFunction::scalar(&["|"], |call| combine(call, Operator::BitwiseOr)),
        SparkFunction::scalar(&["^"], |call| combine(call, Operator::BitwiseXor)),
        SparkFunction::scalar(&["~"], invert),
        SparkFunction::scalar(&["shiftleft", "<<"], |call| shift(call, "<<")),
        SparkFunction::scalar(&["shiftright", ">>"], |call| shift(call, ">>")),
        SparkFunction::scalar(&["shiftrightunsigned", ">>>"], |call| shift(call, ">>>")),
        SparkFunction::scalar(&["bit_count"], count_bits),
        SparkFunction::scalar(&["bit_get", "getbit"], get_bit),
    ],
    kernels: &[INVERT, SHIFT, COUNT_BITS, GET_BIT],
};

const INVERT: Kernel = Kernel {
    name: "spark_invert_bits",
    run: |arguments| Ok(Arc::new(longs(arguments)?.0.unary::<_, Int64Type>(|value| !value))),
};
const COUNT_BITS: Kernel = Kernel {
    name: "spark_count_bits",
    run: |arguments| Ok(Arc::new(longs(arguments)?.0.unary::<_, Int32Type>(|value| value.count_ones() as i32))),
};
const SHIFT: Kernel = Kernel { name: "spark_shift_bits", run: run_shift };
const GET_BIT: Kernel = Kernel { name: "spark_get_bit", run: run_get_bit };

fn combine(call: &mut FunctionCall<'_>, operator: Operator) -> Result<Expr> {
    name_infix(call, call.name)?;
    let common = match common_type(&call.arguments[0].data_type, &call.arguments[1].data_type, call.context) {
        Some(SparkType::Null) => SparkType::Integer,
        Some(common) if common.is_integral() => common,
        Some(other) => return Err(wrong_operands(call, "INTEGRAL", &other)),
        None => return Err(different_operands(call)),
    };
    let [left, right] = call.arguments_as([common.clone(), common])?;
    Ok(binary_expr(left, operator, right))
}

fn invert(call: &mut FunctionCall<'_>) -> Result<Expr> {
    call.expect(1..=1)?;
    call.shown = Some(format!("~{}", call.arguments[0].name));
    let of = integral_type(call)?;
    Ok(INVERT.call_strict(vec![call.argument(0, &of)?], &of))
}

fn shift(call: &mut FunctionCall<'_>, symbol: &str) -> Result<Expr> {
    call.expect(2..=2)?;
    if call.name == symbol {
        name_infix(call, symbol)?;
    }
    let of = if call.arguments[0].data_type == SparkType::Long { SparkType::Long } else { SparkType::Integer };
    let [value, count] = call.arguments_as([of.clone(), SparkType::Integer])?;
    Ok(SHIFT.call_strict(vec![value, count, lit(symbol)], &of))
}

fn count_bits(call: &mut FunctionCall<'_>) -> Result<Expr> {
    call.expect(1..=1)?;
    let of = if call.arguments[0].data_type == SparkType::Boolean { SparkType::Boolean } else { integral_type(call)? };
    Ok(COUNT_BITS.call_strict(vec![call.argument(0, &of)?], &SparkType::Integer))
}

fn get_bit(call: &mut FunctionCall<'_>) -> Result<Expr> {
    call.expect(2..=2)?;
    Ok(GET_BIT.call_strict(call.arguments_as([integral_type(call)?, SparkType::Integer])?.into(), &SparkType::Byte))
}

fn integral_type(call: &FunctionCall<'_>) -> Result<SparkType> {
    match &call.arguments[0].data_type {
        SparkType::Null => Ok(SparkType::Integer),
        of if of.is_integral() => Ok(of.clone()),
        _ => Err(call.mismatch(0, "\"INTEGRAL\"")),
    }
}

/// Returns the first argument as longs, and the number of bits that it had.
fn longs(arguments: &KernelArguments<'_>) -> Result<(Int64Array, i32)> {
    let values = arguments.array(0)?;
    let bits = values.data_type().primitive_width().unwrap_or(1) as i32 * 8;
    Ok((cast(&values, &DataType::Int64)?.as_primitive().clone(), bits))
}

/// As in Java, a count is taken modulo the number of bits.
fn run_shift(arguments: &KernelArguments<'_>) -> Result<ArrayRef> {
    let ((values, bits), counts) = (longs(arguments)?, arguments.primitive::<Int32Type>(1)?);
    let symbol = arguments.constant_text(2)?;
    // An int is shifted in the upper half of a long, where it overflows alike.
    let spare = 64 - bits;
    let shift = |value: i64, count: i32| match (value << spare, count & (bits - 1)) {
        (value, count) if symbol == "<<" => value << count >> spare,
        (value, count) if symbol == ">>" => value >> count >> spare,
        (value, count) => (value as u64 >> count) as i64 >> spare,
    };
    Ok(Arc::new(binary::<_, _, _, Int64Type>(&values, &counts, shift)?))
}

fn run_get_bit(arguments: &KernelArguments<'_>) -> Result<ArrayRef> {
    let ((values, bits), positions): (_, Int32Array) = (longs(arguments)?, arguments.primitive(1)?);
    let bit = |(value, position): (i64, i32)| match (0..bits).contains(&position) {
        true => Ok(((value >> position) & 1) as i8),
        false => {
            let what = format!("The position of a bit must be in [0, {bits}), but is {position}.");
            Err(error("INVALID_PARAMETER_VALUE.BIT_POSITION_RANGE", what))
        }
    };
    let found = values.iter().zip(&positions).map(|(value, position)| value.zip(position).map(bit).transpose());
    Ok(Arc::new(found.collect::<Result<Int8Array>>()?))
}
