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

pub(crate) fn parse_double(text: &str) -> Option<f64> {
    parse_float(text)
}

/// Also reads `NaN`, `inf` and `Infinity`, and Java's suffixes: `1.5d`.
pub(super) fn parse_float<T: FromStr>(text: &str) -> Option<T> {
    let text = match trim(text) {
        "-NaN" | "+NaN" => "NaN",
        text if text.eq_ignore_ascii_case("-nan") || text.eq_ignore_ascii_case("+nan") => return None,
        text => text,
    };
    let ends_number = |letter: char| letter == '.' || letter.is_ascii_digit();
    text.strip_suffix(['d', 'D', 'f', 'F']).filter(|number| number.ends_with(ends_number)).unwrap_or(text).parse().ok()
}

/// Returns the unscaled value at `scale`, with a half rounded away from zero. It is `None` also if it overflows.
pub(crate) fn parse_decimal(text: &str, scale: i8) -> Option<i128> {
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

pub(super) fn is_decimal(text: &str) -> bool {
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cast::{decimal_text, double_text, float_text, rescale};

    fn seeded_bits() -> impl Iterator<Item = u64> {
        let next = |bits: &u64| Some((bits ^ (bits >> 29)).wrapping_mul(0xBF58_476D_1CE4_E5B9).wrapping_add(1));
        std::iter::successors(Some(40), next).take(20_000)
    }

    #[test]
    fn a_printed_float_is_read_back_to_the_last_bit() {
        for bits in seeded_bits() {
            let (double, float) = (f64::from_bits(bits), f32::from_bits(bits as u32));
            assert!(double.is_nan() || parse_double(&double_text(double)) == Some(double), "{double:e}");
            assert!(float.is_nan() || parse_float(&float_text(float)) == Some(float), "{float:e}");
        }
    }

    #[test]
    fn reading_a_decimal_at_another_scale_rounds_as_rescaling_does() {
        for bits in seeded_bits() {
            let value = (i128::from(bits as i64) * i128::from(bits >> 4)) >> (bits % 120);
            let (from, to) = (((bits >> 8) % 39) as i8, ((bits >> 16) % 39) as i8);
            for text in [decimal_text(value, from), format!(" {value}E-{from}\t")] {
                assert_eq!(parse_decimal(&text, to), rescale(value, from, to), "{text} at scale {to}");
            }
        }
    }

    #[test]
    fn a_decimal_is_what_a_double_is_without_words_and_suffixes() {
        for bits in seeded_bits() {
            let letters = ['0', '1', '5', '9', '.', '-', '+', 'e', 'E', ' ', 'é', '7'];
            let text: String =
                bits.to_be_bytes().iter().take(bits as usize % 8).map(|at| letters[*at as usize % 12]).collect();
            assert_eq!(is_decimal(&text), parse_double(&text).is_some(), "{text:?}");
            if let Some((decimal, double)) = parse_decimal(&text, 3).zip(parse_double(&text)) {
                assert!((decimal as f64 / 1e3 - double).abs() <= 0.000_51 + double.abs() * 1e-15, "{text:?}");
            }
        }
    }
}
