//! Numbers as text, and back.

use shoal_spark_functions::internals::{
    decimal_text, double_text, float_text, is_decimal, parse_decimal, parse_double, parse_float, rescale,
};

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
