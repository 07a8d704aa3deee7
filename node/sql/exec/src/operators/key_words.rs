//! Splits sort keys into 64-bit words that compare as the keys do.

use arrow::array::{Array, AsArray, BinaryViewArray};
use arrow::compute::SortOptions;
use arrow::datatypes::{ArrowNativeType, DataType, Decimal128Type};
use shoal_arrow::kernels::collect_vectorized;

/// A longer text is not split into words.
const TEXT_BYTES_MAX: usize = 32;

/// A text view holds up to this many bytes itself, padded with zeros.
const INLINE_BYTES_MAX: u32 = 12;

const SIGN: u64 = 1 << 63;

/// One part of a key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum KeyWord {
    /// 1 for a value and 0 for NULL.
    Validity,
    /// A number, or the nth eight bytes of a text.
    Value(usize),
    /// The length of a text. It tells padding from zero bytes.
    Length,
}

/// Whether values of this type have words. A greater value never has a smaller first word.
pub(super) fn has_words(data_type: &DataType) -> bool {
    use DataType::*;
    data_type.is_integer()
        || is_text(data_type)
        || matches!(data_type, Boolean | Float32 | Float64 | Decimal32(..) | Decimal64(..) | Decimal128(..))
        || matches!(data_type, Date32 | Date64 | Time32(_) | Time64(_) | Timestamp(..) | Duration(_))
}

pub(super) fn is_text(data_type: &DataType) -> bool {
    matches!(data_type, DataType::Utf8 | DataType::Utf8View | DataType::BinaryView)
}

/// Returns the number of [`KeyWord::Value`]s that tell all of these values apart, if there are so many.
pub(super) fn value_words(values: &dyn Array) -> Option<usize> {
    let of_text = |longest: Option<usize>| {
        Some(longest.unwrap_or(0)).filter(|bytes| *bytes <= TEXT_BYTES_MAX).map(|bytes| bytes.div_ceil(8))
    };
    match values.data_type() {
        DataType::Utf8 => of_text(values.as_string::<i32>().offsets().lengths().max()),
        DataType::Utf8View | DataType::BinaryView => of_text(views_of(values).lengths().max().map(|len| len as usize)),
        DataType::Decimal128(..) => {
            let wholes = values.as_primitive::<Decimal128Type>().values();
            wholes.iter().all(|whole| i64::try_from(*whole).is_ok()).then_some(1)
        }
        other => has_words(other).then_some(1),
    }
}

/// Replaces `words` with the first word of each value. In this order, a later value never has a smaller one.
pub(super) fn read_first_words(values: &dyn Array, order: SortOptions, words: &mut Vec<u64>) {
    read_words(values, KeyWord::Value(0), words);
    if order.descending {
        words.iter_mut().for_each(|word| *word = !*word);
    }
    fill_nulls(values, if order.nulls_first { 0 } else { u64::MAX }, words);
}

/// Replaces `words` with one word of each value, for ascending order. Only [`KeyWord::Validity`] is defined for NULL.
pub(super) fn read_words(values: &dyn Array, word: KeyWord, words: &mut Vec<u64>) {
    words.clear();
    match (word, values.data_type()) {
        (KeyWord::Validity, _) => match values.nulls() {
            Some(nulls) => words.extend(nulls.iter().map(u64::from)),
            None => words.resize(values.len(), 1),
        },
        (KeyWord::Length, DataType::Utf8) => {
            words.extend(values.as_string::<i32>().offsets().lengths().map(|len| len as u64));
        }
        (KeyWord::Length, _) => words.extend(views_of(values).lengths().map(u64::from)),
        (KeyWord::Value(nth), DataType::Utf8) => {
            let texts = values.as_string::<i32>();
            words.extend((0..texts.len()).map(|row| text_word(texts.value(row).as_bytes(), nth)));
        }
        (KeyWord::Value(nth), DataType::Utf8View | DataType::BinaryView) => {
            let texts = views_of(values);
            words.extend(texts.views().iter().enumerate().map(|(row, view)| match nth {
                _ if *view as u32 > INLINE_BYTES_MAX => text_word(texts.value(row), nth),
                0 => ((view >> 32) as u64).swap_bytes(),
                1 => ((view >> 96) as u64).swap_bytes(),
                _ => 0,
            }));
        }
        (KeyWord::Value(_), _) => read_numbers(values, words),
    }
}

fn read_numbers(values: &dyn Array, words: &mut Vec<u64>) {
    fn extend<T: ArrowNativeType>(words: &mut Vec<u64>, values: &dyn Array, word: impl Fn(T) -> u64) {
        *words = collect_vectorized(values.to_data().buffer::<T>(0)[..values.len()].iter().map(|value| word(*value)));
    }
    let signed = |number: i64| number as u64 ^ SIGN;
    // Negative floats have their magnitude inverted.
    let float = |bits: i64| signed(bits ^ ((bits >> 63) as u64 >> 1) as i64);
    match values.data_type() {
        DataType::Boolean => words.extend(values.as_boolean().values().iter().map(u64::from)),
        DataType::UInt8 => extend::<u8>(words, values, u64::from),
        DataType::UInt16 => extend::<u16>(words, values, u64::from),
        DataType::UInt32 => extend::<u32>(words, values, u64::from),
        DataType::UInt64 => extend::<u64>(words, values, u64::from),
        DataType::Float32 => extend(words, values, |bits: i32| float(i64::from(bits) << 32)),
        DataType::Float64 => extend(words, values, float),
        other => match other.primitive_width() {
            Some(1) => extend(words, values, |number: i8| signed(number.into())),
            Some(2) => extend(words, values, |number: i16| signed(number.into())),
            Some(4) => extend(words, values, |number: i32| signed(number.into())),
            Some(8) => extend(words, values, signed),
            _ => extend(words, values, |number: i128| signed(number.clamp(i64::MIN.into(), i64::MAX.into()) as i64)),
        },
    }
}

/// Gives each NULL the word `filler`.
pub(super) fn fill_nulls(values: &dyn Array, filler: u64, words: &mut [u64]) {
    if let Some(nulls) = values.nulls().filter(|nulls| nulls.null_count() > 0) {
        (!nulls.inner()).set_indices().for_each(|row| words[row] = filler);
    }
}

fn views_of(values: &dyn Array) -> BinaryViewArray {
    match values.as_string_view_opt() {
        Some(texts) => texts.clone().to_binary_view(),
        None => values.as_binary_view().clone(),
    }
}

#[inline]
fn text_word(text: &[u8], nth: usize) -> u64 {
    let rest = text.get(8 * nth..).unwrap_or_default();
    match rest.first_chunk() {
        Some(bytes) => u64::from_be_bytes(*bytes),
        None => rest.iter().zip((0..8).rev()).fold(0, |word, (byte, place)| word | u64::from(*byte) << (8 * place)),
    }
}
