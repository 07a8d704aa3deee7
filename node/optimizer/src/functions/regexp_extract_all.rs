//! Implements `regexp_extract_all(text, pattern, group)`, which lists all matches.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, ListBuilder, StringBuilder};
use arrow::datatypes::{DataType, Int64Type};
use datafusion::common::{Result as DfResult, ScalarValue, exec_err, plan_err};
use datafusion::logical_expr::{ColumnarValue, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility};
use regex::Regex;
use shoal_arrow::error::external;
use shoal_types::Error;

pub(super) fn all_matches() -> Arc<ScalarUDF> {
    Arc::new(ScalarUDF::from(AllMatches { signature: Signature::user_defined(Volatility::Immutable) }))
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct AllMatches {
    signature: Signature,
}

impl ScalarUDFImpl for AllMatches {
    fn name(&self) -> &'static str {
        "regexp_extract_all"
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn coerce_types(&self, types: &[DataType]) -> DfResult<Vec<DataType>> {
        let is_text = |of: &DataType| of.is_string() || of.is_null();
        match types {
            [text, pattern] if is_text(text) && is_text(pattern) => Ok(vec![DataType::Utf8; 2]),
            [text, pattern, group] if is_text(text) && is_text(pattern) && group.is_integer() => {
                Ok(vec![DataType::Utf8, DataType::Utf8, DataType::Int64])
            }
            _ => plan_err!("regexp_extract_all takes a text, a regular expression and perhaps the number of a group"),
        }
    }

    fn return_type(&self, _: &[DataType]) -> DfResult<DataType> {
        Ok(DataType::new_list(DataType::Utf8, true))
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> DfResult<ColumnarValue> {
        let constant = args.args.iter().all(|arg| matches!(arg, ColumnarValue::Scalar(_)));
        let rows = if constant { 1 } else { args.number_rows };
        let given = args.args.iter().map(|arg| arg.to_array(rows)).collect::<DfResult<Vec<_>>>()?;
        let [texts, patterns, groups @ ..] = &given[..] else {
            return exec_err!("regexp_extract_all takes a text and a regular expression");
        };
        let (texts, patterns) = (texts.as_string::<i32>(), patterns.as_string::<i32>());
        let groups = groups.first().map(|groups| groups.as_primitive::<Int64Type>());
        let mut lists = ListBuilder::new(StringBuilder::new());
        let mut known: Option<(&str, Regex)> = None;
        for row in 0..rows {
            let is_null =
                texts.is_null(row) || patterns.is_null(row) || groups.is_some_and(|groups| groups.is_null(row));
            if !is_null {
                let pattern = patterns.value(row);
                if known.as_ref().is_none_or(|(before, _)| *before != pattern) {
                    let regex = Regex::new(pattern)
                        .map_err(|error| datafusion::error::DataFusionError::External(error.into()))?;
                    known = Some((pattern, regex));
                }
                let Some((_, regex)) = &known else { continue };
                let group = groups.map_or(0, |groups| groups.value(row));
                let group = usize::try_from(group).ok().filter(|group| *group < regex.captures_len());
                let Some(group) = group else {
                    let what = format!("'{pattern}' has {} groups", regex.captures_len() - 1);
                    return Err(external(Error::invalid(
                        what,
                        "0 is the whole match, 1 the first pair of parentheses",
                    )));
                };
                for found in regex.captures_iter(texts.value(row)) {
                    lists.values().append_option(found.get(group).map(|part| part.as_str()));
                }
            }
            lists.append(!is_null);
        }
        let lists: ArrayRef = Arc::new(lists.finish());
        Ok(match constant {
            true => ColumnarValue::Scalar(ScalarValue::try_from_array(&lists, 0)?),
            false => ColumnarValue::Array(lists),
        })
    }
}
