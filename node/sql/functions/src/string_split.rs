//! Implements `string_split(text, separator)`.
//!
//! Unlike `string_to_array`, it gives one empty part for an empty text, splits into characters at
//! an empty separator, and does not split at NULL.

use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, ListBuilder, StringBuilder};
use arrow::datatypes::DataType;
use datafusion::common::{Result as DfResult, plan_err};
use datafusion::logical_expr::ScalarUDF;

use crate::kernel::{ScalarDefinition, is_text};

pub(crate) fn string_split() -> Arc<ScalarUDF> {
    let takes = |types: &[DataType]| match types {
        [text, separator] if is_text(text) && is_text(separator) => Ok(vec![DataType::Utf8View; 2]),
        _ => plan_err!("string_split takes a text and a separator"),
    };
    ScalarDefinition {
        name: "string_split",
        takes,
        gives: |_| DataType::new_list(DataType::Utf8, true),
        compute: split,
    }
    .into_function()
}

fn split(args: &[ArrayRef], _: &DataType) -> DfResult<ArrayRef> {
    let mut lists = ListBuilder::new(StringBuilder::new());
    for (text, separator) in args[0].as_string_view().iter().zip(args[1].as_string_view()) {
        let parts = lists.values();
        match (text, separator) {
            (None, _) => {}
            (Some(text), None) => parts.append_value(text),
            (Some(text), Some("")) => parts.extend(text.split_inclusive(|_: char| true).map(Some)),
            (Some(text), Some(separator)) => parts.extend(text.split(separator).map(Some)),
        }
        lists.append(text.is_some());
    }
    Ok(Arc::new(lists.finish()))
}
