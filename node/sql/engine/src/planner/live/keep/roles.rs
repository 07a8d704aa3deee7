//! Follows times and the bounds of their windows through the columns of a plan.

use datafusion::common::Result as DfResult;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::logical_expr::utils::{grouping_set_to_exprlist, split_conjunction};
use datafusion::logical_expr::{BinaryExpr, Distinct, Expr, Join, JoinType, LogicalPlan, Operator, Projection};
use shoal_arrow::walk::WalkPlan;
use shoal_optimizer::{TimeWindow, WindowShape, without_alias};

use super::followed::{FollowedInputs, marks_sessions};
use crate::planner::live::facts::InputClock;
use crate::relations::columns::place_of;

/// What a column says about the time of its row.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum TimeRole {
    /// It is a time that keeps to these clocks, all of one kind.
    Time(Vec<InputClock>),
    /// It is the start of a window over such a time, with this size. Sessions have none.
    Start(Option<i64>),
    End,
}

impl TimeRole {
    /// How many µs behind the column's value the window ends, if that is fixed.
    pub(crate) fn to_end(&self) -> Option<i64> {
        match self {
            Self::Time(_) => None,
            Self::Start(size_us) => *size_us,
            Self::End => Some(0),
        }
    }

    /// The role of a column of a union.
    fn and(self, other: Self) -> Option<Self> {
        match (self, other) {
            (Self::Time(one), Self::Time(other)) => {
                let all = [one, other].concat();
                all.iter().all(|clock| clock.is_arrival == all[0].is_arrival).then_some(Self::Time(all))
            }
            (one, other) => (one == other).then_some(one),
        }
    }
}

/// Returns the role of each column of a plan.
pub(crate) fn roles(plan: &LogicalPlan, followed: &FollowedInputs) -> Vec<Option<TimeRole>> {
    let of = |input: &LogicalPlan| roles(input, followed);
    let mut found = match plan {
        LogicalPlan::TableScan(scan) => {
            let time = |name: &str| followed.clock(scan, name).map(|clock| TimeRole::Time(vec![clock]));
            plan.schema().fields().iter().map(|field| time(field.name())).collect()
        }
        LogicalPlan::Projection(projection) => projection_roles(projection, followed),
        // Where a row has no partner, its columns are NULL and tell nothing.
        LogicalPlan::Join(join) => match join.join_type {
            JoinType::Inner => [of(&join.left), of(&join.right)].concat(),
            JoinType::Left | JoinType::LeftSemi | JoinType::LeftAnti | JoinType::LeftMark => of(&join.left),
            JoinType::RightSemi | JoinType::RightAnti | JoinType::RightMark => of(&join.right),
            JoinType::Right => [vec![None; join.left.schema().fields().len()], of(&join.right)].concat(),
            JoinType::Full => Vec::new(),
        },
        LogicalPlan::Union(union) => {
            let both = |(one, other): (Option<TimeRole>, Option<TimeRole>)| one?.and(other?);
            let inputs = union.inputs.iter().map(|input| of(input));
            inputs.reduce(|one, other| one.into_iter().zip(other).map(both).collect()).unwrap_or_default()
        }
        LogicalPlan::Aggregate(aggregate) if !matches!(aggregate.group_expr.first(), Some(Expr::GroupingSet(_))) => {
            roles_of(grouping_set_to_exprlist(&aggregate.group_expr).unwrap_or_default(), &aggregate.input, followed)
        }
        LogicalPlan::Distinct(Distinct::On(on)) => roles_of(&on.select_expr, &on.input, followed),
        LogicalPlan::Unnest(unnest) => {
            let below = of(&unnest.input);
            unnest.dependency_indices.iter().map(|at| below.get(*at).cloned().flatten()).collect()
        }
        LogicalPlan::Filter(_)
        | LogicalPlan::SubqueryAlias(_)
        | LogicalPlan::Sort(_)
        | LogicalPlan::Limit(_)
        | LogicalPlan::Window(_)
        | LogicalPlan::Distinct(_) => plan.inputs().into_iter().flat_map(of).collect(),
        _ => Vec::new(),
    };
    found.resize(plan.schema().fields().len(), None);
    found
}

/// Returns the role of each expression over `input`.
pub(super) fn roles_of<'e>(
    exprs: impl IntoIterator<Item = &'e Expr>,
    input: &LogicalPlan,
    followed: &FollowedInputs,
) -> Vec<Option<TimeRole>> {
    let below = roles(input, followed);
    exprs.into_iter().map(|expr| below[place_of(expr, input)?].clone()).collect()
}

fn projection_roles(projection: &Projection, followed: &FollowedInputs) -> Vec<Option<TimeRole>> {
    let Some(window) = TimeWindow::of(projection) else {
        return roles_of(&projection.expr, &projection.input, followed);
    };
    let mut found = roles_of(projection.expr.iter().chain([window.time]), &projection.input, followed);
    let is_timed = matches!(found.pop(), Some(Some(TimeRole::Time(_)))) && followed.is_row_wise(&projection.input);
    // A row is late or not for one window. A second one over its time would not be told.
    found.iter_mut().filter(|role| matches!(role, Some(TimeRole::Time(_)))).for_each(|role| *role = None);
    if is_timed {
        let size_us = if let WindowShape::Hop { size_us, .. } = window.shape { Some(size_us) } else { None };
        (found[window.start], found[window.end]) = (Some(TimeRole::Start(size_us)), Some(TimeRole::End));
    }
    found
}

/// Returns the window that a node marks, with its clocks, if those tell when it closes.
pub(super) fn timed_window<'p>(
    node: &'p LogicalPlan,
    followed: &FollowedInputs,
) -> Option<(TimeWindow<'p>, Vec<InputClock>)> {
    let LogicalPlan::Projection(projection) = node else { return None };
    let window = TimeWindow::of(projection).filter(|_| followed.is_row_wise(&projection.input))?;
    let TimeRole::Time(clocks) = roles_of([window.time], &projection.input, followed).pop()?? else { return None };
    Some((window, clocks))
}

/// Returns the shape and the clocks of each window in a plan that closes.
pub(crate) fn timed_windows(
    plan: &LogicalPlan,
    followed: &FollowedInputs,
) -> DfResult<Vec<(WindowShape, Vec<InputClock>)>> {
    let mut found = Vec::new();
    plan.dyn_apply_with_subqueries(|node| {
        found.extend(timed_window(node, followed).map(|(window, clocks)| (window.shape, clocks)));
        Ok(TreeNodeRecursion::Continue)
    })?;
    Ok(found)
}

/// Whether each row of a node depends only on rows of windows that end at one time.
pub(super) fn keeps_windows_apart(node: &LogicalPlan, followed: &FollowedInputs) -> bool {
    let has_end = |roles: Vec<Option<TimeRole>>| roles.iter().flatten().any(|role| role.to_end().is_some());
    let is_right_kind = match node {
        LogicalPlan::Projection(_) => !marks_sessions(node),
        LogicalPlan::Filter(_) | LogicalPlan::SubqueryAlias(_) | LogicalPlan::Unnest(_) => true,
        LogicalPlan::Sort(sort) => sort.fetch.is_none(),
        LogicalPlan::Aggregate(_) | LogicalPlan::Distinct(Distinct::All(_)) => has_end(roles(node, followed)),
        LogicalPlan::Distinct(Distinct::On(on)) => has_end(roles_of(&on.on_expr, &on.input, followed)),
        LogicalPlan::Window(window) => window.window_expr.iter().all(|call| {
            matches!(without_alias(call), Expr::WindowFunction(call)
                if has_end(roles_of(&call.params.partition_by, &window.input, followed)))
        }),
        LogicalPlan::Union(union) => union.inputs.iter().all(|input| followed.grows(input)),
        LogicalPlan::Join(join) => followed.only_growing_side(join).is_some() || joins_equal_windows(join, followed),
        _ => false,
    };
    is_right_kind && followed.stands_alone(node)
}

fn joins_equal_windows(join: &Join, followed: &FollowedInputs) -> bool {
    let (left_roles, right_roles) = (roles(&join.left, followed), roles(&join.right, followed));
    let are_bounds = |left: &Expr, right: &Expr| {
        let left = place_of(left, &join.left).and_then(|at| left_roles[at].as_ref()?.to_end());
        left.is_some() && left == place_of(right, &join.right).and_then(|at| right_roles[at].as_ref()?.to_end())
    };
    let terms = join.filter.iter().flat_map(split_conjunction).filter_map(|term| match term {
        Expr::BinaryExpr(BinaryExpr { left, op: Operator::Eq, right }) => Some((left.as_ref(), right.as_ref())),
        _ => None,
    });
    let mut pairs = join.on.iter().map(|(left, right)| (left, right)).chain(terms);
    !join.null_aware && pairs.any(|(one, other)| are_bounds(one, other) || are_bounds(other, one))
}
