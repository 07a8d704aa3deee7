//! Parses timestamps and ages from the command line.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use chrono::NaiveDate;
use shoal_gateway::{Client, ClientError};
use shoal_types::Error;

use crate::failure::Failure;
use crate::units;

/// How often a peer that has just started is asked again for the time, and the pause before that.
const TIME_RETRIES: u32 = 20;
const TIME_RETRY_PAUSE: Duration = Duration::from_millis(500);

/// A time as the user gave it. It is resolved by the mesh time, since this machine's clock may be wrong.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Moment {
    /// Milliseconds since the epoch.
    Absolute(u64),
    /// Milliseconds before or after the present.
    Relative(u64),
}

impl Moment {
    /// Returns the milliseconds since the epoch. A duration is counted back from `now_ms`.
    pub(crate) fn before(self, now_ms: u64) -> u64 {
        match self {
            Self::Absolute(ms) => ms,
            Self::Relative(age_ms) => now_ms.saturating_sub(age_ms),
        }
    }

    /// Returns the milliseconds from now until this moment, which must be in the future.
    pub(crate) async fn time_left_ms(self, client: &Client) -> Result<u64, Failure> {
        match self {
            Self::Relative(ms) => Ok(ms),
            Self::Absolute(ms) => {
                let now_ms = mesh_now_ms(client).await?;
                check_time_left(&units::time(ms), ms.saturating_sub(now_ms))
                    .map_err(|what| Failure::usage(what, format!("the mesh's time is {} UTC", units::time(now_ms))))
            }
        }
    }
}

/// Parses a UTC timestamp (`2026-03-01`, `2026-03-01 14:05`, `2026-03-01T14:05:09Z`) or an age
/// (`90s`, `15min`, `12h`, `2d`, `1w`).
pub(crate) fn parse(text: &str) -> Result<Moment, String> {
    let text = text.trim();
    age_ms(text).map(Moment::Relative).or_else(|| timestamp_ms(text).map(Moment::Absolute)).ok_or_else(|| {
        format!("'{text}' is no time: 2026-03-01, '2026-03-01 14:05' (UTC) and, for so long ago, 12h and 2d are")
    })
}

/// Parses a duration from now on, or a UTC timestamp.
pub(crate) fn parse_deadline(text: &str) -> Result<Moment, String> {
    let text = text.trim();
    match parse(text) {
        Ok(Moment::Relative(ms)) => check_time_left(text, ms).map(Moment::Relative),
        Ok(moment @ Moment::Absolute(_)) => Ok(moment),
        Err(_) => Err(format!("'{text}' is no time: 12h, 90d, 2030-01-01 and '2030-01-01 14:05' (UTC) are")),
    }
}

fn check_time_left(text: &str, left_ms: u64) -> Result<u64, String> {
    const YEARS_100_MS: u64 = 36_525 * 86_400_000;
    match left_ms {
        0 => Err(format!("'{text}' is not in the future")),
        ms if ms > YEARS_100_MS => Err(format!("'{text}' is more than a hundred years away")),
        ms => Ok(ms),
    }
}

/// Returns the mesh time.
pub(crate) async fn mesh_now_ms(client: &Client) -> Result<u64, ClientError> {
    let mut retries = 0;
    loop {
        match client.mesh_time_ms().await {
            Err(ClientError::Shoal(Error::NotReady { .. })) if retries < TIME_RETRIES => retries += 1,
            answer => return answer,
        }
        tokio::time::sleep(TIME_RETRY_PAUSE).await;
    }
}

/// Returns this machine's time. Compare the mesh's timestamps with [`mesh_now_ms`] instead.
pub(crate) fn now_ms() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from(since.as_millis()).unwrap_or(u64::MAX)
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

    fn parse_at(text: &str, now_ms: u64) -> Result<u64, String> {
        Ok(parse(text)?.before(now_ms))
    }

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
