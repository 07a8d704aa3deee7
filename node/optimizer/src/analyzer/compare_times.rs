//! Adapts constants to the timestamps and durations that they are compared with.
//!
//! ```text
//! before:  t > '2026-01-31 08:30'
//! after:   t > '2026-01-31 08:30:00'
//!
//! before:  ends = '9999-12-31'      -- ends has nanoseconds
//! after:   CAST(ends AS Timestamp(µs)) = Timestamp(µs) '9999-12-31'
//! ```
//!
//! DataFusion compares a timestamp with a string, date or `TIMESTAMP` in nanoseconds, which
//! overflow 64 bits after the year 2262. So `ends = '9999-12-31'`, common in tables with validity
//! periods, would fail. Such a constant takes the column's type; a nanosecond column is cast to
//! microseconds instead. An interval that is compared with a duration becomes a duration.

use datafusion::common::tree_node::Transformed;
use datafusion::common::{DFSchema, Result as DfResult, ScalarValue};
use datafusion::logical_expr::expr::InList;
use datafusion::logical_expr::utils::disjunction;
use datafusion::logical_expr::{Between, BinaryExpr, Expr, ExprSchemable, LogicalPlan, Operator, cast};

use arrow::datatypes::{DataType, TimeUnit};

use super::rewrite_expressions::rewrite_expressions;

pub(super) fn analyze(plan: LogicalPlan) -> DfResult<LogicalPlan> {
    rewrite_expressions(plan, |mut expr, inputs| {
        let is_completed = normalize_constants(&mut expr, inputs);
        let compared = widen_comparison(expr, inputs);
        Ok(Transformed::new_transformed(compared.data, compared.transformed || is_completed))
    })
}

/// Normalizes the constants that an expression compares with a time or casts to one.
fn normalize_constants(expr: &mut Expr, around: &DFSchema) -> bool {
    let complete = |constants: Vec<&mut Expr>, beside: &Expr| {
        let Ok(of) = beside.get_type(around) else { return false };
        constants
            .into_iter()
            .fold(false, |any, constant| any | append_seconds(constant, &of) | interval_to_duration(constant, &of))
    };
    match expr {
        Expr::Cast(cast) => append_seconds(&mut cast.expr, cast.field.data_type()),
        Expr::TryCast(cast) => append_seconds(&mut cast.expr, cast.field.data_type()),
        Expr::BinaryExpr(BinaryExpr { left, op, right }) if op.supports_propagation() => {
            complete(vec![right.as_mut()], left) || complete(vec![left.as_mut()], right)
        }
        Expr::Between(Between { expr, low, high, .. }) => complete(vec![low.as_mut(), high.as_mut()], expr),
        Expr::InList(InList { expr, list, .. }) => complete(list.iter_mut().collect(), expr),
        _ => false,
    }
}

/// Appends seconds to `'2026-01-31 08:30'`, because Arrow requires them.
fn append_seconds(constant: &mut Expr, of: &DataType) -> bool {
    let (Expr::Literal(value, _), DataType::Timestamp(..)) = (constant, of) else { return false };
    let Some(Some(text)) = value.try_as_str() else { return false };
    let shape: Vec<u8> = text.bytes().map(|byte| if byte.is_ascii_digit() { b'0' } else { byte }).collect();
    let is_short = matches!(&shape[..], b"0000-00-00 00:00" | b"0000-00-00T00:00");
    if is_short {
        *value = ScalarValue::from(format!("{text}:00"));
    }
    is_short
}

/// Converts an interval that is compared with a duration. DataFusion would compare their day
/// fields, and a duration has none.
fn interval_to_duration(constant: &mut Expr, of: &DataType) -> bool {
    const DAY_NS: i128 = 86_400_000_000_000;
    let Expr::Literal(ScalarValue::IntervalMonthDayNano(Some(interval)), _) = constant else { return false };
    let DataType::Duration(unit) = of else { return false };
    let days = i128::from(interval.months) * 30 + i128::from(interval.days);
    let nanoseconds = days * DAY_NS + i128::from(interval.nanoseconds);
    let in_unit = |size: i128| i64::try_from(nanoseconds / size).ok();
    let span = match unit {
        TimeUnit::Second => ScalarValue::DurationSecond(in_unit(1_000_000_000)),
        TimeUnit::Millisecond => ScalarValue::DurationMillisecond(in_unit(1_000_000)),
        TimeUnit::Microsecond => ScalarValue::DurationMicrosecond(in_unit(1_000)),
        TimeUnit::Nanosecond => ScalarValue::DurationNanosecond(in_unit(1)),
    };
    *constant = Expr::Literal(span, None);
    true
}

fn widen_comparison(expr: Expr, around: &DFSchema) -> Transformed<Expr> {
    // If one constant is out of range, all are cast, because they are compared in one type.
    let fit = |constants: Vec<&mut Expr>, time: &Expr| {
        let is_far = constants.iter().any(|constant| cast_constant(constant, time, around, true).is_some());
        for constant in constants.into_iter().filter(|_| is_far) {
            if let Some(fitted) = cast_constant(constant, time, around, false) {
                *constant = fitted;
            }
        }
        is_far
    };
    let is_beyond = |constant: &Expr, time: &Expr| in_microseconds(constant, time, around).is_some();
    match expr {
        Expr::BinaryExpr(BinaryExpr { left, op, right }) if op.supports_propagation() && is_beyond(&right, &left) => {
            Transformed::yes(compare_in_range(*left, op, *right, around))
        }
        Expr::BinaryExpr(BinaryExpr { left, op, right }) if op.supports_propagation() && is_beyond(&left, &right) => {
            let op = op.swap().unwrap_or(op);
            Transformed::yes(compare_in_range(*right, op, *left, around))
        }
        // Separate comparisons let each constant use a unit that holds it.
        Expr::Between(Between { expr, negated, low, high }) if is_beyond(&low, &expr) || is_beyond(&high, &expr) => {
            let within = compare_in_range(expr.as_ref().clone(), Operator::GtEq, *low, around).and(compare_in_range(
                *expr,
                Operator::LtEq,
                *high,
                around,
            ));
            Transformed::yes(if negated { !within } else { within })
        }
        Expr::InList(InList { expr, list, negated }) if list.iter().any(|constant| is_beyond(constant, &expr)) => {
            let equal = |constant| compare_in_range(expr.as_ref().clone(), Operator::Eq, constant, around);
            let any = disjunction(list.into_iter().map(equal)).unwrap_or(Expr::Literal(false.into(), None));
            Transformed::yes(if negated { !any } else { any })
        }
        Expr::BinaryExpr(BinaryExpr { mut left, op, mut right }) if op.supports_propagation() => {
            let is_changed = fit(vec![right.as_mut()], &left) || fit(vec![left.as_mut()], &right);
            Transformed::new_transformed(Expr::BinaryExpr(BinaryExpr { left, op, right }), is_changed)
        }
        Expr::Between(Between { expr, negated, mut low, mut high }) => {
            let is_changed = fit(vec![low.as_mut(), high.as_mut()], &expr);
            Transformed::new_transformed(Expr::Between(Between { expr, negated, low, high }), is_changed)
        }
        Expr::InList(InList { expr, mut list, negated }) => {
            let is_changed = fit(list.iter_mut().collect(), &expr);
            Transformed::new_transformed(Expr::InList(InList { expr, list, negated }), is_changed)
        }
        other => Transformed::no(other),
    }
}

/// Compares a nanosecond timestamp with a constant, in microseconds if the constant is out of
/// range. The lost precision cannot change the result then.
fn compare_in_range(time: Expr, op: Operator, constant: Expr, around: &DFSchema) -> Expr {
    let (time, constant) = match in_microseconds(&constant, &time, around) {
        Some((unit, fitted)) => (cast(time, unit), fitted),
        None => (time, constant),
    };
    Expr::BinaryExpr(BinaryExpr::new(Box::new(time), op, Box::new(constant)))
}

/// Returns the microsecond type and constant, if `time` has nanoseconds and the constant overflows them.
fn in_microseconds(constant: &Expr, time: &Expr, around: &DFSchema) -> Option<(DataType, Expr)> {
    let value = ScalarValue::from(text(constant)?);
    let nanoseconds = time.get_type(around).ok()?;
    let DataType::Timestamp(TimeUnit::Nanosecond, zone) = &nanoseconds else { return None };
    if value.cast_to(&nanoseconds).is_ok() {
        return None;
    }
    let microseconds = DataType::Timestamp(TimeUnit::Microsecond, zone.clone());
    let fitted = value.cast_to(&microseconds).ok()?;
    Some((microseconds, Expr::Literal(fitted, None)))
}

/// Returns the text of a constant that may be a timestamp.
fn text(constant: &Expr) -> Option<&str> {
    match constant {
        Expr::Literal(value, _) => value.try_as_str()?,
        Expr::Cast(cast) if matches!(cast.field.data_type(), DataType::Date32 | DataType::Timestamp(_, None)) => {
            match cast.expr.as_ref() {
                Expr::Literal(value, _) => value.try_as_str()?,
                _ => None,
            }
        }
        _ => None,
    }
}

/// Casts a constant to the type of `time`, if that loses nothing. With `only_far`, casts it only if
/// it overflows nanoseconds.
fn cast_constant(constant: &Expr, time: &Expr, around: &DFSchema, only_far: bool) -> Option<Expr> {
    let text = text(constant)?;
    let (unit, zone) = match time.get_type(around).ok()? {
        DataType::Timestamp(unit, zone) if unit != TimeUnit::Nanosecond => (unit, zone),
        _ => return None,
    };
    let digits = match unit {
        TimeUnit::Second => 0,
        TimeUnit::Millisecond => 3,
        TimeUnit::Microsecond | TimeUnit::Nanosecond => 6,
    };
    let fraction = text.split_once('.').map_or("", |(_, fraction)| fraction);
    if fraction.bytes().take_while(u8::is_ascii_digit).count() > digits {
        return None;
    }
    let value = ScalarValue::from(text);
    if only_far && value.cast_to(&DataType::Timestamp(TimeUnit::Nanosecond, zone.clone())).is_ok() {
        return None;
    }
    value.cast_to(&DataType::Timestamp(unit, zone)).ok().map(|value| Expr::Literal(value, None))
}
