//! Numbers the distinct keys of rows in the order of their first appearance.
//!
//! The numbers depend on the keys alone, whichever index finds them.

use arrow::array::{ArrayRef, UInt32Array};
use arrow::compute::{cast, take};
use arrow::datatypes::DataType;
use datafusion::common::Result as DfResult;

use super::direct_index::DirectIndex;
use super::hash_index::HashIndex;
use super::key_column::{CHUNK_GROUPS, KeyColumn, key_column};
use super::known_codes::KnownCodes;

/// A direct index has at most this many entries for each group and each row of a batch.
const DIRECT_ENTRIES_PER_KEY: usize = 32;

/// The distinct keys so far, and an index over them.
pub(crate) struct GroupKeys {
    types: Vec<DataType>,
    lookup: KeyLookup,
    columns: Vec<Box<dyn KeyColumn>>,
    index: GroupIndex,
    len: usize,
    /// The group of each row of the latest batch.
    groups: Vec<usize>,
    /// The hash or the direct code of each row of the latest batch.
    codes: Vec<u64>,
    /// The rows of the largest batch so far.
    rows_max: usize,
    known_codes: KnownCodes,
}

/// What is asked about rows.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum KeyLookup {
    Groups,
    /// Only which of them have new keys, as for `DISTINCT`.
    NewKeys,
}

enum GroupIndex {
    Direct(DirectIndex),
    Hash(HashIndex),
}

impl GroupKeys {
    pub(crate) fn new(types: Vec<DataType>, lookup: KeyLookup) -> DfResult<Self> {
        let columns = types.iter().map(key_column).collect::<DfResult<_>>()?;
        let index = GroupIndex::Hash(HashIndex::default());
        let (groups, codes, known_codes) = Default::default();
        Ok(Self { types, lookup, columns, index, len: 0, groups, codes, rows_max: 0, known_codes })
    }

    pub(crate) fn len(&self) -> usize {
        self.len
    }

    /// Returns the memory in use. It follows from the keys, not from the buffers or dictionaries that they came in.
    pub(crate) fn bytes(&self) -> usize {
        let index = match &self.index {
            GroupIndex::Direct(index) => index.bytes(),
            GroupIndex::Hash(index) => index.bytes(),
        };
        let keys: usize = self.columns.iter().map(|column| column.bytes()).sum();
        index + keys + self.rows_max * (size_of::<usize>() + size_of::<u64>())
    }

    /// Whether a key takes one bit of the index.
    pub(super) fn has_bitmap(&self) -> bool {
        self.lookup == KeyLookup::NewKeys && matches!(self.index, GroupIndex::Direct(_))
    }

    /// Returns the groups of the latest rows, if they were looked for.
    pub(crate) fn groups_of_rows(&self) -> &[usize] {
        &self.groups
    }

    /// Finds or adds the group of each row. Returns the rows that started new groups.
    pub(crate) fn assign(&mut self, keys: &[ArrayRef]) -> DfResult<UInt32Array> {
        let rows = keys.first().map_or(0, |key| key.len());
        self.rows_max = self.rows_max.max(rows);
        if !self.known_codes.load(keys) {
            return self.assign_values(keys, self.len + rows);
        }
        self.groups.resize(rows, 0);
        // A hash table grows with the rows of a batch, even if all have known keys.
        if self.known_codes.look_up(&mut self.groups) && matches!(self.index, GroupIndex::Direct(_)) {
            return Ok(Vec::<u32>::new().into());
        }
        let firsts = UInt32Array::from(self.known_codes.list_unknown());
        let first_keys = keys.iter().map(|key| take(key, &firsts, None)).collect::<Result<Vec<_>, _>>()?;
        self.groups.clear();
        let new_rows = self.assign_values(&first_keys, self.len + rows)?;
        self.known_codes.learn(firsts.values(), &self.groups);
        self.groups.resize(rows, 0);
        self.known_codes.look_up(&mut self.groups);
        Ok(new_rows.unary(|at| firsts.value(at as usize)))
    }

    /// Assigns rows by their values, in an index with room for `groups_max` groups.
    fn assign_values(&mut self, keys: &[ArrayRef], groups_max: usize) -> DfResult<UInt32Array> {
        let rows = keys.first().map_or(0, |key| key.len());
        self.groups.resize(rows, 0);
        let new_rows = loop {
            for (column, key) in self.columns.iter_mut().zip(keys) {
                column.load(key)?;
            }
            self.codes.resize(rows, 0);
            let new_rows = match &mut self.index {
                GroupIndex::Direct(index) => {
                    index.assign(&mut self.columns, self.len, &mut self.codes, &mut self.groups)
                }
                GroupIndex::Hash(index) => (index.has_room(groups_max))
                    .then(|| index.assign(&mut self.columns, self.len, &mut self.codes, &mut self.groups)),
            };
            match new_rows {
                Some(new_rows) => break UInt32Array::from(new_rows),
                None => self.make_room(groups_max),
            }
        };
        self.len += new_rows.len();
        self.columns.iter_mut().try_for_each(|column| column.store(&new_rows))?;
        Ok(new_rows)
    }

    /// Removes all groups, and returns their keys chunk by chunk.
    pub(super) fn take(&mut self) -> DfResult<impl Iterator<Item = DfResult<Vec<ArrayRef>>> + use<>> {
        let Self { types, columns, len, .. } = std::mem::replace(self, Self::new(self.types.clone(), self.lookup)?);
        let mut chunks: Vec<_> = columns.into_iter().map(|column| column.into_chunks().into_iter()).collect();
        Ok((0..len.div_ceil(CHUNK_GROUPS)).map(move |_| {
            let keys = chunks.iter_mut().filter_map(Iterator::next).zip(&types);
            keys.map(|(key, to)| Ok(if key.data_type() == to { key } else { cast(&key, to)? })).collect()
        }))
    }

    /// Makes an index that can take the loaded rows, and `groups` groups in all.
    fn make_room(&mut self, groups: usize) {
        let outgrown = match &self.index {
            GroupIndex::Direct(index) => Some(index),
            GroupIndex::Hash(_) => None,
        };
        let direct = DirectIndex::covering(
            &mut self.columns,
            self.lookup,
            outgrown,
            groups.saturating_mul(DIRECT_ENTRIES_PER_KEY),
        );
        self.index = match (direct, &mut self.index) {
            (Some(direct), _) => GroupIndex::Direct(direct),
            (None, GroupIndex::Hash(index)) => return index.grow(groups),
            (None, GroupIndex::Direct(_)) => GroupIndex::Hash(HashIndex::with_room(groups)),
        };
        for (chunk, first) in (0..self.len).step_by(CHUNK_GROUPS).enumerate() {
            self.columns.iter_mut().for_each(|column| column.load_chunk(chunk));
            self.codes.resize(CHUNK_GROUPS.min(self.len - first), 0);
            match &mut self.index {
                GroupIndex::Direct(index) => index.insert(&mut self.columns, first, &mut self.codes),
                GroupIndex::Hash(index) => index.insert(&mut self.columns, first, &mut self.codes),
            }
        }
    }
}
