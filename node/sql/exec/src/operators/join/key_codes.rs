//! Turns the key of each row into one integer, its code.
//!
//! Integers whose ranges fit into 64 bits together are packed, so equal codes mean equal keys. Other keys are hashed.

use arrow::array::{Array, ArrayRef, AsArray, MAX_INLINE_VIEW_LEN};
use arrow::datatypes::DataType;
use shoal_arrow::kernels::vectorized;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::operators::key_words::{KeyWord, fill_nulls, read_words};

/// The code of a key that matches nothing: it has a NULL, or lies outside the build side's range.
pub(super) const NO_CODE: u64 = u64::MAX;

/// Takes keys in their [stored types](crate::operators::aggregate::key_column::stored_type).
#[derive(Debug)]
pub(super) enum KeyCoder {
    /// A code has one digit for each column: the value's distance from the least.
    Packed(Vec<WordRange>),
    Hashed {
        seed: u64,
    },
}

/// The `count` words from `least` on.
#[derive(Debug, Clone, Copy)]
pub(super) struct WordRange {
    least: u64,
    count: u64,
}

impl KeyCoder {
    /// Returns a coder that packs the keys of a build side, and the number of its codes, if there are few enough.
    pub(super) fn packing(keys: &[ArrayRef]) -> Option<(Self, u64)> {
        let ranges: Vec<_> = keys.iter().map(WordRange::of).collect::<Option<_>>()?;
        let codes = ranges.iter().try_fold(1_u64, |codes, range| codes.checked_mul(range.count))?;
        Some((Self::Packed(ranges), codes))
    }

    pub(super) fn codes(&self, keys: &[ArrayRef]) -> Vec<u64> {
        let mut codes = match self {
            Self::Packed(ranges) => pack(keys, ranges),
            Self::Hashed { seed } => hash(keys, *seed),
        };
        keys.iter().for_each(|key| fill_nulls(key, NO_CODE, &mut codes));
        codes
    }
}

impl WordRange {
    fn of(key: &ArrayRef) -> Option<Self> {
        key.data_type().primitive_width().filter(|bytes| *bytes <= size_of::<u64>())?;
        let mut words = words_of(key);
        let Some(first) = (0..key.len()).find(|row| key.is_valid(*row)).map(|row| words[row]) else {
            return Some(Self { least: 0, count: 0 });
        };
        fill_nulls(key, first, &mut words);
        let (least, most) = vectorized(
            #[inline(always)]
            || words.iter().fold((first, first), |(least, most), word| (least.min(*word), most.max(*word))),
        );
        Some(Self { least, count: (most - least).checked_add(1)? })
    }
}

fn pack(keys: &[ArrayRef], ranges: &[WordRange]) -> Vec<u64> {
    let digits = |(key, range): (&ArrayRef, &WordRange)| {
        let mut words = words_of(key);
        let (all, WordRange { least, count }) = (&mut words[..], *range);
        vectorized(
            #[inline(always)]
            move || {
                for word in all {
                    let distance = word.wrapping_sub(least);
                    *word = if distance < count { distance } else { NO_CODE };
                }
            },
        );
        (words, range.count)
    };
    let mut columns = keys.iter().zip(ranges).map(digits);
    let mut codes = columns.next().map(|(digits, _)| digits).unwrap_or_default();
    for (digits, base) in columns {
        for (code, digit) in codes.iter_mut().zip(digits) {
            let is_outside = (*code == NO_CODE) | (digit == NO_CODE);
            *code = if is_outside { NO_CODE } else { code.wrapping_mul(base).wrapping_add(digit) };
        }
    }
    codes
}

fn hash(keys: &[ArrayRef], seed: u64) -> Vec<u64> {
    let mut hashes = vec![seed; keys.first().map_or(0, |key| key.len())];
    for key in keys {
        match key.data_type() {
            DataType::Utf8View => {
                let texts = key.as_string_view();
                for (row, (hash, view)) in hashes.iter_mut().zip(texts.views().iter()).enumerate() {
                    *hash = match *view as u32 <= MAX_INLINE_VIEW_LEN {
                        true => xxh3_64_with_seed(&view.to_le_bytes(), *hash),
                        false => xxh3_64_with_seed(texts.value(row).as_bytes(), !*hash),
                    };
                }
            }
            DataType::Decimal128(..) => {
                for (hash, whole) in hashes.iter_mut().zip(key.to_data().buffer::<i128>(0)) {
                    *hash = xxh3_64_with_seed(&whole.to_le_bytes(), *hash);
                }
            }
            _ => {
                for (hash, word) in hashes.iter_mut().zip(words_of(key)) {
                    *hash = xxh3_64_with_seed(&word.to_le_bytes(), *hash);
                }
            }
        }
    }
    hashes.iter_mut().for_each(|hash| *hash = (*hash).min(NO_CODE - 1));
    hashes
}

fn words_of(key: &ArrayRef) -> Vec<u64> {
    let mut words = Vec::new();
    read_words(key, KeyWord::Value(0), &mut words);
    words
}
