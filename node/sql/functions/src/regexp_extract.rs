//! Implements `regexp_extract(text, pattern, group)`, and `regexp_extract_all`, which lists all matches.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, ListBuilder, StringBuilder};
use arrow::datatypes::{DataType, Int64Type};
use datafusion::common::{DataFusionError, Result as DfResult, plan_err};
use datafusion::logical_expr::ScalarUDF;
use regex::Regex;
use shoal_arrow::cancellation::check_cancelled;
use shoal_arrow::error::external;
use shoal_types::Error;

use crate::kernel::{ScalarDefinition, is_text};

pub(crate) fn first_match() -> Arc<ScalarUDF> {
    ScalarDefinition { name: "regexp_extract", takes, gives: |_| DataType::Utf8, compute: extract_first }
        .into_function()
}

pub(crate) fn all_matches() -> Arc<ScalarUDF> {
    ScalarDefinition {
        name: "regexp_extract_all",
        takes,
        gives: |_| DataType::new_list(DataType::Utf8, true),
        compute: extract_all,
    }
    .into_function()
}

fn takes(types: &[DataType]) -> DfResult<Vec<DataType>> {
    const ALL: [DataType; 4] = [DataType::Utf8View, DataType::Utf8View, DataType::Int64, DataType::Utf8View];
    let fits = |(given, taken): (&DataType, &DataType)| match taken {
        DataType::Int64 => given.is_integer() || given.is_null(),
        _ => is_text(given),
    };
    match ALL.get(..types.len()) {
        Some(taken) if types.len() >= 2 && types.iter().zip(taken).all(fits) => Ok(taken.to_vec()),
        _ => plan_err!("regexp_extract takes a text, a regular expression and perhaps the number of a group"),
    }
}

/// A text without a match, and a group that has no part in the match, give the empty text.
fn extract_first(args: &[ArrayRef], _: &DataType) -> DfResult<ArrayRef> {
    let mut parts = StringBuilder::new();
    each_row(args, |row| {
        parts.append_option(row.map(|(text, regex, group)| {
            regex.captures(text).and_then(|found| found.get(group)).map_or("", |part| part.as_str())
        }));
        Ok(())
    })?;
    Ok(Arc::new(parts.finish()))
}

fn extract_all(args: &[ArrayRef], _: &DataType) -> DfResult<ArrayRef> {
    let mut lists = ListBuilder::new(StringBuilder::new());
    each_row(args, |row| {
        if let Some((text, regex, group)) = row {
            if group >= regex.captures_len() {
                let what = format!("'{regex}' has {} groups", regex.captures_len() - 1);
                return Err(external(Error::invalid(what, "0 is the whole match, 1 the first pair of parentheses")));
            }
            for found in regex.captures_iter(text) {
                check_cancelled()?;
                lists.values().append_option(found.get(group).map(|part| part.as_str()));
            }
        }
        lists.append(row.is_some());
        Ok(())
    })?;
    Ok(Arc::new(lists.finish()))
}

/// Calls `visit` with the text, the regular expression and the group of each row, or `None` if one is NULL.
fn each_row(args: &[ArrayRef], mut visit: impl FnMut(Option<(&str, &Regex, usize)>) -> DfResult<()>) -> DfResult<()> {
    let (texts, patterns) = (args[0].as_string_view(), args[1].as_string_view());
    let groups = args.get(2).map(|groups| groups.as_primitive::<Int64Type>());
    let flags = args.get(3).map(|flags| flags.as_string_view());
    let mut known: Option<((&str, &str), Regex)> = None;
    for row in 0..texts.len() {
        if args.iter().any(|arg| arg.is_null(row)) {
            visit(None)?;
            continue;
        }
        let source = (patterns.value(row), flags.map_or("", |flags| flags.value(row)));
        let compiled = match known.take_if(|(before, _)| *before == source) {
            Some(compiled) => compiled,
            None => (source, compile(source.0, source.1)?),
        };
        let group = groups.map_or(0, |groups| usize::try_from(groups.value(row)).unwrap_or(usize::MAX));
        visit(Some((texts.value(row), &known.insert(compiled).1, group)))?;
    }
    Ok(())
}

fn compile(pattern: &str, flags: &str) -> DfResult<Regex> {
    let regex = if flags.is_empty() { Regex::new(pattern) } else { Regex::new(&format!("(?{flags}){pattern}")) };
    regex.map_err(|error| DataFusionError::Execution(error.to_string()))
}
