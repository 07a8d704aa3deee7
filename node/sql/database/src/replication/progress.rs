//! How far a source is, and what a change of the table's definition means for that.

use shoal_ports::Offsets;
use xxhash_rust::xxh3::xxh3_64;

use super::table::{CatalogColumn, SourceTable};

/// The name of a source's one partition.
pub(super) const PARTITION: &str = "lsn";

const DECLARED_TYPES: &str = "#declared types";

/// What a source stores with its rows. A source without it starts anew.
#[derive(Clone, Copy, Default)]
pub(super) struct Progress {
    /// A hash of the server's identifier and timeline.
    pub history: u64,
    pub log: LogPlace,
    pub copied: RowPlace,
    pub shape: TableShape,
}

/// All transactions before `lsn`, and the first `changes` of the next one.
#[derive(Clone, Copy, Default)]
pub(super) struct LogPlace {
    pub lsn: u64,
    pub changes: u64,
}

/// The oid of a leaf and a `ctid` in it, with the page above the lowest 16 bits.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct RowPlace {
    pub leaf: u64,
    pub tid: u64,
}

/// Hashes of all that can change a table's rows without a trace in the slot. They cover the leaves up to `last_leaf`.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct TableShape {
    last_leaf: u64,
    leaves: u64,
    files: u64,
    logging: u64,
    key_constraint: u64,
    publication: u64,
    key: ColumnsShape,
    columns: ColumnsShape,
    /// Of the source's own types: rows that were set aside may fit wider ones. It is 0 in a position of 0.4.0.
    declared_types: u64,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
struct ColumnsShape {
    identities: u64,
    versions: u64,
}

/// Why the rows of a source no longer count.
pub(super) type Loss = &'static str;

impl RowPlace {
    pub(super) const START: Self = Self { leaf: 0, tid: 0 };
    pub(super) const END: Self = Self { leaf: u64::MAX, tid: 0 };
}

impl Progress {
    pub(super) fn decode(offsets: &Offsets) -> Option<Self> {
        let mut progress = Self::default();
        progress.log.lsn = *offsets.get(PARTITION)?;
        for (name, field) in progress.noted_fields() {
            *field = *offsets.get(name)?;
        }
        progress.shape.declared_types = offsets.get(DECLARED_TYPES).copied().unwrap_or(0);
        Some(progress)
    }

    pub(super) fn notes(mut self) -> Offsets {
        let types = (DECLARED_TYPES.to_owned(), self.shape.declared_types);
        self.noted_fields().into_iter().map(|(name, field)| (name.to_owned(), *field)).chain([types]).collect()
    }

    /// Takes the table's present shape, and moves `copied` back before all rows that may have changed unseen.
    pub(super) fn adapt(&mut self, table: &SourceTable) -> Result<(), Loss> {
        let (before, now) = (self.shape, TableShape::up_to(table, self.shape.last_leaf));
        let is_rewritten = now.files != before.files;
        // `VACUUM FULL` only rewrites, and `SET DEFAULT` only alters. A conversion of values does both.
        let differ = |a: ColumnsShape, b: ColumnsShape| a.identities != b.identities || is_rewritten && a != b;
        if now.leaves != before.leaves {
            return Err("the table was replaced, or its partitions have changed");
        } else if now.publication != before.publication {
            return Err("the publication has changed");
        } else if differ(now.key, before.key) {
            return Err("a column of the key has changed");
        } else if is_rewritten && now.logging != before.logging {
            return Err("the table was rewritten, and may have been UNLOGGED");
        }
        // Without its constraint a key may have had two rows, and the deletion of one took both from the source.
        let may_lack_rows =
            now.key_constraint != before.key_constraint || ![0, now.declared_types].contains(&before.declared_types);
        if may_lack_rows || differ(now.columns, before.columns) || is_rewritten && self.copied != RowPlace::END {
            self.copied = RowPlace::START;
        }
        self.shape = TableShape::of(table);
        if self.shape.last_leaf > before.last_leaf {
            self.copied = self.copied.min(RowPlace { leaf: before.last_leaf + 1, tid: 0 });
        }
        Ok(())
    }

    fn noted_fields(&mut self) -> [(&'static str, &mut u64); 14] {
        [
            ("#history", &mut self.history),
            ("#changes", &mut self.log.changes),
            ("#leaf", &mut self.copied.leaf),
            ("#tid", &mut self.copied.tid),
            ("#last leaf", &mut self.shape.last_leaf),
            ("#leaves", &mut self.shape.leaves),
            ("#files", &mut self.shape.files),
            ("#logging", &mut self.shape.logging),
            ("#key constraint", &mut self.shape.key_constraint),
            ("#publication", &mut self.shape.publication),
            ("#key", &mut self.shape.key.identities),
            ("#key versions", &mut self.shape.key.versions),
            ("#columns", &mut self.shape.columns.identities),
            ("#column versions", &mut self.shape.columns.versions),
        ]
    }
}

impl TableShape {
    pub(super) fn of(table: &SourceTable) -> Self {
        Self::up_to(table, table.catalog.leaves.last().map_or(0, |leaf| leaf.oid))
    }

    fn up_to(table: &SourceTable, last_leaf: u64) -> Self {
        let leaves = || table.catalog.leaves.iter().filter(|leaf| leaf.oid <= last_leaf);
        Self {
            last_leaf,
            leaves: table.catalog.oid ^ hash(leaves().map(|leaf| format!("{}{}", leaf.oid, leaf.attached))),
            files: hash(leaves().map(|leaf| leaf.file.to_string())),
            logging: hash(leaves().map(|leaf| leaf.logging.to_string())),
            key_constraint: table.key_constraint().unwrap_or(0),
            publication: hash(leaves().map(|leaf| leaf.listings.clone()).chain(table.catalog.publication.clone())),
            key: ColumnsShape::of(&Vec::from_iter(table.key())),
            columns: ColumnsShape::of(&Vec::from_iter(table.columns.iter().map(|column| &column.stored))),
            declared_types: hash(table.columns.iter().map(|column| column.declared_type.clone())),
        }
    }
}

impl ColumnsShape {
    fn of(columns: &[&CatalogColumn]) -> Self {
        Self {
            identities: hash(columns.iter().map(|column| format!("{}{}", column.number, column.spelling))),
            versions: hash(columns.iter().map(|column| column.version.clone())),
        }
    }
}

pub(super) fn hash(parts: impl IntoIterator<Item = String>) -> u64 {
    xxh3_64(Vec::from_iter(parts).join("\0").as_bytes())
}
