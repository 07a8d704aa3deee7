//! The large local rows of `createDataFrame`, which a client uploads once and then names by their hashes.

use std::collections::BTreeMap;

use bytes::Bytes;
use shoal_spark_plan::RelationKind;
use shoal_types::{Error, Result};

use super::{ChargedValue, Session};

/// Local rows travel in the plan of a stage. This leaves room for the rest of it.
pub(crate) const LOCAL_BYTES_MAX: usize = 96 << 20;

#[derive(Default)]
pub(super) struct Uploads {
    /// With the number of their last use.
    by_hash: BTreeMap<String, (u64, ChargedValue<Bytes>)>,
    uses: u64,
}

impl Uploads {
    pub(super) fn iter(&self) -> impl Iterator<Item = (&String, &ChargedValue<Bytes>)> {
        self.by_hash.iter().map(|(hash, (_, bytes))| (hash, bytes))
    }

    pub(super) fn insert(&mut self, hash: String, bytes: ChargedValue<Bytes>) {
        self.uses += 1;
        self.by_hash.insert(hash, (self.uses, bytes));
    }

    fn get(&mut self, hash: &str) -> Option<Bytes> {
        let (used, bytes) = self.by_hash.get_mut(hash)?;
        self.uses += 1;
        *used = self.uses;
        Some(Bytes::clone(bytes))
    }

    fn evict(&mut self) -> bool {
        let oldest = self.by_hash.iter().min_by_key(|(_, (used, _))| *used).map(|(hash, _)| hash.clone());
        oldest.is_some_and(|hash| self.by_hash.remove(&hash).is_some())
    }
}

impl Session {
    pub(crate) fn has_upload(&self, hash: &str) -> bool {
        self.state().uploads.get(hash).is_some()
    }

    pub(crate) fn add_upload(&self, hash: &str, bytes: Bytes) -> Result<()> {
        let size = bytes.len();
        let held = self.hold(bytes, size)?;
        self.state().uploads.insert(hash.into(), held);
        Ok(())
    }

    /// Counts a value against the session's memory. Clients never release uploads, so the oldest make room.
    pub(crate) fn hold<T: Clone>(&self, value: T, bytes: usize) -> Result<ChargedValue<T>> {
        loop {
            let held = self.memory.hold(value.clone(), bytes);
            let mut state = self.state();
            if held.is_ok() || !(state.first_views.evict() || state.uploads.evict()) {
                return held;
            }
        }
    }

    /// Returns uploaded rows as a local relation.
    pub(super) fn uploaded(&self, data_hashes: &[String], schema_hash: Option<&str>) -> Result<RelationKind> {
        let get = |hash: &str| {
            self.state().uploads.get(hash).ok_or_else(|| {
                let what = "the local rows of this DataFrame have made room for newer ones, or are another session's";
                Error::invalid(what, "call createDataFrame again")
            })
        };
        let streams = data_hashes.iter().map(|hash| get(hash)).collect::<Result<_>>()?;
        let parse = |hash| shoal_spark_sql::parse_schema(&String::from_utf8_lossy(&get(hash)?));
        Ok(RelationKind::Local { streams, schema: schema_hash.map(parse).transpose()? })
    }
}
