//! Splits the query of a view into the parts that are kept, and the rest that runs at each read.
//!
//! ```text
//! before                       after
//! Filter: n > 10               Filter: n > 10
//!   Aggregate: k, count(*) n     Aggregate: k, sum(s) n
//!     Filter: price > 0            Union
//!       TableScan: bids              TableScan: runs
//!                                    Aggregate: k, count(*) s
//!                                      Filter: price > 0
//!                                        TableScan: bids, the new rows
//! ```
//!
//! The plan is analyzed and not optimized. Runs hold the rows of all parts: `__part` tells whose a row is, and the
//! columns of the other parts are NULL.

mod followed;
mod groups;
mod late;
mod part;
pub(crate) mod roles;
mod signed;
mod split;
mod stateful;
mod top_rows;

use arrow::datatypes::Fields;
use datafusion::common::{Result as DfResult, internal_err};
use datafusion::execution::session_state::SessionState;
use datafusion::logical_expr::{LogicalPlan, ident, lit};
use shoal_optimizer::with_columns;

pub(crate) use self::followed::FollowedInputs;
pub(super) use self::late::with_watermark;
pub(crate) use self::roles::{TimeRole, roles, timed_windows};
pub(crate) use self::stateful::{DUE, StatefulQuery, can_be_looked_up};
pub(crate) use self::top_rows::without_cast;

use self::groups::MergeFunctions;
use self::part::KeptPart;
use self::split::PlanSplitter;
use super::facts::WindowEnds;
use crate::relations::columns::{
    all_columns, column_named, conform, filter, project, rename, stored_fields, union_all, union_by_name,
};

const PART: &str = "__part";

/// Whether a row belongs to the runs that are merged.
const IS_MERGED: &str = "__is_merged";

/// A query of which the costly parts can be kept.
pub(crate) struct KeptQuery {
    plan: LogicalPlan,
    splitter: PlanSplitter,
    parts: Vec<KeptPart>,
}

impl KeptQuery {
    /// The inner error says in words why the query cannot be kept.
    pub(crate) fn new(
        plan: LogicalPlan,
        followed: FollowedInputs,
        is_closing: bool,
        session: &SessionState,
    ) -> DfResult<Result<Self, String>> {
        let (splitter, mut parts) =
            (PlanSplitter { followed, is_closing, functions: MergeFunctions::of(session)? }, Vec::new());
        let split = splitter.split(plan.clone(), &mut |part| {
            let node = part.node.clone();
            if !parts.contains(&part) {
                parts.push(part);
            }
            Ok(node)
        })?;
        Ok(split.map(|_| Self { plan, splitter, parts }))
    }

    /// Whether everything that is kept belongs to a window that ends.
    pub(crate) fn is_in_windows(&self) -> bool {
        self.parts.iter().all(KeptPart::is_in_windows)
    }

    /// The columns of a run.
    pub(crate) fn state(&self) -> DfResult<Fields> {
        Ok(stored_fields(self.new_run()?.schema().fields()))
    }

    /// The column of a run that a column of a node is, if that node is the only part.
    pub(crate) fn run_column(&self, node: &LogicalPlan, at: usize) -> Option<String> {
        let [part] = &self.parts[..] else { return None };
        Some(stored_name(0, &part.state_column(at).filter(|_| part.node == *node)?))
    }

    /// What is kept of the new rows.
    pub(super) fn new_run(&self) -> DfResult<LogicalPlan> {
        self.pack(|_, part| self.keep(part))
    }

    /// Merges runs, without the windows that end before `ends`. Whether a session does shows in all runs together.
    pub(super) fn merged(&self, runs: &LogicalPlan, others: &LogicalPlan, ends: WindowEnds) -> DfResult<LogicalPlan> {
        self.pack(|at, part| {
            let mut state = self.unpack(runs, at)?;
            if part.has_sessions() {
                let marked = |state, is_merged: bool| with_columns(state, vec![lit(is_merged).alias(IS_MERGED)]);
                let all = union_all(vec![marked(state, true)?, marked(self.unpack(others, at)?, false)?])?;
                state = conform(filter(part.join_sessions(all)?, ident(IS_MERGED))?, &part.fields)?;
            }
            part.merge(part.within(state, ends)?)
        })
    }

    /// The rows of the query, for the windows within `ends`.
    pub(super) fn answer(&self, runs: &LogicalPlan, has_new_rows: bool, ends: WindowEnds) -> DfResult<LogicalPlan> {
        let answer = self.splitter.split(self.plan.clone(), &mut |part| {
            let Some(at) = self.parts.iter().position(|known| *known == part) else {
                return internal_err!("a view's query has a part that it did not have");
            };
            let mut states = vec![self.unpack(runs, at)?];
            if has_new_rows {
                states.push(self.keep(&part)?);
            }
            part.finish(part.within(part.join_sessions(union_all(states)?)?, ends)?)
        })?;
        answer.or_else(|why| internal_err!("a view's query is no longer kept: {why}"))
    }

    /// The rows that came too late for a window, as they enter it.
    pub(super) fn late_rows(&self) -> DfResult<LogicalPlan> {
        late::late_rows(&self.plan, &self.splitter.followed)
    }

    fn keep(&self, part: &KeptPart) -> DfResult<LogicalPlan> {
        let rows = part.rows.clone();
        part.keep(if self.splitter.is_closing { late::on_time(rows, &self.splitter.followed)? } else { rows })
    }

    /// Puts the rows of all parts into one table.
    fn pack(&self, state: impl Fn(usize, &KeptPart) -> DfResult<LogicalPlan>) -> DfResult<LogicalPlan> {
        let packed = |(at, part): (usize, &KeptPart)| {
            let state = state(at, part)?;
            let own = all_columns(&state).into_iter().zip(&part.fields);
            let own = own.map(|(column, field)| column.alias(stored_name(at, field.name())));
            let number = (self.parts.len() > 1).then(|| lit(at as i32).alias(PART));
            project(state, number.into_iter().chain(own).collect())
        };
        union_by_name(self.parts.iter().enumerate().map(packed).collect::<DfResult<_>>()?)
    }

    fn unpack(&self, runs: &LogicalPlan, at: usize) -> DfResult<LogicalPlan> {
        let names = || self.parts[at].fields.iter().map(|field| field.name().clone());
        let columns = names().map(|name| column_named(runs, &stored_name(at, &name))).collect::<DfResult<_>>()?;
        let rows = match self.parts.len() {
            1 => runs.clone(),
            _ => filter(runs.clone(), column_named(runs, PART)?.eq(lit(at as i32)))?,
        };
        rename(project(rows, columns)?, names())
    }
}

fn stored_name(part: usize, name: &str) -> String {
    format!("p{part}{name}")
}
