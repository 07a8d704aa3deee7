//! `hash` and `xxhash64`, bit for bit as in Spark. The hash of each value is the seed of the next, and NULL is skipped.

use std::ops::Range;
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, Int32Array, Int64Array};
use arrow::compute::cast;
use arrow::datatypes::{DataType, Decimal128Type, Float32Type, Float64Type, Int32Type, Int64Type};
use arrow::datatypes::{IntervalMonthDayNanoType, IntervalUnit, IntervalYearMonthType};
use datafusion::common::Result;
use datafusion::logical_expr::Expr;
use shoal_spark_plan::SparkType;
use twox_hash::XxHash64;

use super::lists::{ListColumn, column, null_test};
use super::typing::{exprs, has_map, type_error};
use crate::function::FunctionFamily;
use crate::{FunctionCall, Kernel, KernelArguments, SparkFunction};

pub(super) const FAMILY: FunctionFamily = FunctionFamily {
    functions: &[
        SparkFunction::scalar(&["hash"], |call| build(call, &MURMUR3, &SparkType::Integer)),
        SparkFunction::scalar(&["xxhash64"], |call| build(call, &XXHASH64, &SparkType::Long)),
    ],
    kernels: &[MURMUR3, XXHASH64],
};

const MURMUR3: Kernel = Kernel {
    name: "spark_murmur3_hash",
    run: |arguments| {
        let hashes = hash_rows(arguments, |seed, bytes| murmur3(seed as u32, bytes).into())?;
        Ok(Arc::new(Int32Array::from_iter_values(hashes.into_iter().map(|hash| hash as i32))))
    },
};

const XXHASH64: Kernel = Kernel {
    name: "spark_xxhash64_hash",
    run: |arguments| {
        let hashes = hash_rows(arguments, XxHash64::oneshot)?;
        Ok(Arc::new(Int64Array::from_iter_values(hashes.into_iter().map(|hash| hash as i64))))
    },
};

const SEED: u64 = 42;

/// Decimals up to this precision are hashed as a `bigint`.
const LONG_DIGITS_MAX: u8 = 18;

/// Hashes bytes with a seed.
type Algorithm = fn(u64, &[u8]) -> u64;

/// Hashes the value at a position with a seed.
type Hasher = Box<dyn Fn(u64, usize) -> u64>;

fn build(call: &FunctionCall<'_>, kernel: &Kernel, returns: &SparkType) -> Result<Expr> {
    call.expect(1..=usize::MAX)?;
    if call.arguments.iter().any(|argument| has_map(&argument.data_type)) {
        return Err(type_error(call, "HASH_MAP_TYPE", "equal maps may have different hashes"));
    }
    Ok(kernel.call_not_null(exprs(call), returns))
}

fn hash_rows(arguments: &KernelArguments<'_>, algorithm: Algorithm) -> Result<Vec<u64>> {
    let mut hashes = vec![SEED; arguments.rows];
    for index in 0..arguments.values.len() {
        let hasher = hasher(&column(arguments, index)?, algorithm)?;
        hashes.iter_mut().enumerate().for_each(|(row, hash)| *hash = hasher(*hash, row));
    }
    Ok(hashes)
}

fn hasher(array: &ArrayRef, hash: Algorithm) -> Result<Hasher> {
    let ints = |ints: Int32Array| -> Hasher { Box::new(move |seed, at| hash(seed, &ints.value(at).to_le_bytes())) };
    let longs = |longs: Int64Array| -> Hasher { Box::new(move |seed, at| hash(seed, &longs.value(at).to_le_bytes())) };
    let present: Hasher = match array.data_type() {
        DataType::Null => Box::new(|seed, _| seed),
        DataType::Boolean | DataType::Int8 | DataType::Int16 | DataType::Int32 | DataType::Date32 => {
            ints(cast(array, &DataType::Int32)?.as_primitive::<Int32Type>().clone())
        }
        DataType::Interval(IntervalUnit::YearMonth) => {
            ints(array.as_primitive::<IntervalYearMonthType>().reinterpret_cast())
        }
        DataType::Float32 => {
            let bits = |x: f32| if x.is_nan() { f32::NAN } else { x + 0.0 }.to_bits() as i32;
            ints(array.as_primitive::<Float32Type>().unary(bits))
        }
        DataType::Float64 => {
            let bits = |x: f64| if x.is_nan() { f64::NAN } else { x + 0.0 }.to_bits() as i64;
            longs(array.as_primitive::<Float64Type>().unary(bits))
        }
        DataType::Decimal128(..=LONG_DIGITS_MAX, _) => {
            longs(array.as_primitive::<Decimal128Type>().unary(|x| x as i64))
        }
        DataType::Decimal128(..) => {
            let decimals = array.as_primitive::<Decimal128Type>().clone();
            Box::new(move |seed, at| {
                hash(seed, &decimals.value(at).to_be_bytes()[significant_bytes(decimals.value(at))])
            })
        }
        DataType::Interval(IntervalUnit::MonthDayNano) => {
            let intervals = array.as_primitive::<IntervalMonthDayNanoType>().clone();
            Box::new(move |seed, at| {
                let interval = intervals.value(at);
                let seed = hash(seed, &(interval.nanoseconds / 1000).to_le_bytes());
                hash(hash(seed, &interval.days.to_le_bytes()), &interval.months.to_le_bytes())
            })
        }
        DataType::Struct(_) => {
            let fields =
                array.as_struct().columns().iter().map(|field| hasher(field, hash)).collect::<Result<Vec<_>>>()?;
            Box::new(move |seed, at| fields.iter().fold(seed, |seed, field| field(seed, at)))
        }
        DataType::Dictionary(_, values) => return hasher(&cast(array, values)?, hash),
        nested if nested.is_nested() => {
            let lists = ListColumn::of(array)?;
            let element = hasher(&lists.values, hash)?;
            Box::new(move |seed, at| lists.range(at).into_iter().flatten().fold(seed, &element))
        }
        number if number.is_primitive() => longs(cast(array, &DataType::Int64)?.as_primitive::<Int64Type>().clone()),
        _ => {
            let bytes = cast(array, &DataType::BinaryView)?.as_binary_view().clone();
            Box::new(move |seed, at| hash(seed, bytes.value(at)))
        }
    };
    let is_null = null_test(array);
    Ok(Box::new(move |seed, at| if is_null(at) { seed } else { present(seed, at) }))
}

/// Returns those of a number's big-endian bytes that Java's `BigInteger.toByteArray` has.
fn significant_bytes(number: i128) -> Range<usize> {
    let sign_bits = if number < 0 { number.leading_ones() } else { number.leading_zeros() };
    (sign_bits as usize - 1) / 8..size_of::<i128>()
}

/// Murmur3 for x86 with 32 bits. Unlike the original, Spark mixes each of the last bytes in as a whole signed word.
fn murmur3(seed: u32, bytes: &[u8]) -> u32 {
    let (words, rest) = bytes.as_chunks();
    let words = words.iter().map(|word| u32::from_le_bytes(*word)).chain(rest.iter().map(|byte| *byte as i8 as u32));
    let mix = |hash: u32, word: u32| {
        let word = word.wrapping_mul(0xcc9e_2d51).rotate_left(15).wrapping_mul(0x1b87_3593);
        (hash ^ word).rotate_left(13).wrapping_mul(5).wrapping_add(0xe654_6b64)
    };
    let hash = words.fold(seed, mix) ^ bytes.len() as u32;
    let hash = (hash ^ (hash >> 16)).wrapping_mul(0x85eb_ca6b);
    let hash = (hash ^ (hash >> 13)).wrapping_mul(0xc2b2_ae35);
    hash ^ (hash >> 16)
}
