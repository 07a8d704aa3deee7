//! Checks that the bound of a `RANGE` frame fits the type of its key.

use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray};
use arrow::compute::kernels::numeric::{add, sub};
use arrow::datatypes::DataType;
use datafusion::common::{Result as DfResult, plan_err};
use datafusion::logical_expr::ScalarUDF;
use shoal_arrow::error::external;
use shoal_types::Error;

use crate::kernel::{ScalarDefinition, argument_type};

/// Returns `range_key(key, offset, adds)`, which gives the key. It fails if the key plus or minus the offset overflows.
pub fn range_key() -> Arc<ScalarUDF> {
    let takes = |types: &[DataType]| match types {
        [_, _, DataType::Boolean] => Ok(types.to_vec()),
        _ => plan_err!("range_key takes a key, an offset and whether to add it"),
    };
    ScalarDefinition { name: "range_key", takes, gives: |args| argument_type(args, 0), compute: check }.into_function()
}

fn check(args: &[ArrayRef], _: &DataType) -> DfResult<ArrayRef> {
    let shift = if args[2].as_boolean().true_count() > 0 { add } else { sub };
    shift(&args[0], &args[1]).map_err(|error| {
        external(Error::invalid(
            format!("a bound of a RANGE frame does not fit the type of its key: {error}"),
            "cast the key to a wider type, such as DECIMAL(38, 0), or write UNBOUNDED for that bound",
        ))
    })?;
    Ok(Arc::clone(&args[0]))
}
