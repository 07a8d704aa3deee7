//! Reads a time by a pattern. A field that the pattern lacks is that of 1900-01-01 00:00:00.

use arrow::array::timezone::Tz;
use chrono::format::{Parsed, StrftimeItems, parse_and_remainder};
use chrono::{DateTime, Datelike, NaiveDate, NaiveDateTime, NaiveTime, TimeDelta, Weekday};

use super::pattern::{PatternPart, TimePattern};
use crate::clock::moment;

/// A time as it is written, and in UTC. The two differ if the text has an offset or a zone.
pub(super) struct ParsedTime {
    pub local: NaiveDateTime,
    pub utc: NaiveDateTime,
}

impl TimePattern {
    /// Returns `None` if the text does not fit the pattern, or names no day of the calendar.
    pub(super) fn parse(&self, text: &str) -> Option<ParsedTime> {
        let (mut fields, mut zone, mut rest) = (Parsed::new(), None, text.trim());
        for part in &self.parts {
            if self.is_postgres && rest.is_empty() && has_date(&fields) {
                break;
            }
            rest = match part {
                PatternPart::Chrono(items, _) => parse_and_remainder(&mut fields, rest, items.iter()).ok()?,
                PatternPart::Offset => parse_and_remainder(&mut fields, rest, StrftimeItems::new("%#z")).ok()?,
                PatternPart::Fraction(_) => {
                    let (number, behind) = digits(rest, 9)?;
                    fields.set_nanosecond(number * 10_i64.pow((9 + behind.len() - rest.len()) as u32)).ok()?;
                    behind
                }
                PatternPart::ShortYear => {
                    let (year, behind) = digits(rest.trim_start(), 2)?;
                    let first = if self.is_postgres { 70 } else { 69 };
                    fields.set_year(year + if year < first { 2000 } else { 1900 }).ok()?;
                    behind
                }
                PatternPart::Zone => {
                    let end = rest.find(|sign: char| !sign.is_alphanumeric() && !"/_+-:".contains(sign));
                    let (name, behind) = rest.split_at(end.unwrap_or(rest.len()));
                    zone = Some(name);
                    behind
                }
                PatternPart::Separator(_) if rest.starts_with(' ') => rest.trim_start(),
                // A sign after the time of day starts an offset.
                PatternPart::Separator(' ') if fields.minute().is_some() && rest.starts_with(['+', '-']) => rest,
                PatternPart::Separator(_) => rest.strip_prefix(|sign: char| !sign.is_alphanumeric()).unwrap_or(rest),
                PatternPart::Weekday => digits(rest, 1)?.1,
                PatternPart::WeekOfYear | PatternPart::WeekOfMonth => return None,
            };
        }
        let may_go_on = self.is_postgres && rest.starts_with([' ', 'T', 'Z', '.']);
        if !rest.is_empty() && !may_go_on {
            return None;
        }
        if let Some(seconds) = fields.timestamp() {
            let utc = DateTime::from_timestamp(seconds, fields.nanosecond().unwrap_or(0))?.naive_utc();
            return Some(ParsedTime { local: utc, utc });
        }
        let local = date(&fields)?.and_time(NaiveTime::MIN).checked_add_signed(self.time_of_day(&fields))?;
        let utc = match (fields.offset(), zone) {
            (Some(offset), _) => local.checked_sub_signed(TimeDelta::seconds(offset.into()))?,
            (None, None | Some("Z")) => local,
            (None, Some(zone)) => moment(local, &zone.parse::<Tz>().ok()?)?,
        };
        Some(ParsedTime { local, utc })
    }

    fn time_of_day(&self, fields: &Parsed) -> TimeDelta {
        let hour = match (fields.hour_div_12(), fields.hour_mod_12()) {
            // Twelve o'clock without AM or PM is noon, but midnight to PostgreSQL.
            (None, Some(0)) if !self.is_postgres => 12,
            (half, hour) => half.unwrap_or(0) * 12 + hour.unwrap_or(0),
        };
        let seconds = hour * 3_600 + fields.minute().unwrap_or(0) * 60 + fields.second().unwrap_or(0);
        TimeDelta::seconds(seconds.into()) + TimeDelta::nanoseconds(fields.nanosecond().unwrap_or(0).into())
    }
}

fn has_date(fields: &Parsed) -> bool {
    fields.year().is_some() && fields.month().is_some() && fields.day().is_some()
}

/// Reads a number of at most `most` digits, and returns what follows it.
fn digits(text: &str, most: usize) -> Option<(i64, &str)> {
    let (number, rest) = text.split_at(text.bytes().take(most).take_while(u8::is_ascii_digit).count());
    Some((number.parse().ok()?, rest))
}

fn date(fields: &Parsed) -> Option<NaiveDate> {
    let short = fields.year_mod_100().map(|year| year + if year < 69 { 2000 } else { 1900 });
    let year = fields.year().or(short).or(fields.isoyear()).unwrap_or(1900);
    let year = match fields.year_div_100() {
        Some(century) => century.checked_mul(100)?.checked_add(year % 100)?,
        None => year,
    };
    // Week 1 starts on the first such weekday of the year.
    let in_week = |week: u32, start: Weekday| {
        let first = NaiveDate::from_weekday_of_month_opt(year, 1, start, 1)?;
        let days = (i64::from(week) - 1) * 7 + i64::from(fields.weekday().unwrap_or(start).days_since(start));
        first.checked_add_signed(TimeDelta::days(days)).filter(|day| day.year() == year || week == 0)
    };
    if fields.day().is_none() {
        if let Some(day) = fields.ordinal() {
            return NaiveDate::from_yo_opt(year, day);
        } else if let Some(week) = fields.isoweek() {
            let weekday = fields.weekday().unwrap_or(Weekday::Mon);
            return NaiveDate::from_isoywd_opt(fields.isoyear().unwrap_or(year), week, weekday);
        } else if let Some(week) = fields.week_from_sun() {
            return in_week(week, Weekday::Sun);
        } else if let Some(week) = fields.week_from_mon() {
            return in_week(week, Weekday::Mon);
        }
    }
    let month = fields.month().or(fields.quarter().map(|quarter| quarter * 3 - 2));
    NaiveDate::from_ymd_opt(year, month.unwrap_or(1), fields.day().unwrap_or(1))
}
