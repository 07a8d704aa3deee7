//! Writes a time by a pattern.

use std::fmt::{self, Write};

use chrono::{DateTime, Datelike, FixedOffset, Timelike};

use super::pattern::{Case, Part, Pattern};

impl Pattern {
    /// Appends a time to `text`. It fails for a specifier that is only for reading.
    pub(super) fn print(&self, time: &DateTime<FixedOffset>, zone: &str, text: &mut String) -> fmt::Result {
        for part in &self.parts {
            match part {
                Part::Chrono(items, case) => {
                    let start = text.len();
                    time.format_with_items(items.iter()).write_to(text)?;
                    match case {
                        Case::Usual => {}
                        Case::Upper => text[start..].make_ascii_uppercase(),
                        Case::Lower => text[start..].make_ascii_lowercase(),
                    }
                }
                Part::Fraction(digits) => {
                    write!(text, "{:01$}", time.nanosecond() / 10_u32.pow(9 - digits), *digits as usize)?;
                }
                Part::ShortYear => write!(text, "{:02}", time.year().rem_euclid(100))?,
                Part::Offset => {
                    let minutes = time.offset().local_minus_utc() / 60;
                    write!(text, "{}{:02}", if minutes < 0 { '-' } else { '+' }, minutes.abs() / 60)?;
                    if minutes % 60 != 0 {
                        write!(text, ":{:02}", minutes.abs() % 60)?;
                    }
                }
                Part::Zone => text.push_str(zone),
                Part::Separator(sign) => text.push(*sign),
                Part::Weekday => write!(text, "{}", time.weekday().number_from_sunday())?,
                Part::WeekOfYear => write!(text, "{:02}", time.ordinal0() / 7 + 1)?,
                Part::WeekOfMonth => write!(text, "{}", time.day0() / 7 + 1)?,
            }
        }
        Ok(())
    }
}
