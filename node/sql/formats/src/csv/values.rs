//! Parses CSV fields and infers their types.
//!
//! A type accepts a field only if parsing loses nothing. `01220`, `+4712345678`, `1_000`, `12E5` and a number of 20
//! digits are text, as is any column that contains one of them.

use std::borrow::Cow;

use arrow::datatypes::{DataType, TimeUnit};
use chrono::{NaiveDate, NaiveDateTime};
use serde::{Deserialize, Serialize};

/// Integers up to this convert to floats exactly.
const EXACT_FLOAT_MAX: u64 = 1 << 53;

/// The formats of numbers, dates and timestamps in a file.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ValueFormats {
    pub decimal: DecimalMark,
    /// The thousands separator, such as the point in `1.234,56`.
    pub thousands: Option<char>,
    /// A format such as `%d.%m.%Y`; `None` for ISO 8601.
    pub date: Option<String>,
    pub timestamp: Option<String>,
}

/// The decimal separator.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum DecimalMark {
    #[default]
    Point,
    Comma,
    /// A comma, unless it could be a thousands separator: `1,234` is text.
    CommaUnlessThousands,
}

impl DecimalMark {
    fn byte(self) -> char {
        match self {
            Self::Point => '.',
            Self::Comma | Self::CommaUnlessThousands => ',',
        }
    }
}

/// Whether `mark` could be a thousands separator in the number, as in `12,345`.
pub fn may_be_thousands(text: &str, mark: char) -> bool {
    let text = text.trim_ascii();
    let digits = text.strip_prefix('-').unwrap_or(text);
    digits.split_once(mark).is_some_and(|(whole, rest)| {
        (1..=3).contains(&whole.len()) && whole != "0" && rest.len() == 3 && rest.bytes().all(|b| b.is_ascii_digit())
    })
}

/// An error shows at most this many characters of a value.
const SHOWN_CHARS_MAX: usize = 60;

/// Shortens a value for an error message.
pub fn shorten_value(text: &str) -> String {
    match text.char_indices().nth(SHOWN_CHARS_MAX) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.to_owned(),
    }
}

/// Returns the SQL name of a type.
pub fn type_name(data_type: &DataType) -> String {
    match data_type {
        DataType::Boolean => "BOOLEAN".into(),
        DataType::Int64 => "BIGINT".into(),
        DataType::Float64 => "DOUBLE".into(),
        DataType::Date32 => "DATE".into(),
        DataType::Timestamp(_, None) => "TIMESTAMP".into(),
        // A load reads more digits than its column has.
        DataType::Decimal256(..) => "DECIMAL".into(),
        other => other.to_string().to_uppercase(),
    }
}

/// Whether `text` parses as `data_type` without loss.
pub fn holds(data_type: &DataType, text: &str, spelling: &ValueFormats) -> bool {
    match data_type {
        DataType::Null => false,
        DataType::Boolean => boolean(text).is_some(),
        DataType::Int64 => integer(&strip_thousands(text, spelling)).is_some(),
        DataType::Float64 => float(&strip_thousands(text, spelling), spelling.decimal).is_some(),
        DataType::Date32 => date(text, spelling).is_some(),
        DataType::Timestamp(unit, None) => timestamp(text, *unit, spelling).is_some(),
        _ => true,
    }
}

/// Returns the narrowest type that holds both `text` and the values of `known`.
pub fn widen_to_hold(known: &DataType, text: &str, spelling: &ValueFormats) -> DataType {
    const GUESSES: [DataType; 6] = [
        DataType::Int64,
        DataType::Float64,
        DataType::Boolean,
        DataType::Date32,
        DataType::Timestamp(TimeUnit::Microsecond, None),
        DataType::Timestamp(TimeUnit::Nanosecond, None),
    ];
    let own = GUESSES.into_iter().find(|guess| holds(guess, text, spelling)).unwrap_or(DataType::Utf8View);
    let both = match (known, &own) {
        (DataType::Null, _) | (DataType::Int64, DataType::Float64) | (DataType::Date32, DataType::Timestamp(..)) => own,
        (DataType::Float64, DataType::Int64) | (DataType::Timestamp(..), DataType::Date32) => known.clone(),
        (DataType::Timestamp(one, _), DataType::Timestamp(other, _)) => DataType::Timestamp(*one.max(other), None),
        _ if *known == own => own,
        _ => DataType::Utf8View,
    };
    if holds(&both, text, spelling) { both } else { DataType::Utf8View }
}

/// Removes the thousands separators from a number. Other text is unchanged.
#[inline]
pub fn strip_thousands<'a>(text: &'a str, spelling: &ValueFormats) -> Cow<'a, str> {
    match spelling.thousands {
        Some(mark) if text.contains(mark) => strip_mark(text, mark, spelling),
        _ => Cow::Borrowed(text),
    }
}

fn strip_mark<'a>(text: &'a str, mark: char, spelling: &ValueFormats) -> Cow<'a, str> {
    let whole = text.trim_ascii().split(spelling.decimal.byte()).next().unwrap_or_default();
    let mut groups = whole.strip_prefix('-').unwrap_or(whole).split(mark);
    let first = groups.next().unwrap_or_default();
    let is_grouped = (1..=3).contains(&first.len()) && groups.all(|group| group.len() == 3);
    if is_grouped { Cow::Owned(text.replace(mark, "")) } else { Cow::Borrowed(text) }
}

/// Writes a field as Arrow's cast to `data_type` reads it: a number without the marks of its file, and no blanks.
pub(super) fn standard_text<'a>(text: &'a str, data_type: &DataType, spelling: &ValueFormats) -> Cow<'a, str> {
    if !data_type.is_numeric() {
        return text.trim_ascii().into();
    }
    let number = strip_thousands(text.trim_ascii(), spelling);
    match spelling.decimal {
        DecimalMark::Point => number,
        DecimalMark::CommaUnlessThousands if may_be_thousands(&number, ',') => number,
        // A point is no decimal mark here, so it becomes what no cast takes.
        _ => number.replace('.', "_").replace(',', ".").into(),
    }
}

pub fn boolean(text: &str) -> Option<bool> {
    let text = text.trim_ascii();
    if text.eq_ignore_ascii_case("true") {
        Some(true)
    } else if text.eq_ignore_ascii_case("false") {
        Some(false)
    } else {
        None
    }
}

/// Parses an integer without a plus sign or leading zeros. Ignores surrounding whitespace.
#[inline]
pub fn integer(text: &str) -> Option<i64> {
    match leading_digits(text.as_bytes(), 0) {
        (value, digits @ 1..=18) if digits == text.len() && (digits == 1 || !text.starts_with('0')) => {
            Some(value as i64)
        }
        _ => any_integer(text),
    }
}

/// Appends the digits at the start of `bytes` to `value`, which may wrap. Also returns their number.
#[inline]
fn leading_digits(bytes: &[u8], mut value: u64) -> (u64, usize) {
    let mut digits = 0;
    while let Some(digit @ 0..=9) = bytes.get(digits).map(|byte| byte.wrapping_sub(b'0')) {
        (value, digits) = (value.wrapping_mul(10).wrapping_add(digit.into()), digits + 1);
    }
    (value, digits)
}

fn any_integer(text: &str) -> Option<i64> {
    let text = text.trim_ascii();
    let digits = text.strip_prefix('-').unwrap_or(text);
    let is_plain = match digits.as_bytes() {
        [b'0'] => digits.len() == text.len(),
        [b'1'..=b'9', rest @ ..] => rest.iter().all(u8::is_ascii_digit),
        _ => false,
    };
    if is_plain { text.parse().ok() } else { None }
}

/// Parses a number with an optional fraction and exponent.
///
/// An exponent needs a sign or a preceding fraction, as programs write it: `12E5` is more likely a code.
#[inline]
pub fn float(text: &str, decimal: DecimalMark) -> Option<f64> {
    (decimal == DecimalMark::Point).then(|| usual_float(text)).flatten().or_else(|| any_float(text, decimal))
}

/// Parses numbers such as `-12.5`. Returns `None` for all others.
#[inline]
fn usual_float(text: &str) -> Option<f64> {
    const POWERS: [f64; 15] = [1e0, 1e1, 1e2, 1e3, 1e4, 1e5, 1e6, 1e7, 1e8, 1e9, 1e10, 1e11, 1e12, 1e13, 1e14];
    let unsigned = text.strip_prefix('-').unwrap_or(text).as_bytes();
    let (value, whole) = leading_digits(unsigned, 0);
    let (value, places) = match &unsigned[whole..] {
        [] => (value, 0),
        [b'.', rest @ ..] => {
            Some(leading_digits(rest, value)).filter(|(_, places)| *places > 0 && *places == rest.len())?
        }
        _ => return None,
    };
    if !(1..=15).contains(&whole) || whole > 1 && unsigned[0] == b'0' {
        return None;
    }
    if whole + places > 15 {
        return text.parse().ok();
    }
    // Both numbers are exact as floats, so their quotient is rounded correctly (Clinger's fast path).
    let value = value as i64 as f64 / POWERS[places];
    Some(if unsigned.len() < text.len() { -value } else { value })
}

fn any_float(text: &str, decimal: DecimalMark) -> Option<f64> {
    let text = text.trim_ascii();
    let unsigned = text.strip_prefix('-').unwrap_or(text);
    if matches!(unsigned, "inf" | "Infinity") || matches!(text, "nan" | "NaN") {
        return text.parse().ok();
    }
    let (number, exponent) = match unsigned.find(['e', 'E']) {
        Some(at) => (&unsigned[..at], Some(&unsigned[at + 1..])),
        None => (unsigned, None),
    };
    let point = decimal.byte();
    let (whole, fraction) = match number.split_once(point) {
        Some((whole, fraction)) => (whole, Some(fraction)),
        None => (number, None),
    };
    let all_digits = |digits: &str| digits.bytes().all(|byte| byte.is_ascii_digit());
    let is_whole = all_digits(whole) && (whole.len() == 1 || !whole.starts_with('0'));
    // The integer part may be empty, as in `.5`.
    if !is_whole || fraction.is_some_and(|digits| digits.is_empty() || !all_digits(digits)) {
        return None;
    }
    if whole.is_empty() && fraction.is_none() || whole.parse::<u64>().is_ok_and(|whole| whole > EXACT_FLOAT_MAX) {
        return None;
    }
    // A longer number is an id, or text.
    if whole.len() > 16 {
        return None;
    }
    if decimal == DecimalMark::CommaUnlessThousands && may_be_thousands(text, ',') {
        return None;
    }
    if let Some(exponent) = exponent {
        let digits = exponent.strip_prefix(['+', '-']).unwrap_or(exponent);
        let is_marked = digits.len() < exponent.len() || fraction.is_some();
        if digits.is_empty() || digits.len() > 3 || !all_digits(digits) || !is_marked {
            return None;
        }
    }
    let value: f64 = if point == ',' { text.replacen(',', ".", 1).parse().ok()? } else { text.parse().ok()? };
    value.is_finite().then_some(value)
}

/// Parses a date as days since 1970.
pub fn date(text: &str, spelling: &ValueFormats) -> Option<i32> {
    let text = text.trim_ascii();
    let day = match &spelling.date {
        Some(format) => NaiveDate::parse_from_str(text, format).ok()?,
        None if text.len() == 10 => iso_date(text.as_bytes())?,
        None => return None,
    };
    i32::try_from(day.signed_duration_since(NaiveDate::default()).num_days()).ok()
}

/// Parses a date with an optional time and no offset, as `unit`s since 1970.
pub fn timestamp(text: &str, unit: TimeUnit, spelling: &ValueFormats) -> Option<i64> {
    let text = text.trim_ascii();
    let time = match &spelling.timestamp {
        Some(format) => NaiveDateTime::parse_from_str(text, format).ok(),
        None => iso_timestamp(text.as_bytes()),
    };
    let time = time.or_else(|| {
        let days = date(text, spelling)?;
        NaiveDate::default().checked_add_signed(chrono::TimeDelta::days(days.into()))?.and_hms_opt(0, 0, 0)
    })?;
    let time = time.and_utc();
    let nanoseconds = time.timestamp_subsec_nanos();
    let has_only = |digits_left: u32| nanoseconds.is_multiple_of(digits_left);
    match unit {
        TimeUnit::Second => has_only(1_000_000_000).then(|| time.timestamp()),
        TimeUnit::Millisecond => has_only(1_000_000).then(|| time.timestamp_millis()),
        TimeUnit::Microsecond => has_only(1_000).then(|| time.timestamp_micros()),
        TimeUnit::Nanosecond => time.timestamp_nanos_opt(),
    }
}

/// Parses `YYYY-MM-DD`.
fn iso_date(text: &[u8]) -> Option<NaiveDate> {
    let [y1, y2, y3, y4, b'-', m1, m2, b'-', d1, d2] = text else { return None };
    let year = number(&[*y1, *y2, *y3, *y4])?;
    NaiveDate::from_ymd_opt(year as i32, number(&[*m1, *m2])?, number(&[*d1, *d2])?)
}

/// Parses `YYYY-MM-DD HH:MM` with optional seconds and up to nine fractional digits. `T` may replace the space.
pub fn iso_timestamp(text: &[u8]) -> Option<NaiveDateTime> {
    let (day, time) = text.split_at_checked(10)?;
    let [b'T' | b' ', h1, h2, b':', m1, m2, rest @ ..] = time else { return None };
    let (second, nanosecond) = match rest {
        [] => (0, 0),
        [b':', s1, s2] => (number(&[*s1, *s2])?, 0),
        [b':', s1, s2, b'.', fraction @ ..] if (1..=9).contains(&fraction.len()) => {
            (number(&[*s1, *s2])?, number(fraction)? * 10u32.pow(9 - fraction.len() as u32))
        }
        _ => return None,
    };
    iso_date(day)?.and_hms_nano_opt(number(&[*h1, *h2])?, number(&[*m1, *m2])?, second, nanosecond)
}

fn number(digits: &[u8]) -> Option<u32> {
    digits.iter().try_fold(0, |number, digit| digit.is_ascii_digit().then(|| number * 10 + u32::from(digit - b'0')))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn of(texts: &[&str]) -> DataType {
        let spelling = ValueFormats::default();
        let take = |known: DataType, text: &&str| {
            if holds(&known, text, &spelling) { known } else { widen_to_hold(&known, text, &spelling) }
        };
        texts.iter().fold(DataType::Null, take)
    }

    #[test]
    fn a_type_is_guessed_only_where_nothing_is_lost() {
        const MICROSECONDS: DataType = DataType::Timestamp(TimeUnit::Microsecond, None);
        const NANOSECONDS: DataType = DataType::Timestamp(TimeUnit::Nanosecond, None);
        for (texts, wanted) in [
            (&["1", "-20", "0"][..], DataType::Int64),
            (&["94107", "01220"], DataType::Utf8View),
            (&["+4712345678"], DataType::Utf8View),
            (&["9223372036854775807"], DataType::Int64),
            (&["20240315115719080408"], DataType::Utf8View),
            (&["1", "0.5"], DataType::Float64),
            (&["1", "0.5", "9007199254740993"], DataType::Utf8View),
            (&[".5", "-.25", "1.5e-7", "1e+20", "1.0E5"], DataType::Float64),
            (&["12E5"], DataType::Utf8View),
            (&["1", "nan"], DataType::Float64),
            (&["1_000"], DataType::Utf8View),
            (&["1,000"], DataType::Utf8View),
            (&[" 1", "2 "], DataType::Int64),
            (&[" "], DataType::Utf8View),
            (&["1", "N/A"], DataType::Utf8View),
            (&["0x10"], DataType::Utf8View),
            (&["1."], DataType::Utf8View),
            (&["-0"], DataType::Float64),
            (&["true", "FALSE"], DataType::Boolean),
            (&["true", "yes"], DataType::Utf8View),
            (&["true", "1"], DataType::Utf8View),
            (&["2024-02-29"], DataType::Date32),
            (&["2023-02-29"], DataType::Utf8View),
            (&["02/01/2014"], DataType::Utf8View),
            (&["2024-02-29", "2024-03-01 10:30"], MICROSECONDS),
            (&["2024-03-01T10:30:00.123456"], MICROSECONDS),
            (&["2024-03-01T10:30:00", "2024-03-01T10:30:00.123456789"], NANOSECONDS),
            (&["2024-03-01T10:30:00.123456789", "9999-12-31"], DataType::Utf8View),
            (&["2024-07-01T12:00:00+02:00"], DataType::Utf8View),
            (&["2024-01-01 24:00:00"], DataType::Utf8View),
            (&["2024-01-01", "5"], DataType::Utf8View),
        ] {
            assert_eq!(of(texts), wanted, "{texts:?}");
        }
    }

    #[test]
    fn a_comma_that_may_stand_between_thousands_is_no_decimal_one() {
        for (text, surely, perhaps) in [
            ("4,2875", Some(4.2875), Some(4.2875)),
            ("0,123", Some(0.123), Some(0.123)),
            ("1234,567", Some(1234.567), Some(1234.567)),
            ("1,234", Some(1.234), None),
            ("-12,345", Some(-12.345), None),
            ("1.5", None, None),
            ("7", Some(7.0), Some(7.0)),
        ] {
            assert_eq!(float(text, DecimalMark::Comma), surely, "{text}");
            assert_eq!(float(text, DecimalMark::CommaUnlessThousands), perhaps, "{text}");
        }
    }

    #[test]
    fn days_and_times_are_read_by_the_format_that_was_named() {
        let spelling = ValueFormats {
            date: Some("%d/%m/%Y".into()),
            timestamp: Some("%d/%m/%Y %H:%M".into()),
            ..ValueFormats::default()
        };
        assert_eq!(date("02/01/1970", &spelling), Some(1));
        assert_eq!(date("1970-01-02", &spelling), None);
        assert_eq!(timestamp("01/01/1970 00:01", TimeUnit::Second, &spelling), Some(60));
        assert_eq!(timestamp("02/01/1970", TimeUnit::Second, &spelling), Some(86_400));
    }

    #[test]
    fn thousands_are_grouped_as_was_told() {
        let spelling = ValueFormats { decimal: DecimalMark::Comma, thousands: Some('.'), ..ValueFormats::default() };
        for (text, wanted) in [
            ("1.234,56", Some(1234.56)),
            ("-1.234.567", Some(-1_234_567.0)),
            ("99,5", Some(99.5)),
            ("1.23", None),
            ("1.2345", None),
        ] {
            assert_eq!(float(&strip_thousands(text, &spelling), spelling.decimal), wanted, "{text}");
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: proptest::test_runner::RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn usual_numbers_are_read_as_any_others(text in "-?[0-9]{0,20}(\\.[0-9]{0,18})?[e .]?|-?[0-9]{1,8}\\.[0-9]{1,9}") {
            prop_assert_eq!(integer(&text), any_integer(&text));
            let (usual, any) = (float(&text, DecimalMark::Point), any_float(&text, DecimalMark::Point));
            prop_assert_eq!(usual.map(f64::to_bits), any.map(f64::to_bits));
        }

        #[test]
        fn a_whole_number_reads_back_as_it_was_written(text in "-?[0-9]{1,20}") {
            if let Some(number) = integer(&text) {
                prop_assert_eq!(number.to_string(), text);
            }
        }

        #[test]
        fn a_float_that_a_program_writes_is_read_back(value in any::<f64>()) {
            let written = format!("{value:?}");
            if value.is_finite() && value.abs() < EXACT_FLOAT_MAX as f64 {
                prop_assert_eq!(float(&written, DecimalMark::Point), Some(value), "{}", written);
            }
        }

        #[test]
        fn a_type_that_was_found_holds_all_that_it_was_found_by(
            texts in prop::collection::vec("-?[0-9]{1,3}([.,e-][0-9]{1,3})?|true|[0-9]{4}-0[1-9]-[0-3][0-9]( 1[0-9]:00)?", 1..6),
        ) {
            let texts: Vec<&str> = texts.iter().map(String::as_str).collect();
            let found = of(&texts);
            for text in &texts {
                prop_assert!(holds(&found, text, &ValueFormats::default()), "{:?} in {}", texts, found);
            }
        }
    }
}
