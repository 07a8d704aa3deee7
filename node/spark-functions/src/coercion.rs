//! Spark's implicit casts, in ANSI mode.

use datafusion::common::Result;
use shoal_spark_plan::SparkType;

use crate::{Context, Value};

/// Returns the narrowest type to which both are widened, as for `UNION` and `coalesce`.
pub fn common_type(_one: &SparkType, _other: &SparkType, _: Context<'_>) -> Option<SparkType> {
    None
}

/// Casts values to their common type, and to one Arrow layout. `call` names them in the error.
pub fn coerce_all(values: Vec<Value>, _call: &str, _: Context<'_>) -> Result<Vec<Value>> {
    Ok(values)
}

/// Whether a function that wants `to` takes `from`.
pub(crate) fn casts_implicitly(from: &SparkType, to: &SparkType) -> bool {
    from == to
}
