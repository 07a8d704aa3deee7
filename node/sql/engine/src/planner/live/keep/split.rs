//! Finds the parts of a plan that can be kept: the lowest nodes above the rows that grow.

use datafusion::common::Result as DfResult;
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::logical_expr::{Expr, LogicalPlan};
use shoal_arrow::walk::{Walk, WalkPlan};
use shoal_optimizer::{TimeWindow, without_alias};

use super::followed::{FollowedInputs, marks_sessions};
use super::groups::{KeptGroups, MergeFunctions};
use super::part::{KeptPart, SessionColumns};
use super::roles::{keeps_windows_apart, timed_window};
use super::signed::SignedGroups;
use super::top_rows::TopRows;

/// Gives the plan that stands in the place of a part.
type Replace<'r> = &'r mut dyn FnMut(KeptPart) -> DfResult<LogicalPlan>;

pub(super) struct PlanSplitter {
    pub followed: FollowedInputs,
    /// Whether each window is emitted once. Rows can then be kept as they are, because they do not stay for long.
    pub is_closing: bool,
    pub functions: MergeFunctions,
}

/// One pass over a plan.
struct SplitPass<'a> {
    splitter: &'a PlanSplitter,
    replace: Replace<'a>,
    /// The first reason why the plan cannot be kept.
    obstacle: Option<String>,
}

impl PlanSplitter {
    /// Replaces each part. The inner error says why some rows that grow belong to none.
    pub(super) fn split<'a>(
        &'a self,
        plan: LogicalPlan,
        replace: Replace<'a>,
    ) -> DfResult<Result<LogicalPlan, String>> {
        let mut pass = SplitPass { splitter: self, replace, obstacle: None };
        let plan = pass.visit(plan, None, None)?;
        Ok(pass.obstacle.map_or(Ok(plan), Err))
    }
}

impl SplitPass<'_> {
    /// `above` is why the parent is no part, and `top` chooses the only rows of a part below that matter.
    fn visit(&mut self, node: LogicalPlan, above: Option<&str>, top: Option<&TopRows>) -> DfResult<LogicalPlan> {
        let PlanSplitter { followed, is_closing, functions } = self.splitter;
        if self.obstacle.is_some() || !followed.grows(&node) {
            return Ok(node);
        }
        if let Some(part) = KeptPart::of_groups(&node, followed, functions, *is_closing)? {
            return (self.replace)(part);
        }
        if followed.changes(&node) && (*is_closing || followed.is_row_wise(&node)) {
            self.obstacle = Some(above.unwrap_or("it passes on rows that change").to_owned());
            return Ok(node);
        }
        if followed.is_row_wise(&node) || *is_closing && SessionColumns::of(&node, followed).is_some() {
            let part = KeptPart::of_rows(node, top.cloned(), followed, *is_closing)?;
            self.obstacle = match is_closing {
                true => (!part.is_in_windows()).then(|| NO_WINDOW.to_owned()),
                false => above.filter(|_| top.is_none()).map(str::to_owned),
            };
            return if self.obstacle.is_some() { Ok(part.node) } else { (self.replace)(part) };
        }
        // The readers of such rows look like tables that do not grow.
        if matches!(node, LogicalPlan::MaterializedCte(_) | LogicalPlan::RecursiveQuery(_)) {
            self.obstacle = Some("it has a recursive or materialized WITH".into());
            return Ok(node);
        }
        if *is_closing && !keeps_windows_apart(&node, followed) {
            self.obstacle = Some(why_windows_meet(&node, followed).into());
            return Ok(node);
        }
        let (why, own_top) = (why_no_part(&node, followed, functions), TopRows::of(&node, followed));
        let node =
            node.dyn_map_subqueries(|subquery| self.visit(subquery, Some(&why), None).map(Transformed::yes))?.data;
        let top = own_top.as_ref().or(top);
        node.map_children(|input| self.visit(input, Some(&why), top).map(Transformed::yes)).data()?.recompute_schema()
    }
}

const NO_WINDOW: &str = "it reads rows that are in no window of TUMBLE, HOP or SESSION over the column of a \
                         WATERMARK or over _at, or it does not select their window_end";

fn why_no_part(node: &LogicalPlan, followed: &FollowedInputs, functions: &MergeFunctions) -> String {
    let why = match node {
        LogicalPlan::Subquery(_) => "a subquery in it reads rows that grow",
        _ if !followed.stands_alone(node) => "a subquery in it reads rows that grow",
        LogicalPlan::Aggregate(_) | LogicalPlan::Distinct(_)
            if followed.changes(node) && followed.reads_others(node) =>
        {
            "it groups rows that change after joining them with a table. Group them first, and join the groups"
        }
        LogicalPlan::Window(_) | LogicalPlan::Sort(_) | LogicalPlan::Limit(_) if followed.changes(node) => {
            "it ranks or orders single rows that change"
        }
        LogicalPlan::Aggregate(aggregate) => {
            let is_unknown = |call: &&Expr| match followed.changes(node) {
                true => {
                    SignedGroups::new(Vec::new(), std::slice::from_ref(*call), &aggregate.input, functions).is_none()
                }
                false => !KeptGroups::can_merge(call, &aggregate.input, functions),
            };
            match aggregate.aggr_expr.iter().find(is_unknown).map(without_alias) {
                Some(Expr::AggregateFunction(call)) => {
                    return format!("its aggregate {} cannot be merged from parts", call.func.name());
                }
                _ => "it has ROLLUP, CUBE or GROUPING SETS",
            }
        }
        LogicalPlan::Join(join) if followed.grows(&join.left) && followed.grows(&join.right) => {
            "it joins two inputs that grow, without grouping both first"
        }
        LogicalPlan::Join(_) | LogicalPlan::AsOfJoin(_) => "a new row can take back a row of its join",
        LogicalPlan::Window(_) => "it has a window function other than the first N by rank",
        LogicalPlan::Sort(_) | LogicalPlan::Limit(_) => "it has ORDER BY or LIMIT without the other",
        LogicalPlan::Union(_) => "it unites single rows with others that do not grow in the same way",
        LogicalPlan::Distinct(_) => "it has DISTINCT ON",
        _ if marks_sessions(node) => "its SESSION is not followed directly by a GROUP BY",
        _ => "it has an operator whose result cannot be kept",
    };
    why.to_owned()
}

fn why_windows_meet(node: &LogicalPlan, followed: &FollowedInputs) -> &'static str {
    match node {
        _ if !followed.stands_alone(node) => "a subquery in it reads the rows of all windows",
        LogicalPlan::Limit(_) | LogicalPlan::Sort(_) => "its LIMIT counts the rows of all windows",
        _ if has_untimed_window(node, followed, |rows| followed.is_row_wise(rows)) => {
            "a window in it is over a time that has no watermark. Use the column of a WATERMARK unchanged, _at, or the \
             window_end of a closing view: the window_start of HOP and SESSION has none"
        }
        _ if has_untimed_window(node, followed, |rows| followed.grows(rows)) => {
            "a window in it is over rows that may still change, such as groups. Make those a materialized view of \
             their own, with EMIT ON WINDOW CLOSE"
        }
        LogicalPlan::Aggregate(_) | LogicalPlan::Distinct(_) => {
            "a GROUP BY or DISTINCT in it lacks the window_end of a window over the column of a WATERMARK or over _at"
        }
        LogicalPlan::Window(_) => {
            "a window function in it is not partitioned by window_end, and is no single row_number() = 1 in the \
             ascending order of _at or of the column of a WATERMARK"
        }
        LogicalPlan::Join(_) | LogicalPlan::AsOfJoin(_) => {
            "a join in it lacks ON a.window_end = b.window_end, and is no single join of rows whose watermarks' columns \
             are a bounded time apart, as with b.at BETWEEN a.at AND a.at + INTERVAL '1 hour'"
        }
        LogicalPlan::Union(_) => "it unites windows with rows that are in none",
        _ => "its SESSION is not made of single rows, with columns as its keys",
    }
}

/// Whether a plan has a window that never closes, over rows of some kind.
fn has_untimed_window(plan: &LogicalPlan, followed: &FollowedInputs, is_over: impl Fn(&LogicalPlan) -> bool) -> bool {
    let is_untimed = |node: &LogicalPlan| {
        matches!(node, LogicalPlan::Projection(mark) if TimeWindow::of(mark).is_some() && is_over(mark.input.as_ref()))
            && timed_window(node, followed).is_none()
    };
    plan.exists(|node| Ok(is_untimed(node))).unwrap_or(false)
}
