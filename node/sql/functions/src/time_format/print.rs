//! Writes a time by a pattern.

use std::fmt::{self, Write};

use chrono::format::{Fixed, Item, Numeric};
use chrono::{DateTime, Datelike, FixedOffset, Timelike};

use super::pattern::{LetterCase, PatternPart, TimePattern};

const HOUR_SECONDS: i64 = 3_600;
const DAY_SECONDS: i64 = 24 * HOUR_SECONDS;

impl TimePattern {
    /// The seconds of the smallest unit that it prints; `None` if that may be less than a minute.
    pub(super) fn unit_seconds(&self) -> Option<i64> {
        let of_item = |item: &Item| match item {
            Item::Literal(_) | Item::OwnedLiteral(_) | Item::Space(_) | Item::OwnedSpace(_) => Some(DAY_SECONDS),
            Item::Numeric(Numeric::Second | Numeric::Nanosecond | Numeric::Timestamp | Numeric::Internal(_), _) => None,
            Item::Numeric(Numeric::Year | Numeric::Month | Numeric::Day, _) => Some(DAY_SECONDS),
            Item::Numeric(Numeric::Minute, _) => Some(60),
            Item::Numeric(..) => Some(HOUR_SECONDS),
            Item::Fixed(Fixed::ShortMonthName | Fixed::LongMonthName) => Some(DAY_SECONDS),
            Item::Fixed(Fixed::ShortWeekdayName | Fixed::LongWeekdayName) => Some(DAY_SECONDS),
            Item::Fixed(_) | Item::Error => None,
        };
        let of_part = |part: &PatternPart| match part {
            PatternPart::Chrono(items, _) => items.iter().map(of_item).min().unwrap_or(Some(DAY_SECONDS)),
            PatternPart::Fraction(_) => None,
            _ => Some(DAY_SECONDS),
        };
        self.parts.iter().map(of_part).min()?
    }

    /// Appends a time to `text`. It fails for a specifier that is only for reading.
    pub(super) fn print(&self, time: &DateTime<FixedOffset>, zone: &str, text: &mut String) -> fmt::Result {
        for part in &self.parts {
            match part {
                PatternPart::Chrono(items, case) => {
                    let start = text.len();
                    time.format_with_items(items.iter()).write_to(text)?;
                    match case {
                        LetterCase::Usual => {}
                        LetterCase::Upper => text[start..].make_ascii_uppercase(),
                        LetterCase::Lower => text[start..].make_ascii_lowercase(),
                    }
                }
                PatternPart::Fraction(digits) => {
                    write!(text, "{:01$}", time.nanosecond() / 10_u32.pow(9 - digits), *digits as usize)?;
                }
                PatternPart::ShortYear => write!(text, "{:02}", time.year().rem_euclid(100))?,
                PatternPart::Offset => {
                    let minutes = time.offset().local_minus_utc() / 60;
                    write!(text, "{}{:02}", if minutes < 0 { '-' } else { '+' }, minutes.abs() / 60)?;
                    if minutes % 60 != 0 {
                        write!(text, ":{:02}", minutes.abs() % 60)?;
                    }
                }
                PatternPart::Zone => text.push_str(zone),
                PatternPart::Separator(sign) => text.push(*sign),
                PatternPart::Weekday => write!(text, "{}", time.weekday().number_from_sunday())?,
                PatternPart::WeekOfYear => write!(text, "{:02}", time.ordinal0() / 7 + 1)?,
                PatternPart::WeekOfMonth => write!(text, "{}", time.day0() / 7 + 1)?,
            }
        }
        Ok(())
    }
}
