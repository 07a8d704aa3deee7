//! `str_to_map`.

use std::sync::Arc;

use arrow::array::{ArrayRef, StringViewBuilder};
use datafusion::common::Result;
use datafusion::logical_expr::Expr;
use shoal_spark_plan::{Literal, SparkType};

use super::lists::ListColumn;
use super::maps::{make_maps, with_key_policy};
use crate::by_row::LastCompiled;
use crate::function::FunctionFamily;
use crate::strings::{RegexMatcher, split};
use crate::{FunctionCall, Kernel, KernelArguments, SparkFunction};

pub(super) const FAMILY: FunctionFamily =
    FunctionFamily { functions: &[SparkFunction::scalar(&["str_to_map"], str_to_map)], kernels: &[STR_TO_MAP] };

const STR_TO_MAP: Kernel = Kernel { name: "spark_text_to_map", run: split_texts };

fn str_to_map(call: &mut FunctionCall<'_>) -> Result<Expr> {
    call.default(1, Literal::String(",".into()))?;
    call.default(2, Literal::String(":".into()))?;
    let arguments = call.arguments_as([SparkType::String, SparkType::String, SparkType::String])?;
    Ok(STR_TO_MAP
        .call_strict(with_key_policy(call, arguments.into()), &SparkType::map(SparkType::String, SparkType::String)))
}

fn split_texts(arguments: &KernelArguments<'_>) -> Result<ArrayRef> {
    let (texts, between, within) = (arguments.text(0)?, arguments.text(1)?, arguments.text(2)?);
    let (mut keys, mut values, mut lengths) = (StringViewBuilder::new(), StringViewBuilder::new(), Vec::new());
    let (mut outer, mut inner) = (LastCompiled::new(), LastCompiled::new());
    for ((text, between), within) in texts.iter().zip(&between).zip(&within) {
        let (Some(text), Some(between), Some(within)) = (text, between, within) else {
            lengths.push(None);
            continue;
        };
        let (within, mut length) = (inner.get(within, RegexMatcher::new)?, 0);
        split(outer.get(between, RegexMatcher::new)?, text, -1, &mut |entry| {
            let mut parts = 0;
            split(within, entry, 2, &mut |part| {
                if parts == 0 { &mut keys } else { &mut values }.append_value(part);
                parts += 1;
                Ok(())
            })?;
            if parts == 1 {
                values.append_null();
            }
            length += 1;
            Ok(())
        })?;
        lengths.push(Some(length));
    }
    make_maps(&ListColumn::from_lengths(Arc::new(keys.finish()), &lengths)?, Arc::new(values.finish()), arguments)
}
