//! Merges the sessions of single rows, for a grouping by `session_window`.
//!
//! A row opens a session if it comes after the ends of all earlier rows with its other keys. Three windows find
//! those ends, the latest opening up to each row, and the end of each session.

use datafusion::common::{Result, ScalarValue};
use datafusion::logical_expr::expr::WindowFunction;
use datafusion::logical_expr::{Expr, WindowFrame, WindowFrameBound, WindowFrameUnits, when};
use shoal_spark_functions::{refusal, session_between};

use super::keys::GroupingKeys;
use crate::column::{OutputColumn, reference};
use crate::expression::{field_of, has};
use crate::resolved::ResolvedRelation;
use crate::resolver::Resolver;

impl Resolver<'_> {
    /// Adds the session of each row. A row without a time or without a positive gap is in none.
    pub(super) fn add_session_window(
        &mut self,
        input: ResolvedRelation,
        OutputColumn { column, expr }: OutputColumn,
        keys: Option<&GroupingKeys>,
    ) -> Result<ResolvedRelation> {
        let Some(keys) = keys.filter(|keys| keys.sets.is_none() && keys.exprs.contains(&column.expr())) else {
            return Err(refusal("`session_window` other than as a key of a plain grouping", ""));
        };
        let mut others = keys.exprs.clone();
        others.retain(|key| !has(key, |part| *part == column.expr()));

        let context = self.context(input.plan.schema());
        let own = context.value(expr, "")?;
        let (start, end) = (field_of(own.clone(), "start", context)?, field_of(own, "end", context)?);
        let (time, ids) = (start.data_type, [self.new_id("start"), self.new_id("end")]);
        let input = self.extend(input, ids.iter().cloned().zip([start.expr, end.expr]).collect())?;
        let [start, end] = ids.map(|id| reference(&id));
        let input = self.filter(input, end.clone().gt(start.clone()))?;

        let rows_back = |rows| WindowFrameBound::Preceding(ScalarValue::UInt64(rows));
        let earlier = WindowFrame::new_bounds(WindowFrameUnits::Rows, rows_back(None), rows_back(Some(1)));
        let earlier_end = latest(end.clone(), &others, Some(&start), earlier);
        let opening = when(start.clone().lt_eq(earlier_end).is_not_true(), start.clone()).end()?;
        let session_start = latest(opening, &others, Some(&start), WindowFrame::new(Some(false)));
        others.push(session_start.clone());
        let session_end = latest(end, &others, None, WindowFrame::new(None));
        self.extend(input, vec![(column.id, session_between(session_start, session_end, &time))])
    }
}

fn latest(time: Expr, partition: &[Expr], order: Option<&Expr>, frame: WindowFrame) -> Expr {
    let mut call = WindowFunction::new(shoal_optimizer::max(), vec![time]);
    call.params.partition_by = partition.to_vec();
    call.params.order_by = Vec::from_iter(order.map(|key| key.clone().sort(true, true)));
    call.params.window_frame = frame;
    call.into()
}
