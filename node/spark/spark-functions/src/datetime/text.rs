//! Dates, times and timestamps as the text of Spark's casts.

use std::fmt::Write;

use super::SparkTimeZone;
use super::calendar::{Date, MICROS_PER_SECOND, clock, join, split, time_of};
use super::scanner::Scanner;

/// Parses `2026`, `2026-1` or `2026-01-31`. After a whole date and a space or `T`, anything may follow.
pub(crate) fn parse_date(text: &str) -> Option<i32> {
    let mut scanner = Scanner::trimmed(text);
    let date = scan_date(&mut scanner, 7)?;
    (scanner.is_done() || scanner.take(' ') || scanner.take('T')).then(|| date.days().try_into().ok())?
}

/// Parses a date, perhaps with a time and a zone, which overrides `zone`. A time alone is one of today.
pub fn parse_timestamp(text: &str, zone: SparkTimeZone) -> Option<i64> {
    let (date, time, named) = scan_timestamp(text)?;
    let zone = named.unwrap_or(zone);
    let today = || Some(split(zone.to_local(chrono::Utc::now().timestamp_micros())?).0);
    zone.to_instant(join(date.map(Date::days).or_else(today)?, time)?)
}

/// Like [`parse_timestamp`], but a zone is ignored.
pub(crate) fn parse_timestamp_ntz(text: &str) -> Option<i64> {
    let (date, time, _) = scan_timestamp(text)?;
    join(date?.days(), time)
}

/// Parses `1:02`, `01:02:03.456` or `1:02 PM`, and returns nanoseconds.
pub(crate) fn parse_time(text: &str) -> Option<i64> {
    const NOON: i64 = 12 * 3600 * MICROS_PER_SECOND;
    let text = text.trim_end();
    let (front, half) = text.split_at_checked(text.len().saturating_sub(2))?;
    let half = ["am", "pm"].iter().position(|name| half.eq_ignore_ascii_case(name));
    let (None, time, None) = scan_timestamp(if half.is_some() { front } else { text })? else { return None };
    match half {
        None => Some(time * 1000),
        Some(half) => (1..=12).contains(&clock(time)[0]).then_some((time % NOON + half as i64 * NOON) * 1000),
    }
}

/// Whether a text that [`parse_timestamp`] accepts names its zone.
pub(crate) fn has_zone(text: &str) -> bool {
    scan_timestamp(text).is_some_and(|(_, _, zone)| zone.is_some())
}

fn scan_timestamp(text: &str) -> Option<(Option<Date>, i64, Option<SparkTimeZone>)> {
    let mut scanner = Scanner::trimmed(text);
    let is_time =
        (text.starts_with('T') && scanner.take('T')) || scanner.rest[scanner.digits_ahead()..].starts_with(':');
    let date = if is_time { None } else { Some(scan_date(&mut scanner, 6)?) };
    if !is_time && !scanner.take(' ') && !scanner.take('T') {
        return scanner.is_done().then_some((date, 0, None));
    }
    let mut parts = [0; 3];
    for (index, part) in parts.iter_mut().enumerate() {
        *part = scanner.number(1, 2).filter(|_| scanner.digits_ahead() == 0)?;
        if index < 2 && scanner.is_done() {
            break;
        } else if index < 2 {
            scanner.expect(':')?;
        }
    }
    let micros = if scanner.take('.') { scanner.fraction(usize::MAX) } else { 0 };
    let zone = if scanner.is_done() { None } else { Some(SparkTimeZone::parse(scanner.rest.trim_start())?) };
    Some((date, time_of(parts[0], parts[1], parts[2])? + micros, zone))
}

/// A date without its day must end the text.
fn scan_date(scanner: &mut Scanner<'_>, year_digits_max: usize) -> Option<Date> {
    let year = scanner.sign() * scanner.number(4, year_digits_max)?;
    let mut next = || if scanner.is_done() { Some(1) } else { scanner.expect('-').and_then(|()| scanner.number(1, 2)) };
    Date::new(year, next()?, next()?)
}

pub(crate) fn write_date(out: &mut String, days: i32) {
    let Date { year, month, day } = Date::of(days.into());
    match year {
        ..0 => out.push('-'),
        10_000.. => out.push('+'),
        _ => {}
    }
    write_padded(out, year.abs(), 4);
    for part in [month, day] {
        out.push('-');
        write_padded(out, part, 2);
    }
}

/// Writes `2026-01-31 12:00:00.25`.
pub fn write_timestamp(out: &mut String, instant: i64, zone: SparkTimeZone) {
    let (days, time) = split_local(instant, zone);
    write_date(out, days as i32);
    out.push(' ');
    write_time(out, time * 1000);
}

/// Returns the day and the time of day in a zone. Unlike their sum, they cannot overflow.
pub(super) fn split_local(instant: i64, zone: SparkTimeZone) -> (i64, i64) {
    let (days, time) = split(instant);
    let (carry, time) = split(time + i64::from(zone.offset_at(instant)) * MICROS_PER_SECOND);
    (days + carry, time)
}

/// Writes `12:00:00.25`.
pub(crate) fn write_time(out: &mut String, nanos: i64) {
    let [hour, minute, second, micros] = clock(nanos / 1000);
    write_padded(out, hour, 2);
    for part in [minute, second] {
        out.push(':');
        write_padded(out, part, 2);
    }
    write_fraction(out, micros);
}

/// Writes a point and the digits that are needed, or nothing.
pub(super) fn write_fraction(out: &mut String, micros: i64) {
    if micros != 0 {
        out.push('.');
        write_padded(out, micros, 6);
        out.truncate(out.trim_end_matches('0').len());
    }
}

pub(super) fn write_padded(out: &mut String, number: i64, width: usize) {
    match (number, width) {
        (0..100, 2) => out.extend([number / 10, number % 10].map(|digit| char::from(b'0' + digit as u8))),
        _ => _ = write!(out, "{number:0width$}"),
    }
}
