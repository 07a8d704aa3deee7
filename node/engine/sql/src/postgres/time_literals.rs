//! Respells literal times that Arrow reads otherwise than PostgreSQL, or not at all.
//!
//! ```text
//! before:  TIMESTAMP '2026-01-01 10:00+2',   TIMESTAMPTZ '2026-01-01 10:00+2',         INTERVAL '1:30'
//! after:   TIMESTAMP '2026-01-01 10:00:00',  TIMESTAMPTZ '2026-01-01 10:00:00+02:00',  INTERVAL '1 hours 30 minutes …'
//! ```

use std::sync::LazyLock;

use datafusion::sql::sqlparser::ast::{DataType, Expr, Interval, TimezoneInfo, Value};
use regex::Regex;

static TIMESTAMP: LazyLock<Option<Regex>> = LazyLock::new(|| {
    Regex::new(r"^([0-9-]{10}[ T][0-9]{2}:[0-9]{2})(:[0-9.]+)?(?: ?([+-])([0-9]{1,2})(?::?([0-9]{2}))?)?$").ok()
});
static CLOCK: LazyLock<Option<Regex>> =
    LazyLock::new(|| Regex::new(r"^(.*[a-z] )?\+?(-?)([0-9]+):([0-9]{2})(?::([0-9.]+))?$").ok());

pub(super) fn respell(expr: &mut Expr) {
    let interval = DataType::Interval { fields: None, precision: None };
    let (data_type, constant) = match expr {
        Expr::TypedString(typed) => (&typed.data_type, Some(&mut typed.value.value)),
        Expr::Cast { expr: value, data_type, .. } => (&*data_type, literal(value)),
        Expr::Interval(Interval { value, leading_field: None, .. }) => (&interval, literal(value)),
        _ => return,
    };
    let Some(Value::SingleQuotedString(text)) = constant else { return };
    let respelled = match data_type {
        DataType::Timestamp(_, zone) => timestamp(text, matches!(zone, TimezoneInfo::Tz | TimezoneInfo::WithTimeZone)),
        DataType::Interval { .. } => with_units(text),
        _ => None,
    };
    if let Some(respelled) = respelled {
        *text = respelled;
    }
}

fn literal(expr: &mut Expr) -> Option<&mut Value> {
    if let Expr::Value(constant) = expr { Some(&mut constant.value) } else { None }
}

fn timestamp(text: &str, has_zone: bool) -> Option<String> {
    let parts = TIMESTAMP.as_ref()?.captures(text)?;
    let part = |at, default| parts.get(at).map_or(default, |it| it.as_str());
    let offset =
        parts.get(3).filter(|_| has_zone).map(|it| format!("{}{:0>2}:{}", it.as_str(), &parts[4], part(5, "00")));
    Some(format!("{}{}{}", &parts[1], part(2, ":00"), offset.unwrap_or_default()))
}

fn with_units(text: &str) -> Option<String> {
    let parts = CLOCK.as_ref()?.captures(text)?;
    let [days, sign, hours, minutes, seconds] = [1, 2, 3, 4, 5].map(|at| parts.get(at).map_or("", |it| it.as_str()));
    Some(format!("{days}{sign}{hours} hours {sign}{minutes} minutes {sign}0{seconds} seconds"))
}
