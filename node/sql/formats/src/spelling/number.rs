//! Parses numbers as people write them: `1,234.50`, `1.250,40`, `1'000`, `+9.50`, `12.50-`, `850.`.

use super::Spelling;
use crate::csv::values::{DecimalMark, float};

const MINUS_SIGNS: [char; 3] = ['-', '−', '–'];

/// Marks that stand between thousands whatever the decimal mark is.
const SPACES: [char; 5] = [' ', '\u{a0}', '\u{202f}', '\'', '’'];

const UNITS: [char; 12] = ['$', '€', '£', '¥', '₹', '₩', '₽', '₺', '₪', '₫', '¢', '%'];

const CURRENCIES: [&str; 12] = ["USD", "EUR", "GBP", "CHF", "JPY", "CAD", "AUD", "INR", "US$", "R$", "kr", "zł"];

/// Takes a currency, a percent sign or parentheses off a number, and returns whether it had any. The sign goes with them.
pub fn strip_unit(text: &str) -> (&str, bool) {
    let text = text.trim();
    let is_around = |sign: char| sign.is_whitespace() || matches!(sign, '(' | ')' | '-');
    let bare = text.trim_matches(is_around);
    let named = CURRENCIES.iter().find_map(|name| bare.strip_prefix(name).or_else(|| bare.strip_suffix(name)));
    match named.or_else(|| bare.strip_prefix(UNITS)).or_else(|| bare.strip_suffix(UNITS)) {
        Some(digits) => (digits.trim_matches(is_around), true),
        None if text.starts_with('(') && text.ends_with(')') && bare.contains(['.', ',']) => (bare, true),
        None => (text, false),
    }
}

/// Whether a text that can be read as a number may also be a telephone number or an IP address.
pub fn may_be_code(text: &str) -> bool {
    let has_only = |marks: &str| text.chars().all(|sign| sign.is_ascii_digit() || marks.contains(sign));
    text.contains(['+', ' ']) && has_only("+ ") || text.matches('.').count() == 3 && has_only(".")
}

/// Reads a number whose thousands are set apart by the other mark, by a space or by an apostrophe.
pub fn read(text: &str, spelling: Spelling) -> Option<f64> {
    let mark = if spelling == Spelling::DecimalComma { DecimalMark::Comma } else { DecimalMark::Point };
    let without_marks = || float(&standardize(text, spelling)?, DecimalMark::Point);
    float(text, mark).or_else(without_marks).filter(|number| !number.is_nan())
}

/// Returns such a number in the notation of programs.
pub fn standardize(text: &str, spelling: Spelling) -> Option<String> {
    let (decimal, thousands) = if spelling == Spelling::DecimalComma { (',', '.') } else { ('.', ',') };
    let (sign, unsigned) = match text.strip_prefix(MINUS_SIGNS).or_else(|| text.strip_suffix(MINUS_SIGNS)) {
        Some(unsigned) => ("-", unsigned),
        None => ("", text.strip_prefix('+').unwrap_or(text)),
    };
    let (digits, exponent) = unsigned.split_at(unsigned.find(['e', 'E']).unwrap_or(unsigned.len()));
    let (whole, fraction) = match digits.split_once(decimal) {
        None => (digits, None),
        Some((whole, "")) if decimal == '.' => (whole, Some("0")),
        Some(("", fraction)) => ("0", Some(fraction)),
        Some((whole, fraction)) => (whole, Some(fraction)),
    };
    let groups: Vec<&str> = whole.split(|sign| sign == thousands || SPACES.contains(&sign)).collect();
    let is_digits = |digits: &&str| !digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_digit());
    let is_grouped = match &groups[..] {
        [whole] => whole.len() == 1 || !whole.starts_with('0'),
        // India sets pairs apart above the last three digits.
        [first, between @ .., last] => {
            let are_all = |digits: usize| between.iter().all(|group| group.len() == digits);
            !first.starts_with('0')
                && last.len() == 3
                && (first.len() <= 3 && are_all(3) || first.len() <= 2 && are_all(2) && thousands == ',')
        }
        [] => false,
    };
    if !is_grouped || !groups.iter().chain(&fraction).all(is_digits) {
        return None;
    }
    let point = if fraction.is_some() { "." } else { "" };
    let standard = [sign, &groups.concat(), point, fraction.unwrap_or_default(), exponent].concat();
    (exponent.is_empty() || float(&standard, DecimalMark::Point).is_some()).then_some(standard)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    #[test]
    fn only_groups_of_three_are_thousands() {
        for (text, with_point, with_comma) in [
            ("1,234", Some(1234.0), Some(1.234)),
            ("0,123", None, Some(0.123)),
            ("12,5", None, Some(12.5)),
            ("-1'234.5", Some(-1234.5), None),
            ("12,34,567", Some(1_234_567.0), None),
            ("+9.50", Some(9.5), None),
            ("−2,5", None, Some(-2.5)),
            ("1.250,40-", None, Some(-1250.4)),
            ("850.", Some(850.0), None),
            ("1.e-05", Some(0.00001), None),
            ("12E5", None, None),
            (".", None, None),
            ("-5-", None, None),
            ("01220", None, None),
            ("10.0.0.1", None, None),
        ] {
            assert_eq!(
                [Spelling::DecimalPoint, Spelling::DecimalComma].map(|mark| read(text, mark)),
                [with_point, with_comma],
                "{text}"
            );
        }
        assert_eq!(
            [" $(1,000.25)", "-3,50 €", "7.5%"].map(strip_unit),
            [("1,000.25", true), ("3,50", true), ("7.5", true)]
        );
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn marks_between_thousands_change_nothing(text in "-?[1-9][0-9]{0,2}(,[0-9]{3}){0,3}(\\.[0-9]{1,4})?") {
            let plain = text.replace(',', "").parse().ok();
            prop_assert_eq!(read(&text, Spelling::DecimalPoint), plain);
            let swapped = text.replace(',', "_").replace('.', ",").replace('_', ".");
            prop_assert_eq!(read(&swapped, Spelling::DecimalComma), plain);
        }
    }
}
