//! Keeps the first row of each key, in the order of a time.
//!
//! With a retention, a row is a first one too if its key had no row for so long before it.

use datafusion::common::{Result as DfResult, ScalarValue};
use datafusion::functions_window::row_number::row_number_udwf;
use datafusion::logical_expr::expr::WindowFunction;
use datafusion::logical_expr::expr_rewriter::normalize_cols;
use datafusion::logical_expr::utils::split_conjunction;
use datafusion::logical_expr::{
    Aggregate, BinaryExpr, Distinct, Expr, ExprSchemable, LogicalPlan, Operator, SortExpr, Window, WindowFrame,
    WindowFrameBound, WindowFrameUnits, ident, lit,
};
use shoal_arrow::walk::Walk;
use shoal_optimizer::{max, min, window_start, with_columns, without_alias};

use super::timed_rows::TimedRows;
use super::{DUE, StatefulOperator, TIME, can_be_looked_up, column_below, columns_numbered, is_due, numbered};
use crate::planner::live::facts::{StatefulFacts, WindowEnds};
use crate::planner::live::keep::late::with_all_carried;
use crate::planner::live::keep::{FollowedInputs, without_cast};
use crate::relations::columns::{
    all_columns, column_at, column_named, filter, place_of, project, union_all, union_by_name,
};
use crate::relations::live_rows::{APPEND, WATERMARK};

/// The column of a run with the greatest time among a row and the later ones that it stands for.
const LAST: &str = "last";

/// Its column for [`WATERMARK`], which no step stores under that name.
const STORED_WATERMARK: &str = "watermark";

/// The prefixes of its other columns.
const KEY: &str = "key";
const ORDER: &str = "order";
const VALUE: &str = "value";

/// The place of a row among the new ones.
const POSITION: &str = "__position";

pub(super) struct FirstRows<'p> {
    node: &'p LogicalPlan,
    input: TimedRows<'p>,
    keys: &'p [Expr],
    /// It leaves no tie between rows that differ, so that each read and each step choose the same.
    order: Vec<SortExpr>,
    /// The columns of the node, from those of a first row.
    shown: Vec<Expr>,
    /// The source by whose `_at` the rows are ordered, if there is only one.
    arrival: Option<usize>,
    retention_us: Option<i64>,
}

impl<'p> FirstRows<'p> {
    /// Recognises DISTINCT ON, and a `row_number()` of which the nodes `above` want only 1.
    pub(super) fn of(
        node: &'p LogicalPlan,
        above: &[&LogicalPlan],
        followed: &'p FollowedInputs,
        retention_ms: Option<u64>,
    ) -> Option<Self> {
        let (rows, keys, order, shown) = match node {
            LogicalPlan::Distinct(Distinct::On(on)) => {
                (&on.input, &on.on_expr, on.sort_expr.as_ref()?, on.select_expr.clone())
            }
            LogicalPlan::Window(Window { input, window_expr, .. }) if window_expr.len() == 1 => {
                let Expr::WindowFunction(call) = without_alias(&window_expr[0]) else { return None };
                if call.fun.name() != "row_number" || !wants_only_one(above, input.schema().fields().len(), followed) {
                    return None;
                }
                (
                    input,
                    &call.params.partition_by,
                    &call.params.order_by,
                    [all_columns(input), vec![lit(1_u64)]].concat(),
                )
            }
            _ => return None,
        };
        let (input, mut order) = order.iter().enumerate().find_map(|(at, by)| {
            let leads = by.asc && order[..at].iter().all(|before| keys.contains(&before.expr));
            let time =
                place_of(&by.expr, rows).filter(|_| leads && (at + 1 == order.len() || !keys.contains(&by.expr)))?;
            Some((TimedRows::of(rows, time, followed)?, order[at..].to_vec()))
        })?;
        let clock = input.clocks.first().filter(|it| it.is_arrival && input.clocks.iter().all(|other| other == *it));
        let arrival = clock.map(|clock| clock.input);
        if arrival.is_some() {
            // Two appends may have one time.
            order[0] = ident(APPEND).sort(true, true);
        }
        let is_shuffled = followed.reads_others(rows) || rows.exists(|node| Ok(node.inputs().len() > 1)).ok()?;
        let ties = if arrival.is_some() && !is_shuffled { vec![ident(POSITION)] } else { all_columns(rows) };
        order.extend(ties.into_iter().map(|column| column.sort(true, false)));
        let retention_us = retention_ms.map(|ms| ms.saturating_mul(1_000).max(1).cast_signed());
        Some(Self { node, input, keys, order, shown, arrival, retention_us })
    }

    /// The order in the columns of a run. A plain column of the input is not stored twice.
    fn stored_order(&self) -> Vec<SortExpr> {
        let mut order = vec![ident(TIME).sort(true, true)];
        for (at, by) in self.order.iter().enumerate() {
            let name = place_of(&by.expr, self.input.rows).map_or(format!("{ORDER}{at}"), |it| format!("{VALUE}{it}"));
            if order.iter().all(|known| known.expr != ident(&name)) {
                order.push(by.with_expr(ident(name)));
            }
        }
        order
    }

    /// Adds a column with a window function over the rows of each key, in their order.
    fn over(&self, state: LogicalPlan, mut call: WindowFunction, name: &str) -> DfResult<LogicalPlan> {
        call.params.partition_by.extend(columns_numbered(KEY, self.keys.len()));
        call.params.order_by = self.stored_order();
        Window::try_new(vec![Expr::from(call).alias(name)], state.into()).map(LogicalPlan::Window)
    }

    /// The new rows, and the columns of a run but for [`LAST`].
    fn new_rows(&self) -> DfResult<(LogicalPlan, Vec<Expr>)> {
        let TimedRows { rows: input, followed, .. } = self.input;
        let (rows, own) = if self.arrival.is_some() {
            let rows = with_all_carried(input.clone(), followed, &[WATERMARK, APPEND])?;
            let position = row_number_udwf().call(Vec::new()).alias(POSITION);
            (
                LogicalPlan::Window(Window::try_new(vec![position], rows.into())?),
                ident(WATERMARK).alias(STORED_WATERMARK),
            )
        } else {
            (self.input.on_time()?, (self.input.time_us() + lit(1_i64)).alias(DUE))
        };
        let mut exprs = vec![self.input.time_us().alias(TIME), own];
        exprs.extend(numbered(KEY, self.keys.iter().cloned()).chain(numbered(VALUE, all_columns(input))));
        let order = numbered(ORDER, self.order.iter().map(|by| by.expr.clone()));
        exprs.extend(order.filter(|by| place_of(by, input).is_none()));
        let exprs = normalize_cols(exprs, &rows)?;
        Ok((rows, exprs))
    }
}

impl StatefulOperator for FirstRows<'_> {
    fn inputs(&self) -> &[TimedRows<'_>] {
        std::slice::from_ref(&self.input)
    }

    fn facts(&self) -> StatefulFacts {
        let is_plain =
            |at: &usize| self.keys[*at].get_type(self.input.rows.schema()).is_ok_and(|it| can_be_looked_up(&it));
        let key: Vec<String> = (0..self.keys.len()).filter(is_plain).map(|at| format!("{KEY}{at}")).collect();
        StatefulFacts {
            partner_key: key.clone(),
            key,
            waits: self.arrival.is_none(),
            delay_us: 0,
            arrival: self.arrival,
        }
    }

    fn is_time(&self, column: usize) -> bool {
        place_of(&self.shown[column], self.input.rows) == Some(self.input.time)
    }

    /// Within a period as long as the retention, only the first row of a key can be a first one.
    fn new_run(&self) -> DfResult<LogicalPlan> {
        let (rows, mut exprs) = self.new_rows()?;
        let (width, time) = (exprs.len(), column_at(self.input.rows, self.input.time));
        exprs.extend(self.retention_us.map(|us| window_start().call(vec![time, lit(us), lit(us)]).alias("period")));
        let state = project(rows, exprs)?;
        let mut columns = all_columns(&state);
        let period = columns.split_off(width);
        let in_period = |mut call: WindowFunction| {
            call.params.partition_by.clone_from(&period);
            call
        };
        let state = match self.retention_us {
            Some(_) => self.over(state, in_period(WindowFunction::new(max(), vec![ident(TIME)])), LAST)?,
            None => with_columns(state, vec![ident(TIME).alias(LAST)])?,
        };
        let state = self.over(state, in_period(WindowFunction::new(row_number_udwf(), Vec::new())), "number")?;
        project(filter(state, ident("number").eq(lit(1_u64)))?, [columns, vec![ident(LAST)]].concat())
    }

    /// Of the rows that are decided, only each key's times stay.
    fn merged(&self, runs: LogicalPlan, now: i64) -> DfResult<LogicalPlan> {
        let waits = if self.arrival.is_some() { lit(false) } else { ident(DUE).gt(lit(now)) };
        let times = vec![min().call(vec![ident(TIME)]).alias(TIME), max().call(vec![ident(LAST)]).alias(LAST)];
        let decided = filter(runs.clone(), waits.clone().is_not_true())?;
        let keys = Aggregate::try_new(decided.into(), columns_numbered(KEY, self.keys.len()), times)?;
        let forgotten = self.retention_us.map_or(i64::MIN, |us| now.saturating_sub(us));
        union_by_name(vec![filter(runs, waits)?, filter(LogicalPlan::Aggregate(keys), ident(LAST).gt(lit(forgotten)))?])
    }

    fn added(&self, runs: &LogicalPlan, new: &LogicalPlan, ends: WindowEnds) -> DfResult<LogicalPlan> {
        let marked = |state: &LogicalPlan, is_new: bool| {
            let is_decided = if self.arrival.is_some() { lit(is_new) } else { is_due(ends) };
            with_columns(state.clone(), vec![is_decided.alias("is_decided")])
        };
        let mut previous = WindowFunction::new(max(), vec![ident(LAST)]);
        let [all, one] = [None, Some(1)].map(|rows| WindowFrameBound::Preceding(ScalarValue::UInt64(rows)));
        previous.params.window_frame = WindowFrame::new_bounds(WindowFrameUnits::Rows, all, one);
        let state = self.over(union_all(vec![marked(runs, false)?, marked(new, true)?])?, previous, "previous")?;
        let is_forgotten = self.retention_us.map_or(lit(false), |us| (ident(TIME) - ident("previous")).gt_eq(lit(us)));
        let first = filter(state, ident("is_decided").and(ident("previous").is_null().or(is_forgotten)))?;
        let watermark = self.arrival.map(|_| ident(STORED_WATERMARK).alias(WATERMARK));
        let first = with_columns(first, watermark.into_iter().collect())?;
        let rows = in_place_of(self.input.rows, first, columns_numbered(VALUE, self.input.width()))?;
        in_place_of(self.node, rows, self.shown.clone())
    }
}

/// Whether a filter among some nodes lets only those rows pass in which a column below them is 1.
fn wants_only_one(nodes: &[&LogicalPlan], column: usize, followed: &FollowedInputs) -> bool {
    let is_wanted = |at: usize, term: &Expr| {
        let Expr::BinaryExpr(BinaryExpr { left, op, right }) = without_alias(term) else { return None };
        let (left, op, right) = if left.any_column_refs() { (left, *op, right) } else { (right, op.swap()?, left) };
        let ScalarValue::Int64(Some(bound)) = without_cast(right).as_literal()? else { return None };
        let below = column_below(&nodes[at..], place_of(without_cast(left), nodes[at])?, followed)?;
        Some(below == column && matches!((op, bound), (Operator::Eq | Operator::LtEq, 1) | (Operator::Lt, 2)))
    };
    nodes.iter().enumerate().any(|(at, node)| {
        matches!(node, LogicalPlan::Filter(filter)
            if split_conjunction(&filter.predicate).into_iter().any(|term| is_wanted(at, term) == Some(true)))
    })
}

/// Computes the columns of `node`, and hands [`WATERMARK`] on if the rows have it.
fn in_place_of(node: &LogicalPlan, rows: LogicalPlan, exprs: Vec<Expr>) -> DfResult<LogicalPlan> {
    let mut named = Vec::new();
    for (expr, (table, field)) in exprs.into_iter().zip(node.schema().iter()) {
        named.push(
            expr.unalias().cast_to(field.data_type(), rows.schema())?.alias_qualified(table.cloned(), field.name()),
        );
    }
    named.extend(column_named(&rows, WATERMARK));
    project(rows, named)
}
