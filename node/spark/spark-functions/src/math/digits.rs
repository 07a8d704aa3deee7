//! Numbers and bytes as digits of another base.

use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, BinaryArray, StringViewArray};
use arrow::datatypes::{Int32Type, Int64Type};
use datafusion::common::Result;
use datafusion::logical_expr::Expr;
use shoal_spark_plan::SparkType;

use crate::cast::hex_text;
use crate::function::{FunctionFamily, SparkFunction};
use crate::{FunctionCall, Kernel, KernelArguments, error};

pub(super) const FAMILY: FunctionFamily = FunctionFamily {
    functions: &[
        SparkFunction::scalar(&["bin"], |call| {
            Ok(BIN.call_strict(call.arguments_as([SparkType::Long])?.into(), &SparkType::String))
        }),
        SparkFunction::scalar(&["hex"], hex),
        SparkFunction::scalar(&["unhex"], |call| {
            Ok(UNHEX.call(call.arguments_as([SparkType::String])?.into(), &SparkType::Binary))
        }),
        SparkFunction::scalar(&["conv"], |call| {
            let arguments = call.arguments_as([SparkType::String, SparkType::Integer, SparkType::Integer])?;
            Ok(CONVERT.call(call.with_leniency(arguments.into()), &SparkType::String))
        }),
    ],
    kernels: &[BIN, HEX_OF_LONG, HEX_OF_BYTES, UNHEX, CONVERT],
};

const BIN: Kernel =
    Kernel { name: "spark_bin_of_long", run: |arguments| print_longs(arguments, |value| format!("{value:b}")) };
const HEX_OF_LONG: Kernel =
    Kernel { name: "spark_hex_of_long", run: |arguments| print_longs(arguments, |value| format!("{value:X}")) };
const HEX_OF_BYTES: Kernel = Kernel {
    name: "spark_hex_of_bytes",
    run: |arguments| {
        let values = arguments.array(0)?;
        let texts = values.as_binary::<i32>().iter().map(|bytes| Some(hex_text(bytes?, "")));
        Ok(Arc::new(texts.collect::<StringViewArray>()))
    },
};
const UNHEX: Kernel = Kernel {
    name: "spark_bytes_of_hex",
    run: |arguments| Ok(Arc::new(arguments.text(0)?.iter().map(|text| unhex(text?)).collect::<BinaryArray>())),
};
const CONVERT: Kernel = Kernel { name: "spark_convert_base", run: run_convert };

fn hex(call: &mut FunctionCall<'_>) -> Result<Expr> {
    call.expect(1..=1)?;
    let (kernel, expr) = match call.arguments[0].data_type {
        SparkType::String | SparkType::Binary => (HEX_OF_BYTES, call.argument(0, &SparkType::Binary)?),
        ref of if of.is_numeric() => (HEX_OF_LONG, call.argument(0, &SparkType::Long)?),
        _ => {
            let text = call.context.value(call.argument(0, &SparkType::String)?, "")?;
            return Ok(call.context.call("hex", vec![text])?.expr);
        }
    };
    Ok(kernel.call_strict(vec![expr], &SparkType::String))
}

fn print_longs(arguments: &KernelArguments<'_>, print: fn(i64) -> String) -> Result<ArrayRef> {
    Ok(Arc::new(arguments.primitive::<Int64Type>(0)?.iter().map(|value| value.map(print)).collect::<StringViewArray>()))
}

/// An odd digit is the first byte.
fn unhex(text: &str) -> Option<Vec<u8>> {
    let byte =
        |digits: &[u8]| digits.iter().try_fold(0, |sum, digit| Some(sum * 16 + char::from(*digit).to_digit(16)? as u8));
    text.as_bytes().rchunks(2).rev().map(byte).collect()
}

fn run_convert(arguments: &KernelArguments<'_>) -> Result<ArrayRef> {
    let (texts, froms, tos) =
        (arguments.text(0)?, arguments.primitive::<Int32Type>(1)?, arguments.primitive::<Int32Type>(2)?);
    let converted = texts.iter().zip(&froms).zip(&tos).map(|row| match row {
        ((Some(text), Some(from)), Some(to)) => convert(text.trim_matches(' '), from, to, arguments.is_lenient()),
        _ => Ok(None),
    });
    Ok(Arc::new(converted.collect::<Result<StringViewArray>>()?))
}

/// Reads digits up to the first that is none, as 64 bits. They are printed with a sign only if `to` is negative.
fn convert(text: &str, from: i32, to: i32, saturates: bool) -> Result<Option<String>> {
    let (from, base) = (from.max(0) as u32, to.unsigned_abs());
    if text.is_empty() || !(2..=36).contains(&from) || !(2..=36).contains(&base) {
        return Ok(None);
    }
    let mut digits = text.strip_prefix('-').unwrap_or(text).chars().map_while(|digit| digit.to_digit(from));
    let bits = digits.try_fold(0_u64, |sum, digit| sum.checked_mul(from.into())?.checked_add(digit.into()));
    let bits = bits.or(saturates.then_some(u64::MAX));
    let bits = bits.ok_or_else(|| error("ARITHMETIC_OVERFLOW", "A number for `conv` has more than 64 bits."))?;
    let (is_large, has_sign) = ((bits as i64) < 0, text.starts_with('-'));
    let bits = match to > 0 {
        true if has_sign && is_large => u64::MAX,
        true if has_sign => bits.wrapping_neg(),
        false if is_large => bits.wrapping_neg(),
        _ => bits,
    };
    let rests = std::iter::successors(Some(bits), |rest| Some(rest / u64::from(base)).filter(|rest| *rest > 0));
    let digits = rests.filter_map(|rest| char::from_digit((rest % u64::from(base)) as u32, base));
    let backwards: Vec<char> = digits.chain((to < 0 && (has_sign || is_large)).then_some('-')).collect();
    Ok(Some(backwards.iter().rev().map(char::to_ascii_uppercase).collect()))
}
