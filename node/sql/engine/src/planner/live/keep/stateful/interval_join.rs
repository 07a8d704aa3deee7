//! Joins two inputs that grow, where the times of a pair are a bounded length apart.
//!
//! A pair is added with the later of its rows. A row without a partner is added when none can come on time any more.

use std::sync::Arc;

use datafusion::common::{Result as DfResult, ScalarValue};
use datafusion::logical_expr::utils::{find_valid_equijoin_key_pair, split_conjunction};
use datafusion::logical_expr::{BinaryExpr, Expr, ExprSchemable, Join, JoinType, LogicalPlan, Operator, ident, lit};

use super::join_bounds::join_bounds;
use super::timed_rows::TimedRows;
use super::{DUE, StatefulOperator, TIME, can_be_looked_up, columns_numbered, is_due, numbered};
use crate::planner::live::facts::{StatefulFacts, WindowEnds};
use crate::planner::live::keep::FollowedInputs;
use crate::relations::columns::{all_columns, filter, project, project_as, union_all, union_by_name};

/// The columns of a run that tell a row's input, and that of its partners: 0 is left, and 1 is right.
const SIDE: &str = "side";
const OTHER_SIDE: &str = "other_side";

const KEY: &str = "key";
const VALUES: [&str; 2] = ["left", "right"];
const JOINED: &str = "joined";

pub(super) struct IntervalJoin<'p> {
    join: &'p Join,
    sides: [TimedRows<'p>; 2],
    /// For each side, how much later than a row its partner can be; 0 at least.
    reach_us: [i64; 2],
    /// What is equal in the rows of a pair.
    keys: Vec<[Expr; 2]>,
}

impl<'p> IntervalJoin<'p> {
    /// The condition of an inner join may be in a filter among the nodes `above`, behind joins with tables.
    pub(super) fn of(join: &'p Join, above: &[&LogicalPlan], followed: &'p FollowedInputs) -> Option<Self> {
        let parent = above.iter().rfind(|node| !matches!(node, LogicalPlan::Join(_)));
        let above = match (join.join_type, parent) {
            _ if join.null_aware => return None,
            (JoinType::LeftMark | JoinType::RightMark, _) => return None,
            (JoinType::Inner, Some(LogicalPlan::Filter(filter))) => Some(&filter.predicate),
            _ => None,
        };
        let mut terms: Vec<Expr> = join.filter.iter().chain(above).flat_map(split_conjunction).cloned().collect();
        terms.extend(join.on.iter().map(|(left, right)| left.clone().eq(right.clone())));
        let schema = join.left.schema().join(join.right.schema()).ok()?;
        let key = |term: &Expr| {
            let Expr::BinaryExpr(BinaryExpr { left, op: Operator::Eq, right }) = term else { return None };
            let (left, right) =
                find_valid_equijoin_key_pair(left, right, join.left.schema(), join.right.schema()).ok()??;
            let of = left.get_type(&schema).ok().filter(can_be_looked_up)?;
            (right.get_type(&schema).ok()? == of).then_some([left, right])
        };
        join_bounds(join, &terms, &schema).into_iter().find_map(|bounds| {
            let [left, right] = bounds.times;
            let sides = [TimedRows::of(&join.left, left, followed)?, TimedRows::of(&join.right, right, followed)?];
            let reach_us = [bounds.high_us.max(0), (-bounds.low_us).max(0)];
            Some(Self { join, sides, reach_us, keys: terms.iter().filter_map(key).collect() })
        })
    }

    /// The join that tells which of a side's rows are added by themselves, when they are due.
    fn join_when_due(&self, side: usize) -> Option<JoinType> {
        use JoinType as J;
        match (side, self.join.join_type) {
            (0, J::Left | J::Full) => Some(J::LeftAnti),
            (1, J::Right | J::Full) => Some(J::RightAnti),
            (0, J::LeftSemi | J::LeftAnti) | (1, J::RightSemi | J::RightAnti) => Some(self.join.join_type),
            _ => None,
        }
    }

    /// Joins the left rows of one state with the right rows of another.
    fn joined(&self, states: [&LogicalPlan; 2], kind: JoinType) -> DfResult<LogicalPlan> {
        let rows = |at: usize| self.sides[at].restore(filter(states[at].clone(), is_of(at))?, VALUES[at]).map(Arc::new);
        let Join { on, filter: condition, join_constraint, null_equality, .. } = self.join.clone();
        let join = Join::try_new(rows(0)?, rows(1)?, on, condition, kind, join_constraint, null_equality, false)?;
        let or_null = |(column, field): (_, &arrow::datatypes::FieldRef)| match join.schema.has_column(&column) {
            true => Ok(Expr::Column(column)),
            false => ScalarValue::try_new_null(field.data_type()).map(lit),
        };
        let columns = self.join.schema.columns().into_iter().zip(self.join.schema.fields());
        let exprs = columns.map(or_null).collect::<DfResult<Vec<_>>>()?;
        project(LogicalPlan::Join(join), numbered(JOINED, exprs).collect())
    }
}

impl StatefulOperator for IntervalJoin<'_> {
    fn inputs(&self) -> &[TimedRows<'_>] {
        &self.sides
    }

    fn facts(&self) -> StatefulFacts {
        let key = |side: &str| (0..self.keys.len()).map(|at| format!("{KEY}{at}")).chain([side.to_owned()]).collect();
        StatefulFacts {
            key: key(SIDE),
            partner_key: key(OTHER_SIDE),
            waits: self.join.join_type != JoinType::Inner,
            delay_us: self.reach_us[0].max(self.reach_us[1]),
            arrival: None,
        }
    }

    fn is_time(&self, column: usize) -> bool {
        let (table, field) = self.join.schema.qualified_field(column);
        self.sides.iter().any(|side| side.rows.schema().index_of_column_by_name(table, field.name()) == Some(side.time))
    }

    fn new_run(&self) -> DfResult<LogicalPlan> {
        let keep = |at: usize| {
            let side = &self.sides[at];
            let mut exprs =
                vec![lit(at as i8).alias(SIDE), lit(1 - at as i8).alias(OTHER_SIDE), side.time_us().alias(TIME)];
            exprs.extend(self.join_when_due(at).map(|_| (side.time_us() + lit(self.reach_us[at] + 1)).alias(DUE)));
            exprs.extend(numbered(KEY, self.keys.iter().map(|pair| pair[at].clone())));
            exprs.extend(numbered(VALUES[at], all_columns(side.rows)));
            project(side.on_time()?, exprs)
        };
        union_by_name(vec![keep(0)?, keep(1)?])
    }

    fn merged(&self, runs: LogicalPlan, now: i64) -> DfResult<LogicalPlan> {
        let is_needed = |at: usize| {
            // It also stays until its partners are due, to show that they have one.
            let kept_us = self.reach_us[at] + self.join_when_due(1 - at).map_or(0, |_| self.reach_us[1 - at]);
            is_of(at).and(ident(TIME).gt_eq(lit(now.saturating_sub(kept_us))))
        };
        filter(runs, is_needed(0).or(is_needed(1)))
    }

    fn added(&self, runs: &LogicalPlan, new: &LogicalPlan, ends: WindowEnds) -> DfResult<LogicalPlan> {
        let (all, mut added) = (union_all(vec![runs.clone(), new.clone()])?, Vec::new());
        if self.join.join_type == JoinType::Inner || self.join.join_type.is_outer() {
            added.extend([self.joined([new, &all], JoinType::Inner)?, self.joined([runs, new], JoinType::Inner)?]);
        }
        for (at, kind) in (0..2).filter_map(|at| Some((at, self.join_when_due(at)?))) {
            let due = filter(all.clone(), is_due(ends))?;
            added.push(self.joined(if at == 0 { [&due, &all] } else { [&all, &due] }, kind)?);
        }
        project_as(union_all(added)?, columns_numbered(JOINED, self.join.schema.fields().len()), &self.join.schema)
    }
}

fn is_of(side: usize) -> Expr {
    ident(SIDE).eq(lit(side as i8))
}
