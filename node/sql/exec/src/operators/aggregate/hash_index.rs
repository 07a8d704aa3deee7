//! Finds groups in a hash table with linear probing.
//!
//! A batch goes through short loops, so that the processor waits for many cache misses at once:
//!
//! 1. Hash the keys, column by column.
//! 2. Take the first group with the same tag, the upper half of the hash, as each row's candidate.
//! 3. Compare the keys with those of the candidates, column by column.
//! 4. Look up the remaining rows one by one, and add their groups.

use shoal_arrow::kernels::{PREFETCH_ROWS, prefetch, rows_ahead};

use super::key_column::{KeyColumn, KeyLocation, rows_without_group};

/// The hash of no columns: digits of pi.
const SEED: u64 = 0x243f_6a88_85a3_08d3;

/// An odd factor that carries all bits of a hash into its tag.
const SPREAD: u64 = 0xd6e8_feb8_6659_fd93;

/// A table that is at most half full.
#[derive(Default)]
pub(super) struct HashIndex {
    /// A tag in the upper half and the group plus one in the lower, or zero. The first bits of a tag are its home
    /// position, so growing needs no keys and writes in order.
    slots: Vec<u64>,
}

impl HashIndex {
    pub(super) fn with_room(groups: usize) -> Self {
        Self { slots: vec![0; (2 * groups).next_power_of_two().max(2)] }
    }

    pub(super) fn bytes(&self) -> usize {
        size_of_val(&self.slots[..])
    }

    pub(super) fn has_room(&self, groups: usize) -> bool {
        2 * groups <= self.slots.len()
    }

    pub(super) fn grow(&mut self, groups: usize) {
        let mut old = std::mem::replace(self, Self::with_room(groups)).slots;
        // Whether a slot is in use cannot be predicted, so this loop has no branch on it.
        let mut used = 0;
        for at in 0..old.len() {
            let slot = old[at];
            old[used] = slot;
            used += usize::from(slot != 0);
        }
        old[..used].iter().for_each(|slot| self.place(*slot));
    }

    /// Sets the groups of the loaded rows, and returns the rows that start new ones after the `known`. The table
    /// must have room for all of them.
    pub(super) fn assign(
        &mut self,
        columns: &mut [Box<dyn KeyColumn>],
        known: usize,
        hashes: &mut [u64],
        groups: &mut [usize],
    ) -> Vec<u32> {
        hash_rows(columns, hashes);
        let mut is_complete = self.find_candidates(hashes, groups);
        for column in columns.iter() {
            is_complete &= column.verify(groups);
        }
        if is_complete { Vec::new() } else { self.add_missing(columns, known, hashes, groups) }
    }

    /// Enters the loaded rows as the groups from `first` on. They are distinct.
    pub(super) fn insert(&mut self, columns: &mut [Box<dyn KeyColumn>], first: usize, hashes: &mut [u64]) {
        hash_rows(columns, hashes);
        for (row, hash) in hashes.iter().enumerate() {
            prefetch_home(&self.slots, self.shift(), hashes.get(row + PREFETCH_ROWS));
            self.place(slot_of(tag_of(*hash), first + row));
        }
    }

    /// Returns whether every row has a candidate.
    fn find_candidates(&self, hashes: &[u64], groups: &mut [usize]) -> bool {
        let (shift, slots) = (self.shift(), &self.slots[..]);
        let mut is_complete = true;
        let mut ahead = rows_ahead(hashes, slots);
        for (hashes, groups) in hashes.chunks(u64::BITS as usize).zip(groups.chunks_mut(u64::BITS as usize)) {
            // A bit marks each row whose home slot has another tag. If a branch or the address of a store depended
            // on a slot, the next slot would not be loaded until this one has arrived.
            let mut displaced = 0_u64;
            for (hash, group) in hashes.iter().zip(groups.iter_mut()) {
                prefetch_home(slots, shift, ahead.next());
                let tag = tag_of(*hash);
                let slot = slots[(tag >> shift) as usize];
                *group = group_of(slot);
                is_complete &= slot != 0;
                displaced = (displaced << 1) | u64::from((slot != 0) & !has_tag(slot, tag));
            }
            while displaced != 0 {
                let row = hashes.len() - 1 - displaced.trailing_zeros() as usize;
                displaced &= displaced - 1;
                let tag = tag_of(hashes[row]);
                let mut at = (tag >> shift) as usize;
                let slot = loop {
                    at = (at + 1) & (slots.len() - 1);
                    if (slots[at] == 0) | has_tag(slots[at], tag) {
                        break slots[at];
                    }
                };
                groups[row] = group_of(slot);
                is_complete &= slot != 0;
            }
        }
        is_complete
    }

    fn add_missing(
        &mut self,
        columns: &[Box<dyn KeyColumn>],
        known: usize,
        hashes: &[u64],
        groups: &mut [usize],
    ) -> Vec<u32> {
        let (shift, slots, missing) = (self.shift(), &mut self.slots[..], rows_without_group(groups));
        let mut new_rows: Vec<u32> = Vec::with_capacity(missing.count_set_bits());
        let mut ahead = missing.set_indices().skip(PREFETCH_ROWS / 2);
        for row in missing.set_indices() {
            prefetch_home(slots, shift, ahead.next().map(|row| &hashes[row]));
            let tag = tag_of(hashes[row]);
            let mut at = (tag >> shift) as usize;
            groups[row] = loop {
                let slot = slots[at];
                if slot == 0 {
                    let group = known + new_rows.len();
                    slots[at] = slot_of(tag, group);
                    new_rows.push(row as u32);
                    break group;
                }
                if has_tag(slot, tag) {
                    let group = group_of(slot);
                    let stored = match group.checked_sub(known) {
                        Some(new) => KeyLocation::Row(new_rows[new] as usize),
                        None => KeyLocation::Group(group),
                    };
                    if columns.iter().all(|column| column.equals(row, stored)) {
                        break group;
                    }
                }
                at = (at + 1) & (slots.len() - 1);
            };
        }
        new_rows
    }

    #[inline]
    fn place(&mut self, slot: u64) {
        let mut at = (slot >> self.shift()) as usize;
        while self.slots[at] != 0 {
            at = (at + 1) & (self.slots.len() - 1);
        }
        self.slots[at] = slot;
    }

    /// Returns the shift that turns a tag into its home position.
    #[inline]
    fn shift(&self) -> u32 {
        u64::BITS - self.slots.len().trailing_zeros()
    }
}

fn hash_rows(columns: &mut [Box<dyn KeyColumn>], hashes: &mut [u64]) {
    hashes.fill(SEED);
    columns.iter_mut().for_each(|column| column.hash(hashes));
}

#[inline]
fn prefetch_home(slots: &[u64], shift: u32, hash: Option<&u64>) {
    if let Some(hash) = hash {
        prefetch(slots, (tag_of(*hash) >> shift) as usize);
    }
}

/// Returns a number with the tag in its upper half.
#[inline]
fn tag_of(hash: u64) -> u64 {
    hash.wrapping_mul(SPREAD)
}

#[inline]
fn has_tag(slot: u64, tag: u64) -> bool {
    (slot ^ tag) >> 32 == 0
}

#[inline]
fn slot_of(tag: u64, group: usize) -> u64 {
    (tag >> 32 << 32) | (group as u64 + 1)
}

/// Returns `NO_GROUP` for an empty slot.
#[inline]
fn group_of(slot: u64) -> usize {
    (slot as u32 as usize).wrapping_sub(1)
}
