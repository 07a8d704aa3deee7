//! Writes a time by a pattern.

use std::fmt::{self, Write};

use chrono::{DateTime, Datelike, FixedOffset, Timelike};

use super::pattern::{LetterCase, PatternPart, TimePattern};

impl TimePattern {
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
