//! aggregates

use crate::function::Family;

pub(crate) const FAMILIES: &[Family] = &[];

pub(crate) fn implementations() -> Vec<std::sync::Arc<datafusion::logical_expr::AggregateUDF>> {
    Vec::new()
}

pub(crate) fn window_implementations() -> Vec<std::sync::Arc<datafusion::logical_expr::WindowUDF>> {
    Vec::new()
}
