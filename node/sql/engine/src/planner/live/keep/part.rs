//! One node of a view's plan that is computed from kept rows: its state.

use arrow::datatypes::{DataType, Fields};
use datafusion::common::Result as DfResult;
use datafusion::logical_expr::utils::{conjunction, grouping_set_to_exprlist};
use datafusion::logical_expr::{Distinct, Expr, LogicalPlan, cast, ident, lit};
use shoal_optimizer::{TimeWindow, join_intervals, without_alias};

use super::followed::{FollowedInputs, marks_sessions};
use super::groups::{KeptGroups, MergeFunctions, key_name};
use super::late::with_carried;
use super::roles::{TimeRole, roles, roles_of};
use super::signed::SignedGroups;
use super::top_rows::TopRows;
use crate::planner::live::facts::WindowEnds;
use crate::relations::columns::{all_columns, column_at, conform, filter, place_of, project_as, rename, stored_fields};
use crate::relations::live_rows::WEIGHT;

#[derive(PartialEq)]
pub(super) struct KeptPart {
    /// The node that it stands for.
    pub node: LogicalPlan,
    /// The rows that it takes in.
    pub rows: LogicalPlan,
    /// The columns of its state.
    pub fields: Fields,
    kind: PartKind,
    /// The end of the window of a row of the state, in µs since the epoch.
    end: Option<Expr>,
    /// The keys of the state that tell the session of a row.
    sessions: Option<SessionColumns>,
}

#[derive(PartialEq)]
enum PartKind {
    Groups(KeptGroups),
    /// The groups of rows that change.
    Signed(SignedGroups),
    /// The state is the rows themselves, or the first of them.
    Rows(Option<TopRows>),
}

/// The places of the columns that tell the session of a row.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct SessionColumns {
    keys: Vec<usize>,
    start: usize,
    end: usize,
}

impl SessionColumns {
    /// Recognises `SESSION` over single rows.
    pub(super) fn of(plan: &LogicalPlan, followed: &FollowedInputs) -> Option<Self> {
        match plan {
            LogicalPlan::SubqueryAlias(alias) => Self::of(&alias.input, followed),
            LogicalPlan::Projection(projection) if marks_sessions(plan) && followed.is_row_wise(&projection.input) => {
                let window = TimeWindow::of(projection).filter(|_| followed.stands_alone(plan))?;
                let place = |key: &Expr| projection.expr.iter().position(|column| without_alias(column) == key);
                Some(Self {
                    keys: window.keys.iter().map(place).collect::<Option<_>>()?,
                    start: window.start,
                    end: window.end,
                })
            }
            _ => None,
        }
    }

    /// Adds these columns of `rows` to `keys`, and returns their places there.
    fn among(&self, keys: &mut Vec<Expr>, rows: &LogicalPlan) -> Self {
        let mut place = |column: &usize| {
            keys.iter().position(|key| place_of(key, rows) == Some(*column)).unwrap_or_else(|| {
                keys.push(column_at(rows, *column));
                keys.len() - 1
            })
        };
        Self { keys: self.keys.iter().map(&mut place).collect(), start: place(&self.start), end: place(&self.end) }
    }

    /// Whether an expression computes with the bounds. Those of a batch are not yet those of the session.
    fn is_used_in(&self, expr: &Expr, rows: &LogicalPlan) -> bool {
        let mut places =
            expr.column_refs().into_iter().filter_map(|column| rows.schema().maybe_index_of_column(column));
        places.any(|at| at == self.start || at == self.end)
    }
}

impl KeptPart {
    /// Recognises a GROUP BY or DISTINCT whose groups can be merged. Those of a closing view lie in one window each.
    pub(super) fn of_groups(
        node: &LogicalPlan,
        followed: &FollowedInputs,
        functions: &MergeFunctions,
        is_closing: bool,
    ) -> DfResult<Option<Self>> {
        let (rows, mut keys, calls): (_, Vec<Expr>, _) = match node {
            LogicalPlan::Aggregate(aggregate)
                if !matches!(aggregate.group_expr.first(), Some(Expr::GroupingSet(_))) =>
            {
                let keys = grouping_set_to_exprlist(&aggregate.group_expr)?.into_iter().map(without_alias);
                (aggregate.input.as_ref(), keys.cloned().collect(), &aggregate.aggr_expr[..])
            }
            LogicalPlan::Distinct(Distinct::All(input)) => (input.as_ref(), all_columns(input), &[][..]),
            _ => return Ok(None),
        };
        let of_rows = SessionColumns::of(rows, followed);
        let mut computed = keys.iter().filter(|key| place_of(key, rows).is_none()).chain(calls);
        let can_be_kept = match &of_rows {
            Some(sessions) => !computed.any(|expr| sessions.is_used_in(expr, rows)),
            None => followed.is_row_wise(rows),
        };
        if !can_be_kept || !followed.stands_alone(node) {
            return Ok(None);
        }
        if followed.changes(rows) {
            let can_take_back = !is_closing && of_rows.is_none() && !followed.reads_others(node);
            let Some(groups) = SignedGroups::new(keys, calls, rows, functions).filter(|_| can_take_back) else {
                return Ok(None);
            };
            let rows = with_carried(rows.clone(), followed, WEIGHT)?;
            let (fields, kind) =
                (stored_fields(groups.keep(rows.clone())?.schema().fields()), PartKind::Signed(groups));
            return Ok(Some(Self { node: node.clone(), rows, fields, kind, end: None, sessions: None }));
        }
        let shown = keys.len();
        let sessions = of_rows.map(|sessions| sessions.among(&mut keys, rows));
        let roles = roles_of(&keys, rows, followed);
        let is_by_session = sessions.as_ref().is_some_and(|it| it.keys.iter().chain([&it.start]).all(|at| *at < shown));
        let end = window_end(&roles);
        if is_closing && !(end.is_some() && is_by_session || window_end(&roles[..shown]).is_some()) {
            return Ok(None);
        }
        let Some(groups) = KeptGroups::new(keys, shown, calls, rows, functions) else { return Ok(None) };
        let fields = stored_fields(groups.keep(rows.clone())?.schema().fields());
        Ok(Some(Self { node: node.clone(), rows: rows.clone(), fields, kind: PartKind::Groups(groups), end, sessions }))
    }

    /// Keeps the rows of a node, or only the first ones.
    pub(super) fn of_rows(
        node: LogicalPlan,
        top: Option<TopRows>,
        followed: &FollowedInputs,
        is_closing: bool,
    ) -> DfResult<Self> {
        let sessions = SessionColumns::of(&node, followed);
        // Unless they are chosen window by window, the first rows of one window hide those of another.
        let end = window_end(&roles(&node, followed)).filter(|_| is_closing);
        let fields = stored_fields(as_state(node.clone())?.schema().fields());
        Ok(Self { rows: node.clone(), node, fields, kind: PartKind::Rows(top), end, sessions })
    }

    pub(super) fn is_in_windows(&self) -> bool {
        self.end.is_some()
    }

    pub(super) fn has_sessions(&self) -> bool {
        self.sessions.is_some()
    }

    /// The column of the state that a column of [`KeptPart::node`] is, unchanged.
    pub(super) fn state_column(&self, at: usize) -> Option<String> {
        let keys = match &self.kind {
            PartKind::Groups(groups) => groups.key_count(),
            PartKind::Signed(groups) => groups.key_count(),
            PartKind::Rows(_) => self.fields.len(),
        };
        (at < keys && self.sessions.is_none()).then(|| key_name(at))
    }

    /// Computes the state of some of [`KeptPart::rows`].
    pub(super) fn keep(&self, rows: LogicalPlan) -> DfResult<LogicalPlan> {
        match &self.kind {
            PartKind::Groups(groups) => groups.keep(rows),
            PartKind::Signed(groups) => groups.keep(rows),
            PartKind::Rows(Some(top)) => as_state(top.choose(rows)?),
            PartKind::Rows(None) => as_state(rows),
        }
    }

    /// Makes a state smaller without changing what it stands for.
    pub(super) fn merge(&self, state: LogicalPlan) -> DfResult<LogicalPlan> {
        match &self.kind {
            PartKind::Groups(groups) => conform(groups.merge(state)?, &self.fields),
            PartKind::Signed(groups) => conform(groups.merge(state)?, &self.fields),
            PartKind::Rows(_) => self.keep(self.finish(state)?),
        }
    }

    /// Computes the rows of [`KeptPart::node`] from a state.
    pub(super) fn finish(&self, state: LogicalPlan) -> DfResult<LogicalPlan> {
        let (plan, exprs) = match &self.kind {
            PartKind::Groups(groups) => groups.finish(state)?,
            PartKind::Signed(groups) => groups.finish(state)?,
            PartKind::Rows(_) => {
                let columns = all_columns(&state);
                (state, columns)
            }
        };
        project_as(plan, exprs, self.node.schema())
    }

    /// Gives each row of a state the bounds of its whole session.
    pub(super) fn join_sessions(&self, state: LogicalPlan) -> DfResult<LogicalPlan> {
        let Some(SessionColumns { keys, start, end }) = &self.sessions else { return Ok(state) };
        let keys: Vec<Expr> = keys.iter().map(|at| ident(key_name(*at))).collect();
        join_intervals(state, &keys, &key_name(*start), &key_name(*end))
    }

    pub(super) fn within(&self, state: LogicalPlan, ends: WindowEnds) -> DfResult<LogicalPlan> {
        let Some(end) = &self.end else { return Ok(state) };
        let after = ends.after.map(|after| end.clone().gt(lit(after)));
        match conjunction(after.into_iter().chain(ends.until.map(|until| end.clone().lt_eq(lit(until))))) {
            Some(condition) => filter(state, condition),
            None => Ok(state),
        }
    }
}

/// Computes the end of a window from the first key of a state that tells it.
fn window_end(keys: &[Option<TimeRole>]) -> Option<Expr> {
    let (at, to_end) = keys.iter().enumerate().find_map(|(at, role)| Some((at, role.as_ref()?.to_end()?)))?;
    Some(cast(ident(key_name(at)), DataType::Int64) + lit(to_end))
}

fn as_state(rows: LogicalPlan) -> DfResult<LogicalPlan> {
    let count = rows.schema().fields().len();
    rename(rows, (0..count).map(key_name))
}
