//! Finds groups by their position in an array, where all keys are integers of small ranges or a few short texts.
//!
//! A row's code is the distance of each key from the start of its range, with their bits side by side.

use arrow::buffer::NullBuffer;
use shoal_arrow::kernels::vectorized;

use super::group_keys::KeyLookup;
use super::key_column::{KeyBounds, KeyColumn, rows_without_group};

/// A larger array is no faster than a hash table.
const ENTRIES_MAX: usize = 1 << 22;

/// A code has at most this many bits, in the largest bitmap.
const CODE_BITS_MAX: u32 = ENTRIES_MAX.ilog2() + u32::BITS.ilog2();

/// The group of each code plus one, or zero for none. If only new keys are looked for, it is a bitmap of the codes.
pub(super) struct DirectIndex {
    lookup: KeyLookup,
    ranges: Vec<KeyRange>,
    entries: Vec<u32>,
}

/// The `2^bits` values from `start` on, and perhaps NULL, which has the code after theirs.
#[derive(Clone, Copy)]
pub(super) struct KeyRange {
    start: i64,
    bits: u32,
    has_null: bool,
}

impl DirectIndex {
    /// Returns an empty index for the stored and the loaded keys, if it needs at most `entries_max` entries.
    pub(super) fn covering(
        columns: &mut [Box<dyn KeyColumn>],
        lookup: KeyLookup,
        outgrown: Option<&Self>,
        entries_max: usize,
    ) -> Option<Self> {
        let entries = |bits: u32| match lookup {
            KeyLookup::Groups => 1 << bits,
            KeyLookup::NewKeys => (1_usize << bits).div_ceil(u32::BITS as usize),
        };
        let mut ranges = Vec::new();
        let mut bits = 0;
        for (at, column) in columns.iter_mut().enumerate() {
            let range = KeyRange::covering(column.bounds()?, outgrown.map(|index| index.ranges[at]))?;
            bits += range.code_bits();
            if bits > CODE_BITS_MAX || entries(bits) > entries_max.min(ENTRIES_MAX) {
                return None;
            }
            ranges.push(range);
        }
        Some(Self { lookup, ranges, entries: vec![0; entries(bits)] })
    }

    pub(super) fn bytes(&self) -> usize {
        size_of_val(&self.entries[..])
    }

    /// Sets the groups of the loaded rows, and returns the rows that start new ones after the `known`. Returns
    /// `None` and changes nothing if a key is out of range.
    pub(super) fn assign(
        &mut self,
        columns: &mut [Box<dyn KeyColumn>],
        known: usize,
        codes: &mut [u64],
        groups: &mut [usize],
    ) -> Option<Vec<u32>> {
        if !self.encode(columns, codes) {
            return None;
        }
        if self.lookup == KeyLookup::NewKeys {
            return Some(self.set_bits(codes));
        }
        let (entries, mut new_rows, mut is_complete) = (&mut self.entries[..], Vec::new(), true);
        // Without a branch, the processor loads many entries at once.
        for (code, group) in codes.iter().zip(groups.iter_mut()) {
            let entry = entries[*code as usize];
            *group = (entry as usize).wrapping_sub(1);
            is_complete &= entry != 0;
        }
        if is_complete {
            return Some(new_rows);
        }
        for row in rows_without_group(groups).set_indices() {
            let entry = &mut entries[codes[row] as usize];
            if *entry == 0 {
                new_rows.push(row as u32);
                *entry = (known + new_rows.len()) as u32;
            }
            groups[row] = *entry as usize - 1;
        }
        Some(new_rows)
    }

    /// Enters the loaded rows as the groups from `first` on. They are distinct and in range.
    pub(super) fn insert(&mut self, columns: &mut [Box<dyn KeyColumn>], first: usize, codes: &mut [u64]) {
        self.encode(columns, codes);
        if self.lookup == KeyLookup::NewKeys {
            self.set_bits(codes);
            return;
        }
        for (code, entry) in codes.iter().zip(first as u32 + 1..) {
            self.entries[*code as usize] = entry;
        }
    }

    /// Sets the bit of each code. Returns the rows that found theirs unset.
    fn set_bits(&mut self, codes: &[u64]) -> Vec<u32> {
        let entries = &mut self.entries[..];
        // A loop that writes no entry loads many at once.
        let (mut rows, mut count) = (vec![0; codes.len()], 0);
        for (code, row) in codes.iter().zip(0..) {
            rows[count] = row;
            count += usize::from(entries[(code / 32) as usize] & 1 << (code % 32) == 0);
        }
        rows.truncate(count);
        rows.retain(|row| {
            let code = codes[*row as usize];
            let (entry, bit) = (&mut entries[(code / 32) as usize], 1 << (code % 32));
            std::mem::replace(entry, *entry | bit) & bit == 0
        });
        rows
    }

    /// Computes the codes of the loaded rows. Returns whether all keys are in range.
    fn encode(&self, columns: &mut [Box<dyn KeyColumn>], codes: &mut [u64]) -> bool {
        codes.fill(0);
        columns.iter_mut().zip(&self.ranges).all(|(column, range)| column.encode(*range, codes))
    }
}

impl KeyRange {
    /// Appends the bits of each key to its row's code. Returns whether all keys are in the range.
    pub(super) fn encode(self, keys: impl Iterator<Item = i64>, nulls: Option<&NullBuffer>, codes: &mut [u64]) -> bool {
        let distances = keys.map(move |key| key.wrapping_sub(self.start) as u64);
        let (shift, mut all_bits) = (self.code_bits(), 0);
        match nulls {
            None => {
                all_bits = vectorized(
                    #[inline(always)]
                    move || {
                        let mut all_bits = 0;
                        for (code, distance) in codes.iter_mut().zip(distances) {
                            all_bits |= distance;
                            *code = (*code << shift) | distance;
                        }
                        all_bits
                    },
                )
            }
            Some(_) if !self.has_null => return false,
            Some(nulls) => codes.iter_mut().zip(distances).zip(nulls).for_each(|((code, distance), is_valid)| {
                all_bits |= if is_valid { distance } else { 0 };
                *code = (*code << shift) | if is_valid { distance } else { 1 << self.bits };
            }),
        }
        all_bits >> self.bits == 0
    }

    fn code_bits(self) -> u32 {
        self.bits + u32::from(self.has_null)
    }

    /// Returns a range with the bounds in its middle. One that was outgrown at least doubles, so that it is rarely
    /// made again.
    fn covering(bounds: KeyBounds, old: Option<Self>) -> Option<Self> {
        let has_null = bounds.has_null;
        if bounds.min > bounds.max {
            return Some(Self { start: 0, bits: 0, has_null });
        }
        let (min, max) = (i128::from(bounds.min), i128::from(bounds.max));
        if let Some(old) = old.filter(|old| min >= old.start.into() && max < i128::from(old.start) + (1 << old.bits)) {
            return Some(Self { has_null, ..old });
        }
        let bits = (i128::BITS - (max - min).leading_zeros()).max(old.map_or(0, |old| old.bits + 1));
        if bits > CODE_BITS_MAX {
            return None;
        }
        let last = (1_i128 << bits) - 1;
        let start = (min - (last - (max - min)) / 2).clamp(i64::MIN.into(), i128::from(i64::MAX) - last);
        Some(Self { start: start as i64, bits, has_null })
    }
}
