//! Respells the texts of times that Arrow reads otherwise than PostgreSQL, or not at all.
//!
//! ```text
//! before:  TIMESTAMP '2026-01-01 10:00+2',   TIMESTAMPTZ '2026-01-01 10:00+2',         INTERVAL '1:30'
//! after:   TIMESTAMP '2026-01-01 10:00:00',  TIMESTAMPTZ '2026-01-01 10:00:00+02:00',  INTERVAL '1 hours 30 minutes'
//! ```

use std::sync::LazyLock;

use datafusion::sql::sqlparser::ast::{DataType, Expr, Interval, TimezoneInfo, Value};
use regex::Regex;
use shoal_types::Result;

use super::PgType;
use super::casts::literal_text;
use crate::session::{SessionSettings, SqlDialect};

static TIMESTAMP: LazyLock<Option<Regex>> = LazyLock::new(|| {
    let pattern = r"(?xi-u) ^ (\d{1,4}) [-/] (\d\d?) [-/] (\d{1,4})
        (?: [\sT] (\d\d?) : (\d\d) (:\d\d (?:\.\d+)?)? \s? (am|pm)? )?
        (?: \s? (?: ([+-]) (\d\d?) (?: :? (\d\d))? | (z|utc|gmt) | ([a-z]+/[a-z_/]+) ) )? $";
    Regex::new(pattern).ok()
});
static INTERVAL_PART: LazyLock<Option<Regex>> =
    LazyLock::new(|| Regex::new(r"^([+-]?) *([0-9.:]+) *([a-z]*)[ ,]*").ok());

/// In `AT TIME ZONE` these are fixed offsets, even where a region has the same name.
const ZONE_ABBREVIATIONS: [(&str, i8); 13] = [
    ("PST", -8),
    ("PDT", -7),
    ("MDT", -6),
    ("CST", -6),
    ("CDT", -5),
    ("EDT", -4),
    ("WET", 0),
    ("BST", 1),
    ("CET", 1),
    ("CEST", 2),
    ("EET", 2),
    ("EEST", 3),
    ("JST", 9),
];

/// Returns the text from which a cast reads PostgreSQL's value. `None` leaves the text to the cast as it is.
///
/// A type without a zone ignores the text's offset. A date that ends with its year begins with its month.
pub fn respelled_time(text: &str, to: PgType) -> Option<String> {
    match to {
        PgType::DATE | PgType::TIMESTAMP | PgType::TIMESTAMPTZ => timestamp(text.trim(), to),
        PgType::INTERVAL => interval(&text.trim().to_ascii_lowercase()),
        _ => None,
    }
}

pub(super) fn respell(expr: &mut Expr) {
    let (to, text) = match expr {
        Expr::TypedString(typed) => {
            let Value::SingleQuotedString(text) = &mut typed.value.value else { return };
            (time_type(&typed.data_type), Some(text))
        }
        Expr::Cast { expr: value, data_type, .. } => (time_type(data_type), literal_text(value)),
        Expr::Interval(Interval { value, leading_field: None, .. }) => (Some(PgType::INTERVAL), literal_text(value)),
        _ => return,
    };
    if let (Some(to), Some(text)) = (to, text)
        && let Some(respelled) = respelled_time(text, to)
    {
        *text = respelled;
    }
}

/// Gives the literal behind `AT TIME ZONE` Arrow's spelling. An offset counts west there, as in POSIX.
pub(super) fn respell_zone(zone: &mut Expr) -> Result<()> {
    let Some(name) = literal_text(zone) else { return Ok(()) };
    let setting = match ZONE_ABBREVIATIONS.iter().find(|(known, _)| known.eq_ignore_ascii_case(name)) {
        Some((_, hours_east)) => hours_east.to_string(),
        None if name.parse::<f64>().is_ok() => format!("UTC{name}"),
        None => name.clone(),
    };
    let mut settings = SessionSettings::default();
    settings.dialect = SqlDialect::Postgres;
    settings.set("timezone", &setting)?;
    *name = settings.time_zone.unwrap_or_else(|| "UTC".into());
    Ok(())
}

fn time_type(of: &DataType) -> Option<PgType> {
    Some(match of {
        DataType::Date => PgType::DATE,
        DataType::Timestamp(_, TimezoneInfo::Tz | TimezoneInfo::WithTimeZone) => PgType::TIMESTAMPTZ,
        DataType::Timestamp(..) => PgType::TIMESTAMP,
        DataType::Interval { fields: None, .. } => PgType::INTERVAL,
        _ => return None,
    })
}

fn timestamp(text: &str, to: PgType) -> Option<String> {
    const PLAIN: &[u8] = b"0000-00-00 00:00:00.000000";
    let shape = text.bytes().map(|it| if it.is_ascii_digit() { b'0' } else { it });
    if matches!(text.len(), 10 | 19..) && shape.eq(PLAIN.iter().copied().take(text.len())) {
        return None;
    }
    let parts = TIMESTAMP.as_ref()?.captures(if text == "epoch" { "1970-01-01 00:00Z" } else { text })?;
    let part = |at, default| parts.get(at).map_or(default, |it| it.as_str());
    let date = match [&parts[1], &parts[2], &parts[3]] {
        [year, month, day] | [month, day, year] if year.len() == 4 => format!("{year}-{month:0>2}-{day:0>2}"),
        _ => return None,
    };
    let hour = match (part(4, "0").parse::<u8>().ok()?, part(7, "")) {
        (hour, "") => hour,
        (hour @ ..=12, half) => hour % 12 + if half.eq_ignore_ascii_case("pm") { 12 } else { 0 },
        _ => return None,
    };
    let zone = match (to, parts.get(8), parts.get(11), parts.get(12)) {
        (PgType::DATE, ..) => return Some(date),
        (PgType::TIMESTAMP, ..) | (_, None, None, None) => String::new(),
        (_, Some(sign), ..) => format!("{}{:0>2}:{}", sign.as_str(), &parts[9], part(10, "00")),
        (.., Some(region)) => format!(" {}", region.as_str()),
        _ => "+00:00".into(),
    };
    Some(format!("{date} {hour:02}:{}{}{zone}", part(5, "00"), part(6, ":00")))
}

/// Gives each number its unit. Arrow would take a bare one for months.
fn interval(text: &str) -> Option<String> {
    if let Some(iso) = text.strip_prefix('p').filter(|rest| !rest.contains('p')) {
        let (days, time) = iso.split_once('t').unwrap_or((iso, ""));
        return interval(&format!("{}{time}", days.replace('m', "months")));
    }
    let (mut rest, is_past) = text.strip_suffix(" ago").map_or((text, false), |before| (before, true));
    let mut spelled = Vec::new();
    while !rest.is_empty() {
        let (whole, [sign, number, unit]) = INTERVAL_PART.as_ref()?.captures(rest)?.extract();
        rest = &rest[whole.len()..];
        let units: &[&str] = match (number.matches(':').count(), unit) {
            (0, "") if rest.is_empty() => &["seconds"],
            (0, "") if rest.contains(':') => &["days"],
            (0, _) if !unit.is_empty() => &[unit],
            (1, "") if number.contains('.') => &["minutes", "seconds"],
            (1 | 2, "") => &["hours", "minutes", "seconds"],
            _ => return None,
        };
        let sign = if (sign == "-") == is_past { "" } else { "-" };
        spelled.extend(number.split(':').zip(units).map(|(count, unit)| format!("{sign}{count} {unit}")));
    }
    Some(spelled.join(" "))
}
