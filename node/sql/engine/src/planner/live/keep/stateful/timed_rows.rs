//! An input of a stateful operator: row-wise rows, of which one column keeps to clocks.

use arrow::datatypes::DataType;
use datafusion::common::Result as DfResult;
use datafusion::logical_expr::{Expr, LogicalPlan, cast, lit};
use shoal_optimizer::later_by;

use super::columns_numbered;
use crate::planner::live::facts::InputClock;
use crate::planner::live::keep::{FollowedInputs, TimeRole, roles, with_watermark};
use crate::relations::columns::{all_columns, column_at, column_named, filter, project, project_as};
use crate::relations::live_rows::WATERMARK;

pub(super) struct TimedRows<'p> {
    pub rows: &'p LogicalPlan,
    pub followed: &'p FollowedInputs,
    /// The place of that column.
    pub time: usize,
    pub clocks: Vec<InputClock>,
}

impl<'p> TimedRows<'p> {
    pub(super) fn of(rows: &'p LogicalPlan, time: usize, followed: &'p FollowedInputs) -> Option<Self> {
        let TimeRole::Time(clocks) = roles(rows, followed).into_iter().nth(time)?? else { return None };
        followed.is_row_wise(rows).then_some(Self { rows, followed, time, clocks })
    }

    pub(super) fn width(&self) -> usize {
        self.rows.schema().fields().len()
    }

    /// The time of a row, rounded down.
    pub(super) fn time_us(&self) -> Expr {
        cast(later_by().call(vec![column_at(self.rows, self.time), lit(0_i64)]), DataType::Int64)
    }

    pub(super) fn on_time(&self) -> DfResult<LogicalPlan> {
        self.by_lateness(Expr::is_not_true)
    }

    pub(super) fn late(&self) -> DfResult<LogicalPlan> {
        self.by_lateness(Expr::is_true)
    }

    /// Gives the columns of a run that have this prefix the names that they have in the query.
    pub(super) fn restore(&self, state: LogicalPlan, prefix: &str) -> DfResult<LogicalPlan> {
        project_as(state, columns_numbered(prefix, self.width()), self.rows.schema())
    }

    /// A row is late if its time is before the watermark before its append.
    fn by_lateness(&self, test: fn(Expr) -> Expr) -> DfResult<LogicalPlan> {
        let rows = with_watermark(self.rows.clone(), self.followed)?;
        let is_late = match self.clocks.iter().any(|clock| clock.is_arrival) {
            true => lit(false),
            false => self.time_us().lt(column_named(&rows, WATERMARK)?),
        };
        project(filter(rows, test(is_late))?, all_columns(self.rows))
    }
}
