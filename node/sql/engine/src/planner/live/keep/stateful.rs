//! Queries that compare each new row with earlier ones, and never take a row back: interval joins, and first rows.
//!
//! ```text
//! before                          after
//! Projection: a.id, b.id          Projection: a.id, b.id
//!   Join: a.k = b.k AND …           Union
//!     TableScan: a                    Join: the new rows of a, with the kept and the new rows of b
//!     TableScan: b                    Join: the kept rows of a, with the new rows of b
//! ```
//!
//! Such a query has one such operator. All above and below it is row-wise.

mod first_rows;
mod interval_join;
mod join_bounds;
mod timed_rows;

use arrow::datatypes::DataType;
use datafusion::common::Result as DfResult;
use datafusion::common::tree_node::Transformed;
use datafusion::logical_expr::{Expr, LogicalPlan, ident, lit};
use shoal_arrow::walk::Walk;

use self::first_rows::FirstRows;
use self::interval_join::IntervalJoin;
use self::timed_rows::TimedRows;
use super::followed::{FollowedInputs, marks_sessions};
use super::roles::{TimeRole, roles};
use crate::planner::live::facts::{LiveFacts, StatefulFacts, WindowEnds, names_and_types};
use crate::relations::columns::{column_named, place_of, project, rename, stored_fields, union_by_name};
use crate::relations::live_rows::WATERMARK;

/// The column of a run with the time of a row. All its times are in µs since the epoch.
const TIME: &str = "time";

/// The column of a run with the view's time at which a row is decided; NULL if it waits for none.
pub(crate) const DUE: &str = "due";

pub(crate) struct StatefulQuery<'p> {
    plan: &'p LogicalPlan,
    followed: &'p FollowedInputs,
    /// The nodes above the operator, from the top.
    above: Vec<&'p LogicalPlan>,
    operator: Box<dyn StatefulOperator + 'p>,
}

trait StatefulOperator {
    fn inputs(&self) -> &[TimedRows<'_>];

    fn facts(&self) -> StatefulFacts;

    /// Whether a column of its rows is the time of an input.
    fn is_time(&self, column: usize) -> bool;

    /// What is kept of the new rows.
    fn new_run(&self) -> DfResult<LogicalPlan>;

    /// What is still needed of some runs when the view's time is `now`.
    fn merged(&self, runs: LogicalPlan, now: i64) -> DfResult<LogicalPlan>;

    /// The rows that a new run adds, and those that are due within `ends`. They may have [`WATERMARK`] too.
    fn added(&self, runs: &LogicalPlan, new: &LogicalPlan, ends: WindowEnds) -> DfResult<LogicalPlan>;
}

impl<'p> StatefulQuery<'p> {
    pub(crate) fn of(plan: &'p LogicalPlan, followed: &'p FollowedInputs, retention_ms: Option<u64>) -> Option<Self> {
        let (mut above, mut node) = (Vec::new(), plan);
        while let Some(input) = row_wise_input(node, followed) {
            above.push(std::mem::replace(&mut node, input));
        }
        let operator: Box<dyn StatefulOperator> = match node {
            _ if !followed.stands_alone(node) || followed.changes(node) => return None,
            LogicalPlan::Join(join) => Box::new(IntervalJoin::of(join, &above, followed)?),
            _ => Box::new(FirstRows::of(node, &above, followed, retention_ms)?),
        };
        Some(Self { plan, followed, above, operator })
    }

    /// Whether no row can be late, or has to wait.
    pub(crate) fn is_by_arrival(&self) -> bool {
        self.operator.facts().arrival.is_some()
    }

    /// Notes how a new view is kept.
    pub(crate) fn describe(&self, facts: &mut LiveFacts) -> DfResult<()> {
        facts.state = names_and_types(&stored_fields(self.new_run()?.schema().fields()));
        facts.stateful = Some(self.operator.facts());
        if self.is_by_arrival() {
            return Ok(());
        }
        facts.clocks = self.operator.inputs().iter().flat_map(|input| &input.clocks).copied().collect();
        for (at, role) in roles(self.plan, self.followed).into_iter().enumerate() {
            let is_time = column_below(&self.above, at, self.followed).is_some_and(|it| self.operator.is_time(it));
            if is_time && matches!(role, Some(TimeRole::Time(_))) {
                facts.time_columns.push(self.plan.schema().field(at).name().clone());
            }
        }
        Ok(())
    }

    pub(crate) fn new_run(&self) -> DfResult<LogicalPlan> {
        self.operator.new_run()
    }

    pub(crate) fn merged(&self, runs: LogicalPlan, now: Option<i64>) -> DfResult<LogicalPlan> {
        self.operator.merged(runs, now.unwrap_or(i64::MIN))
    }

    /// The rows that the view's log lacks. By arrival they have [`WATERMARK`] too.
    pub(crate) fn added(&self, runs: &LogicalPlan, new: &LogicalPlan, ends: WindowEnds) -> DfResult<LogicalPlan> {
        self.above.iter().rev().try_fold(self.operator.added(runs, new, ends)?, |rows, node| match node {
            LogicalPlan::Projection(projection) => {
                let exprs = projection.expr.iter().cloned().chain(column_named(&rows, WATERMARK)).collect();
                project(rows, exprs)
            }
            _ => {
                let replace = |it| Ok(Transformed::yes(if self.followed.grows(&it) { rows.clone() } else { it }));
                LogicalPlan::clone(node).map_children(replace)?.data.recompute_schema()
            }
        })
    }

    /// The late rows of all inputs. A name that is taken, or that another input has with another type, gets a `_`.
    pub(crate) fn late_rows(&self) -> DfResult<LogicalPlan> {
        let (mut known, mut late) = (Vec::<(String, &DataType)>::new(), Vec::new());
        for input in self.operator.inputs() {
            let mut names = Vec::new();
            for field in input.rows.schema().fields() {
                let mut name = field.name().clone();
                while names.contains(&name) || known.iter().any(|(it, of)| *it == name && *of != field.data_type()) {
                    name.push('_');
                }
                known.push((name.clone(), field.data_type()));
                names.push(name);
            }
            late.push(rename(input.late()?, names)?);
        }
        union_by_name(late)
    }
}

/// The input that grows, if a node treats each of its rows by itself.
fn row_wise_input<'p>(node: &'p LogicalPlan, followed: &FollowedInputs) -> Option<&'p LogicalPlan> {
    match node {
        _ if marks_sessions(node) || !followed.stands_alone(node) => None,
        LogicalPlan::Projection(_)
        | LogicalPlan::Filter(_)
        | LogicalPlan::SubqueryAlias(_)
        | LogicalPlan::Unnest(_) => node.inputs().pop(),
        LogicalPlan::Join(join) => followed.only_growing_side(join),
        _ => None,
    }
}

/// Follows a column down through row-wise nodes that pass it on unchanged.
fn column_below(nodes: &[&LogicalPlan], column: usize, followed: &FollowedInputs) -> Option<usize> {
    nodes.iter().try_fold(column, |at, node| match node {
        LogicalPlan::Projection(projection) => place_of(projection.expr.get(at)?, &projection.input),
        LogicalPlan::SubqueryAlias(_) => Some(at),
        _ => place_of(&Expr::from(node.schema().qualified_field(at)), row_wise_input(node, followed)?),
    })
}

fn is_due(ends: WindowEnds) -> Expr {
    let [after, until] = [ends.after, ends.until].map(|time| lit(time.unwrap_or(i64::MIN)));
    ident(DUE).gt(after).and(ident(DUE).lt_eq(until))
}

/// Whether equal values of a type have equal bytes, so that an index finds them.
pub(crate) fn can_be_looked_up(of: &DataType) -> bool {
    !(of.is_floating() || of.is_nested() || matches!(of, DataType::Interval(_) | DataType::Null))
}

/// Names expressions as columns of a run: `prefix0`, `prefix1`, …
fn numbered(prefix: &str, exprs: impl IntoIterator<Item = Expr>) -> impl Iterator<Item = Expr> {
    exprs.into_iter().enumerate().map(move |(at, expr)| expr.unalias().alias(format!("{prefix}{at}")))
}

/// The columns that [`numbered`] has made.
fn columns_numbered(prefix: &str, count: usize) -> Vec<Expr> {
    (0..count).map(|at| ident(format!("{prefix}{at}"))).collect()
}
