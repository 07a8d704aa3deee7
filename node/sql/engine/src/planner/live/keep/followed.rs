//! Tells which parts of a plan depend on the inputs that grow.

use datafusion::common::TableReference;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::logical_expr::{Join, JoinType, LogicalPlan, TableScan};
use shoal_arrow::walk::WalkPlan;
use shoal_optimizer::{TimeWindow, WindowShape};
use shoal_sql::AT_COLUMN;
use shoal_types::{LiveDefinition, LiveKind, Result};

use crate::front_end::TableRequest;
use crate::planner::live::facts::{InputClock, LiveFacts};
use crate::planner::live::snapshot::LiveSnapshot;

/// The tables of a view's query whose new rows it takes in. All others count as they are at that moment.
#[derive(Debug, Clone)]
pub(crate) struct FollowedInputs(Vec<FollowedInput>);

#[derive(Debug, Clone)]
struct FollowedInput {
    table: TableReference,
    /// Its columns whose values are known not to go far back.
    times: Vec<(String, InputClock)>,
    /// Whether its rows may be taken back.
    changes: bool,
}

impl FollowedInputs {
    pub(crate) fn new(
        view: &LiveDefinition,
        facts: &LiveFacts,
        requests: &[TableRequest],
        live: &[LiveSnapshot],
    ) -> Result<Self> {
        let grown = requests.iter().filter(|request| facts.tables.first().is_some_and(|it| request.is_latest_of(it)));
        let mut inputs: Vec<_> = grown
            .map(|request| FollowedInput {
                table: request.reference.table_reference(),
                times: Vec::new(),
                changes: false,
            })
            .collect();
        for log in live {
            let Some(input) = view.inputs.iter().position(|input| input.name.as_str() == log.name) else { continue };
            let events = LiveFacts::of(&log.definition)?.time_columns.into_iter().map(|name| (name, false));
            let changes = log.definition.has_primary_key();
            let arrival = (log.definition.kind == LiveKind::Source && !changes).then(|| (AT_COLUMN.to_owned(), true));
            let times =
                events.chain(arrival).map(|(name, is_arrival)| (name, InputClock { input, is_arrival })).collect();
            inputs.push(FollowedInput { table: log.reference.table_reference(), times, changes });
        }
        Ok(Self(inputs))
    }

    /// The clock that a column of a scan keeps to.
    pub(super) fn clock(&self, scan: &TableScan, column: &str) -> Option<InputClock> {
        self.input(scan)?.times.iter().find(|(name, _)| name == column).map(|(_, clock)| *clock)
    }

    /// Whether a plan reads a followed input, be it in a subquery.
    pub(crate) fn grows(&self, plan: &LogicalPlan) -> bool {
        has_scan(plan, |scan| self.input(scan).is_some())
    }

    /// Whether it reads one whose rows may be taken back.
    pub(crate) fn changes(&self, plan: &LogicalPlan) -> bool {
        has_scan(plan, |scan| self.input(scan).is_some_and(|input| input.changes))
    }

    /// Whether it reads a table that is not followed.
    pub(super) fn reads_others(&self, plan: &LogicalPlan) -> bool {
        has_scan(plan, |scan| self.input(scan).is_none())
    }

    pub(super) fn has_growing_subquery(&self, node: &LogicalPlan) -> bool {
        let mut found = false;
        let searched = node.dyn_apply_subqueries(|subquery| {
            found |= self.grows(subquery);
            Ok(TreeNodeRecursion::Continue)
        });
        found || searched.is_err()
    }

    /// Whether a node's own expressions depend on nothing but the row at hand and tables that do not grow.
    pub(crate) fn stands_alone(&self, node: &LogicalPlan) -> bool {
        !node.contains_outer_reference() && !self.has_growing_subquery(node)
    }

    /// Whether a plan grows, and gives for all rows together what it gives for each batch of them.
    pub(crate) fn is_row_wise(&self, plan: &LogicalPlan) -> bool {
        let is_right_kind = match plan {
            LogicalPlan::TableScan(scan) => self.input(scan).is_some(),
            LogicalPlan::Projection(_) if marks_sessions(plan) => false,
            LogicalPlan::Projection(_)
            | LogicalPlan::Filter(_)
            | LogicalPlan::SubqueryAlias(_)
            | LogicalPlan::Unnest(_)
            | LogicalPlan::Union(_) => plan.inputs().into_iter().all(|input| self.is_row_wise(input)),
            LogicalPlan::Join(join) => self.only_growing_side(join).is_some_and(|side| self.is_row_wise(side)),
            _ => false,
        };
        is_right_kind && self.stands_alone(plan)
    }

    /// The side of a join that grows, if the other does not and each of its rows is joined by itself.
    pub(super) fn only_growing_side<'j>(&self, join: &'j Join) -> Option<&'j LogicalPlan> {
        use JoinType as J;
        let (side, other) = match (self.grows(&join.left), self.grows(&join.right), join.join_type) {
            (true, false, J::Inner | J::Left | J::LeftSemi | J::LeftAnti | J::LeftMark) => (&join.left, &join.right),
            (false, true, J::Inner | J::Right | J::RightSemi | J::RightAnti | J::RightMark) => {
                (&join.right, &join.left)
            }
            _ => return None,
        };
        other.all_out_ref_exprs().is_empty().then_some(side.as_ref())
    }

    fn input(&self, scan: &TableScan) -> Option<&FollowedInput> {
        self.0.iter().find(|input| input.table == scan.table_name)
    }
}

pub(super) fn marks_sessions(node: &LogicalPlan) -> bool {
    matches!(node, LogicalPlan::Projection(projection)
        if TimeWindow::of(projection).is_some_and(|window| matches!(window.shape, WindowShape::Session { .. })))
}

fn has_scan(plan: &LogicalPlan, is_wanted: impl Fn(&TableScan) -> bool) -> bool {
    let stop_there = |node: &LogicalPlan| match node {
        LogicalPlan::TableScan(scan) if is_wanted(scan) => Ok(TreeNodeRecursion::Stop),
        _ => Ok(TreeNodeRecursion::Continue),
    };
    !matches!(plan.dyn_apply_with_subqueries(stop_there), Ok(TreeNodeRecursion::Continue))
}
