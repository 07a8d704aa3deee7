//! Packs doubles with few decimal digits, such as prices, as integers.
//!
//! The method is that of Afroozeh, Kuffó and Boncz, "ALP: Adaptive Lossless floating-Point Compression", without its
//! exceptions: unless every value comes back with the same bits, all are sent as they are.

use arrow::buffer::ScalarBuffer;
use arrow::datatypes::ToByteSlice;

use super::{PackedBytes, Result, integers, invalid};
use crate::kernels::{collect_vectorized, vectorized};

/// The factor for each number of decimal digits. All are exact.
const FACTORS: [f64; 7] = [1.0, 1e1, 1e2, 1e3, 1e4, 1e5, 1e6];

/// In place of a number of digits: the values follow as they are.
const UNPACKED: u8 = u8::MAX;

/// The digits are chosen by so many values.
const SAMPLE_VALUES: usize = 32;

/// Adding this rounds a small number to an integer, which is then the low bits of the sum.
const ROUNDING: f64 = (3_u64 << 51) as f64;

pub(super) fn pack(values: &[f64], out: &mut Vec<u8>) {
    let sample: Vec<f64> = values.iter().step_by(values.len().div_ceil(SAMPLE_VALUES).max(1)).copied().collect();
    let digits = FACTORS.iter().position(|factor| scaled(&sample, *factor).is_some());
    match digits.and_then(|digits| Some((digits, scaled(values, FACTORS[digits])?))) {
        Some((digits, wholes)) => {
            out.push(digits as u8);
            integers::pack(&wholes, out);
        }
        None => {
            out.push(UNPACKED);
            out.extend_from_slice(values.to_byte_slice());
        }
    }
}

pub(super) fn unpack(packed: &mut PackedBytes, rows: usize) -> Result<ScalarBuffer<f64>> {
    let digits = packed.byte()?;
    if digits == UNPACKED {
        return Ok(packed.aligned(rows, size_of::<f64>())?.into());
    }
    let factor = *FACTORS.get(usize::from(digits)).ok_or_else(|| invalid("doubles with too many digits"))?;
    Ok(collect_vectorized(integers::unpack::<i32>(packed, rows)?.iter().map(|whole| unscaled(*whole, factor))).into())
}

/// Returns the values times a factor, if these integers give them back exactly.
fn scaled(values: &[f64], factor: f64) -> Option<Vec<i32>> {
    let wholes = collect_vectorized(values.iter().map(|value| (value * factor + ROUNDING).to_bits() as i32));
    let changed_bits = vectorized(
        #[inline(always)]
        || {
            let mut changed_bits = 0;
            for (value, whole) in values.iter().zip(&wholes) {
                changed_bits |= value.to_bits() ^ unscaled(*whole, factor).to_bits();
            }
            changed_bits
        },
    );
    (changed_bits == 0).then_some(wholes)
}

#[inline]
fn unscaled(whole: i32, factor: f64) -> f64 {
    f64::from(whole) / factor
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the bytes of packed values, once their bits have come back.
    fn packed_bytes(values: &[f64]) -> usize {
        let mut bytes = Vec::new();
        pack(values, &mut bytes);
        let count = bytes.len();
        let back = unpack(&mut PackedBytes(bytes.into()), values.len()).unwrap();
        assert_eq!(back.to_byte_slice(), values.to_byte_slice());
        count
    }

    #[test]
    fn prices_take_two_bytes_and_any_other_value_keeps_its_bits() {
        let mut prices: Vec<f64> = (-500..500).map(|cents| f64::from(cents * 7) / 100.0).collect();
        assert!(packed_bytes(&prices) < 2_020);
        for other in [-0.0, f64::NAN, f64::INFINITY, 0.1 + 0.2, 1e300, 3e9, f64::MIN_POSITIVE] {
            prices[1] = other;
            assert_eq!(packed_bytes(&prices), 8_001, "{other}");
        }
        packed_bytes(&[]);
    }
}
