//! Writes floats as text, and `numeric` in binary.

use std::fmt::{Display, LowerExp};

use super::print;

/// Writes the shortest text that gives the same float. Below 0.0001 and from `plain_max` on it has an exponent.
pub(super) fn float<T: Copy + Display + LowerExp + Into<f64>>(value: T, plain_max: f64, out: &mut Vec<u8>) {
    let wide: f64 = value.into();
    if wide.is_infinite() {
        return out.extend_from_slice(if wide < 0.0 { b"-Infinity" } else { b"Infinity" });
    }
    if wide != 0.0
        && !(1e-4..plain_max).contains(&wide.abs())
        && let Some((digits, exponent)) = format!("{value:e}").split_once('e')
        && let Ok(exponent @ (..-4 | 0..)) = exponent.parse::<i32>()
    {
        return print(out, format_args!("{digits}e{exponent:+03}"));
    }
    print(out, format_args!("{value}"));
}

/// Shortens a number that has a point.
pub(super) fn without_zeros(number: &str) -> &str {
    number.trim_end_matches('0').trim_end_matches('.')
}

/// Writes a number such as `-12.50`: the count of its digits in base 10,000, the weight of the first, sign and scale,
/// and then the digits.
pub(super) fn binary_numeric(text: &str, out: &mut Vec<u8>) {
    let unsigned = text.trim_start_matches('-');
    let (whole, fraction) = unsigned.split_once('.').unwrap_or((unsigned, ""));
    let number = |digits: &[u8]| digits.iter().fold(0, |sum, digit| sum * 10 + i16::from(digit & 0xf));
    let padded = fraction.as_bytes().chunks(4).map(|digits| number(digits) * 10_i16.pow(4 - digits.len() as u32));
    let (start, mut weight) = (out.len() + 8, whole.len().div_ceil(4) as i16 - 1);
    out.resize(start, 0);
    for digit in whole.as_bytes().rchunks(4).rev().map(number).chain(padded) {
        if digit == 0 && out.len() == start { weight -= 1 } else { out.extend(digit.to_be_bytes()) }
    }
    while out[start..].ends_with(&[0, 0]) {
        out.truncate(out.len() - 2);
    }
    let (count, sign) = ((out.len() - start) as i16 / 2, if text.starts_with('-') { 0x4000 } else { 0 });
    let header = [count, if count == 0 { 0 } else { weight }, sign, fraction.len() as i16];
    out[start - 8..start].copy_from_slice(header.map(i16::to_be_bytes).as_flattened());
}
