//! Parses timestamps and ages from the command line.

use std::time::{SystemTime, UNIX_EPOCH};

use chrono::NaiveDate;

/// Parses a time into milliseconds since the epoch.
///
/// It is a UTC timestamp (`2026-03-01`, `2026-03-01 14:05`, `2026-03-01T14:05:09Z`) or an age
/// (`90s`, `15min`, `12h`, `2d`, `1w`).
pub(crate) fn parse(text: &str) -> Result<u64, String> {
    parse_at(text, now_ms())
}

/// Parses a duration or a UTC timestamp into the milliseconds from now until then.
pub(crate) fn parse_time_left(text: &str) -> Result<u64, String> {
    const YEARS_100_MS: u64 = 36_525 * 86_400_000;
    let text = text.trim();
    match age_ms(text).or_else(|| Some(timestamp_ms(text)?.saturating_sub(now_ms()))) {
        None => Err(format!("'{text}' is no time: 12h, 90d, 2030-01-01 and '2030-01-01 14:05' (UTC) are")),
        Some(0) => Err(format!("'{text}' is not in the future")),
        Some(ms) if ms > YEARS_100_MS => Err(format!("'{text}' is more than a hundred years away")),
        Some(ms) => Ok(ms),
    }
}

pub(crate) fn now_ms() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from(since.as_millis()).unwrap_or(u64::MAX)
}

fn parse_at(text: &str, now_ms: u64) -> Result<u64, String> {
    let text = text.trim();
    age_ms(text).map(|age| now_ms.saturating_sub(age)).or_else(|| timestamp_ms(text)).ok_or_else(|| {
        format!("'{text}' is no time: 2026-03-01, '2026-03-01 14:05' (UTC) and, for so long ago, 12h and 2d are")
    })
}

/// Parses a duration such as `12h` into seconds.
pub(crate) fn parse_seconds(text: &str) -> Option<u64> {
    age_ms(text.trim()).map(|ms| ms / 1_000)
}

/// Parses a duration such as `12h` into milliseconds.
fn age_ms(text: &str) -> Option<u64> {
    let digits = text.find(|c: char| !c.is_ascii_digit())?;
    let (number, unit) = text.split_at(digits);
    let seconds = match unit.trim() {
        "s" => 1,
        "m" | "min" => 60,
        "h" => 3_600,
        "d" => 86_400,
        "w" => 7 * 86_400,
        _ => return None,
    };
    number.parse::<u64>().ok()?.checked_mul(seconds * 1_000)
}

/// Parses a date from 1970 on, with an optional time of day, into milliseconds since the epoch.
fn timestamp_ms(text: &str) -> Option<u64> {
    let text = text.trim_end_matches('Z');
    let (date, time) = text.split_once(['T', ' ']).unwrap_or((text, "00:00"));
    let [year, month, day] = numbers(date, '-')?[..] else { return None };
    let (hour, minute, second) = match numbers(time, ':')?[..] {
        [hour, minute] => (hour, minute, 0),
        [hour, minute, second] => (hour, minute, second),
        _ => return None,
    };
    let time = NaiveDate::from_ymd_opt(year.try_into().ok()?, month, day)?.and_hms_opt(hour, minute, second)?;
    time.and_utc().timestamp_millis().try_into().ok()
}

/// Splits `text` into numbers of at most four digits.
fn numbers(text: &str, separator: char) -> Option<Vec<u32>> {
    let is_number = |part: &str| (1..=4).contains(&part.len()) && part.bytes().all(|byte| byte.is_ascii_digit());
    text.split(separator).map(|part| is_number(part).then(|| part.parse().ok()).flatten()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::units;

    #[test]
    fn a_moment_reads_as_it_is_written() {
        for moment in ["1970-01-01 00:00:00", "2000-02-29 00:00:00", "2026-03-01 14:05:09", "2026-12-31 23:59:59"] {
            assert_eq!(units::time(parse_at(moment, 0).unwrap()), moment);
        }
        for same in ["2026-03-01", "2026-03-01 00:00", "2026-03-01T00:00:00Z"] {
            assert_eq!(parse_at(same, 0), parse_at("2026-03-01T00:00:00", 0), "{same}");
        }
        for bad in ["", "x", "2026", "2026-13-01", "2026-02-29", "2026-04-31", "2026-03-01 24:00", "1969-12-31", "5y"] {
            assert!(parse_at(bad, 0).is_err(), "{bad}");
        }
    }

    #[test]
    fn an_age_is_counted_back_from_now() {
        let now = 10 * 86_400_000;
        for (age, ms) in [("90s", 90_000), ("15min", 900_000), ("12h", 43_200_000), ("2d", 172_800_000)] {
            assert_eq!(parse_at(age, now), Ok(now - ms), "{age}");
        }
        assert_eq!(parse_at("99w", now), Ok(0));
        assert!(parse_at("99999999999999999999w", now).is_err());
    }
}
