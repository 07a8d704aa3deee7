//! The functions of regular expressions: `rlike`, `regexp_extract`, `regexp_replace`, `split` and their kin.

mod matcher;
mod syntax;

use std::sync::Arc;

use arrow::array::{ArrayRef, ListBuilder, StringViewBuilder};
use arrow::datatypes::{DataType, Int64Type};
use datafusion::common::{Result, ScalarValue};
use datafusion::logical_expr::Expr;
use shoal_spark_plan::SparkType::{Boolean, Integer};
use shoal_spark_plan::{Literal, SparkType};

use super::calls::{TEXT, apply};
use super::positions::PositionUnit;
use crate::by_row::{LastCompiled, add_to_batch};
use crate::function::FunctionFamily;
use crate::{FunctionCall, Kernel, KernelArguments, SparkFunction, error};
use matcher::CaptureGroups;
pub(crate) use matcher::RegexMatcher;

pub(super) const FAMILY: FunctionFamily = FunctionFamily {
    functions: &[
        SparkFunction::scalar(&["rlike", "regexp", "regexp_like"], |call| {
            call.shown = Some(call.column_name().replacen(call.name, &call.name.to_uppercase(), 1));
            apply(call, &IS_MATCH, [TEXT; 2], Boolean)
        }),
        SparkFunction::scalar(&["regexp_extract"], |call| with_number(call, &EXTRACT, 1, TEXT)),
        SparkFunction::scalar(&["regexp_extract_all"], |call| {
            with_number(call, &EXTRACT_ALL, 1, SparkType::array(TEXT))
        }),
        SparkFunction::scalar(&["regexp_instr"], |call| with_number(call, &POSITION, 0, Integer)),
        SparkFunction::scalar(&["split"], |call| {
            with_number(call, &SPLIT, -1, SparkType::Array { element: Box::new(TEXT), contains_null: false })
        }),
        SparkFunction::scalar(&["regexp_count"], |call| apply(call, &COUNT, [TEXT; 2], Integer)),
        SparkFunction::scalar(&["regexp_substr"], |call| Ok(SUBSTR.call(call.arguments_as([TEXT; 2])?.into(), &TEXT))),
        SparkFunction::scalar(&["regexp_replace"], |call| {
            call.default(3, Literal::Integer(1))?;
            let arguments = call.arguments_as([TEXT, TEXT, TEXT, Integer])?;
            match arguments[3].as_literal().ok_or_else(|| call.not_constant(3))? {
                ScalarValue::Int32(Some(..=0)) => {
                    Err(error("DATATYPE_MISMATCH.VALUE_OUT_OF_RANGE", "The position of regexp_replace counts from 1."))
                }
                _ => Ok(REPLACE.call_strict(arguments.into(), &TEXT)),
            }
        }),
    ],
    kernels: &[IS_MATCH, EXTRACT, EXTRACT_ALL, POSITION, SPLIT, COUNT, SUBSTR, REPLACE],
};

const IS_MATCH: Kernel = Kernel {
    name: "spark_rlike",
    run: |arguments| {
        let (texts, patterns, mut matchers) = (arguments.text(0)?, arguments.text(1)?, LastCompiled::new());
        arguments.boolean_by_row(|row| matchers.get(patterns.value(row), RegexMatcher::new)?.is_match(texts.value(row)))
    },
};
const COUNT: Kernel = Kernel {
    name: "spark_regexp_count",
    run: |arguments| {
        numbers(arguments, |matcher, text| matcher.matches(text).try_fold(0, |count, found| found.map(|_| count + 1)))
    },
};
/// Like Spark, it gives the start of the whole match for any group.
const POSITION: Kernel = Kernel {
    name: "spark_regexp_instr",
    run: |arguments| {
        numbers(arguments, |matcher, text| {
            Ok(matcher.matches(text).next().transpose()?.map_or(0, |found| text[..found.start].chars().count() + 1))
        })
    },
};
const SUBSTR: Kernel = Kernel {
    name: "spark_regexp_substr",
    run: |arguments| {
        rewrite(arguments, |_, matcher, text, out| {
            out.extend(matcher.matches(text).next().transpose()?.map(|found| &text[found]));
            Ok(!out.is_empty())
        })
    },
};
const EXTRACT: Kernel = Kernel {
    name: "spark_regexp_extract",
    run: |arguments| {
        let indices = arguments.counts(2)?;
        rewrite(arguments, |row, matcher, text, out| {
            if let Some(groups) = matcher.groups(text).next() {
                out.push_str(group(&groups?, indices.value(row))?);
            }
            Ok(true)
        })
    },
};
const EXTRACT_ALL: Kernel = Kernel {
    name: "spark_regexp_extract_all",
    run: |arguments| {
        lists(arguments, |matcher, text, index, push| {
            matcher.groups(text).try_for_each(|groups| push(group(&groups?, index)?))
        })
    },
};
const SPLIT: Kernel = Kernel { name: "spark_split", run: |arguments| lists(arguments, split) };
const REPLACE: Kernel = Kernel { name: "spark_regexp_replace", run: replace };

type Push<'a> = &'a mut dyn FnMut(&str) -> Result<()>;

fn with_number(call: &mut FunctionCall<'_>, kernel: &Kernel, default: i32, returns: SparkType) -> Result<Expr> {
    call.default(2, Literal::Integer(default))?;
    apply(call, kernel, [TEXT, TEXT, Integer], returns)
}

fn numbers(
    arguments: &KernelArguments<'_>,
    compute: impl Fn(&RegexMatcher, &str) -> Result<usize>,
) -> Result<ArrayRef> {
    let (texts, patterns, mut matchers) = (arguments.text(0)?, arguments.text(1)?, LastCompiled::new());
    arguments.number_by_row::<Int64Type>(|row| {
        Ok(Some(compute(matchers.get(patterns.value(row), RegexMatcher::new)?, texts.value(row))? as i64))
    })
}

fn rewrite(
    arguments: &KernelArguments<'_>,
    write: impl Fn(usize, &RegexMatcher, &str, &mut String) -> Result<bool>,
) -> Result<ArrayRef> {
    let (texts, patterns, mut matchers) = (arguments.text(0)?, arguments.text(1)?, LastCompiled::new());
    arguments.text_by_row(|row, out| {
        write(row, matchers.get(patterns.value(row), RegexMatcher::new)?, texts.value(row), out)
    })
}

fn lists(
    arguments: &KernelArguments<'_>,
    fill: impl Fn(&RegexMatcher, &str, i64, Push<'_>) -> Result<()>,
) -> Result<ArrayRef> {
    let (texts, patterns, numbers) = (arguments.text(0)?, arguments.text(1)?, arguments.counts(2)?);
    let (is_complete, mut matchers, mut total) = (arguments.is_complete(), LastCompiled::new(), 0);
    let mut lists = ListBuilder::new(StringViewBuilder::new());
    if let DataType::List(item) = arguments.returns {
        lists = lists.with_field(item.clone());
    }
    for row in 0..arguments.rows {
        if is_complete(row) {
            fill(
                matchers.get(patterns.value(row), RegexMatcher::new)?,
                texts.value(row),
                numbers.value(row),
                &mut |part| {
                    total = add_to_batch(total, size_of::<u128>() + part.len())?;
                    lists.values().append_value(part);
                    Ok(())
                },
            )?;
        }
        lists.append(is_complete(row));
    }
    Ok(Arc::new(lists.finish()))
}

/// A group that took no part in the match is empty.
fn group<'a>(groups: &CaptureGroups<'a>, index: i64) -> Result<&'a str> {
    let Some(index) = usize::try_from(index).ok().filter(|&index| index < groups.len()) else {
        let message = format!("Expects group index between 0 and {}, but got {index}.", groups.len() - 1);
        return Err(error("INVALID_PARAMETER_VALUE.REGEX_GROUP_INDEX", message));
    };
    Ok(groups.get(index).map_or("", |found| found.as_str()))
}

pub(crate) fn split(matcher: &RegexMatcher, text: &str, limit: i64, push: Push<'_>) -> Result<()> {
    let cuts = matcher.matches(text).filter(|found| match found {
        Ok(found) => found.end > 0 && !(matcher.is_empty() && found.start == text.len()),
        Err(_) => true,
    });
    let mut done = 0;
    for cut in cuts.take(if limit > 0 { limit as usize - 1 } else { usize::MAX }) {
        let cut = cut?;
        push(&text[done..cut.start])?;
        done = cut.end;
    }
    push(&text[done..])
}

fn replace(arguments: &KernelArguments<'_>) -> Result<ArrayRef> {
    let (replacements, positions) = (arguments.text(2)?, arguments.counts(3)?);
    rewrite(arguments, |row, matcher, whole, out| {
        let (replacement, skipped) = (replacements.value(row), positions.value(row).max(1) as usize - 1);
        let (before, text) = whole.split_at(PositionUnit::Character.offset(whole.as_bytes(), skipped));
        out.push_str(before);
        if skipped > 0 && text.is_empty() {
            return Ok(true);
        }
        let mut done = 0;
        if replacement.contains(['$', '\\']) {
            for groups in matcher.groups(text) {
                let groups = groups?;
                let found = groups.get(0).map_or(done..done, |found| found.range());
                out.push_str(&text[std::mem::replace(&mut done, found.end)..found.start]);
                matcher.expand(replacement, &groups, out)?;
            }
        } else {
            for found in matcher.matches(text) {
                let found = found?;
                add_to_batch(out.len(), replacement.len())?;
                out.extend([&text[std::mem::replace(&mut done, found.end)..found.start], replacement]);
            }
        }
        out.push_str(&text[done..]);
        Ok(true)
    })
}
