//! Converts between Spark's literals and Arrow's values.

use arrow::array::Array;
use datafusion::common::Result;
use shoal_spark_plan::Literal;

use crate::{Context, Value, refusal};

/// Returns a literal under the name that Spark gives it.
pub fn literal(_value: &Literal, _: Context<'_>) -> Result<Value> {
    Err(refusal("this", ""))
}

/// Returns one value of an array.
pub fn literal_at(_array: &dyn Array, _row: usize) -> Result<Literal> {
    Err(refusal("this", ""))
}
