//! Converts a sum that was computed as a wide decimal to the type of the plain `sum`.

use std::sync::Arc;

use arrow::array::ArrayRef;
use arrow::compute::{CastOptions, cast_with_options};
use arrow::datatypes::DataType;
use datafusion::common::{Result as DfResult, plan_err};
use datafusion::logical_expr::ScalarUDF;

use crate::kernel::{ScalarDefinition, argument_type};
use crate::sum::too_large;

/// Returns `__narrow_sum(sum, example)`, which has the type of `example`. It reports an overflow as `sum` does.
pub fn narrow_sum() -> Arc<ScalarUDF> {
    let takes = |types: &[DataType]| match types {
        [DataType::Decimal128(..), _] => Ok(types.to_vec()),
        _ => plan_err!("__narrow_sum takes a decimal and a value of the result's type"),
    };
    ScalarDefinition { name: "__narrow_sum", takes, gives: |args| argument_type(args, 1), compute: narrow }
        .into_function()
}

fn narrow(arguments: &[ArrayRef], to: &DataType) -> DfResult<ArrayRef> {
    let [sums, _] = arguments else { return plan_err!("__narrow_sum takes two arguments") };
    let narrowed = cast_with_options(sums, to, &CastOptions { safe: true, ..CastOptions::default() })?;
    if narrowed.null_count() > sums.null_count() { Err(too_large(to)) } else { Ok(narrowed) }
}
