//! A function that returns its argument, and hides it from the optimizer.

use std::sync::Arc;

use datafusion::logical_expr::ScalarUDF;

use crate::kernel::{ScalarDefinition, argument_type};

pub fn opaque() -> Arc<ScalarUDF> {
    ScalarDefinition {
        name: "__opaque",
        takes: |types| Ok(types.to_vec()),
        gives: |args| argument_type(args, 0),
        compute: |args, to| Ok(args.first().map_or_else(|| arrow::array::new_empty_array(to), Arc::clone)),
    }
    .into_function()
}
