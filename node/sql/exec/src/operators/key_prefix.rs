//! The first bytes of a sort key, which decide most comparisons.

use arrow::row::Row;

/// The length of a prefix: two numbers, or 21 bytes of text.
pub(super) const PREFIX_BYTES: usize = 24;

/// The start of an encoded sort key. Prefixes that differ compare as their keys do.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct KeyPrefix(u64, u64, u64);

impl KeyPrefix {
    pub(super) fn of(key: Row<'_>) -> Self {
        let key = key.data();
        let bytes = key.first_chunk().copied().unwrap_or_else(|| {
            let mut padded = [0; PREFIX_BYTES];
            padded[..key.len()].copy_from_slice(key);
            padded
        });
        let word = |at: usize| u64::from_be_bytes(std::array::from_fn(|byte| bytes[8 * at + byte]));
        Self(word(0), word(1), word(2))
    }
}
