//! The times that a view goes by, and what becomes of them while an input is idle.

use datafusion::common::Result as DfResult;
use datafusion::functions::core::expr_fn::greatest;
use datafusion::logical_expr::{Case, Expr, LogicalPlan, lit};
use shoal_ports::ViewClocks;
use shoal_types::{LiveDefinition, Result};

use super::facts::{LiveFacts, SESSION_ENDS};
use crate::relations::columns::{all_columns, project};
use crate::relations::live_rows::WATERMARK;

pub(crate) fn view_clocks(view: &LiveDefinition) -> Result<ViewClocks> {
    let (facts, mut clocks) = (LiveFacts::of(view)?, ViewClocks::default());
    for clock in facts.clocks {
        let inputs = if clock.is_arrival { &mut clocks.by_arrival } else { &mut clocks.by_watermark };
        if !inputs.contains(&clock.input) {
            inputs.push(clock.input);
        }
    }
    clocks.window_ends = facts.window_ends;
    // A kept row may be due, or no longer needed, at any time.
    clocks.window_ends.extend(facts.stateful.filter(|it| it.arrival.is_none()).map(|_| SESSION_ENDS));
    Ok(clocks)
}

/// The watermark of a row in `append`, for a view with these [floors](shoal_types::Live::watermark_floors).
pub(super) fn raise_watermark(watermark: Expr, append: &Expr, floors: &[(u64, i64)]) -> Expr {
    if floors.is_empty() {
        return watermark;
    }
    let branch = |(after, us): &(u64, i64)| (append.clone().gt(lit(after.cast_signed())).into(), lit(*us).into());
    greatest(vec![watermark, Expr::Case(Case::new(None, floors.iter().rev().map(branch).collect(), None))])
}

/// The same for rows that are in no append yet.
pub(super) fn raise_uncommitted(rows: LogicalPlan, floors: &[(u64, i64)]) -> DfResult<LogicalPlan> {
    let Some((_, us)) = floors.last() else { return Ok(rows) };
    let raise = |column: Expr| match column.try_as_col().is_some_and(|it| it.name == WATERMARK) {
        true => greatest(vec![column, lit(*us)]).alias(WATERMARK),
        false => column,
    };
    let exprs: Vec<Expr> = all_columns(&rows).into_iter().map(raise).collect();
    project(rows, exprs)
}
