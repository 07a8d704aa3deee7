//! Functions of numbers that DuckDB has and no macro can express. Queries call them through `shoal-sql`'s macros.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, BinaryArray, Float64Array, Int64Array, StringBuilder};
use arrow::datatypes::{DataType, Float64Type, Int64Type};
use datafusion::common::{Result as DfResult, plan_err};
use datafusion::logical_expr::ScalarUDF;
use sha1::{Digest, Sha1};

use crate::kernel::{ScalarDefinition, is_text};

pub(crate) fn functions() -> [Arc<ScalarUDF>; 6] {
    let double = |name, compute| ScalarDefinition { name, takes: a_double, gives: |_| DataType::Float64, compute };
    let digits = |name, compute| ScalarDefinition { name, takes: whole_or_bytes, gives: |_| DataType::Utf8, compute };
    let bit_count = |args: &[ArrayRef], _: &DataType| {
        let width = args[0].data_type().primitive_width().unwrap_or(8) * 8;
        let wide = arrow::compute::cast(&args[0], &DataType::Int64)?;
        let ones: Int64Array = wide.as_primitive::<Int64Type>().unary(|it| (it << (64 - width)).count_ones().into());
        Ok(Arc::new(ones) as ArrayRef)
    };
    [
        double("__gamma", |args, _| Ok(each_double(args, libm::tgamma))),
        double("__lgamma", |args, _| Ok(each_double(args, libm::lgamma))),
        digits("__hex", |args, _| Ok(write_digits::<4>(&args[0]))),
        digits("__bin", |args, _| Ok(write_digits::<1>(&args[0]))),
        ScalarDefinition { name: "__sha1", takes: bytes, gives: |_| DataType::Binary, compute: sha1 },
        ScalarDefinition { name: "__bit_count", takes: a_whole, gives: |_| DataType::Int64, compute: bit_count },
    ]
    .map(ScalarDefinition::into_function)
}

fn a_double(types: &[DataType]) -> DfResult<Vec<DataType>> {
    match types {
        [of] if of.is_numeric() || of.is_null() => Ok(vec![DataType::Float64]),
        _ => plan_err!("gamma and lgamma take a number"),
    }
}

fn a_whole(types: &[DataType]) -> DfResult<Vec<DataType>> {
    match types {
        [of] if of.is_integer() || of.is_null() => Ok(types.to_vec()),
        _ => plan_err!("bit_count takes a whole number"),
    }
}

fn whole_or_bytes(types: &[DataType]) -> DfResult<Vec<DataType>> {
    match types {
        [of] if of.is_integer() => Ok(vec![DataType::Int64]),
        [of] if is_text(of) || of.is_binary() => Ok(vec![DataType::Binary]),
        _ => plan_err!("hex and bin take a whole number, a text or bytes"),
    }
}

fn bytes(types: &[DataType]) -> DfResult<Vec<DataType>> {
    match types {
        [of] if is_text(of) || of.is_binary() => Ok(vec![DataType::Binary]),
        _ => plan_err!("sha1 takes a string or bytes"),
    }
}

fn each_double(args: &[ArrayRef], compute: fn(f64) -> f64) -> ArrayRef {
    let results: Float64Array = args[0].as_primitive::<Float64Type>().unary(compute);
    Arc::new(results)
}

/// Writes digits of so many bits: all of each byte, and those of a number without leading zeros.
fn write_digits<const BITS: u32>(values: &ArrayRef) -> ArrayRef {
    let (mut texts, mut text) = (StringBuilder::new(), String::new());
    for row in 0..values.len() {
        text.clear();
        let mut write = |number: u64, bits: u32| {
            let digit = |place: u32| b"0123456789ABCDEF"[(number >> (place * BITS)) as usize % (1 << BITS)];
            text.extend((0..bits.div_ceil(BITS)).rev().map(|place| char::from(digit(place))));
        };
        match values.as_binary_opt::<i32>() {
            Some(bytes) => bytes.value(row).iter().for_each(|byte| write((*byte).into(), u8::BITS)),
            None => {
                let number = values.as_primitive::<Int64Type>().value(row).cast_unsigned();
                write(number, number.checked_ilog2().unwrap_or(0) + 1);
            }
        }
        texts.append_option(values.is_valid(row).then_some(&text));
    }
    Arc::new(texts.finish())
}

fn sha1(args: &[ArrayRef], _: &DataType) -> DfResult<ArrayRef> {
    Ok(Arc::new(args[0].as_binary::<i32>().iter().map(|bytes| bytes.map(Sha1::digest)).collect::<BinaryArray>()))
}
