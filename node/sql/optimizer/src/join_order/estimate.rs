//! Estimates the cardinality of a plan from file footers and heuristics.

use arrow::datatypes::DataType;
use datafusion::common::stats::Precision;
use datafusion::common::{Column, JoinType, ScalarValue};
use datafusion::datasource::source_as_provider;
use datafusion::logical_expr::utils::split_conjunction;
use datafusion::logical_expr::{Aggregate, BinaryExpr, Expr, Filter, Join, LogicalPlan, Operator, TableScan};

/// Default selectivities, for conditions without statistics.
const EQUAL_SHARE: f64 = 0.1;
const RANGE_SHARE: f64 = 0.3;

/// A column is taken for a row number if its range is within this factor of the number of rows.
const ROW_NUMBER_FACTOR: f64 = 8.0;

/// The estimated row count and column statistics of a plan.
#[derive(Debug, Clone)]
pub(super) struct PlanEstimate {
    pub rows: f64,
    /// The row count before any filter.
    pub unfiltered: f64,
    /// In the order of the plan's schema.
    columns: Vec<Values>,
}

/// The statistics of a column, before filters.
#[derive(Debug, Clone, Copy, Default)]
struct Values {
    distinct: Option<f64>,
    least: Option<f64>,
    greatest: Option<f64>,
}

impl PlanEstimate {
    /// Estimates a plan; `None` if a table's row count is unknown.
    pub(super) fn of(plan: &LogicalPlan) -> Option<Self> {
        match plan {
            LogicalPlan::TableScan(scan) => Self::of_scan(scan),
            LogicalPlan::Filter(Filter { predicate, input, .. }) => {
                let input = Self::of(input)?;
                let share = input.share(split_conjunction(predicate).into_iter(), plan);
                Some(Self { rows: (input.rows * share).max(1.0), ..input })
            }
            LogicalPlan::Projection(projection) => {
                let input = Self::of(&projection.input)?;
                let columns = projection.expr.iter().map(|expr| input.values(expr, &projection.input)).collect();
                Some(Self { columns, ..input })
            }
            LogicalPlan::Aggregate(aggregate) => Self::of_aggregate(aggregate),
            LogicalPlan::Join(join) => Self::of_join(join),
            LogicalPlan::Limit(limit) => {
                let input = Self::of(&limit.input)?;
                let rows = match limit.fetch.as_deref() {
                    Some(Expr::Literal(count, _)) => number(count).unwrap_or(input.rows).min(input.rows),
                    _ => input.rows,
                };
                Some(Self { rows, unfiltered: rows, ..input })
            }
            LogicalPlan::SubqueryAlias(alias) => Self::of(&alias.input),
            LogicalPlan::Sort(sort) => Self::of(&sort.input),
            LogicalPlan::EmptyRelation(empty) => {
                let rows = f64::from(u8::from(empty.produce_one_row));
                Some(Self { rows, unfiltered: rows, columns: Vec::new() })
            }
            LogicalPlan::Values(values) => {
                let rows = values.values.len() as f64;
                Some(Self { rows, unfiltered: rows, columns: Vec::new() })
            }
            _ => {
                let inputs: Option<Vec<Self>> = plan.inputs().into_iter().map(Self::of).collect();
                let inputs = inputs.filter(|inputs| !inputs.is_empty())?;
                let sum = |rows: fn(&Self) -> f64| inputs.iter().map(rows).sum();
                Some(Self {
                    rows: sum(|input| input.rows),
                    unfiltered: sum(|input| input.unfiltered),
                    columns: Vec::new(),
                })
            }
        }
    }

    fn of_scan(scan: &TableScan) -> Option<Self> {
        let table = source_as_provider(&scan.source).ok()?;
        let statistics = table.statistics()?;
        let rows = (*statistics.num_rows.get_value()? as f64).max(1.0);
        let schema = table.schema();
        let values = |name: &str| {
            let at = schema.index_of(name).ok()?;
            let column = statistics.column_statistics.get(at)?;
            let bound = |bound: &Precision<ScalarValue>| bound.get_value().and_then(number);
            let (least, greatest) = (bound(&column.min_value), bound(&column.max_value));
            let counted = column.distinct_count.get_value().map(|count| *count as f64);
            let between = least.zip(greatest).filter(|_| is_whole(schema.field(at).data_type()));
            let distinct = counted.or(between.map(|(least, greatest)| (greatest - least + 1.0).clamp(1.0, rows)));
            Some(Values { distinct, least, greatest })
        };
        let names = scan.projected_schema.fields().iter();
        let columns = names.map(|field| values(field.name()).unwrap_or_default()).collect();
        Some(Self { rows, unfiltered: rows, columns })
    }

    fn of_aggregate(aggregate: &Aggregate) -> Option<Self> {
        let input = Self::of(&aggregate.input)?;
        let groups: Vec<_> = aggregate.group_expr.iter().map(|expr| input.values(expr, &aggregate.input)).collect();
        let of = |rows: f64| {
            let group_rows = |values: &Values| values.distinct.unwrap_or(rows * EQUAL_SHARE).max(1.0);
            groups.iter().map(group_rows).product::<f64>().min(rows)
        };
        let mut columns = groups.clone();
        columns.resize(aggregate.schema.fields().len(), Values::default());
        Some(Self { rows: of(input.rows), unfiltered: of(input.unfiltered), columns })
    }

    fn of_join(join: &Join) -> Option<Self> {
        let (left, right) = (Self::of(&join.left)?, Self::of(&join.right)?);
        let is_keyless =
            join.on.is_empty() && !join.filter.iter().flat_map(split_conjunction).any(is_null_safe_equality);
        // Assume that each row of the larger side has a match, unless a filter dropped it.
        let of = |left: f64, right: f64, smaller: f64| {
            if is_keyless { left * right } else { left * right / smaller }
        };
        let smaller = left.unfiltered.min(right.unfiltered).max(1.0);
        let has_partner = (right.rows / right.unfiltered.max(1.0)).min(1.0);
        let rows = match join.join_type {
            JoinType::LeftSemi | JoinType::LeftMark => left.rows * has_partner,
            JoinType::LeftAnti => left.rows * (1.0 - has_partner).max(EQUAL_SHARE),
            JoinType::RightSemi | JoinType::RightAnti | JoinType::RightMark => right.rows,
            JoinType::Inner => of(left.rows, right.rows, smaller),
            JoinType::Left => of(left.rows, right.rows, smaller).max(left.rows),
            JoinType::Right => of(left.rows, right.rows, smaller).max(right.rows),
            JoinType::Full => of(left.rows, right.rows, smaller).max(left.rows + right.rows),
        };
        let (unfiltered, columns) = match join.join_type {
            JoinType::LeftSemi | JoinType::LeftAnti => (left.unfiltered, left.columns),
            JoinType::LeftMark => (left.unfiltered, [left.columns, vec![Values::default()]].concat()),
            JoinType::RightSemi | JoinType::RightAnti => (right.unfiltered, right.columns),
            JoinType::RightMark => (right.unfiltered, [right.columns, vec![Values::default()]].concat()),
            _ => (of(left.unfiltered, right.unfiltered, smaller), [left.columns, right.columns].concat()),
        };
        Some(Self { rows: rows.max(1.0), unfiltered: unfiltered.max(1.0), columns })
    }

    /// Estimates an upper bound on the distinct values of an expression.
    pub(super) fn distinct(&self, expr: &Expr, plan: &LogicalPlan) -> f64 {
        self.values(expr, plan).distinct.unwrap_or(self.unfiltered)
    }

    /// Whether a column's range suggests that few rows share a value. A far wider range says nothing about that.
    pub(super) fn is_like_row_number(&self, expr: &Expr, plan: &LogicalPlan) -> bool {
        let Values { distinct: Some(distinct), least: Some(least), greatest: Some(greatest) } = self.values(expr, plan)
        else {
            return false;
        };
        self.unfiltered <= distinct * ROW_NUMBER_FACTOR && greatest - least <= distinct * ROW_NUMBER_FACTOR
    }

    fn values(&self, expr: &Expr, plan: &LogicalPlan) -> Values {
        match expr {
            Expr::Column(column) => self.column(column, plan),
            Expr::Alias(alias) => self.values(&alias.expr, plan),
            Expr::Cast(cast) => self.values(&cast.expr, plan),
            _ => Values::default(),
        }
    }

    fn column(&self, column: &Column, plan: &LogicalPlan) -> Values {
        let at = plan.schema().maybe_index_of_column(column);
        at.and_then(|at| self.columns.get(at)).copied().unwrap_or_default()
    }

    /// Estimates the selectivity of a conjunction. Bounds on one column form a range, so one month
    /// of a year selects a twelfth.
    fn share<'a>(&self, conditions: impl Iterator<Item = &'a Expr>, plan: &LogicalPlan) -> f64 {
        let mut share = 1.0;
        let mut ranges: Vec<(&Column, f64, f64)> = Vec::new();
        for condition in conditions {
            let Some((column, operator, at)) = self.bound(condition, plan) else {
                share *= self.share_of(condition, plan);
                continue;
            };
            let known = ranges.iter().position(|(known, ..)| *known == column).unwrap_or_else(|| {
                ranges.push((column, 0.0, 1.0));
                ranges.len() - 1
            });
            let (_, from, to) = &mut ranges[known];
            match operator {
                Operator::Lt | Operator::LtEq => *to = to.min(at),
                _ => *from = from.max(at),
            }
        }
        let least = |column: &Column| 1.0 / self.column(column, plan).distinct.unwrap_or(self.unfiltered).max(1.0);
        ranges.into_iter().fold(share, |share, (column, from, to)| share * (to - from).max(least(column)))
    }

    /// Reads a comparison as a bound on a column, scaled from 0 at its minimum to 1 at its maximum.
    fn bound<'a>(&self, condition: &'a Expr, plan: &LogicalPlan) -> Option<(&'a Column, Operator, f64)> {
        let Expr::BinaryExpr(BinaryExpr { left, op, right }) = condition else { return None };
        let (column, op, value) = match (left.as_ref(), right.as_ref()) {
            (Expr::Column(column), Expr::Literal(value, _)) => (column, *op, value),
            (Expr::Literal(value, _), Expr::Column(column)) => (column, op.swap()?, value),
            _ => return None,
        };
        if !matches!(op, Operator::Lt | Operator::LtEq | Operator::Gt | Operator::GtEq) {
            return None;
        }
        let values = self.column(column, plan);
        let (least, greatest) = values.least.zip(values.greatest)?;
        let width = greatest - least;
        (width > 0.0)
            .then(|| ((number(value)? - least) / width).clamp(0.0, 1.0).into())
            .flatten()
            .map(|at: f64| (column, op, at))
    }

    fn share_of(&self, condition: &Expr, plan: &LogicalPlan) -> f64 {
        let equal =
            |expr: &Expr| self.values(expr, plan).distinct.map_or(EQUAL_SHARE, |distinct| 1.0 / distinct.max(1.0));
        match condition {
            Expr::BinaryExpr(BinaryExpr { left, op, right }) => match op {
                Operator::And => self.share_of(left, plan) * self.share_of(right, plan),
                Operator::Or => {
                    let neither = (1.0 - self.share_of(left, plan)) * (1.0 - self.share_of(right, plan));
                    1.0 - neither
                }
                Operator::Eq if matches!(left.as_ref(), Expr::Literal(..)) => equal(right),
                Operator::Eq => equal(left),
                Operator::NotEq => 1.0 - EQUAL_SHARE,
                _ => RANGE_SHARE,
            },
            Expr::InList(list) => {
                let share = (equal(&list.expr) * list.list.len() as f64).min(1.0);
                if list.negated { 1.0 - share } else { share }
            }
            Expr::Like(like) if like.negated => 1.0 - EQUAL_SHARE,
            Expr::Like(_) | Expr::IsNull(_) => EQUAL_SHARE,
            Expr::IsNotNull(_) => 1.0,
            Expr::Not(inner) => 1.0 - self.share_of(inner, plan),
            Expr::Literal(ScalarValue::Boolean(Some(value)), _) => f64::from(u8::from(*value)),
            _ => RANGE_SHARE,
        }
    }
}

/// Estimates the selectivity of a condition on several relations.
pub(super) fn pair_share(condition: &Expr) -> f64 {
    match condition {
        Expr::BinaryExpr(BinaryExpr { op: Operator::Eq, .. }) => EQUAL_SHARE,
        Expr::BinaryExpr(BinaryExpr { op: Operator::NotEq, .. }) => 1.0 - EQUAL_SHARE,
        _ => RANGE_SHARE,
    }
}

fn is_null_safe_equality(condition: &Expr) -> bool {
    matches!(condition, Expr::BinaryExpr(BinaryExpr { op: Operator::IsNotDistinctFrom, .. }))
}

/// Whether a type's values are consecutive integers.
fn is_whole(data_type: &DataType) -> bool {
    data_type.is_integer() || matches!(data_type, DataType::Date32)
}

fn number(value: &ScalarValue) -> Option<f64> {
    let whole = || value.cast_to(&DataType::Int64).ok();
    let number = if value.data_type().is_temporal() { whole()? } else { value.clone() };
    match number.cast_to(&DataType::Float64).ok()? {
        ScalarValue::Float64(Some(number)) if number.is_finite() => Some(number),
        _ => None,
    }
}
