//! Time zones, named and applied as in `java.time`.

use chrono::{DateTime, Offset, TimeZone};
use chrono_tz::{Tz, TzOffset};
use datafusion::common::Result;

use super::calendar::{Date, MICROS_PER_DAY, MICROS_PER_SECOND, split, weekday};
use crate::error;

/// `chrono-tz` lists the changes of daylight saving time up to this year.
const LAST_LISTED_YEAR: i64 = 2099;

/// The first day after that year.
const FIRST_UNLISTED_DAY: i64 = 47_482;

/// A day of the year 1600, before any zone's first change.
const EARLY_DAY: i64 = -135_000;

/// Java's `ZoneId.SHORT_IDS`.
const SHORT_IDS: &str = "ACT=Australia/Darwin AET=Australia/Sydney AGT=America/Argentina/Buenos_Aires \
    ART=Africa/Cairo AST=America/Anchorage BET=America/Sao_Paulo BST=Asia/Dhaka CAT=Africa/Harare \
    CNT=America/St_Johns CST=America/Chicago CTT=Asia/Shanghai EAT=Africa/Addis_Ababa ECT=Europe/Paris \
    IET=America/Indiana/Indianapolis IST=Asia/Kolkata JST=Asia/Tokyo MIT=Pacific/Apia NET=Asia/Yerevan \
    NST=Pacific/Auckland PLT=Asia/Karachi PNT=America/Phoenix PRT=America/Puerto_Rico PST=America/Los_Angeles \
    SST=Pacific/Guadalcanal VST=Asia/Ho_Chi_Minh EST=-05:00 MST=-07:00 HST=-10:00";

/// A time zone. It converts between instants and the times on its clocks, both in microseconds since 1970.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SparkTimeZone {
    /// Seconds east of Greenwich.
    Fixed(i32),
    Region(Tz),
}

impl SparkTimeZone {
    pub const UTC: Self = Self::Fixed(0);

    /// Finds a zone by a name such as `Europe/Paris`, `+01:00`, `GMT+1` or `PST`.
    pub fn parse(name: &str) -> Option<Self> {
        if matches!(name, "UTC" | "Z" | "GMT" | "UT" | "Etc/UTC" | "Etc/GMT") {
            return Some(Self::UTC);
        }
        let offset = ["UTC", "GMT", "UT"].iter().find_map(|prefix| name.strip_prefix(prefix)).unwrap_or(name);
        if offset.starts_with(['+', '-']) {
            return parse_offset(offset).map(Self::Fixed);
        }
        let mut short_ids = SHORT_IDS.split(' ').filter_map(|pair| pair.split_once('='));
        match (name.len() == 3).then(|| short_ids.find(|(short, _)| *short == name)).flatten() {
            Some((_, long)) => Self::parse(long),
            None => name.parse().ok().map(Self::Region),
        }
    }

    /// Like [`SparkTimeZone::parse`], with Spark's error.
    pub fn named(name: &str) -> Result<Self> {
        Self::parse(name).ok_or_else(|| {
            let remedy = "Use a region such as America/Los_Angeles, or an offset from -18:00 to +18:00.";
            error("INVALID_TIMEZONE", format!("The timezone: {name} is invalid. {remedy}"))
        })
    }

    /// Returns the seconds by which its clocks are ahead of UTC at an instant.
    pub fn offset_at(self, instant: i64) -> i32 {
        match self {
            Self::Fixed(seconds) => seconds,
            Self::Region(region) => region_offset(region, instant).fix().local_minus_utc(),
        }
    }

    /// Returns what its clocks show at an instant, or `None` on overflow.
    pub fn to_local(self, instant: i64) -> Option<i64> {
        instant.checked_add(i64::from(self.offset_at(instant)) * MICROS_PER_SECOND)
    }

    /// Returns the first instant at which its clocks show a time, or `None` on overflow.
    ///
    /// A time that the clocks skip is moved on by the length of the gap.
    pub fn to_instant(self, local: i64) -> Option<i64> {
        if let Self::Fixed(seconds) = self {
            return shift(local, seconds);
        }
        let before = self.offset_at(local.saturating_sub(MICROS_PER_DAY));
        let early = shift(local, before)?;
        match self.offset_at(early) {
            after if after == before => Some(early),
            after => shift(local, after).map(|late| if self.offset_at(late) == after { late } else { early }),
        }
    }

    /// Changes what the clocks show at an instant. A time that they show twice keeps the instant's offset.
    pub(crate) fn adjust(self, instant: i64, change: impl FnOnce(i64) -> Option<i64>) -> Option<i64> {
        let offset = self.offset_at(instant);
        let local = change(shift(instant, -offset)?)?;
        shift(local, offset).filter(|&kept| self.offset_at(kept) == offset).or_else(|| self.to_instant(local))
    }

    /// Returns a name such as `CEST`, if the zone has one at that instant.
    pub(crate) fn abbreviation_at(self, instant: i64) -> Option<String> {
        match self {
            Self::Fixed(_) => None,
            Self::Region(region) => {
                Some(region_offset(region, instant).to_string()).filter(|name| !name.starts_with(['+', '-']))
            }
        }
    }
}

fn shift(local: i64, offset: i32) -> Option<i64> {
    local.checked_sub(i64::from(offset) * MICROS_PER_SECOND)
}

fn region_offset(region: Tz, instant: i64) -> TzOffset {
    let (days, time) = split(instant);
    let days = if days < FIRST_UNLISTED_DAY { days.max(EARLY_DAY) } else { same_day_of_listed_year(days) };
    let utc = DateTime::from_timestamp(days * 86_400 + time / MICROS_PER_SECOND, 0).unwrap_or_default();
    region.offset_from_utc_datetime(&utc.naive_utc())
}

/// Years with the same calendar change their clocks on the same days, and any 28 years have all calendars.
fn same_day_of_listed_year(days: i64) -> i64 {
    let first = Date::of(days).new_year();
    let calendar = |first: Date| (first.is_leap(), weekday(first.days()));
    let mut listed = (0..28).map(|back| Date { year: LAST_LISTED_YEAR - back, ..first });
    listed.find(|&other| calendar(other) == calendar(first)).map_or(days, |other| other.days() + days - first.days())
}

/// Parses `+h`, `+hh`, `+hhmm`, `+hhmmss`, `+h:m` and `+h:mm:ss`.
fn parse_offset(text: &str) -> Option<i32> {
    let (sign, digits) = text.split_at_checked(1)?;
    let parts: Vec<&[u8]> = match digits.len() {
        _ if digits.contains(':') => digits.split(':').map(str::as_bytes).collect(),
        1 | 2 | 4 | 6 => digits.as_bytes().chunks(2).collect(),
        _ => return None,
    };
    if parts.len() > 3 || (parts.len() == 3 && parts[1..].iter().any(|part| part.len() != 2)) {
        return None;
    }
    let mut seconds = 0;
    for (part, unit) in parts.into_iter().zip([3600, 60, 1]) {
        let is_number = matches!(part.len(), 1 | 2) && part.iter().all(u8::is_ascii_digit);
        let number = is_number.then(|| part.iter().fold(0, |number, digit| number * 10 + i32::from(digit - b'0')));
        seconds += unit * number.filter(|&number| number < 60)?;
    }
    (seconds <= 18 * 3600).then_some(if sign == "-" { -seconds } else { seconds })
}
