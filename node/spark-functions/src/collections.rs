//! collections

use crate::function::Family;

pub(crate) const FAMILIES: &[Family] = &[];

pub(crate) fn higher_order_implementations() -> Vec<std::sync::Arc<datafusion::logical_expr::HigherOrderUDF>> {
    Vec::new()
}

/// Returns a field of a struct (or of an array of structs), an element of an array, or a value of a map.
pub fn extract(
    _child: crate::Value,
    _key: crate::Value,
    _: crate::Context<'_>,
) -> datafusion::common::Result<crate::Value> {
    Err(crate::refusal("this", ""))
}

/// `withField`, or `dropFields` if there is no value.
pub fn update_field(
    _child: crate::Value,
    _path: &[String],
    _value: Option<crate::Value>,
    _: crate::Context<'_>,
) -> datafusion::common::Result<crate::Value> {
    Err(crate::refusal("this", ""))
}

/// `concat`, if an argument is an array.
pub(crate) fn concat_arrays(_: &mut crate::Call<'_>) -> datafusion::common::Result<datafusion::logical_expr::Expr> {
    Err(crate::refusal("this", ""))
}

/// `reverse`, if its argument is an array.
pub(crate) fn reverse_array(_: &mut crate::Call<'_>) -> datafusion::common::Result<datafusion::logical_expr::Expr> {
    Err(crate::refusal("this", ""))
}
