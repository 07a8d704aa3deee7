//! Reads the constant lengths of time in windows, watermarks and options.

use arrow::compute::kernels::cast_utils::parse_interval_month_day_nano;
use datafusion::sql::sqlparser::ast::{Expr, Interval, UnaryOperator, Value};
use shoal_types::{Error, Result};

use crate::tree::without_parentheses;

const DAY_US: i64 = 86_400_000_000;

/// The longest length: a hundred years. Any time plus or minus it still fits 64 bits.
const LENGTH_US_MAX: i64 = 36_525 * DAY_US;

/// Reads a text such as `4 seconds` or `1 day 12 hours` as µs. `what` names it in the error.
pub fn duration_us(text: &str, what: &str) -> Result<i64> {
    match signed_duration_us(text, what)? {
        ..0 => Err(negative(&format!("'{text}'"), what)),
        us => Ok(us),
    }
}

fn signed_duration_us(text: &str, what: &str) -> Result<i64> {
    let unsigned = text.strip_prefix('+').unwrap_or(text);
    let length = parse_interval_month_day_nano(unsigned).ok().filter(|length| length.months == 0);
    let found = format!("'{text}'");
    let length = length.ok_or_else(|| no_duration(&found, what))?;
    let us = i64::from(length.days).saturating_mul(DAY_US).saturating_add(length.nanoseconds / 1_000);
    if us.saturating_abs() > LENGTH_US_MAX || length.nanoseconds % 1_000 != 0 {
        let hint = "a length of time is whole microseconds, and a hundred years at most";
        return Err(Error::invalid(format!("{what} is {found}, which is out of range"), hint));
    }
    Ok(us)
}

/// Reads `INTERVAL '4 seconds'`, `INTERVAL 4 SECOND` or `'4 seconds'` as µs.
pub(crate) fn interval_us(expr: &Expr, what: &str) -> Result<i64> {
    match interval_text(expr) {
        Some(text) => duration_us(&text, what),
        None if has_minus(expr) => Err(negative(&expr.to_string(), what)),
        None => Err(no_duration(&expr.to_string(), what)),
    }
}

/// Like [`interval_us`], for a length that may be negative.
pub(crate) fn signed_interval_us(expr: &Expr, what: &str) -> Result<i64> {
    match without_parentheses(expr) {
        Expr::UnaryOp { op: UnaryOperator::Minus, expr } => return Ok(-signed_interval_us(expr, what)?),
        Expr::Interval(interval) => {
            if let Expr::UnaryOp { op: UnaryOperator::Minus, expr } = without_parentheses(&interval.value) {
                return Ok(-signed_interval_us(
                    &Expr::Interval(Interval { value: expr.clone(), ..interval.clone() }),
                    what,
                )?);
            }
        }
        _ => {}
    }
    signed_duration_us(&interval_text(expr).ok_or_else(|| no_duration(&expr.to_string(), what))?, what)
}

/// Whether it is like `-INTERVAL '4 seconds'` or `INTERVAL -4 SECOND`.
fn has_minus(expr: &Expr) -> bool {
    match without_parentheses(expr) {
        Expr::Interval(interval) => has_minus(&interval.value),
        other => matches!(other, Expr::UnaryOp { op: UnaryOperator::Minus, .. }),
    }
}

/// Returns a literal, or a constant interval with its unit, as text.
pub(crate) fn interval_text(expr: &Expr) -> Option<String> {
    match without_parentheses(expr) {
        Expr::Value(value) => match &value.value {
            Value::SingleQuotedString(text) | Value::Number(text, _) => Some(text.clone()),
            _ => None,
        },
        Expr::Interval(Interval { value, leading_field, last_field: None, .. }) => {
            let count = interval_text(value)?;
            Some(leading_field.as_ref().map_or_else(|| count.clone(), |unit| format!("{count} {unit}")))
        }
        _ => None,
    }
}

fn negative(found: &str, what: &str) -> Error {
    Error::invalid(format!("{what} is {found}, but it must be positive"), "leave out the minus sign")
}

fn no_duration(found: &str, what: &str) -> Error {
    Error::invalid(
        format!("{what} is {found}, which is no fixed length of time"),
        "write a constant in weeks or smaller units, such as '10 seconds' or '7 days'; months and years vary in length",
    )
}
