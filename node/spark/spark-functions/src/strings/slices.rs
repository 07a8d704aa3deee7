//! Functions that return a part of a text: `substring`, `trim`, `split_part` and their kin.

use arrow::array::ArrayRef;
use datafusion::common::Result;
use datafusion::logical_expr::{Expr, lit};
use shoal_arrow::allowance::ROW_STEPS_MAX;
use shoal_arrow::cancellation::check_cancelled;
use shoal_spark_plan::Literal;
use shoal_spark_plan::SparkType::Integer;

use super::calls::{TEXT, apply, text_or_binary};
use super::positions::PositionUnit;
use crate::function::FunctionFamily;
use crate::{FunctionCall, Kernel, KernelArguments, SparkFunction, error, refusal};

pub(super) const FAMILY: FunctionFamily = FunctionFamily {
    functions: &[
        SparkFunction::scalar(&["substring", "substr"], |call| {
            call.default(2, Literal::Integer(i32::MAX))?;
            let kind = text_or_binary(call, [0]);
            apply(call, &SUBSTRING, [kind.clone(), Integer, Integer], kind)
        }),
        SparkFunction::scalar(&["left"], |call| {
            let kind = text_or_binary(call, [0]);
            let [value, length] = call.arguments_as([kind.clone(), Integer])?;
            Ok(SUBSTRING.call_strict(vec![value, lit(1), length], &kind))
        }),
        SparkFunction::scalar(&["right"], |call| apply(call, &RIGHT, [TEXT, Integer], TEXT)),
        SparkFunction::scalar(&["trim", "btrim", "ltrim", "rtrim"], trim),
        SparkFunction::scalar(&["substring_index"], |call| apply(call, &SUBSTRING_INDEX, [TEXT, TEXT, Integer], TEXT)),
        SparkFunction::scalar(&["split_part"], |call| apply(call, &SPLIT_PART, [TEXT, TEXT, Integer], TEXT)),
    ],
    kernels: &[SUBSTRING, RIGHT, TRIM, SUBSTRING_INDEX, SPLIT_PART],
};

const SUBSTRING: Kernel = Kernel { name: "spark_substring", run: substring };
const RIGHT: Kernel = Kernel {
    name: "spark_right",
    run: |arguments| {
        let lengths = arguments.counts(1)?;
        slice(arguments, |row, text| {
            Ok(&text[PositionUnit::Character.range(text.as_bytes(), -lengths.value(row), lengths.value(row))])
        })
    },
};
const TRIM: Kernel = Kernel { name: "spark_trim", run: trim_ends };
const SUBSTRING_INDEX: Kernel = Kernel { name: "spark_substring_index", run: substring_index };
const SPLIT_PART: Kernel = Kernel { name: "spark_split_part", run: split_part };

fn slice(arguments: &KernelArguments<'_>, part: impl Fn(usize, &str) -> Result<&str>) -> Result<ArrayRef> {
    let texts = arguments.text(0)?;
    arguments.text_by_row(|row, out| {
        out.push_str(part(row, texts.value(row))?);
        Ok(true)
    })
}

fn substring(arguments: &KernelArguments<'_>) -> Result<ArrayRef> {
    let (positions, lengths, unit) = (arguments.counts(1)?, arguments.counts(2)?, PositionUnit::of(arguments.returns));
    let range = |row, value: &[u8]| unit.range(value, positions.value(row), lengths.value(row));
    if unit == PositionUnit::Character {
        return slice(arguments, |row, text| Ok(&text[range(row, text.as_bytes())]));
    }
    let values = arguments.byte_views(0)?;
    arguments.bytes_by_row(|row, out| {
        out.extend(&values.value(row)[range(row, values.value(row))]);
        Ok(true)
    })
}

/// Only `btrim` has the characters to remove after the text.
fn trim(call: &mut FunctionCall<'_>) -> Result<Expr> {
    call.expect(1..=2)?;
    let ends = match call.name {
        "ltrim" => "LEADING",
        "rtrim" => "TRAILING",
        _ => "BOTH",
    };
    let (text, letters) = match &call.arguments[..] {
        [_] => (call.argument(0, &TEXT)?, lit(" ")),
        [letters, text] if call.name != "btrim" => {
            call.shown = Some(format!("TRIM({ends} {} FROM {})", letters.name, text.name));
            (call.argument(1, &TEXT)?, call.argument(0, &TEXT)?)
        }
        _ => call.arguments_as([TEXT; 2])?.into(),
    };
    Ok(TRIM.call_strict(vec![text, letters, lit(ends)], &TEXT))
}

fn trim_ends(arguments: &KernelArguments<'_>) -> Result<ArrayRef> {
    let (letters, ends) = (arguments.text(1)?, arguments.constant_text(2)?);
    let (trims_start, trims_end) = (ends != "TRAILING", ends != "LEADING");
    slice(arguments, |row, text| {
        check_product("trim", text, letters.value(row), ROW_STEPS_MAX)?;
        let is_trimmed = |letter| letters.value(row).chars().any(|other| other == letter);
        let text = if trims_start { text.trim_start_matches(is_trimmed) } else { text };
        Ok(if trims_end { text.trim_end_matches(is_trimmed) } else { text })
    })
}

/// A search compares many bytes in the time of one step.
const SEARCHED_BYTES_MAX: usize = 64 * ROW_STEPS_MAX;

/// Up to this length, a second string leaves a function linear in the first.
const SHORT_BYTES_MAX: usize = 64;

/// Refuses strings whose lengths multiply to more than `most`, and checks for cancellation before long ones.
fn check_product(function: &str, text: &str, other: &str, most: usize) -> Result<()> {
    if other.len() <= SHORT_BYTES_MAX {
        return Ok(());
    }
    if text.len().saturating_mul(other.len()) > most {
        return Err(refusal(
            format!("{function} of strings whose lengths multiply to more than {most}"),
            "shorten one",
        ));
    }
    check_cancelled()
}

/// Unlike in `split_part`, delimiters may overlap.
fn substring_index(arguments: &KernelArguments<'_>) -> Result<ArrayRef> {
    let (delimiters, counts) = (arguments.text(1)?, arguments.counts(2)?);
    slice(arguments, |row, text| {
        let (delimiter, count) = (delimiters.value(row), counts.value(row));
        if count == 0 || delimiter.is_empty() {
            return Ok("");
        }
        check_product("substring_index", text, delimiter, SEARCHED_BYTES_MAX)?;
        let windows = text.as_bytes().windows(delimiter.len()).enumerate();
        let mut found = windows.filter(|(_, window)| *window == delimiter.as_bytes()).map(|(at, _)| at);
        Ok(match count.unsigned_abs() as usize - 1 {
            skipped if count > 0 => found.nth(skipped).map_or(text, |at| &text[..at]),
            skipped => found.nth_back(skipped).map_or(text, |at| &text[at + delimiter.len()..]),
        })
    })
}

fn split_part(arguments: &KernelArguments<'_>) -> Result<ArrayRef> {
    let (delimiters, positions) = (arguments.text(1)?, arguments.counts(2)?);
    slice(arguments, |row, text| {
        let (delimiter, position) = (delimiters.value(row), positions.value(row));
        let index = match position {
            0 => return Err(error("INVALID_INDEX_OF_ZERO", "The index 0 is invalid. The first part has the index 1.")),
            _ if delimiter.is_empty() => return Ok(if position.abs() == 1 { text } else { "" }),
            1.. => position - 1,
            _ => text.split(delimiter).count() as i64 + position,
        };
        Ok(usize::try_from(index).ok().and_then(|index| text.split(delimiter).nth(index)).unwrap_or(""))
    })
}
