//! Aggregates and window functions.
//!
//! Counts, sums and extremes are the engine's own, so the optimizer knows them. Each of the others is a
//! [`method::AggregateMethod`]: a state for one group, which is filled row by row, encoded, merged and finished. The
//! accumulators for groups, `DISTINCT` and sliding frames are the same for all methods.

mod accumulators;
mod approx_count_distinct;
mod bitmaps;
mod calls;
mod distinct;
mod folds;
mod keyed;
mod lists;
mod method;
mod mode;
mod moments;
mod pandas;
mod percentiles;
mod picks;
pub(crate) mod quantile_summary;
mod row_format;
mod running;
mod sketches;
mod totals;
mod windows;

use std::sync::Arc;

use datafusion::logical_expr::expr::AggregateFunction;
use datafusion::logical_expr::{AggregateUDF, WindowUDF};

use crate::function::FunctionFamily;

pub(crate) const FAMILIES: &[FunctionFamily] = &[
    approx_count_distinct::FAMILY,
    bitmaps::FAMILY,
    folds::FAMILY,
    lists::FAMILY,
    mode::FAMILY,
    moments::FAMILY,
    pandas::FAMILY,
    percentiles::FAMILY,
    picks::FAMILY,
    sketches::distinct_counts::FAMILY,
    sketches::quantiles::FAMILY,
    sketches::set_aggregates::FAMILY,
    sketches::sets::FAMILY,
    running::FAMILY,
    totals::FAMILY,
    windows::FAMILY,
];

pub(crate) fn implementations() -> Vec<Arc<AggregateUDF>> {
    let definitions = [
        approx_count_distinct::DEFINITIONS,
        bitmaps::DEFINITIONS,
        folds::DEFINITIONS,
        lists::DEFINITIONS,
        mode::DEFINITIONS,
        moments::DEFINITIONS,
        percentiles::DEFINITIONS,
        picks::DEFINITIONS,
        running::DEFINITIONS,
        sketches::distinct_counts::DEFINITIONS,
        sketches::quantiles::DEFINITIONS,
        sketches::set_aggregates::DEFINITIONS,
    ];
    definitions.into_iter().flatten().map(method::AggregateDefinition::function).collect()
}

pub(crate) fn window_implementations() -> Vec<Arc<WindowUDF>> {
    Vec::new()
}

/// Whether a call gives another value if its rows come in another order. Its `order_by` then says which.
pub fn depends_on_order(call: &AggregateFunction) -> bool {
    let name = call.func.name();
    let follows_order = [picks::FIRST, picks::LAST, lists::LIST, lists::LIST_WITH_NULLS, lists::JOINED]
        .iter()
        .any(|known| known.name == name);
    follows_order && !call.params.distinct && call.params.order_by.is_empty()
}
