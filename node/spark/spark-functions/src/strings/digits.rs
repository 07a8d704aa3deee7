//! Numbers as decimal digits, which the formats of numbers round and group.

use arrow::array::{Array, AsArray};
use arrow::datatypes::{DataType, Decimal128Type, Float64Type, Int64Type};

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Digits {
    pub is_negative: bool,
    /// Without leading zeros, so empty below 1.
    pub whole: String,
    pub fraction: String,
}

/// Where a half goes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum HalfRounding {
    Up,
    Even,
}

impl Digits {
    /// Takes a text such as `-12.50`.
    pub(super) fn parse(plain: &str) -> Self {
        let (whole, fraction) = plain.split_once('.').unwrap_or((plain, ""));
        let (whole, fraction) = (whole.trim_start_matches(['-', '0']).into(), fraction.trim_end_matches('0').into());
        Self { is_negative: plain.starts_with('-'), whole, fraction }
    }

    /// Returns a decimal, a long, or the shortest digits of a finite double.
    pub(super) fn at(numbers: &dyn Array, row: usize) -> Self {
        Self::parse(&match numbers.data_type() {
            DataType::Decimal128(..) => numbers.as_primitive::<Decimal128Type>().value_as_string(row),
            DataType::Float64 => numbers.as_primitive::<Float64Type>().value(row).to_string(),
            _ => numbers.as_primitive::<Int64Type>().value(row).to_string(),
        })
    }

    /// Leaves at most `places` digits after the point.
    pub(super) fn round(self, places: usize, half: HalfRounding) -> Self {
        let Some((kept, dropped)) = self.fraction.split_at_checked(places) else { return self };
        let mut digits = format!("0{}{kept}", self.whole).into_bytes();
        let is_odd = digits.last().is_some_and(|digit| digit % 2 == 1);
        if dropped > "5" || (dropped == "5" && (half == HalfRounding::Up || is_odd)) {
            for digit in digits.iter_mut().rev() {
                *digit = if *digit == b'9' { b'0' } else { *digit + 1 };
                if *digit != b'0' {
                    break;
                }
            }
        }
        digits.insert(digits.len() - places, b'.');
        Self { is_negative: self.is_negative, ..Self::parse(&String::from_utf8_lossy(&digits)) }
    }

    /// Writes the digits without a sign, filled with zeros to `least` before the point and `places` after it.
    /// A comma separates each `group` of digits, unless that is 0.
    pub(super) fn write(&self, out: &mut String, least: usize, group: usize, places: usize) {
        let zeros = |count| std::iter::repeat_n('0', count);
        let count = least.max(self.whole.len());
        for (at, digit) in zeros(count - self.whole.len()).chain(self.whole.chars()).enumerate() {
            out.extend((at > 0 && (count - at).is_multiple_of(group)).then_some(',').into_iter().chain([digit]));
        }
        if places > 0 || !self.fraction.is_empty() {
            out.push('.');
            out.extend(self.fraction.chars().chain(zeros(places.saturating_sub(self.fraction.len()))));
        }
    }
}
