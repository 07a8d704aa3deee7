//! Parses numbers as people write them: `1,234.50`, `1.250,40`, `1'000`, `($12.00)`.

use super::Spelling;
use crate::csv::values::{DecimalMark, float};

/// A `DOUBLE` holds every whole number of this many digits.
const DIGITS_MAX: usize = 15;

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

/// Whether a number has marks that a plain one lacks. Telephone numbers and IP addresses do not count.
pub fn is_marked(text: &str, has_points: bool) -> bool {
    let points = text.matches('.').count();
    text.contains(',')
        || text.contains(&SPACES[1..])
        || points == 2
        || points == 1 && (!has_points || text.contains(' '))
}

/// Reads a number whose thousands are set apart by the other mark, by a space or by an apostrophe.
pub fn read(text: &str, spelling: Spelling) -> Option<f64> {
    let as_programs_write =
        || float(text, DecimalMark::Point).filter(|it| it.is_finite() && spelling != Spelling::DecimalComma);
    standardize(text, spelling).and_then(|digits| digits.parse().ok()).or_else(as_programs_write)
}

/// Returns the digits of such a number, with a decimal point.
pub fn standardize(text: &str, spelling: Spelling) -> Option<String> {
    let (decimal, thousands) = if spelling == Spelling::DecimalComma { (',', '.') } else { ('.', ',') };
    let unsigned = text.strip_prefix('-').unwrap_or(text);
    let (whole, fraction) = unsigned.split_once(decimal).unwrap_or((unsigned, "0"));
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
    let whole = groups.concat();
    if !is_grouped || !groups.iter().all(is_digits) || !is_digits(&fraction) || whole.len() > DIGITS_MAX {
        return None;
    }
    Some(format!("{}{whole}.{fraction}", &text[..text.len() - unsigned.len()]))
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
