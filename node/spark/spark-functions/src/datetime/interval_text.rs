//! Intervals as the text of Spark's casts.

use std::fmt::Write;

use arrow::datatypes::IntervalMonthDayNano;

use super::calendar::{MICROS_PER_DAY, MICROS_PER_HOUR, MICROS_PER_MINUTE, MICROS_PER_SECOND, clock, time_of};
use super::scanner::Scanner;
use super::text::{write_fraction, write_time};

/// Parses `1-2` or `INTERVAL '1-2' YEAR TO MONTH`, and returns months.
pub(crate) fn parse_year_month(text: &str) -> Option<i32> {
    let (sign, mut scanner) = unquote(text, ["year", "to", "month"])?;
    let years = scanner.number(1, 12)?;
    scanner.expect('-')?;
    let months = scanner.number(1, 12).filter(|&months| months < 12 && scanner.is_done())?;
    (sign * (years * 12 + months)).try_into().ok()
}

/// Parses `1 02:03:04.5` or `INTERVAL '1 02:03:04.5' DAY TO SECOND`, and returns microseconds.
pub(crate) fn parse_day_time(text: &str) -> Option<i64> {
    let (sign, mut scanner) = unquote(text, ["day", "to", "second"])?;
    let days = scanner.number(1, 12)?;
    let mut after = |separator| scanner.expect(separator).and_then(|()| scanner.number(1, 2));
    let mut time = time_of(after(' ')?, after(':')?, after(':')?)?;
    if scanner.take('.') {
        time += (scanner.digits_ahead() > 0).then(|| scanner.fraction(9))?;
    }
    let micros = i128::from(sign) * (i128::from(days) * i128::from(MICROS_PER_DAY) + i128::from(time));
    micros.try_into().ok().filter(|_| scanner.is_done())
}

/// Returns the sign of an interval and its digits, which may stand in a literal with these words at its end.
fn unquote<'a>(text: &'a str, fields: [&str; 3]) -> Option<(i64, Scanner<'a>)> {
    let (mut scanner, mut sign) = (Scanner::trimmed(text), 1);
    if scanner.take_word("interval") && scanner.take_spaces() {
        sign = scanner.sign();
        scanner.expect('\'')?;
        let quoted = scanner.take_while(|letter| letter != '\'');
        scanner.expect('\'')?;
        let has_fields = fields.iter().all(|word| scanner.take_spaces() && scanner.take_word(word));
        scanner.rest = (has_fields && scanner.is_done()).then_some(quoted)?;
    }
    Some((sign * scanner.sign(), scanner))
}

/// Parses `1 year -2 days 3.5 seconds`, perhaps after the word `interval`.
pub(crate) fn parse_calendar_interval(text: &str) -> Option<IntervalMonthDayNano> {
    let mut scanner = Scanner::trimmed(text);
    if scanner.take_word("interval") && !scanner.take_spaces() {
        return None;
    }
    let [mut months, mut days, mut micros] = [0_i64; 3];
    loop {
        let sign = scanner.sign();
        scanner.take_spaces();
        let whole = if scanner.rest.starts_with('.') { 0 } else { scanner.number(1, 19)? };
        let fraction = scanner.take('.').then(|| scanner.fraction(9));
        let unit = scanner.take_spaces().then(|| scanner.take_while(|letter| letter > ' ').to_ascii_lowercase())?;
        let (total, size) = match unit.strip_suffix('s').unwrap_or(&unit) {
            "second" => (&mut micros, MICROS_PER_SECOND),
            _ if fraction.is_some() => return None,
            "year" => (&mut months, 12),
            "month" => (&mut months, 1),
            "week" => (&mut days, 7),
            "day" => (&mut days, 1),
            "hour" => (&mut micros, MICROS_PER_HOUR),
            "minute" => (&mut micros, MICROS_PER_MINUTE),
            "millisecond" => (&mut micros, 1000),
            "microsecond" => (&mut micros, 1),
            _ => return None,
        };
        *total = total.checked_add(sign * whole.checked_mul(size)?.checked_add(fraction.unwrap_or(0))?)?;
        if !scanner.take_spaces() {
            let (months, days) = (months.try_into().ok()?, days.try_into().ok()?);
            return Some(IntervalMonthDayNano::new(months, days, micros.checked_mul(1000)?));
        }
    }
}

pub(crate) fn write_year_month(out: &mut String, months: i32) {
    let (sign, months) = (if months < 0 { "-" } else { "" }, months.unsigned_abs());
    _ = write!(out, "INTERVAL '{sign}{}-{}' YEAR TO MONTH", months / 12, months % 12);
}

pub(crate) fn write_day_time(out: &mut String, micros: i64) {
    _ = write!(out, "INTERVAL '{}{} ", if micros < 0 { "-" } else { "" }, (micros / MICROS_PER_DAY).abs());
    write_time(out, (micros % MICROS_PER_DAY).abs() * 1000);
    out.push_str("' DAY TO SECOND");
}

/// Writes `1 years 2 days 3.5 seconds`.
pub(crate) fn write_calendar_interval(out: &mut String, interval: IntervalMonthDayNano) {
    let (start, months) = (out.len(), i64::from(interval.months));
    let [hours, minutes, seconds, micros] = clock(interval.nanoseconds / 1000);
    let counts = [months / 12, months % 12, interval.days.into(), hours, minutes];
    for (count, unit) in counts.into_iter().zip(["years", "months", "days", "hours", "minutes"]) {
        if count != 0 {
            _ = write!(out, "{count} {unit} ");
        }
    }
    if seconds == 0 && micros == 0 && out.len() > start {
        out.pop();
        return;
    }
    _ = write!(out, "{}{}", if seconds < 0 || micros < 0 { "-" } else { "" }, seconds.abs());
    write_fraction(out, micros.abs());
    out.push_str(" seconds");
}
