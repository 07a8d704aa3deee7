//! How the fields of a connector's records have matched the columns of its source.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

/// Unknown fields are counted by name up to these bounds, and beyond them as [`FieldUsage::OTHERS`].
const NAMES_MAX: usize = 64;
const NAME_BYTES_MAX: usize = 100;

/// The columns that records have filled, and their fields that no column has.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FieldUsage {
    pub filled_columns: BTreeSet<String>,
    /// The number of values that were left out, by the name of their field.
    pub unknown: BTreeMap<String, u64>,
}

impl FieldUsage {
    /// The entry of [`Self::unknown`] for the fields that are not named.
    pub const OTHERS: &str = "(other fields)";

    /// The entry of [`Self::unknown`] that counts a field.
    pub fn entry_of<'a>(&self, field: &'a str) -> &'a str {
        let has_room = self.unknown.len() < NAMES_MAX && field.len() <= NAME_BYTES_MAX;
        if has_room || self.unknown.contains_key(field) { field } else { Self::OTHERS }
    }

    pub fn count_unknown(&mut self, field: &str, values: u64) {
        let entry = self.entry_of(field);
        match self.unknown.get_mut(entry) {
            Some(count) => *count += values,
            None => drop(self.unknown.insert(entry.to_owned(), values)),
        }
    }

    pub fn add(&mut self, other: &Self) {
        self.filled_columns.extend(other.filled_columns.iter().cloned());
        other.unknown.iter().for_each(|(field, values)| self.count_unknown(field, *values));
    }
}
