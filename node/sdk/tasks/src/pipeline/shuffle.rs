//! Moves rows between stages, and splits a partition that does not fit in memory.

mod buckets;
mod key;
mod side;
mod split;
mod table;

pub(crate) use self::buckets::Buckets;
pub use self::key::Key;
pub(crate) use self::key::hash_probe;
pub(crate) use self::side::{Input, Route, Side};
pub(crate) use self::split::{Slice, split_by_key};
pub(crate) use self::table::{BATCH_KEYS, KeyTable, read_ahead, table_hash};
