//! Sorts rows by keys that are packed into integers.
//!
//! Each word of a key keeps only the bits in which the rows differ. These bits, one word after the other, are the
//! row's packed key. An *entry* is an integer with as many of them as fit above the row's position, so sorting entries
//! is stable. Rows that still tie get entries with the next bits, and are sorted again.
//!
//! ```text
//! packed key   │ user: 17 bits │ time: 47 bits                  │
//! round 1      │ user          │ time, first 26 │ position: 21 │
//! round 2                      │ time, last 21  │ position: 21 │
//! ```

use std::ops::Range;

use arrow::array::{Array, ArrayRef};
use arrow::compute::SortOptions;
use shoal_arrow::kernels::{PREFETCH_ROWS, prefetch, vectorized};

use crate::operators::key_words::{KeyWord, fill_nulls, is_text, read_words};

/// The keys of some batches, and how they are packed.
pub(super) struct PackedKeys<'a> {
    /// The keys of each batch.
    keys: &'a [Vec<ArrayRef>],
    digits: Vec<Digit>,
    /// The number of rows before each batch, and then of all rows.
    starts: Vec<usize>,
    /// A position is the number of a batch, above the number of a row in this many bits.
    row_bits: u32,
    position_bits: u32,
}

/// The bits of one word in which rows differ.
struct Digit {
    key: usize,
    word: KeyWord,
    is_inverted: bool,
    least: u64,
    /// So many of the last bits are the same in all rows.
    shift: u32,
    /// Its place in the packed key.
    bits: Range<u32>,
}

impl<'a> PackedKeys<'a> {
    /// `orders` has the direction of each key, and the number of words of its longest value.
    pub(super) fn new(keys: &'a [Vec<ArrayRef>], orders: impl Iterator<Item = (SortOptions, usize)>) -> Self {
        let mut starts = vec![0];
        keys.iter().for_each(|keys| starts.push(starts[starts.len() - 1] + keys[0].len()));
        let bits_for = |count: usize| count.next_power_of_two().ilog2();
        let row_bits = bits_for(keys.iter().map(|keys| keys[0].len()).max().unwrap_or(0));
        let position_bits = row_bits + bits_for(keys.len());
        let mut packed = Self { keys, digits: Vec::new(), starts, row_bits, position_bits };
        for (key, (options, words)) in orders.enumerate() {
            if keys.iter().any(|keys| keys[key].null_count() > 0) {
                packed.add_digit(key, KeyWord::Validity, !options.nulls_first);
            }
            (0..words).for_each(|nth| packed.add_digit(key, KeyWord::Value(nth), options.descending));
            if keys.first().is_some_and(|keys| is_text(keys[key].data_type())) {
                packed.add_digit(key, KeyWord::Length, options.descending);
            }
        }
        packed
    }

    /// Returns the rows in key order, each as the number of its batch above the 32 bits of its row.
    pub(super) fn sort_rows(&self) -> Vec<u64> {
        let mut entries = self.entries(0);
        entries.sort_unstable();
        let (round_bits, all) = (u64::BITS - self.position_bits, 0..entries.len());
        let mut ties = vec![all];
        for first_bit in (round_bits..self.key_bits()).step_by(round_bits as usize) {
            ties = self.ties_within(&entries, &ties);
            if ties.is_empty() {
                break;
            }
            let next = self.entries(first_bit);
            // The reads of this loop do not wait for each other, as they would between the sorts.
            for at in ties.iter().flat_map(Range::clone) {
                if let Some((batch, row)) = entries.get(at + PREFETCH_ROWS).map(|entry| self.position(*entry)) {
                    prefetch(&next, self.starts[batch as usize] + row as usize);
                }
                let (batch, row) = self.position(entries[at]);
                entries[at] = next[self.starts[batch as usize] + row as usize];
            }
            ties.iter().for_each(|tied| entries[tied.clone()].sort_unstable());
        }
        entries.into_iter().map(|entry| self.position(entry)).map(|(batch, row)| batch << 32 | row).collect()
    }

    fn key_bits(&self) -> u32 {
        self.digits.last().map_or(0, |digit| digit.bits.end)
    }

    #[inline]
    fn position(&self, entry: u64) -> (u64, u64) {
        let position = entry & ((1 << self.position_bits) - 1);
        (position >> self.row_bits, position & ((1 << self.row_bits) - 1))
    }

    /// Adds a word to the packed key, unless it is the same in all rows.
    fn add_digit(&mut self, key: usize, word: KeyWord, is_inverted: bool) {
        let (mut least, mut greatest, mut varying, mut first) = (u64::MAX, 0, 0, None);
        let mut words = Vec::new();
        for values in self.keys.iter().map(|keys| keys[key].as_ref()) {
            let nulls = values.nulls().filter(|_| word != KeyWord::Validity);
            let Some(row) = nulls.map_or((0..values.len()).next(), |nulls| nulls.valid_indices().next()) else {
                continue;
            };
            read_words(values, word, &mut words);
            let first = *first.get_or_insert(words[row]);
            if nulls.is_some() {
                fill_nulls(values, first, &mut words);
            }
            (least, greatest, varying) = vectorized(
                #[inline(always)]
                || {
                    words.iter().fold((least, greatest, varying), |(least, greatest, varying), word| {
                        (least.min(*word), greatest.max(*word), varying | (word ^ first))
                    })
                },
            );
        }
        if varying != 0 {
            let (shift, start) = (varying.trailing_zeros(), self.key_bits());
            let bits = start..start + ((greatest - least) >> shift).ilog2() + 1;
            self.digits.push(Digit { key, word, is_inverted, least, shift, bits });
        }
    }

    /// Returns the entries that begin with this bit of the packed keys, in input order.
    fn entries(&self, first_bit: u32) -> Vec<u64> {
        let (end_bit, key_mask) = (first_bit + u64::BITS - self.position_bits, u64::MAX << self.position_bits);
        let (mut entries, mut words) = (Vec::with_capacity(self.starts[self.keys.len()]), Vec::new());
        for (batch, keys) in self.keys.iter().enumerate() {
            let first = (batch as u64) << self.row_bits;
            entries.extend(first..first + keys[0].len() as u64);
            for digit in self.digits.iter().filter(|digit| digit.bits.start < end_bit && digit.bits.end > first_bit) {
                let (values, Range { start, end }) = (keys[digit.key].as_ref(), digit.bits.clone());
                read_words(values, digit.word, &mut words);
                if digit.word != KeyWord::Validity {
                    fill_nulls(values, digit.least, &mut words);
                }
                let to_top = u64::BITS - (end - start);
                let inversion = if digit.is_inverted { u64::MAX << to_top } else { 0 };
                let (left, right) = (first_bit.saturating_sub(start), start.saturating_sub(first_bit));
                for (entry, word) in entries[self.starts[batch]..].iter_mut().zip(&words) {
                    let bits = ((word - digit.least) >> digit.shift << to_top) ^ inversion;
                    *entry |= (bits << left >> right) & key_mask;
                }
            }
        }
        entries
    }

    /// Returns the runs of entries with equal keys within these ranges.
    fn ties_within(&self, entries: &[u64], ranges: &[Range<usize>]) -> Vec<Range<usize>> {
        let mut ties = Vec::new();
        for range in ranges {
            let mut start = range.start;
            for run in entries[range.clone()].chunk_by(|one, other| (one ^ other) >> self.position_bits == 0) {
                if run.len() > 1 {
                    ties.push(start..start + run.len());
                }
                start += run.len();
            }
        }
        ties
    }
}
