//! Reads numbers and booleans from text, as Spark's casts do.

use std::str::FromStr;

use super::power_of_ten;

pub(super) fn trim(text: &str) -> &str {
    text.trim_matches(|letter: char| letter == ' ' || letter.is_ascii_control())
}

pub(crate) fn parse_boolean(text: &str) -> Option<bool> {
    let is_among = |words: [&str; 5]| words.iter().any(|word| word.eq_ignore_ascii_case(trim(text)));
    let is_true = is_among(["t", "true", "y", "yes", "1"]);
    (is_true || is_among(["f", "false", "n", "no", "0"])).then_some(is_true)
}

pub(crate) fn parse_long(text: &str) -> Option<i64> {
    trim(text).parse().ok()
}

pub(super) fn parse_integer<T: TryFrom<i64>>(text: &str) -> Option<T> {
    parse_long(text)?.try_into().ok()
}

pub fn parse_double(text: &str) -> Option<f64> {
    parse_float(text)
}

/// Also reads `NaN`, `inf` and `Infinity`, and Java's suffixes: `1.5d`.
pub fn parse_float<T: FromStr>(text: &str) -> Option<T> {
    let text = match trim(text) {
        "-NaN" | "+NaN" => "NaN",
        text if text.eq_ignore_ascii_case("-nan") || text.eq_ignore_ascii_case("+nan") => return None,
        text => text,
    };
    let ends_number = |letter: char| letter == '.' || letter.is_ascii_digit();
    text.strip_suffix(['d', 'D', 'f', 'F']).filter(|number| number.ends_with(ends_number)).unwrap_or(text).parse().ok()
}

/// Returns the unscaled value at `scale`, with a half rounded away from zero. It is `None` also if it overflows.
pub fn parse_decimal(text: &str, scale: i8) -> Option<i128> {
    let Digits { is_negative, whole, fraction, exponent } = Digits::of(text)?;
    let kept = whole.len() as i64 + i64::from(exponent) + i64::from(scale);
    let mut digits = whole.bytes().chain(fraction.bytes()).map(|digit| i128::from(digit - b'0'));
    let Ok(count) = usize::try_from(kept) else { return Some(0) };
    let mut value =
        digits.by_ref().take(count).try_fold(0_i128, |sum, digit| sum.checked_mul(10)?.checked_add(digit))?;
    match digits.next() {
        Some(dropped) => value = value.checked_add((dropped >= 5).into())?,
        None if value == 0 => {}
        None => value = value.checked_mul(power_of_ten((count - whole.len() - fraction.len()).try_into().ok()?)?)?,
    }
    Some(if is_negative { -value } else { value })
}

pub fn is_decimal(text: &str) -> bool {
    Digits::of(text).is_some()
}

/// The parts of `-12.5E3`.
struct Digits<'a> {
    is_negative: bool,
    whole: &'a str,
    fraction: &'a str,
    exponent: i32,
}

impl<'a> Digits<'a> {
    fn of(text: &'a str) -> Option<Self> {
        let text = trim(text);
        let unsigned = text.strip_prefix(['+', '-']).unwrap_or(text);
        let (number, exponent) = unsigned.split_once(['e', 'E']).unwrap_or((unsigned, "0"));
        let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
        let is_number = whole.len() + fraction.len() > 0
            && whole.bytes().chain(fraction.bytes()).all(|digit| digit.is_ascii_digit());
        is_number.then_some(Self {
            is_negative: text.starts_with('-'),
            whole,
            fraction,
            exponent: exponent.parse().ok()?,
        })
    }
}
