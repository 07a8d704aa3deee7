//! Functions that count, map or reorder the characters of a text.

use std::collections::HashMap;

use arrow::array::{Array, ArrayRef};
use arrow::datatypes::Int64Type;
use datafusion::common::Result;
use datafusion::logical_expr::Expr;
use shoal_spark_plan::SparkType::{Integer, Long};
use shoal_spark_plan::{Literal, SparkType};

use super::calls::{TEXT, apply, text_or_binary};
use super::positions::PositionUnit;
use crate::by_row::{LastCompiled, text_of_rows};
use crate::function::FunctionFamily;
use crate::{FunctionCall, Kernel, KernelArguments, SparkFunction, collections, error};

pub(super) const FAMILY: FunctionFamily = FunctionFamily {
    functions: &[
        SparkFunction::scalar(&["upper", "ucase"], |call| apply(call, &UPPER, [TEXT], TEXT)),
        SparkFunction::scalar(&["lower", "lcase"], |call| apply(call, &LOWER, [TEXT], TEXT)),
        SparkFunction::scalar(&["initcap"], |call| apply(call, &INITCAP, [TEXT], TEXT)),
        SparkFunction::scalar(&["length", "len", "char_length", "character_length"], |call| measure(call, &LENGTH)),
        SparkFunction::scalar(&["octet_length"], |call| measure(call, &OCTETS)),
        SparkFunction::scalar(&["bit_length"], |call| measure(call, &BITS)),
        SparkFunction::scalar(&["ascii"], |call| apply(call, &ASCII, [TEXT], Integer)),
        SparkFunction::scalar(&["char", "chr"], |call| apply(call, &CHAR, [Long], TEXT)),
        SparkFunction::scalar(&["translate"], |call| apply(call, &TRANSLATE, [TEXT; 3], TEXT)),
        SparkFunction::scalar(&["quote"], |call| apply(call, &QUOTE, [TEXT], TEXT)),
        SparkFunction::scalar(&["mask"], mask),
        SparkFunction::scalar(&["reverse"], |call| match (call.arguments.first(), text_or_binary(call, [0])) {
            (Some(given), _) if matches!(given.data_type, SparkType::Array { .. }) => collections::reverse_array(call),
            (_, kind) => apply(call, &REVERSE, [kind.clone()], kind),
        }),
    ],
    kernels: &[UPPER, LOWER, INITCAP, LENGTH, OCTETS, BITS, ASCII, CHAR, TRANSLATE, QUOTE, MASK, REVERSE],
};

const UPPER: Kernel = Kernel {
    name: "spark_upper",
    run: |arguments| change_case(arguments, str::make_ascii_uppercase, str::to_uppercase),
};
pub(super) const LOWER: Kernel = Kernel {
    name: "spark_lower",
    run: |arguments| change_case(arguments, str::make_ascii_lowercase, str::to_lowercase),
};
const INITCAP: Kernel = Kernel { name: "spark_initcap", run: |arguments| rewrite(arguments, capitalize) };
const QUOTE: Kernel = Kernel {
    name: "spark_quote",
    run: |arguments| rewrite(arguments, |text, out| out.extend(["'", &text.replace('\'', "\\'"), "'"])),
};
const LENGTH: Kernel = Kernel {
    name: "spark_length",
    run: |arguments| {
        let unit = PositionUnit::of(arguments.array(0)?.data_type());
        sizes(arguments, |value| unit.count(value))
    },
};
const OCTETS: Kernel = Kernel { name: "spark_octet_length", run: |arguments| sizes(arguments, <[u8]>::len) };
const BITS: Kernel = Kernel { name: "spark_bit_length", run: |arguments| sizes(arguments, |value| value.len() * 8) };
const ASCII: Kernel = Kernel {
    name: "spark_ascii",
    run: |arguments| {
        let texts = arguments.text(0)?;
        arguments.number_by_row::<Int64Type>(|row| Ok(Some(texts.value(row).chars().next().map_or(0, |c| c as i64))))
    },
};
const CHAR: Kernel = Kernel {
    name: "spark_char",
    run: |arguments| {
        let codes = arguments.counts(0)?;
        arguments.text_by_row(|row, out| {
            out.extend((codes.value(row) >= 0).then(|| char::from(codes.value(row) as u8)));
            Ok(true)
        })
    },
};
const TRANSLATE: Kernel = Kernel { name: "spark_translate", run: translate };
const MASK: Kernel = Kernel { name: "spark_mask", run: mask_letters };
const REVERSE: Kernel = Kernel { name: "spark_reverse", run: reverse };

fn measure(call: &FunctionCall<'_>, kernel: &Kernel) -> Result<Expr> {
    apply(call, kernel, [text_or_binary(call, [0])], Integer)
}

fn sizes(arguments: &KernelArguments<'_>, size: impl Fn(&[u8]) -> usize) -> Result<ArrayRef> {
    let values = arguments.byte_views(0)?;
    arguments.number_by_row::<Int64Type>(|row| Ok(Some(size(values.value(row)) as i64)))
}

pub(super) fn rewrite(arguments: &KernelArguments<'_>, write: impl Fn(&str, &mut String)) -> Result<ArrayRef> {
    let texts = arguments.text(0)?;
    arguments.text_by_row(|row, out| {
        write(texts.value(row), out);
        Ok(true)
    })
}

fn change_case(
    arguments: &KernelArguments<'_>,
    of_ascii: fn(&mut str),
    of_any: fn(&str) -> String,
) -> Result<ArrayRef> {
    rewrite(arguments, |text, out| {
        if text.is_ascii() {
            out.push_str(text);
            of_ascii(out);
        } else {
            *out = of_any(text);
        }
    })
}

/// Only a space begins a word.
fn capitalize(text: &str, out: &mut String) {
    for word in text.to_lowercase().split_inclusive(' ') {
        let mut letters = word.chars();
        match letters.next() {
            // The title case of a digraph stands just before its lower case.
            Some(digraph @ ('ǆ' | 'ǉ' | 'ǌ' | 'ǳ')) => out.extend(char::from_u32(digraph as u32 - 1)),
            first => {
                let mut upper = first.into_iter().flat_map(char::to_uppercase);
                out.extend(upper.next());
                out.extend(upper.flat_map(char::to_lowercase));
            }
        }
        out.push_str(letters.as_str());
    }
}

fn reverse(arguments: &KernelArguments<'_>) -> Result<ArrayRef> {
    if arguments.returns.is_string() {
        return rewrite(arguments, |text, out| out.extend(text.chars().rev()));
    }
    let values = arguments.byte_views(0)?;
    arguments.bytes_by_row(|row, out| {
        out.extend(values.value(row).iter().rev());
        Ok(true)
    })
}

/// A character without a counterpart is deleted.
fn translate(arguments: &KernelArguments<'_>) -> Result<ArrayRef> {
    let (texts, sources, targets) = (arguments.text(0)?, arguments.text(1)?, arguments.text(2)?);
    let (mut tables, mut last_target) = (LastCompiled::new(), "");
    arguments.text_by_row(|row, out| {
        if std::mem::replace(&mut last_target, targets.value(row)) != targets.value(row) {
            tables = LastCompiled::new();
        }
        let table = tables.get(sources.value(row), |source| {
            let (mut table, mut target) = (HashMap::new(), targets.value(row).chars());
            source.chars().for_each(|letter| _ = table.entry(letter).or_insert(target.next()));
            Ok(table)
        })?;
        out.extend(texts.value(row).chars().filter_map(|letter| *table.get(&letter).unwrap_or(&Some(letter))));
        Ok(true)
    })
}

fn mask(call: &mut FunctionCall<'_>) -> Result<Expr> {
    for (index, letter) in [(1, "X"), (2, "x"), (3, "n")] {
        call.default(index, Literal::String(letter.into()))?;
    }
    call.default(4, Literal::Null(TEXT))?;
    let arguments = call.arguments_as([TEXT; 5])?;
    for (index, mask) in arguments.iter().enumerate().skip(1) {
        let mask = mask.as_literal().ok_or_else(|| call.not_constant(index))?;
        if mask.try_as_str().flatten().is_some_and(|mask| mask.chars().count() != 1) {
            return Err(error("DATATYPE_MISMATCH.INPUT_SIZE_NOT_ONE", "Each mask must be one character, or NULL."));
        }
    }
    Ok(MASK.call(arguments.into(), &TEXT))
}

/// The masks are for capitals, small letters, digits and all else. NULL leaves a character as it is.
fn mask_letters(arguments: &KernelArguments<'_>) -> Result<ArrayRef> {
    let texts = arguments.text(0)?;
    let masks = [1, 2, 3, 4].map(|index| arguments.constant_text(index).ok().and_then(|mask| mask.chars().next()));
    text_of_rows(arguments.rows, |row, out| {
        out.extend(texts.value(row).chars().map(|letter| {
            let kind = [letter.is_uppercase(), letter.is_lowercase(), letter.is_numeric()].iter().position(|is| *is);
            masks[kind.unwrap_or(3)].unwrap_or(letter)
        }));
        Ok(texts.is_valid(row))
    })
}
