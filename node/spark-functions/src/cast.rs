//! cast

use crate::function::Family;

pub(crate) const FAMILIES: &[Family] = &[];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CastMode {
    /// A value that does not fit fails the query.
    Ansi,
    /// It becomes NULL.
    Try,
}

/// Casts as Spark does. The name stays, and a literal gives a literal.
pub fn cast(
    _value: crate::Value,
    _to: &shoal_spark_plan::SparkType,
    _: CastMode,
    _: crate::Context<'_>,
) -> datafusion::common::Result<crate::Value> {
    Err(crate::refusal("this", ""))
}

/// Returns the text that `show` prints for a value. It is never NULL.
pub fn shown_text(_value: crate::Value, _: crate::Context<'_>) -> datafusion::common::Result<crate::Value> {
    Err(crate::refusal("this", ""))
}
