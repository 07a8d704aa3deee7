//! Finds the columns that tell the rows of a view apart, and where their values come from.

use datafusion::common::ScalarValue;
use datafusion::logical_expr::utils::split_conjunction;
use datafusion::logical_expr::{BinaryExpr, Distinct, Expr, Join, JoinType, LogicalPlan, Operator, Window};
use shoal_optimizer::{TimeWindow, without_alias};
use shoal_types::{Error, ErrorCode, LiveDefinition, Result};

use crate::planner::live::change_log::key_columns;
use crate::planner::live::facts::is_hidden_in;
use crate::planner::live::keep::{FollowedInputs, without_cast};
use crate::planner::live::snapshot::{LiveSnapshot, WantedRows};
use crate::relations::columns::place_of;

/// Sets of columns, by their places. No two rows are equal in all columns of a set.
type UniqueKeys = Vec<Vec<usize>>;

/// Joins multiply the keys.
const KEYS_MAX: usize = 16;

/// Gives a view whose rows change the key that its statement names, or else one that follows from its query.
pub(crate) fn choose_key(
    view: &mut LiveDefinition,
    named: Option<&str>,
    plan: &LogicalPlan,
    live: &[LiveSnapshot],
) -> Result<()> {
    let names: Vec<&str> = plan.schema().fields().iter().map(|field| field.name().as_str()).collect();
    let place = |name: &str| {
        names.iter().position(|it| it.eq_ignore_ascii_case(name.trim().trim_matches('"'))).ok_or_else(|| {
            let what = format!("the view has no column '{}' for its primary_key", name.trim());
            Error::invalid(what, format!("its columns are: {}", names.join(", "))).with_code(ErrorCode::MissingColumn)
        })
    };
    let key = match (named, view.is_append_only()) {
        (Some(_), true) => {
            let hint = "leave it out; GROUP BY or QUALIFY row_number() OVER (…) = 1 gives one row for each key";
            return Err(Error::invalid("primary_key has no effect on this view: its rows are only appended", hint));
        }
        (Some(named), false) => Some(named.split(',').map(place).collect::<Result<_>>()?),
        (None, true) => None,
        (None, false) => unique_keys(plan, live).into_iter().next(),
    };
    let Some(mut key) = key else { return Ok(()) };
    key.sort_unstable();
    key.dedup();
    view.set_primary_key(&key);
    if named.is_none() && names.iter().any(|name| is_hidden_in(view, name)) {
        view.options.remove(LiveDefinition::PRIMARY_KEY);
    }
    Ok(())
}

/// The best comes first. Each step checks the key, so a wrong one is told.
fn unique_keys(plan: &LogicalPlan, live: &[LiveSnapshot]) -> UniqueKeys {
    let of = |input: &LogicalPlan| unique_keys(input, live);
    let chosen = |key: Vec<usize>, exprs: &[Expr], input: &LogicalPlan| -> Option<Vec<usize>> {
        key.into_iter().map(|at| exprs.iter().position(|expr| place_of(expr, input) == Some(at))).collect()
    };
    match plan {
        LogicalPlan::TableScan(scan) => {
            let read = live.iter().find(|it| it.reference.table_reference() == scan.table_name);
            read.filter(|it| it.work == WantedRows::Read)
                .and_then(|it| it.definition.primary_key())
                .into_iter()
                .collect()
        }
        LogicalPlan::Projection(projection) if TimeWindow::of(projection).is_none() => of(&projection.input)
            .into_iter()
            .filter_map(|key| chosen(key, &projection.expr, &projection.input))
            .collect(),
        LogicalPlan::Aggregate(aggregate) if !matches!(aggregate.group_expr.first(), Some(Expr::GroupingSet(_))) => {
            let all: Vec<usize> = (0..plan.schema().fields().len() - aggregate.aggr_expr.len()).collect();
            let without =
                |name: &str| all.iter().copied().filter(|at| plan.schema().field(*at).name() != name).collect();
            // One bound of a window tells the other.
            let shorter: [Vec<usize>; 2] = ["window_end", "window_start"].map(without);
            let has_both = shorter.iter().all(|key| key.len() < all.len());
            [all].into_iter().chain(shorter.into_iter().filter(|_| has_both)).collect()
        }
        LogicalPlan::Distinct(Distinct::All(_)) => vec![(0..plan.schema().fields().len()).collect()],
        LogicalPlan::Distinct(Distinct::On(on)) => {
            places(&on.on_expr, &on.input).and_then(|key| chosen(key, &on.select_expr, &on.input)).into_iter().collect()
        }
        LogicalPlan::Window(window) => numbered_keys(window).chain(of(&window.input)).collect(),
        LogicalPlan::Filter(filter) => {
            let fixed: Vec<usize> =
                split_conjunction(&filter.predicate).into_iter().filter_map(|it| equal_to_one(it, plan)).collect();
            let keys = keys_where(&filter.input, &split_conjunction(&filter.predicate), live);
            let shorter =
                keys.iter().map(|key| key.iter().copied().filter(|at| !fixed.contains(at)).collect::<Vec<_>>());
            keys.iter().cloned().zip(shorter).flat_map(|(key, shorter)| [key, shorter]).take(KEYS_MAX).collect()
        }
        LogicalPlan::Join(_) => keys_where(plan, &[], live),
        LogicalPlan::SubqueryAlias(_) | LogicalPlan::Sort(_) | LogicalPlan::Limit(_) => {
            plan.inputs().into_iter().flat_map(of).collect()
        }
        _ => Vec::new(),
    }
}

fn places(exprs: &[Expr], input: &LogicalPlan) -> Option<Vec<usize>> {
    exprs.iter().map(|expr| place_of(expr, input)).collect()
}

/// `row_number()` with the columns of its partitions.
fn numbered_keys(window: &Window) -> impl Iterator<Item = Vec<usize>> {
    (window.input.schema().fields().len()..).zip(&window.window_expr).filter_map(|(at, call)| {
        match without_alias(call) {
            Expr::WindowFunction(call) if call.fun.name() == "row_number" => {
                Some([places(&call.params.partition_by, &window.input)?, vec![at]].concat())
            }
            _ => None,
        }
    })
}

/// The column in `rank = 1`.
fn equal_to_one(term: &Expr, rows: &LogicalPlan) -> Option<usize> {
    let Expr::BinaryExpr(BinaryExpr { left, op: Operator::Eq, right }) = term else { return None };
    place_of(without_cast(left), rows)
        .filter(|_| without_cast(right).as_literal() == Some(&ScalarValue::Int64(Some(1))))
}

/// The keys of those rows that pass some filters, which may be the conditions of inner joins.
fn keys_where(plan: &LogicalPlan, filters: &[&Expr], live: &[LiveSnapshot]) -> UniqueKeys {
    let LogicalPlan::Join(join) = plan else { return unique_keys(plan, live) };
    let filters = if join.join_type == JoinType::Inner { filters } else { &[] };
    join_keys(join, filters, keys_where(&join.left, filters, live), keys_where(&join.right, filters, live))
}

fn join_keys(join: &Join, filters: &[&Expr], left: UniqueKeys, right: UniqueKeys) -> UniqueKeys {
    let terms =
        join.filter.iter().flat_map(split_conjunction).chain(filters.iter().copied()).filter_map(|term| match term {
            Expr::BinaryExpr(BinaryExpr { left, op: Operator::Eq, right }) => Some((left.as_ref(), right.as_ref())),
            _ => None,
        });
    let sides = |one, other| place_of(without_cast(one), &join.left).zip(place_of(without_cast(other), &join.right));
    let equal = terms.chain(join.on.iter().map(|(one, other)| (one, other)));
    let (on_left, on_right): (Vec<_>, Vec<_>) =
        equal.filter_map(|(one, other)| sides(one, other).or(sides(other, one))).unzip();
    let has_one_match = |keys: &UniqueKeys, on: &[usize]| keys.iter().any(|key| key.iter().all(|at| on.contains(at)));
    let (keeps_left, keeps_right) = match join.join_type {
        JoinType::LeftSemi | JoinType::LeftAnti | JoinType::LeftMark => return left,
        JoinType::RightSemi | JoinType::RightAnti | JoinType::RightMark => return right,
        JoinType::Inner => (has_one_match(&right, &on_right), has_one_match(&left, &on_left)),
        JoinType::Left => (has_one_match(&right, &on_right), false),
        JoinType::Right => (false, has_one_match(&left, &on_left)),
        JoinType::Full => (false, false),
    };
    let width = join.left.schema().fields().len();
    let right: UniqueKeys = right.iter().map(|key| key.iter().map(|at| at + width).collect()).collect();
    let pairs = left.iter().flat_map(|one| right.iter().map(move |other| [&one[..], other].concat()));
    let single = left.iter().filter(|_| keeps_left).chain(right.iter().filter(|_| keeps_right));
    single.cloned().chain(pairs).take(KEYS_MAX).collect()
}

/// Pairs columns of the view's key with those of a node below, such that rows with one value there only ever change
/// rows with that value here. `name_in` recognises the node, and names its column.
pub(crate) fn traced_columns(
    view: &LiveDefinition,
    plan: &LogicalPlan,
    followed: &FollowedInputs,
    name_in: impl Fn(&LogicalPlan, usize) -> Option<String>,
) -> Vec<(String, String)> {
    let trace = |mut at: usize| {
        let (mut node, field) = (plan, plan.schema().field(at));
        // Equal values of these types may differ in their bytes.
        if field.data_type().is_floating() || field.data_type().is_nested() {
            return None;
        }
        loop {
            if let Some(name) = name_in(node, at) {
                return Some((field.name().clone(), name));
            }
            let [input] = node.inputs()[..] else { return None };
            let is_partition = |call: &Expr| {
                matches!(without_alias(call), Expr::WindowFunction(call)
                    if call.params.partition_by.iter().any(|key| place_of(key, input) == Some(at)))
            };
            at = match node {
                _ if !followed.stands_alone(node) => return None,
                LogicalPlan::Projection(it) if TimeWindow::of(it).is_none() => place_of(it.expr.get(at)?, input)?,
                LogicalPlan::Window(window) if window.window_expr.iter().all(is_partition) => at,
                LogicalPlan::Sort(sort) if sort.fetch.is_none() => at,
                LogicalPlan::Filter(_) | LogicalPlan::SubqueryAlias(_) => at,
                _ => return None,
            };
            node = input;
        }
    };
    view.primary_key().into_iter().flatten().filter_map(trace).collect()
}

/// [`traced_columns`] of a view that passes on the rows of one source, with its whole key.
pub(crate) fn source_columns(
    view: &LiveDefinition,
    plan: &LogicalPlan,
    followed: &FollowedInputs,
    live: &[LiveSnapshot],
) -> Vec<(String, String)> {
    let ([source], [_]) = (live, &view.inputs[..]) else { return Vec::new() };
    let key = key_columns(&source.definition);
    let traced = traced_columns(view, plan, followed, |node, at| {
        let is_source = matches!(node, LogicalPlan::TableScan(_)) && followed.changes(node);
        Some(node.schema().field(at).name().clone()).filter(|name| is_source && key.contains(name))
    });
    if key.iter().all(|column| traced.iter().any(|(_, name)| name == column)) { traced } else { Vec::new() }
}
