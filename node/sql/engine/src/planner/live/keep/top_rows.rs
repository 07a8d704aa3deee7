//! Recognises a query that needs only its first rows. A row that is not among the first of a batch never will be.

use std::sync::Arc;

use datafusion::common::{Result as DfResult, ScalarValue};
use datafusion::logical_expr::utils::split_conjunction;
use datafusion::logical_expr::{
    BinaryExpr, Expr, FetchType, LogicalPlan, LogicalPlanBuilder, Operator, SkipType, Sort, SortExpr, Window, ident,
    lit,
};
use shoal_optimizer::without_alias;

use super::followed::FollowedInputs;
use crate::relations::columns::{all_columns, filter, place_of, project};

const RANKS: [&str; 3] = ["row_number", "rank", "dense_rank"];
const RANK: &str = "__rank";

#[derive(Debug, Clone, PartialEq)]
pub(super) enum TopRows {
    /// `ORDER BY … LIMIT n`.
    Sorted(Vec<SortExpr>, usize),
    /// `row_number() OVER (…) <= n`.
    Ranked(Box<Expr>, u64),
}

impl TopRows {
    /// Recognises a limit or a filter that chooses the first of some row-wise rows below it.
    pub(super) fn of(node: &LogicalPlan, followed: &FollowedInputs) -> Option<Self> {
        match node {
            LogicalPlan::Limit(limit) => {
                let (SkipType::Literal(skip), FetchType::Literal(Some(fetch))) =
                    (limit.get_skip_type().ok()?, limit.get_fetch_type().ok()?)
                else {
                    return None;
                };
                Some(Self::Sorted(order_of(&limit.input, followed)?, skip.checked_add(fetch)?))
            }
            LogicalPlan::Filter(filter) => split_conjunction(&filter.predicate).into_iter().find_map(|term| {
                let Expr::BinaryExpr(BinaryExpr { left, op: Operator::Lt | Operator::LtEq | Operator::Eq, right }) =
                    term
                else {
                    return None;
                };
                let ScalarValue::Int64(Some(count)) = without_cast(right).as_literal()? else { return None };
                let rank = rank_in(&filter.input, place_of(without_cast(left), &filter.input)?, followed)?;
                Some(Self::Ranked(Box::new(rank), u64::try_from(*count).ok()?))
            }),
            _ => None,
        }
    }

    pub(super) fn choose(&self, rows: LogicalPlan) -> DfResult<LogicalPlan> {
        match self {
            Self::Sorted(keys, count) => {
                let sorted = LogicalPlan::Sort(Sort { expr: keys.clone(), input: Arc::new(rows), fetch: None });
                LogicalPlanBuilder::from(sorted).limit(0, Some(*count))?.build()
            }
            Self::Ranked(rank, count) => {
                let columns = all_columns(&rows);
                let ranked = LogicalPlan::Window(Window::try_new(vec![Expr::clone(rank).alias(RANK)], Arc::new(rows))?);
                project(filter(ranked, ident(RANK).lt_eq(lit(*count)))?, columns)
            }
        }
    }
}

fn order_of(plan: &LogicalPlan, followed: &FollowedInputs) -> Option<Vec<SortExpr>> {
    match plan {
        LogicalPlan::Sort(sort) if followed.is_row_wise(&sort.input) && followed.stands_alone(plan) => {
            Some(sort.expr.clone())
        }
        LogicalPlan::Projection(projection) if !marks_window(plan) => order_of(&projection.input, followed),
        LogicalPlan::SubqueryAlias(alias) => order_of(&alias.input, followed),
        _ => None,
    }
}

/// Returns the call that gives a column, if it is a rank, and the only window function over row-wise rows.
fn rank_in(plan: &LogicalPlan, column: usize, followed: &FollowedInputs) -> Option<Expr> {
    match plan {
        LogicalPlan::Window(window) if followed.is_row_wise(&window.input) && followed.stands_alone(plan) => {
            let [call] = &window.window_expr[..] else { return None };
            let is_rank = matches!(without_alias(call), Expr::WindowFunction(it) if RANKS.contains(&it.fun.name()));
            (is_rank && column == window.input.schema().fields().len()).then(|| without_alias(call).clone())
        }
        LogicalPlan::Projection(projection) if !marks_window(plan) => {
            rank_in(&projection.input, place_of(projection.expr.get(column)?, &projection.input)?, followed)
        }
        LogicalPlan::SubqueryAlias(alias) => rank_in(&alias.input, column, followed),
        _ => None,
    }
}

/// Such a projection may multiply rows, or look at their neighbours.
fn marks_window(plan: &LogicalPlan) -> bool {
    matches!(plan, LogicalPlan::Projection(projection) if shoal_optimizer::TimeWindow::of(projection).is_some())
}

pub(crate) fn without_cast(expr: &Expr) -> &Expr {
    match without_alias(expr) {
        Expr::Cast(cast) if cast.field.data_type().is_numeric() => without_cast(&cast.expr),
        other => other,
    }
}
