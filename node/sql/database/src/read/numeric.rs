//! Decodes PostgreSQL's binary `numeric`: a count, a weight, a sign, a scale, and digits to the base of 10,000.

/// Returns the unscaled value of a DECIMAL; `None` if a digit would be lost, and for NaN and infinity.
pub(super) fn decode_numeric(bytes: &[u8], precision: u8, scale: i8) -> Option<i128> {
    let ([_, weight, sign, _, digits @ ..], []) = bytes.as_chunks::<2>() else { return None };
    let mut exponent = 4 * i32::from(i16::from_be_bytes(*weight)) + i32::from(scale);
    let mut value = 0i128;
    for digit in digits.iter().map(|digit| i128::from(u16::from_be_bytes(*digit))) {
        if digit != 0 {
            let power = 10i128.checked_pow(exponent.unsigned_abs())?;
            let part =
                if exponent < 0 { (digit % power == 0).then(|| digit / power) } else { digit.checked_mul(power) };
            value = value.checked_add(part?)?;
        }
        exponent -= 4;
    }
    match u16::from_be_bytes(*sign) {
        _ if value >= 10i128.checked_pow(precision.into())? => None,
        0 => Some(value),
        0x4000 => Some(-value),
        _ => None,
    }
}
