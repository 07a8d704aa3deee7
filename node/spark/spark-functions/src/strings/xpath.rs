//! `xpath` and its typed forms: XPath 1.0 over XML in a column of text.

mod document;
mod evaluate;
mod syntax;

use std::sync::Arc;

use arrow::array::{ArrayRef, BooleanArray, ListBuilder, StringViewBuilder};
use arrow::datatypes::{DataType, Float32Type, Float64Type, Int16Type, Int32Type, Int64Type};
use datafusion::common::{DataFusionError, Result, ScalarValue};
use datafusion::logical_expr::{Expr, lit};
use shoal_spark_plan::SparkType;

use self::document::XmlDocument;
use self::evaluate::{Evaluator, Value};
use super::calls::TEXT;
use crate::by_row::add_to_batch;
use crate::function::FunctionFamily;
use crate::{FunctionCall, Kernel, KernelArguments, SparkFunction, error};

pub(super) const FAMILY: FunctionFamily = FunctionFamily {
    functions: &[
        SparkFunction::scalar(&["xpath"], |call| xpath(call, &SparkType::array(TEXT))),
        SparkFunction::scalar(&["xpath_string"], |call| xpath(call, &TEXT)),
        SparkFunction::scalar(&["xpath_boolean"], |call| xpath(call, &SparkType::Boolean)),
        SparkFunction::scalar(&["xpath_short"], |call| xpath(call, &SparkType::Short)),
        SparkFunction::scalar(&["xpath_int"], |call| xpath(call, &SparkType::Integer)),
        SparkFunction::scalar(&["xpath_long"], |call| xpath(call, &SparkType::Long)),
        SparkFunction::scalar(&["xpath_float"], |call| xpath(call, &SparkType::Float)),
        SparkFunction::scalar(&["xpath_double", "xpath_number"], |call| xpath(call, &SparkType::Double)),
    ],
    kernels: &[XPATH],
};

const XPATH: Kernel = Kernel { name: "spark_xpath_or_fail", run };

/// An empty document or path gives NULL.
fn xpath(call: &FunctionCall<'_>, returns: &SparkType) -> Result<Expr> {
    let [xml, path] = call.arguments_as([TEXT, TEXT])?;
    let path = call.context.value(path, "")?.evaluate().ok_or_else(|| call.not_constant(1))?;
    let Some(path) = path.try_as_str().flatten().filter(|path| !path.is_empty()) else {
        return ScalarValue::try_new_null(&returns.to_arrow()).map(lit);
    };
    syntax::parse(path)?;
    Ok(XPATH.call(vec![xml, lit(path)], returns))
}

fn run(arguments: &KernelArguments<'_>) -> Result<ArrayRef> {
    let (texts, path) = (arguments.text(0)?, syntax::parse(arguments.constant_text(1)?)?);
    let is_complete = arguments.is_complete();
    let evaluate = |row: usize| -> Result<Option<(Evaluator, Value)>> {
        if !is_complete(row) || texts.value(row).is_empty() {
            return Ok(None);
        }
        let evaluator = Evaluator::new(XmlDocument::parse(texts.value(row))?);
        evaluator.at_root(&path).map(|value| Some((evaluator, value)))
    };
    let number = |row| evaluate(row)?.map(|(evaluator, value)| evaluator.number(&value)).transpose();
    match arguments.returns {
        DataType::Int16 => arguments.number_by_row::<Int16Type>(|row| Ok(number(row)?.map(|it| it as i32 as i16))),
        DataType::Int32 => arguments.number_by_row::<Int32Type>(|row| Ok(number(row)?.map(|it| it as i32))),
        DataType::Int64 => arguments.number_by_row::<Int64Type>(|row| Ok(number(row)?.map(|it| it as i64))),
        DataType::Float32 => arguments.number_by_row::<Float32Type>(|row| Ok(number(row)?.map(|it| it as f32))),
        DataType::Float64 => arguments.number_by_row::<Float64Type>(number),
        DataType::Boolean => {
            let truths = (0..arguments.rows).map(|row| Ok(evaluate(row)?.map(|(_, value)| value.is_true())));
            Ok(Arc::new(truths.collect::<Result<BooleanArray>>()?))
        }
        DataType::List(_) => {
            let (mut lists, mut total) = (ListBuilder::new(StringViewBuilder::new()), 0);
            for row in 0..arguments.rows {
                let Some((evaluator, value)) = evaluate(row)? else {
                    lists.append_null();
                    continue;
                };
                total = add_to_batch(total, texts.value(row).len())?;
                lists.append_value(value.nodes()?.iter().map(|node| evaluator.document.nodes[*node].value.as_deref()));
            }
            Ok(Arc::new(lists.finish()))
        }
        _ => arguments.text_by_row(|row, out| {
            let Some((evaluator, value)) = evaluate(row)? else { return Ok(false) };
            out.push_str(&evaluator.text(&value)?);
            Ok(true)
        }),
    }
}

fn invalid(what: impl std::fmt::Display) -> DataFusionError {
    error("INVALID_PARAMETER_VALUE", what)
}
