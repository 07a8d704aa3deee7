//! Parses dates as people write them: `01/20/2026`, `20.1.26 8:30`, `28-FEB-2026`, `Jan 5, 2026 9:05 PM`.

use chrono::{Month, NaiveDate, NaiveDateTime, NaiveTime, TimeDelta, Weekday};

use super::Spelling;

/// Years of two digits from this one on are in the 20th century, as in POSIX.
const CENTURY_PIVOT: u32 = 69;

/// A date whose three parts are not yet known as day, month and year.
#[derive(Debug)]
pub struct WrittenDate {
    parts: [DatePiece; 3],
    pub separator: char,
    pub time: Option<NaiveTime>,
    pub is_iso: bool,
    /// The seconds by which the time is ahead of UTC, if it says so.
    pub offset: Option<i32>,
    /// Another time zone or other text follows the time. The value is a date, but not one that can be read here.
    pub has_more: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum DatePiece {
    Number { value: u32, digits: usize },
    MonthName(u32),
}

impl WrittenDate {
    pub fn parse(text: &str) -> Option<Self> {
        let text = text.trim_ascii();
        let (first, rest) = part(without_weekday(text))?;
        let (separator, rest) = separator(rest)?;
        let (second, rest) = part(rest)?;
        let (other, rest) = self::separator(rest)?;
        let (third, rest) = part(rest)?;
        let parts = [first, second, third];
        let has_name = parts.iter().any(|part| matches!(part, DatePiece::MonthName(_)));
        if !has_name && (separator != other || !matches!(separator, '/' | '.' | '-')) {
            return None;
        }
        let (time, more) = match rest {
            "" => (None, ""),
            rest => {
                time(rest.strip_prefix(['T', ' ', ',', ':'])?.trim_start()).map(|(time, more)| (Some(time), more))?
            }
        };
        let is_iso = separator == '-' && parts.map(DatePiece::digits) == [4, 2, 2];
        let offset = offset(more);
        Some(Self { parts, separator, time, is_iso, offset, has_more: !more.is_empty() && offset.is_none() })
    }

    /// Whether the parts are numbers with no year of four digits in front.
    pub fn needs_order(&self) -> bool {
        matches!(self.parts.map(DatePiece::digits), [1 | 2, 1 | 2, 1..=4])
    }

    /// Reads the date, in UTC if it has an offset. `order` counts only if the date [needs one](Self::needs_order).
    pub fn read(&self, order: Spelling) -> Option<NaiveDateTime> {
        let [first, second, third] = self.parts;
        let (year, month, day) = match (self.parts.map(DatePiece::digits), order) {
            ([4, ..], _) => (first, second, third),
            ([0, ..], _) => (third, first, second),
            ([_, 0, _], _) => (third, second, first),
            // `1.2.10` is a version.
            ([1, _, 2] | [_, 1, 2], _) if self.separator == '.' => return None,
            (_, Spelling::MonthFirst) => (third, first, second),
            (_, Spelling::DayFirst) => (third, second, first),
            (_, Spelling::YearFirst) if self.separator != '.' => (first, second, third),
            _ => return None,
        };
        let year = match year {
            DatePiece::Number { value, digits: 4 } => value,
            DatePiece::Number { value, digits: 2 } => value + if value < CENTURY_PIVOT { 2000 } else { 1900 },
            _ => return None,
        };
        let (DatePiece::Number { value: month, digits: 1 | 2 } | DatePiece::MonthName(month)) = month else {
            return None;
        };
        let DatePiece::Number { value: day, digits: 1 | 2 } = day else { return None };
        let written = NaiveDate::from_ymd_opt(year as i32, month, day)?.and_time(self.time.unwrap_or_default());
        written.checked_sub_signed(TimeDelta::seconds(self.offset.unwrap_or(0).into()))
    }
}

impl DatePiece {
    fn digits(self) -> usize {
        match self {
            Self::Number { digits, .. } => digits,
            Self::MonthName(_) => 0,
        }
    }
}

fn without_weekday(text: &str) -> &str {
    let (name, rest) = text.split_at(text.bytes().take_while(u8::is_ascii_alphabetic).count());
    if name.parse::<Weekday>().is_ok() { rest.trim_start_matches([',', ' ']) } else { text }
}

fn part(text: &str) -> Option<(DatePiece, &str)> {
    let digits = text.bytes().take_while(u8::is_ascii_digit).count();
    if (1..=4).contains(&digits) {
        let (number, rest) = text.split_at(digits);
        let rest = ["st", "nd", "rd", "th"].iter().find_map(|ordinal| rest.strip_prefix(ordinal)).unwrap_or(rest);
        return Some((DatePiece::Number { value: number.parse().ok()?, digits }, rest));
    }
    let (name, rest) = text.split_at(text.bytes().take_while(u8::is_ascii_alphabetic).count());
    let month = if name.eq_ignore_ascii_case("sept") { Month::September } else { name.parse().ok()? };
    Some((DatePiece::MonthName(month.number_from_month()), rest))
}

fn separator(text: &str) -> Option<(char, &str)> {
    let mark = text.chars().next().filter(|mark| matches!(mark, '/' | '.' | '-' | ' ' | ','))?;
    let rest = &text[1..];
    Some((mark, rest.strip_prefix(' ').unwrap_or(rest)))
}

/// Parses a time of day without a date, such as `9:05:00` or `9:05 PM`.
pub fn time_of_day(text: &str) -> Option<NaiveTime> {
    let text = text.trim_ascii();
    // `2:1` is a score.
    let has_minutes = text.split(':').nth(1)?.bytes().take_while(u8::is_ascii_digit).count() == 2;
    time(text).filter(|(_, more)| has_minutes && more.is_empty()).map(|(time, _)| time)
}

/// Parses `8:30`, `08:30:15.250` or `9:05 PM`. Also returns what follows.
fn time(text: &str) -> Option<(NaiveTime, &str)> {
    let (clock, half) =
        text.split_at(text.find(|sign: char| !matches!(sign, '0'..='9' | ':' | '.')).unwrap_or(text.len()));
    let (clock, fraction) = clock.split_once('.').unwrap_or((clock, "0"));
    let mut numbers = clock.split(':').map(|digits| digits.parse::<u32>().ok().filter(|_| digits.len() <= 2));
    let (hour, minute, second) = (numbers.next()??, numbers.next()??, numbers.next().unwrap_or(Some(0))?);
    let (hour, more) = match half.trim_start().split_at_checked(2) {
        Some(("AM" | "am", more)) if (1..=12).contains(&hour) => (hour % 12, more),
        Some(("PM" | "pm", more)) if (1..=12).contains(&hour) => (hour % 12 + 12, more),
        _ => (hour, half),
    };
    let scale = 10u32.pow(9u32.checked_sub(u32::try_from(fraction.len()).ok()?)?);
    let nanosecond = fraction.parse::<u32>().ok()? * scale;
    let time = NaiveTime::from_hms_nano_opt(hour, minute, second, nanosecond)?;
    numbers.next().is_none().then_some((time, more))
}

/// Parses `Z`, `UTC`, `+02`, `-0530` or `+02:00`.
fn offset(text: &str) -> Option<i32> {
    let text = text.trim_ascii_start();
    if matches!(text, "Z" | "z" | "UTC" | "GMT") {
        return Some(0);
    }
    let two = |tens: u8, ones: u8| {
        (tens.is_ascii_digit() && ones.is_ascii_digit()).then(|| i32::from(tens - b'0') * 10 + i32::from(ones - b'0'))
    };
    let [sign @ (b'+' | b'-'), tens, ones, ref rest @ ..] = *text.as_bytes() else { return None };
    let minutes = match *rest {
        [] => 0,
        [tens, ones] | [b':', tens, ones] => two(tens, ones).filter(|minutes| *minutes < 60)?,
        _ => return None,
    };
    let seconds = two(tens, ones).filter(|hours| *hours < 24)? * 3600 + minutes * 60;
    Some(if sign == b'-' { -seconds } else { seconds })
}

/// Returns an ISO time without its offset, and any other text as it is.
pub fn without_offset(text: &str) -> &str {
    if text.len() <= "2026-01-31".len()
        || WrittenDate::parse(text).is_none_or(|date| !date.is_iso || date.offset.is_none())
    {
        return text;
    }
    let text = text.trim_ascii();
    let end = text.char_indices().skip("2026-01-31T".len()).find(|(_, sign)| "+-ZzUG".contains(*sign));
    end.map_or(text, |(end, _)| text[..end].trim_ascii_end())
}

/// Returns the days since 1970.
pub fn days(time: NaiveDateTime) -> i32 {
    // A year has at most four digits.
    time.date().signed_duration_since(NaiveDate::default()).num_days() as i32
}

/// Returns the `dateformat` that reads `example` in an order.
pub fn format_of(example: &str, order: Spelling) -> String {
    let date = WrittenDate::parse(example);
    let year = if date.as_ref().is_some_and(|date| date.parts[2].digits() == 2) { "%y" } else { "%Y" };
    let parts = match order {
        Spelling::DayFirst => ["%d", "%m", year],
        Spelling::YearFirst => [year, "%m", "%d"],
        _ => ["%m", "%d", year],
    };
    parts.join(&date.map_or('/', |date| date.separator).to_string())
}

/// Returns the order of day, month and year in a `dateformat`.
pub fn order_of_format(format: &str) -> Option<Spelling> {
    let mut fields =
        format.split('%').skip(1).filter_map(|field| field.trim_start_matches(['-', '_', '0']).chars().next());
    fields.find_map(|field| match field {
        'd' | 'e' => Some(Spelling::DayFirst),
        'm' | 'D' => Some(Spelling::MonthFirst),
        'y' => Some(Spelling::YearFirst),
        _ => None,
    })
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    #[test]
    fn versions_and_codes_are_no_dates() {
        for text in ["1.2.10", "10.0.0.1", "555-12-2026", "20-45-67", "1 2 2026", "1/2-2026", "May", "1/2/2026 x"] {
            let date = WrittenDate::parse(text);
            assert!(date.is_none_or(|date| Spelling::DATES.iter().all(|order| date.read(*order).is_none())), "{text}");
        }
    }

    #[test]
    fn an_iso_time_with_an_offset_is_a_moment_and_has_a_written_day() {
        for offset in ["-05:00", "-0500", " -05"] {
            let text = format!("2026-01-05T23:30:00{offset}");
            let moment = WrittenDate::parse(&text).and_then(|date| date.read(Spelling::DayFirst));
            assert_eq!(moment.unwrap().to_string(), "2026-01-06 04:30:00");
            assert_eq!(without_offset(&text), "2026-01-05T23:30:00");
        }
        assert_eq!(WrittenDate::parse("01/20/2026 8:30 +0100").unwrap().offset, Some(3600));
        assert!(WrittenDate::parse("01/20/2026 8:30 EST").unwrap().has_more);
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn a_time_is_read_back_from_each_spelling(minutes in 0i64..50_000_000) {
            let time = chrono::DateTime::from_timestamp(minutes * 60, 0).unwrap().naive_utc();
            for format in [
                "%m/%d/%Y %H:%M",
                "%-m/%-d/%y %-I:%M %p",
                "%d.%m.%Y, %H:%M:%S",
                "%y-%m-%dT%H:%M:%S%.3f",
                "%d-%b-%Y %H:%M",
                "%B %-d, %Y %I:%M%P",
                "%Y/%m/%d %H:%M",
            ] {
                let (text, order) = (time.format(format).to_string(), order_of_format(format).unwrap());
                prop_assert_eq!(WrittenDate::parse(&text).and_then(|date| date.read(order)), Some(time), "{}", text);
            }
        }

        #[test]
        fn no_text_panics(text in "[0-9]{1,5}[-./, é][0-9a-z]{1,3}[-./, ]{1,2}[0-9]{1,4}[ T]?[0-9:.é+Z-]{0,24}") {
            prop_assert!(text.contains(without_offset(&text)));
            if let Some(date) = WrittenDate::parse(&text) {
                prop_assert!(Spelling::NUMBERS.iter().all(|mark| !date.needs_order() || date.read(*mark).is_none()));
            }
        }
    }
}
