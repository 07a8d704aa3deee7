//! Random values and ids of rows.
//!
//! A seeded value is a pure function of the seed and the row's position in its partition, so a retried task and a
//! later job draw it again. Without a seed, the engine's `random()` takes the place of both.

use std::sync::Arc;

use arrow::array::{ArrayRef, Float64Array, StringViewArray};
use arrow::datatypes::{Float64Type, Int32Type, Int64Type};
use datafusion::common::{Result, ScalarValue, internal_err};
use datafusion::logical_expr::{Expr, lit};
use shoal_functions::volatile::{ROW_BITS, random, row_position};
use shoal_spark_plan::SparkType;

use super::names::name_in_capitals;
use super::xorshift::XorShift;
use crate::function::{FunctionFamily, SparkFunction};
use crate::{CastMode, FunctionCall, Kernel, KernelArguments, TypedExpr, cast, common_type, error, refusal};

pub(super) const FAMILY: FunctionFamily = FunctionFamily {
    functions: &[
        SparkFunction::scalar(&["rand", "random"], |call| {
            call.shown = Some(call.column_name().replacen(call.name, "rand", 1));
            Ok(UNIFORM.call_not_null(source(call, 0)?, &SparkType::Double))
        }),
        SparkFunction::scalar(&["randn"], |call| Ok(GAUSSIAN.call_not_null(source(call, 0)?, &SparkType::Double))),
        SparkFunction::scalar(&["uniform"], uniform),
        SparkFunction::scalar(&["randstr"], random_text),
        SparkFunction::scalar(&["uuid"], |call| {
            call.shown = Some("uuid()".into());
            Ok(UUID.call_not_null(source(call, 0)?, &SparkType::String))
        }),
        SparkFunction::scalar(&["monotonically_increasing_id", "distributed_id"], |call| {
            call.expect(0..=0)?;
            Ok(ROW_ID.call_not_null(vec![row_position()], &SparkType::Long))
        }),
        SparkFunction::scalar(&["spark_partition_id"], |call| {
            call.expect(0..=0)?;
            name_in_capitals(call);
            Ok(PARTITION.call_not_null(vec![row_position()], &SparkType::Integer))
        }),
    ],
    kernels: &[UNIFORM, GAUSSIAN, TEXT, UUID, ROW_ID, PARTITION],
};

/// A generator serves so many rows. The first of a partition is seeded as in Spark. A batch that begins among the
/// rows of a generator draws those before it again.
const ROWS_OF_GENERATOR: i64 = 1024;

/// A batch of longer texts would not fit into a task's memory.
const TEXT_LENGTH_MAX: i32 = 10_000;

const UNIFORM: Kernel = Kernel {
    name: "spark_draw_uniform",
    run: |arguments| Ok(Arc::new(Float64Array::from(draw(arguments, XorShift::double)?))),
};
const GAUSSIAN: Kernel = Kernel {
    name: "spark_draw_gaussian",
    run: |arguments| Ok(Arc::new(Float64Array::from(draw(arguments, XorShift::gaussian)?))),
};
const TEXT: Kernel = Kernel { name: "spark_draw_text", run: draw_texts };
const UUID: Kernel = Kernel { name: "spark_draw_uuid", run: draw_uuids };
const ROW_ID: Kernel = Kernel { name: "spark_row_id", run: |arguments| arguments.array(0) };
const PARTITION: Kernel = Kernel {
    name: "spark_partition_of_row",
    run: |arguments| {
        Ok(Arc::new(arguments.primitive::<Int64Type>(0)?.unary::<_, Int32Type>(|row| (row >> ROW_BITS) as i32)))
    },
};

/// Returns the first two arguments of a kernel that draws. The seed is the call's last argument, if it is given.
fn source(call: &FunctionCall<'_>, index: usize) -> Result<Vec<Expr>> {
    call.expect(index..=index + 1)?;
    let Some(seed) = call.arguments.get(index) else { return Ok(vec![random(), random()]) };
    if !seed.data_type.is_integral() && seed.data_type != SparkType::Null {
        return Err(call.mismatch(index, "\"INT\" or \"BIGINT\""));
    }
    match cast(seed.clone(), &SparkType::Long, CastMode::Ansi, call.context)?.evaluate() {
        Some(ScalarValue::Int64(seed)) => Ok(vec![lit(seed.unwrap_or(0)), row_position()]),
        _ => Err(error("SEED_EXPRESSION_IS_UNFOLDABLE", format!("The seed \"{}\" must be a constant.", seed.name))),
    }
}

fn draw<T>(arguments: &KernelArguments<'_>, next: impl Fn(&mut XorShift) -> T) -> Result<Vec<T>> {
    let Some(&ScalarValue::Int64(Some(seed))) = arguments.constant(0) else {
        let (high, low) = (arguments.primitive::<Float64Type>(0)?, arguments.primitive::<Float64Type>(1)?);
        let seeds = high.values().iter().zip(low.values()).map(|(high, low)| high.to_bits() << 32 ^ low.to_bits());
        return Ok(seeds.map(|seed| next(&mut XorShift::new(seed as i64))).collect());
    };
    let (mut generator, mut expected) = (XorShift::new(seed), None);
    let one = |&position: &i64| {
        let (partition, row) = (position >> ROW_BITS, position & ((1 << ROW_BITS) - 1));
        if expected != Some(position) || row % ROWS_OF_GENERATOR == 0 {
            generator = XorShift::new(seed.wrapping_add(partition) ^ ((row / ROWS_OF_GENERATOR) << 40));
            (0..row % ROWS_OF_GENERATOR).for_each(|_| drop(next(&mut generator)));
        }
        expected = position.checked_add(1);
        next(&mut generator)
    };
    Ok(arguments.primitive::<Int64Type>(1)?.values().iter().map(one).collect())
}

fn uniform(call: &mut FunctionCall<'_>) -> Result<Expr> {
    let unit = call.context.value(UNIFORM.call_not_null(source(call, 2)?, &SparkType::Double), "")?;
    let end = |index| -> Result<TypedExpr> {
        let end = call.context.value(call.argument(index, &SparkType::Double)?, "")?;
        call.context.value(lit(end.evaluate().ok_or_else(|| call.not_constant(index))?), "")
    };
    let of = match (call.number(0)?.data_type, call.number(1)?.data_type) {
        (SparkType::Double, _) | (_, SparkType::Double) => SparkType::Double,
        (SparkType::Float, _) | (_, SparkType::Float) => SparkType::Float,
        (decimal, whole) | (whole, decimal) if whole.is_integral() && !decimal.is_integral() => decimal,
        (one, other) => common_type(&one, &other, call.context).unwrap_or(SparkType::Double),
    };
    let width = call.context.call("-", vec![end(1)?, end(0)?])?;
    let value = call.context.call("+", vec![end(0)?, call.context.call("*", vec![width, unit])?])?;
    Ok(cast(value, &of, CastMode::Ansi, call.context)?.expr)
}

fn random_text(call: &mut FunctionCall<'_>) -> Result<Expr> {
    let mut arguments = source(call, 1)?;
    match call.context.value(call.argument(0, &SparkType::Integer)?, "")?.evaluate() {
        Some(ScalarValue::Int32(Some(length @ 0..=TEXT_LENGTH_MAX))) => arguments.push(lit(length)),
        Some(ScalarValue::Int32(Some(..0))) => {
            return Err(error("INVALID_PARAMETER_VALUE.LENGTH", "The length for `randstr` must not be negative."));
        }
        Some(ScalarValue::Int32(Some(_))) => {
            return Err(refusal(format!("`randstr` of more than {TEXT_LENGTH_MAX} characters"), ""));
        }
        _ => return Err(call.not_constant(0)),
    }
    Ok(TEXT.call_not_null(arguments, &SparkType::String))
}

fn draw_texts(arguments: &KernelArguments<'_>) -> Result<ArrayRef> {
    const LETTERS: &[u8; 62] = b"0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ";
    let Some(&ScalarValue::Int32(Some(length))) = arguments.constant(2) else {
        return internal_err!("a length varies");
    };
    let letter =
        |generator: &mut XorShift| char::from(LETTERS[(generator.bits(32) as i32 % 62).unsigned_abs() as usize]);
    let texts = draw(arguments, |generator| (0..length).map(|_| letter(generator)).collect::<String>())?;
    Ok(Arc::new(StringViewArray::from_iter_values(texts)))
}

fn draw_uuids(arguments: &KernelArguments<'_>) -> Result<ArrayRef> {
    let uuid = |generator: &mut XorShift| {
        let [a, b, c, d, e] = [32, 16, 12, 14, 48].map(|count| generator.bits(count));
        format!("{a:08x}-{b:04x}-4{c:03x}-{:04x}-{e:012x}", d | 0x8000)
    };
    Ok(Arc::new(StringViewArray::from_iter_values(draw(arguments, uuid)?)))
}
