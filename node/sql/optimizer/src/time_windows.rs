//! Expands the projections that mark `HOP` and `SESSION`. That of `TUMBLE` runs as it is.
//!
//! ```text
//! before                                     after
//! Projection: x, __window_start(t, 2, 10)    Projection: x, __start
//!                                              Unnest: __start
//!                                                Projection: x, __window_starts(t, 2, 10) AS __start
//! ```
//!
//! It runs last, because a materialized view finds its windows by these marks.

use std::sync::Arc;

use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::common::{Column, Result as DfResult, ScalarValue};
use datafusion::logical_expr::expr::WindowFunction;
use datafusion::logical_expr::{
    Expr, LogicalPlan, LogicalPlanBuilder, Projection, Window, WindowFrame, WindowFrameBound, WindowFrameUnits, ident,
    lit, when,
};
use shoal_arrow::function_names::{SESSION_END, SESSION_START, WINDOW_END, WINDOW_START};
use shoal_arrow::walk::WalkPlan;
use shoal_functions::{later_by, max, window_start, window_starts, without_alias};

const START: &str = "__start";
const END: &str = "__end";

/// How rows are put into windows. Lengths are in µs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WindowShape {
    /// `TUMBLE` has a slide as long as its size.
    Hop {
        slide_us: i64,
        size_us: i64,
        /// A window starts so long after the epoch.
        offset_us: i64,
    },
    Session {
        gap_us: i64,
    },
}

/// A projection that adds the bounds of a window to the columns of its input.
#[derive(Debug, Clone, PartialEq)]
pub struct TimeWindow<'a> {
    pub shape: WindowShape,
    pub time: &'a Expr,
    /// Each value of these has sessions of its own.
    pub keys: &'a [Expr],
    /// The places of the bounds among the projection's columns.
    pub start: usize,
    pub end: usize,
}

impl<'a> TimeWindow<'a> {
    pub fn of(projection: &'a Projection) -> Option<Self> {
        let find = |names: [&str; 2]| {
            projection.expr.iter().enumerate().find_map(|(at, expr)| match without_alias(expr) {
                Expr::ScalarFunction(call) if names.contains(&call.name()) => Some((at, call)),
                _ => None,
            })
        };
        let (start, call) = find([WINDOW_START, SESSION_START])?;
        let (end, _) = find([WINDOW_END, SESSION_END])?;
        let length = |at: usize| match call.args.get(at)?.as_literal()? {
            ScalarValue::Int64(us) => us.filter(|us| *us > 0),
            _ => None,
        };
        let (shape, keys) = match call.name() {
            WINDOW_START => (
                WindowShape::Hop { slide_us: length(1)?, size_us: length(2)?, offset_us: length(3).unwrap_or(0) },
                &[][..],
            ),
            _ => (WindowShape::Session { gap_us: length(1)? }, call.args.get(2..)?),
        };
        Some(Self { shape, time: call.args.first()?, keys, start, end })
    }

    /// The end of a row's earliest window. For a session it is the row's time: a session may end there.
    pub fn earliest_end(&self) -> Expr {
        match self.shape {
            WindowShape::Hop { slide_us, size_us, offset_us } => {
                let missed =
                    window_start().call(vec![later(self.time, -size_us), lit(slide_us), lit(size_us), lit(offset_us)]);
                later(&missed, slide_us.saturating_add(size_us))
            }
            WindowShape::Session { .. } => later(self.time, 0),
        }
    }

    /// Returns the input with [`START`], and the expression for the end; `None` for `TUMBLE`.
    fn bounded_rows(&self, input: &LogicalPlan) -> DfResult<Option<(LogicalPlan, Expr)>> {
        Ok(match self.shape {
            WindowShape::Hop { slide_us, size_us, .. } if slide_us == size_us => None,
            WindowShape::Hop { slide_us, size_us, offset_us } => {
                let starts = window_starts().call(vec![self.time.clone(), lit(slide_us), lit(size_us), lit(offset_us)]);
                let lists = with_columns(input.clone(), vec![starts.alias(START)])?;
                let rows = LogicalPlanBuilder::from(lists).unnest_column(Column::from_name(START))?.build()?;
                Some((rows, later(&ident(START), size_us)))
            }
            WindowShape::Session { gap_us } => {
                let bounds = vec![later(self.time, 0).alias(START), later(self.time, gap_us).alias(END)];
                Some((join_intervals(with_columns(input.clone(), bounds)?, self.keys, START, END)?, ident(END)))
            }
        })
    }
}

/// Replaces the marks of windows by operators that compute them.
pub fn expand_time_windows(plan: LogicalPlan) -> DfResult<LogicalPlan> {
    let expand = |node: LogicalPlan| {
        let LogicalPlan::Projection(projection) = &node else { return Ok(Transformed::no(node)) };
        let Some(window) = TimeWindow::of(projection) else { return Ok(Transformed::no(node)) };
        let Some((rows, end)) = window.bounded_rows(&projection.input)? else { return Ok(Transformed::no(node)) };
        let mut exprs = projection.expr.clone();
        for (at, bound) in [(window.start, ident(START)), (window.end, end)] {
            exprs[at] = bound.alias(projection.schema.field(at).name());
        }
        Ok(Transformed::yes(LogicalPlan::Projection(Projection::try_new(exprs, Arc::new(rows))?)))
    };
    plan.dyn_transform_up_with_subqueries(expand).data()
}

/// Widens the interval of each row to the union of those that overlap it, directly or through others.
///
/// `start` and `end` name two columns without a table. Only rows with equal `keys` meet. An interval does not hold
/// its end, so two that touch stay apart.
pub fn join_intervals(rows: LogicalPlan, keys: &[Expr], start: &str, end: &str) -> DfResult<LogicalPlan> {
    let greatest = |input: LogicalPlan, of: Expr, partition: Vec<Expr>, frame: Option<WindowFrame>, name: &str| {
        let mut call = WindowFunction::new(max(), vec![of]);
        call.params.partition_by = partition;
        if let Some(frame) = frame {
            (call.params.order_by, call.params.window_frame) = (vec![ident(start).sort(true, false)], frame);
        }
        Window::try_new(vec![Expr::from(call).alias(name)], Arc::new(input)).map(LogicalPlan::Window)
    };
    let columns = rows.schema().columns();
    let [all, one] = [None, Some(1)].map(|rows| WindowFrameBound::Preceding(ScalarValue::UInt64(rows)));
    let earlier = WindowFrame::new_bounds(WindowFrameUnits::Rows, all, one);
    let rows = greatest(rows, ident(end), keys.to_vec(), Some(earlier), "__reach")?;
    let is_first = ident("__reach").is_null().or(ident(start).gt_eq(ident("__reach")));
    let up_to_peers = Some(WindowFrame::new(Some(false)));
    let rows = greatest(rows, when(is_first, ident(start)).end()?, keys.to_vec(), up_to_peers, "__first")?;
    let rows = greatest(rows, ident(end), [keys, &[ident("__first")]].concat(), None, "__last")?;
    let widened = |column: Column| match column.relation.is_none().then_some(column.name.as_str()) {
        Some(name) if name == start => ident("__first").alias(start),
        Some(name) if name == end => ident("__last").alias(end),
        _ => Expr::Column(column),
    };
    Projection::try_new(columns.into_iter().map(widened).collect(), Arc::new(rows)).map(LogicalPlan::Projection)
}

/// Adds columns behind those of a plan.
pub fn with_columns(plan: LogicalPlan, more: Vec<Expr>) -> DfResult<LogicalPlan> {
    let exprs = plan.schema().columns().into_iter().map(Expr::Column).chain(more).collect();
    Projection::try_new(exprs, Arc::new(plan)).map(LogicalPlan::Projection)
}

fn later(time: &Expr, by_us: i64) -> Expr {
    later_by().call(vec![time.clone(), lit(by_us)])
}
