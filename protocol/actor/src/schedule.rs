//! The times at which a repeating alarm rings.

use std::fmt;

use croner::parser::{CronParser, FixedTimeRule, Year};
use jiff::Timestamp;
use jiff::tz::TimeZoneDatabase;
use serde::{Deserialize, Serialize};
use shoal_types::{Error, ErrorCode, Result};

const INTERVAL_MS_MIN: u64 = 100;
const INTERVAL_MS_MAX: u64 = 30 * 366 * 86_400_000;
const PATTERN_BYTES_MAX: usize = 256;

const CRON_HINT: &str = "give minute, hour, day, month and weekday, as in '30 2 * * MON-FRI'";

/// It is stored, so add variants only at the end.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Schedule {
    Interval { ms: u64 },
    Cron { pattern: String, zone: String },
}

impl Schedule {
    /// Returns the first time after `now_ms`, so the times that were missed are skipped.
    ///
    /// An interval counts from `last_ms`, and therefore does not drift.
    pub fn next_ms(&self, last_ms: u64, now_ms: u64) -> Result<u64> {
        match self {
            Self::Interval { ms: ms @ INTERVAL_MS_MIN..=INTERVAL_MS_MAX } => {
                let periods = now_ms.saturating_sub(last_ms) / ms + 1;
                Ok(last_ms.saturating_add(periods.saturating_mul(*ms)))
            }
            Self::Interval { ms } => {
                Err(Error::invalid(format!("an alarm cannot repeat every {ms} ms"), "give 100 ms to 30 years"))
            }
            Self::Cron { pattern, zone } => next_match(pattern, zone, now_ms.max(last_ms)),
        }
    }
}

fn next_match(pattern: &str, zone: &str, after_ms: u64) -> Result<u64> {
    let shown = |text: &str| text.chars().take(80).collect::<String>();
    let refuse = |why: &dyn fmt::Display| {
        Error::invalid(format!("{:?} is not a usable cron expression: {why}", shown(pattern)), CRON_HINT)
    };
    let zone = TimeZoneDatabase::bundled().get(zone).map_err(|_| {
        Error::invalid(format!("there is no time zone {:?}", shown(zone)), "give a name such as UTC or Europe/Oslo")
            .with_code(ErrorCode::UndefinedTimeZone)
    })?;
    if pattern.len() > PATTERN_BYTES_MAX || !pattern.is_ascii() {
        return Err(refuse(&format_args!("it must have at most {PATTERN_BYTES_MAX} ASCII characters")));
    }
    let parser = CronParser::builder().year(Year::Disallowed).fixed_time_rule(FixedTimeRule::NoWildcard).build();
    let cron = parser.parse(pattern).map_err(|error| refuse(&error))?;
    let after = i64::try_from(after_ms / 1000).ok().and_then(|seconds| Timestamp::from_second(seconds).ok());
    let next = after.and_then(|after| cron.find_next_occurrence(&after.to_zoned_datetime(zone), false).ok());
    next.and_then(|next| next.timestamp().as_millisecond().try_into().ok()).ok_or_else(|| refuse(&"no time matches it"))
}

impl fmt::Display for Schedule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Interval { ms } => write!(f, "every {} s", *ms as f64 / 1000.0),
            Self::Cron { pattern, zone } => write!(f, "{pattern} {zone}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cron(pattern: &str, zone: &str) -> Schedule {
        Schedule::Cron { pattern: pattern.into(), zone: zone.into() }
    }

    fn ms(time: &str) -> u64 {
        time.parse::<Timestamp>().unwrap().as_millisecond() as u64
    }

    #[test]
    fn an_interval_keeps_its_phase_and_skips_missed_times() {
        let next = |now_ms| Schedule::Interval { ms: 1000 }.next_ms(500, now_ms).unwrap();
        assert_eq!([0, 500, 1499, 1500, 9700].map(next), [1500, 1500, 1500, 2500, 10_500]);
    }

    #[test]
    fn a_nightly_alarm_rings_once_on_the_days_when_the_clocks_change() {
        let nightly = cron("30 2 * * *", "Europe/Oslo");
        for times in [
            ["2027-03-27T02:30:00+01:00", "2027-03-28T03:00:00+02:00", "2027-03-29T02:30:00+02:00"],
            ["2027-10-30T02:30:00+02:00", "2027-10-31T02:30:00+02:00", "2027-11-01T02:30:00+01:00"],
        ] {
            for pair in times.map(ms).windows(2) {
                assert_eq!(nightly.next_ms(pair[0], pair[0] + 7), Ok(pair[1]), "{times:?}");
            }
        }
    }

    #[test]
    fn an_alarm_follows_the_current_rules_of_its_zone() {
        let next = cron("0 9 15 12 *", "America/Vancouver").next_ms(0, ms("2027-01-01T00:00:00Z"));
        assert_eq!(next, Ok(ms("2027-12-15T16:00:00Z")));
    }

    #[test]
    fn a_schedule_that_cannot_ring_is_refused() {
        let patterns = ["", "* * *", "61 * * * *", "0 0 30 2 *", "é * * * *"].map(|pattern| cron(pattern, "UTC"));
        for schedule in patterns.into_iter().chain([cron("@daily", "Oslo"), Schedule::Interval { ms: 0 }]) {
            assert!(matches!(schedule.next_ms(0, 1), Err(Error::Invalid { .. })), "{schedule}");
        }
    }

    #[test]
    fn any_pattern_gives_a_later_time_or_an_error() {
        const PIECES: [&str; 16] =
            ["*", "*", "0", "1", "7", "31", "59", "999", "-", "/", ",", "L", "W", "#", "?", "MON"];
        let mut random = 1u64;
        let mut below = |bound: usize| {
            random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            (random >> 33) as usize % bound
        };
        let now_ms = ms("2027-01-01T00:00:00.5Z");
        for _ in 0..2_000 {
            let mut fields = ["*"; 5].map(String::from);
            fields[below(5)] = (0..=below(4)).map(|_| PIECES[below(PIECES.len())]).collect();
            let next = cron(&fields.join(" "), "America/Nuuk").next_ms(0, now_ms);
            assert!(next.ok().is_none_or(|next_ms| next_ms > now_ms), "{fields:?}");
        }
    }
}
