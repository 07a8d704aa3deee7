//! A short hash of grouping keys, for plans that bound or sample their groups.

use std::sync::Arc;

use arrow::array::{ArrayRef, Int32Array};
use arrow::datatypes::DataType;
use datafusion::common::{Result as DfResult, plan_err};
use datafusion::logical_expr::ScalarUDF;
use shoal_arrow::bloom::key_hashes;

use crate::kernel::ScalarDefinition;

/// Returns `__key_hash(key, …)`, the 32 bits of a Bloom filter's hash. It is never NULL.
pub fn key_hash() -> Arc<ScalarUDF> {
    let takes = |types: &[DataType]| match types {
        [] => plan_err!("__key_hash takes at least one key"),
        _ => Ok(types.to_vec()),
    };
    ScalarDefinition { name: "__key_hash", takes, gives: |_| DataType::Int32, compute: hash }.into_function()
}

fn hash(keys: &[ArrayRef], _: &DataType) -> DfResult<ArrayRef> {
    Ok(Arc::new(Int32Array::from_iter_values(key_hashes(keys)?.into_iter().map(u32::cast_signed))))
}
