//! Remembers the groups of dictionary codes, so that the keys behind them are looked up once.
//!
//! A scan of Parquet may hand over keys as it has read them: as codes into the dictionaries of a row group.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, ArrowPrimitiveType, AsArray, PrimitiveArray};
use arrow::datatypes::{ArrowNativeType, UInt8Type, UInt16Type};

/// The dictionaries of a batch have at most so many combinations of entries and NULLs.
pub(super) const KEY_CODES_MAX: usize = 1 << 14;

/// No group has these numbers.
const UNKNOWN: u32 = u32::MAX;
const LISTED: u32 = u32::MAX - 1;

#[derive(Default)]
pub(super) struct KnownCodes {
    dictionaries: Vec<ArrayRef>,
    /// The group of each combination.
    groups: Vec<u32>,
    /// The combination of each loaded row.
    codes: Vec<u16>,
}

impl KnownCodes {
    /// Takes the keys of a batch, if all have small dictionaries. Returns whether it did.
    pub(super) fn load(&mut self, keys: &[ArrayRef]) -> bool {
        self.try_load(keys).is_some()
    }

    fn try_load(&mut self, keys: &[ArrayRef]) -> Option<()> {
        let dictionaries: Vec<_> =
            keys.iter().map(|key| Some(Arc::clone(key.as_any_dictionary_opt()?.values()))).collect::<Option<_>>()?;
        let combinations = dictionaries.iter().try_fold(1_usize, |count, values| count.checked_mul(values.len() + 1));
        let combinations = combinations.filter(|count| *count <= KEY_CODES_MAX)?;
        self.codes.clear();
        self.codes.resize(keys.first()?.len(), 0);
        for (key, values) in keys.iter().zip(&dictionaries) {
            match key.as_dictionary_opt::<UInt8Type>() {
                Some(key) => append_digit(key.keys(), values.len(), &mut self.codes),
                None => append_digit(key.as_dictionary_opt::<UInt16Type>()?.keys(), values.len(), &mut self.codes),
            }
        }
        if self.groups.is_empty() || !dictionaries.iter().zip(&self.dictionaries).all(|(a, b)| Arc::ptr_eq(a, b)) {
            (self.dictionaries, self.groups) = (dictionaries, vec![UNKNOWN; combinations]);
        }
        Some(())
    }

    /// Sets the groups of the loaded rows. Returns whether all are known.
    pub(super) fn look_up(&self, groups: &mut [usize]) -> bool {
        let mut all_bits = 0;
        for (code, group) in self.codes.iter().zip(groups) {
            let known = self.groups[usize::from(*code)];
            (*group, all_bits) = (known as usize, all_bits | known);
        }
        all_bits != UNKNOWN
    }

    /// Lists the first loaded row of each unknown combination. Their groups must be [learned](Self::learn) next.
    pub(super) fn list_unknown(&mut self) -> Vec<u32> {
        let mut rows = Vec::new();
        for (code, row) in self.codes.iter().zip(0..) {
            let known = &mut self.groups[usize::from(*code)];
            if *known == UNKNOWN {
                *known = LISTED;
                rows.push(row);
            }
        }
        rows
    }

    pub(super) fn learn(&mut self, rows: &[u32], groups: &[usize]) {
        for (row, group) in rows.iter().zip(groups) {
            self.groups[usize::from(self.codes[*row as usize])] = *group as u32;
        }
    }
}

/// Appends each key to its row's code. NULL is the digit after those of the dictionary's `entries`.
fn append_digit<K: ArrowPrimitiveType>(keys: &PrimitiveArray<K>, entries: usize, codes: &mut [u16]) {
    let append = |code: &mut u16, digit: usize| *code = *code * (entries as u16 + 1) + digit as u16;
    match keys.null_count() {
        0 => codes.iter_mut().zip(keys.values().iter()).for_each(|(code, key)| append(code, key.as_usize())),
        _ => codes.iter_mut().zip(keys).for_each(|(code, key)| append(code, key.map_or(entries, K::Native::as_usize))),
    }
}
