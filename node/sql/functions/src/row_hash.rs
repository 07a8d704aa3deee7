//! Hashes values to a fraction, for samples that have a seed.

use std::sync::Arc;

use arrow::array::{ArrayRef, Float64Array};
use arrow::datatypes::DataType;
use arrow::row::{RowConverter, SortField};
use datafusion::logical_expr::ScalarUDF;
use xxhash_rust::xxh3::xxh3_64;

use crate::kernel::ScalarDefinition;

/// `__row_hash(value, …)` is spread evenly from 0 to 1, and is the same on every machine.
pub fn row_hash() -> Arc<ScalarUDF> {
    let compute = |args: &[ArrayRef], _: &DataType| {
        let fields = args.iter().map(|values| SortField::new(values.data_type().clone())).collect();
        let rows = RowConverter::new(fields)?.convert_columns(args)?;
        let fractions = rows.iter().map(|row| (xxh3_64(row.as_ref()) >> 11) as f64 / (1u64 << 53) as f64);
        Ok(Arc::new(Float64Array::from_iter_values(fractions)) as ArrayRef)
    };
    ScalarDefinition { name: "__row_hash", takes: |types| Ok(types.to_vec()), gives: |_| DataType::Float64, compute }
        .into_function()
}

/// The condition that stands for a sample until the plan has it: `__sample(kind, size, seed)`.
pub fn sample_mark() -> Arc<ScalarUDF> {
    let compute = |_: &[ArrayRef], _: &DataType| datafusion::common::plan_err!("a sample cannot be taken here");
    ScalarDefinition { name: "__sample", takes: |types| Ok(types.to_vec()), gives: |_| DataType::Boolean, compute }
        .into_function()
}
