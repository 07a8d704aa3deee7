//! Reads from the condition of a join how far apart two times can be.
//!
//! The bounds only decide how long rows are kept. The join itself runs with its whole condition.

use std::collections::BTreeMap;

use arrow::datatypes::{DataType, TimeUnit};
use datafusion::common::{Column, DFSchema, ScalarValue};
use datafusion::logical_expr::simplify::SimplifyContext;
use datafusion::logical_expr::{BinaryExpr, Expr, ExprSchemable, Join, Operator};
use datafusion::optimizer::simplify_expressions::ExprSimplifier;
use shoal_optimizer::{add_in_zone, as_interval, clamped_nanoseconds, normalize, without_alias};

const HOUR_US: i64 = 3_600_000_000;

/// No bound is longer than a thousand years, so sums of a few times and bounds fit 64 bits.
const BOUND_US_MAX: i64 = 1_000 * 366 * 24 * HOUR_US;

/// The right time less the left one is within `low_us..=high_us`.
pub(super) struct JoinBounds {
    /// The places of the times in their inputs.
    pub times: [usize; 2],
    pub low_us: i64,
    pub high_us: i64,
}

/// A sum of columns and of a constant.
#[derive(Default)]
struct Sum {
    added: Vec<Column>,
    subtracted: Vec<Column>,
    /// The least that the constant can be.
    least_us: i64,
}

/// Returns each pair of times that the terms of a condition bound on both sides.
pub(super) fn join_bounds(join: &Join, terms: &[Expr], schema: &DFSchema) -> Vec<JoinBounds> {
    let places = |left: &Column, right: &Column| {
        Some([join.left.schema().maybe_index_of_column(left)?, join.right.schema().maybe_index_of_column(right)?])
    };
    let mut found = BTreeMap::new();
    for (less, greater) in terms.iter().flat_map(inequalities) {
        let mut sum = Sum::default();
        let is_linear = sum.add(less, 1, schema).and_then(|()| sum.add(greater, -1, schema)).is_some();
        // added - subtracted + least <= 0
        let (true, [added], [subtracted]) = (is_linear, &sum.added[..], &sum.subtracted[..]) else { continue };
        if let Some(times) = places(added, subtracted) {
            let (low, _) = found.entry(times).or_insert((i64::MIN, i64::MAX));
            *low = sum.least_us.max(*low);
        } else if let Some(times) = places(subtracted, added) {
            let (_, high) = found.entry(times).or_insert((i64::MIN, i64::MAX));
            *high = (-sum.least_us).min(*high);
        }
    }
    let bounded = found.into_iter().filter(|(_, (low, high))| *low > i64::MIN && *high < i64::MAX);
    bounded.map(|(times, (low_us, high_us))| JoinBounds { times, low_us, high_us }).collect()
}

/// The pairs of which a term says that the first is not greater than the second.
fn inequalities(term: &Expr) -> Vec<(&Expr, &Expr)> {
    match without_alias(term) {
        Expr::Between(it) if !it.negated => vec![(&it.low, &it.expr), (&it.expr, &it.high)],
        Expr::BinaryExpr(BinaryExpr { left, op, right }) => match op {
            Operator::Lt | Operator::LtEq => vec![(left, right)],
            Operator::Gt | Operator::GtEq => vec![(right, left)],
            Operator::Eq => vec![(left, right), (right, left)],
            _ => Vec::new(),
        },
        _ => Vec::new(),
    }
}

impl Sum {
    /// Adds an expression times 1 or -1. `None` if it is no such sum.
    fn add(&mut self, expr: &Expr, sign: i64, schema: &DFSchema) -> Option<()> {
        match without_alias(expr) {
            constant if !constant.any_column_refs() => self.add_us(sign * length_of(constant)?.0),
            Expr::Column(column) => {
                if sign > 0 { &mut self.added } else { &mut self.subtracted }.push(column.clone());
                Some(())
            }
            Expr::BinaryExpr(BinaryExpr { left, op: op @ (Operator::Plus | Operator::Minus), right }) => {
                self.allow_for(&expr.get_type(schema).ok()?, [left, right], false)?;
                self.add(left, sign, schema)?;
                self.add(right, if *op == Operator::Plus { sign } else { -sign }, schema)
            }
            Expr::Cast(cast) if keeps_time(&cast.expr.get_type(schema).ok()?, cast.field.data_type()) => {
                self.add(&cast.expr, sign, schema)
            }
            Expr::ScalarFunction(call) => match &call.args[..] {
                [time, length, _] if call.name() == add_in_zone().name() => {
                    self.allow_for(&expr.get_type(schema).ok()?, [time, length], true)?;
                    self.add(time, sign, schema)?;
                    self.add(length, sign, schema)
                }
                [value]
                    if [as_interval(), clamped_nanoseconds(), normalize()]
                        .iter()
                        .any(|it| it.name() == call.name()) =>
                {
                    self.add(value, sign, schema)
                }
                _ => None,
            },
            _ => None,
        }
    }

    /// Widens the bound where a time plus a length is rounded, or where days may be those of a change of clocks.
    fn allow_for(&mut self, result: &DataType, operands: [&Expr; 2], is_in_zone: bool) -> Option<()> {
        let (DataType::Timestamp(unit, zone), Some((us, has_days))) =
            (result, operands.into_iter().find_map(length_of))
        else {
            return Some(());
        };
        let tick_us = match unit {
            TimeUnit::Second => 1_000_000,
            TimeUnit::Millisecond => 1_000,
            TimeUnit::Microsecond | TimeUnit::Nanosecond => 1,
        };
        let may_vary = has_days && (is_in_zone || !is_utc(zone.as_deref()));
        self.add_us(-tick_us * i64::from(us % tick_us != 0) - 2 * HOUR_US * i64::from(may_vary))
    }

    fn add_us(&mut self, us: i64) -> Option<()> {
        self.least_us = self.least_us.checked_add(us).filter(|sum| sum.saturating_abs() <= BOUND_US_MAX)?;
        Some(())
    }
}

/// The µs of a constant interval without months, and whether it has days.
fn length_of(expr: &Expr) -> Option<(i64, bool)> {
    let constant = Some(expr).filter(|expr| !expr.any_column_refs())?.clone();
    let value = ExprSimplifier::new(SimplifyContext::default()).simplify(constant).ok()?;
    let ScalarValue::IntervalMonthDayNano(Some(it)) = without_alias(&value).as_literal()? else { return None };
    let us = i64::from(it.days).checked_mul(24 * HOUR_US)?.checked_add(it.nanoseconds / 1_000)?;
    (it.months == 0 && it.nanoseconds % 1_000 == 0 && us.saturating_abs() <= BOUND_US_MAX).then_some((us, it.days != 0))
}

/// Whether a cast leaves the time since the epoch as it is.
fn keeps_time(from: &DataType, to: &DataType) -> bool {
    matches!((from, to), (DataType::Timestamp(unit, zone), DataType::Timestamp(to_unit, to_zone))
        if unit <= to_unit && (zone.is_some() || is_utc(to_zone.as_deref())))
}

fn is_utc(zone: Option<&str>) -> bool {
    matches!(zone, None | Some("UTC" | "+00:00"))
}
