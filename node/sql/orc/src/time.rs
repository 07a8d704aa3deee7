//! Converts dates and timestamps from the writer's calendar and time zone.

use chrono::{DateTime, Datelike, FixedOffset, NaiveDate, NaiveDateTime, Offset, TimeZone};
use chrono_tz::Tz;

use crate::error::{OrcError, Result};
use crate::messages::Footer;

const DAY_SECONDS: i64 = 86_400;

/// Timestamps count from the start of 2015.
const EPOCH_SECONDS: i64 = 1_420_070_400;

/// The start of 1900. Java's writer knows no earlier rules of time zones.
const ZONE_RULES_SECONDS: i64 = -2_208_988_800;

/// 15 October 1582.
const FIRST_GREGORIAN_DAY: i64 = -141_427;

/// `chrono-tz` lists the changes of clocks up to this year.
const LAST_LISTED_YEAR: i32 = 2099;

/// The short names of zones that Java has and the tz database lacks, as far as servers are set to them.
const JAVA_ZONES: [(&str, &str); 8] = [
    ("AET", "Australia/Sydney"),
    ("BET", "America/Sao_Paulo"),
    ("CST", "America/Chicago"),
    ("CTT", "Asia/Shanghai"),
    ("ECT", "Europe/Paris"),
    ("IST", "Asia/Kolkata"),
    ("JST", "Asia/Tokyo"),
    ("PST", "America/Los_Angeles"),
];

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Calendar {
    Gregorian,
    /// Julian until October 1582.
    Hybrid,
}

impl Calendar {
    /// A file that names no calendar has the hybrid one if Java wrote it.
    pub(crate) fn of(footer: &Footer) -> Self {
        if matches!((footer.calendar, footer.writer), (1, _) | (0, 0)) { Self::Hybrid } else { Self::Gregorian }
    }

    /// Returns the Gregorian day with the same year, month and day of the month.
    pub(crate) fn gregorian_day(self, day: i64) -> i64 {
        if self == Self::Gregorian || !(i32::MIN.into()..FIRST_GREGORIAN_DAY).contains(&day) {
            return day;
        }
        // Years begin in March here, so that a leap day is their last.
        let year = (4 * (day + 719_470) + 3).div_euclid(1461);
        day + 2 - year.div_euclid(100) + year.div_euclid(400)
    }
}

#[derive(Clone, Copy)]
pub(crate) struct WriterClock {
    /// `None` if the offset never changes.
    zone: Option<Tz>,
    /// The seconds that it was ahead of UTC at the start of 2015.
    epoch_offset: i64,
    /// Its offset today, outside summer time. Java uses that before 1900.
    standard_offset: i64,
    calendar: Calendar,
    gives_instants: bool,
}

impl WriterClock {
    pub(crate) fn new(name: &str, calendar: Calendar, gives_instants: bool) -> Result<Self> {
        let name = JAVA_ZONES.iter().find(|(short, _)| *short == name).map_or(name, |(_, long)| long);
        let (zone, epoch_offset) = match name.trim_start_matches("GMT").parse::<FixedOffset>() {
            _ if matches!(name, "" | "UTC" | "GMT" | "Etc/UTC") => (None, 0),
            Ok(fixed) => (None, fixed.local_minus_utc().into()),
            Err(_) => {
                let zone = name.parse().map_err(|_| OrcError::Unsupported(format!("the time zone '{name:.60}'")))?;
                (Some(zone), offset_at(zone, EPOCH_SECONDS).unwrap_or(0))
            }
        };
        let standard_offset = zone.and_then(standard_offset).unwrap_or(epoch_offset);
        Ok(Self { zone, epoch_offset, standard_offset, calendar, gives_instants })
    }

    /// Returns the microseconds since 1970. The low three bits of `nanos` count zeros that were left off.
    pub(crate) fn micros(self, seconds: i64, nanos: i64) -> Option<i64> {
        let zeros = (nanos & 7) as u32;
        let nanos = (nanos >> 3).checked_mul(if zeros == 0 { 1 } else { 10_i64.pow(zeros + 1) })?;
        let instant = seconds.checked_add(EPOCH_SECONDS - self.epoch_offset)?;
        // Writers round milliseconds towards zero.
        let instant = instant.checked_sub((instant < 0 && nanos > 999_999).into())?;
        let offset = match self.zone {
            Some(zone) if instant >= ZONE_RULES_SECONDS => offset_at(zone, instant)?,
            _ => self.standard_offset,
        };
        let local = instant.checked_add(offset)?;
        let day = local.div_euclid(DAY_SECONDS);
        let local = local + (self.calendar.gregorian_day(day) - day) * DAY_SECONDS;
        let seconds = match self.zone {
            _ if !self.gives_instants => local,
            Some(zone) if instant < ZONE_RULES_SECONDS => local - offset_at(zone, instant)?,
            _ => local - offset,
        };
        seconds.checked_mul(1_000_000)?.checked_add(nanos.div_euclid(1000))
    }
}

fn standard_offset(zone: Tz) -> Option<i64> {
    let in_month = |month| {
        let day = NaiveDate::from_ymd_opt(LAST_LISTED_YEAR, month, 1)?;
        offset_at(zone, NaiveDateTime::from(day).and_utc().timestamp())
    };
    in_month(1).min(in_month(7))
}

fn offset_at(zone: Tz, instant: i64) -> Option<i64> {
    let instant = in_listed_year(DateTime::from_timestamp(instant, 0)?.naive_utc())?;
    Some(zone.offset_from_utc_datetime(&instant).fix().local_minus_utc().into())
}

/// Clocks change by the day of the month and of the week, and any 28 years have all pairs of those.
fn in_listed_year(time: NaiveDateTime) -> Option<NaiveDateTime> {
    if time.year() <= LAST_LISTED_YEAR {
        return Some(time);
    }
    (0..28).filter_map(|back| time.with_year(LAST_LISTED_YEAR - back)).find(|other| other.weekday() == time.weekday())
}
