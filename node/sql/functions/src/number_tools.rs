//! Functions of numbers that DuckDB has and no macro can express. Queries call them through `shoal-sql`'s macros.

use std::fmt::Write;
use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, Float64Array, Int64Array, StringArray};
use arrow::datatypes::{DataType, Float64Type, Int64Type};
use datafusion::common::{Result as DfResult, plan_err};
use datafusion::logical_expr::ScalarUDF;

use crate::kernel::{ScalarDefinition, is_text};

pub(crate) fn functions() -> [Arc<ScalarUDF>; 5] {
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
        digits("__hex", |args, _| {
            Ok(write_digits(&args[0], |it| format!("{it:X}"), |out, it| write!(out, "{it:02X}")))
        }),
        digits("__bin", |args, _| {
            Ok(write_digits(&args[0], |it| format!("{it:b}"), |out, it| write!(out, "{it:08b}")))
        }),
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

fn each_double(args: &[ArrayRef], compute: fn(f64) -> f64) -> ArrayRef {
    let results: Float64Array = args[0].as_primitive::<Float64Type>().unary(compute);
    Arc::new(results)
}

fn write_digits(
    values: &ArrayRef,
    of_number: fn(i64) -> String,
    of_byte: fn(&mut String, u8) -> std::fmt::Result,
) -> ArrayRef {
    let of_bytes = |bytes: &[u8]| {
        let mut digits = String::new();
        bytes.iter().try_for_each(|byte| of_byte(&mut digits, *byte)).ok().map(|()| digits)
    };
    let texts: StringArray = match values.as_binary_opt::<i32>() {
        Some(bytes) => bytes.iter().map(|it| of_bytes(it?)).collect(),
        None => values.as_primitive::<Int64Type>().iter().map(|it| it.map(of_number)).collect(),
    };
    Arc::new(texts)
}
