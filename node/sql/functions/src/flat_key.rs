//! Encodes a struct or a list as text, for sets of distinct values.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, StringViewArray};
use arrow::datatypes::DataType;
use arrow::row::{RowConverter, SortField};
use datafusion::logical_expr::ScalarUDF;

use crate::kernel::ScalarDefinition;

pub(crate) const NAME: &str = "__flat_key";

/// Whether a type is nested, and [`flat_key`] takes it.
pub fn has_flat_key(of: &DataType) -> bool {
    of.is_nested() && RowConverter::supports_fields(&[SortField::new(of.clone())])
}

/// `__flat_key(value)` is equal just for equal values, and NULL for NULL. It is text, which hash aggregates can index.
pub fn flat_key() -> Arc<ScalarUDF> {
    let compute = |args: &[ArrayRef], _: &DataType| {
        let [values] = args else { return datafusion::common::plan_err!("__flat_key takes one value") };
        let rows = RowConverter::new(vec![SortField::new(values.data_type().clone())])?.convert_columns(args)?;
        let nulls = values.logical_nulls();
        let keys = rows.iter().enumerate().map(|(at, row)| {
            let is_valid = nulls.as_ref().is_none_or(|nulls| nulls.is_valid(at));
            is_valid.then(|| row.data().iter().copied().map(char::from).collect::<String>())
        });
        Ok(Arc::new(keys.collect::<StringViewArray>()) as ArrayRef)
    };
    ScalarDefinition { name: NAME, takes: |types| Ok(types.to_vec()), gives: |_| DataType::Utf8View, compute }
        .into_function()
}
