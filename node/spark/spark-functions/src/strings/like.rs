//! `LIKE`, `contains`, `startswith` and `endswith`. They become DataFusion's `LIKE`, by which scans skip data.

use arrow::array::ArrayRef;
use arrow::compute::{contains, ends_with, starts_with};
use datafusion::common::Result;
use datafusion::logical_expr::{Expr, lit};
use shoal_spark_plan::SparkType;

use super::calls::{TEXT, text_or_binary};
use super::letters::LOWER;
use crate::function::FunctionFamily;
use crate::{FunctionCall, Kernel, KernelArguments, SparkFunction, error};

pub(super) const FAMILY: FunctionFamily = FunctionFamily {
    functions: &[
        SparkFunction::scalar(&["like", "ilike"], like),
        SparkFunction::scalar(&["contains", "startswith", "endswith"], has_part),
    ],
    kernels: &[PATTERN, HAS_PART],
};

const PATTERN: Kernel = Kernel {
    name: "spark_like_pattern",
    run: |arguments| {
        let (patterns, escape) = (arguments.text(0)?, arguments.constant_text(1)?.chars().next().unwrap_or('\\'));
        arguments.text_by_row(|row, out| escape_with_backslash(patterns.value(row), escape, out).map(|()| true))
    },
};
const HAS_PART: Kernel = Kernel { name: "spark_has_part", run: compare_parts };

fn like(call: &mut FunctionCall<'_>) -> Result<Expr> {
    call.expect(2..=3)?;
    let escape = if call.arguments.len() == 3 { call.constant_text(2)? } else { "\\" };
    let [letter] = escape.chars().collect::<Vec<_>>()[..] else {
        return Err(error("INVALID_ESCAPE_CHAR", format!("The escape '{escape}' must be one character.")));
    };
    let (mut text, pattern) = (call.argument(0, &TEXT)?, call.argument(1, &TEXT)?);
    let mut pattern = match pattern.as_literal().and_then(|pattern| pattern.try_as_str()?) {
        Some(pattern) => {
            let mut plain = String::new();
            escape_with_backslash(pattern, letter, &mut plain)?;
            lit(plain)
        }
        None => PATTERN.call_strict(vec![pattern, lit(escape)], &TEXT),
    };
    let (left, right) = (&call.arguments[0].name, &call.arguments[1].name);
    call.shown = Some(match call.name {
        "ilike" => format!("ilike({left}, {right})"),
        _ if letter == '\\' => format!("{left} LIKE {right}"),
        _ => format!("{left} LIKE {right} ESCAPE '{letter}'"),
    });
    if call.name == "ilike" {
        [text, pattern] = [text, pattern].map(|expr| LOWER.call_strict(vec![expr], &TEXT));
    }
    Ok(text.like(pattern))
}

/// Checks a pattern as Spark does, and rewrites it for DataFusion, which knows no other escape.
fn escape_with_backslash(pattern: &str, escape: char, out: &mut String) -> Result<()> {
    let invalid = |class, why| error(class, format!("The format is invalid: '{pattern}'. The escape character {why}."));
    let mut letters = pattern.chars();
    while let Some(letter) = letters.next() {
        match (letter == escape).then(|| letters.next()) {
            None if letter == '\\' => out.push_str(r"\\"),
            None => out.push(letter),
            Some(Some(next @ ('%' | '_' | '\\'))) if next != '\\' || escape == '\\' => out.extend(['\\', next]),
            Some(Some(next)) if next == escape => out.push(next),
            Some(Some(_)) => return Err(invalid("INVALID_FORMAT.ESC_IN_THE_MIDDLE", "must precede %, _ or itself")),
            Some(None) => return Err(invalid("INVALID_FORMAT.ESC_AT_THE_END", "cannot be the last")),
        }
    }
    Ok(())
}

fn has_part(call: &mut FunctionCall<'_>) -> Result<Expr> {
    let kind = text_or_binary(call, [0, 1]);
    let [value, part] = call.arguments_as([kind.clone(), kind])?;
    let plain = part.as_literal().and_then(|part| part.try_as_str()?).filter(|part| !part.contains(['%', '_', '\\']));
    Ok(match (plain, call.name) {
        (Some(part), "startswith") => value.like(lit(format!("{part}%"))),
        (Some(part), "endswith") => value.like(lit(format!("%{part}"))),
        (Some(part), _) => value.like(lit(format!("%{part}%"))),
        (None, name) => HAS_PART.call_strict(vec![value, part, lit(name)], &SparkType::Boolean),
    })
}

fn compare_parts(arguments: &KernelArguments<'_>) -> Result<ArrayRef> {
    let compare = match arguments.constant_text(2)? {
        "startswith" => starts_with,
        "endswith" => ends_with,
        _ => contains,
    };
    Ok(std::sync::Arc::new(compare(&arguments.byte_views(0)?, &arguments.byte_views(1)?)?))
}
