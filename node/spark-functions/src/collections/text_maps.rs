//! `str_to_map`.

use std::sync::Arc;

use arrow::array::{ArrayRef, StringViewBuilder};
use datafusion::common::Result;
use datafusion::logical_expr::Expr;
use regex::Regex;
use shoal_spark_plan::{Literal, SparkType};

use super::lists::Lists;
use super::maps::make_maps;
use crate::function::Family;
use crate::{Arguments, Call, Function, Kernel, refusal};

pub(super) const FAMILY: Family =
    Family { functions: &[Function::scalar(&["str_to_map"], str_to_map)], kernels: &[STR_TO_MAP] };

const STR_TO_MAP: Kernel = Kernel { name: "spark_text_to_map", run: split_texts };

fn str_to_map(call: &mut Call<'_>) -> Result<Expr> {
    call.default(1, Literal::String(",".into()))?;
    call.default(2, Literal::String(":".into()))?;
    let arguments = call.arguments_as([SparkType::String, SparkType::String, SparkType::String])?;
    Ok(STR_TO_MAP.call_strict(arguments.into(), &SparkType::map(SparkType::String, SparkType::String)))
}

fn split_texts(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let (texts, between, within) = (arguments.text(0)?, arguments.text(1)?, arguments.text(2)?);
    let (mut keys, mut values, mut lengths) = (StringViewBuilder::new(), StringViewBuilder::new(), Vec::new());
    let (mut last_between, mut last_within) = (None, None);
    for ((text, between), within) in texts.iter().zip(&between).zip(&within) {
        let (Some(text), Some(between), Some(within)) = (text, between, within) else {
            lengths.push(None);
            continue;
        };
        let (between, within) = (delimiter(&mut last_between, between)?, delimiter(&mut last_within, within)?);
        let mut length = 0;
        for entry in between.split(text) {
            let mut parts = within.splitn(entry, 2);
            keys.append_value(parts.next().unwrap_or_default());
            values.append_option(parts.next());
            length += 1;
        }
        lengths.push(Some(length));
    }
    make_maps(&Lists::from_lengths(Arc::new(keys.finish()), &lengths)?, Arc::new(values.finish()), arguments.returns)
}

/// Compiles a pattern, unless it is that of the last row.
fn delimiter<'a>(last: &'a mut Option<Regex>, pattern: &str) -> Result<&'a Regex> {
    let compile = || Regex::new(pattern).ok().filter(|regex| !regex.is_match(""));
    let regex = last.take().filter(|last| last.as_str() == pattern).or_else(compile);
    let remedy = "it is a regular expression that must not match empty text: put a backslash before | * + ? ( [";
    Ok(last.insert(regex.ok_or_else(|| refusal(format!("the delimiter '{pattern}' in str_to_map"), remedy))?))
}
