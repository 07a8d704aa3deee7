//! Caches as a stored session has them. The files of their rows stay where they are, and get a new owner.

use std::any::Any;
use std::collections::BTreeMap;
use std::collections::btree_map::Entry::{Occupied, Vacant};
use std::sync::Arc;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use shoal_engine::KeptId;
use shoal_runtime::Peer;
use shoal_spark_plan::{KeptRelation, RelationKind};
use shoal_types::Result;

use super::keep::RowsOwner;
use super::{CacheEntry, CacheOrigin, Fingerprint};
use crate::listings::{Listings, Place};
use crate::session::{Entry, EntryKey, EntryKind, FindingKey, Session, SessionState, Snapshot, StoredRows};

#[derive(Serialize, Deserialize)]
pub(crate) struct StoredCache {
    level: Option<Bytes>,
    places: Vec<Place>,
    listings: Vec<FindingKey>,
    origin: CacheOrigin,
}

/// What is stored of the owner of kept rows.
#[derive(Serialize, Deserialize)]
pub(crate) struct RowsClaim {
    id: KeptId,
    may_have_files: bool,
    stamp: u64,
}

/// Gives kept rows one owner, however many caches, checkpoints and views hold them.
pub(crate) struct AdoptedRows {
    peer: Peer,
    session: Arc<Session>,
    owners: BTreeMap<u64, Arc<dyn Any + Send + Sync>>,
}

impl CacheEntry {
    pub(crate) fn add_to<'a>(&'a self, key: Fingerprint, snapshot: &mut Snapshot<'a>) {
        snapshot.add(EntryKey(EntryKind::Cache, self.level.stamp), move || {
            let (level, listings) = (Option::clone(&self.level), self.listings.0.keys().copied().collect());
            Ok(Entry::Cache(
                key,
                StoredCache { level, places: self.places.clone(), listings, origin: self.origin.clone() },
            ))
        });
        if let Some(kept) = self.rows.get()
            && let Some(claim) = RowsClaim::of(kept)
        {
            snapshot.add(EntryKey(EntryKind::CachedRows, claim.stamp), move || {
                Ok(Entry::CachedRows(key, StoredRows::of(RelationKind::Kept(kept.clone()))?))
            });
        }
    }

    pub(crate) fn restore_rows(&mut self, kept: KeptRelation) {
        self.rows = Arc::new(kept.into());
    }
}

impl StoredCache {
    pub(crate) fn restore(self, session: &Session, state: &mut SessionState, stamp: u64) -> Result<CacheEntry> {
        let listings =
            Listings(self.listings.into_iter().filter_map(|key| Some((key, state.listings.get(&key)?))).collect());
        let bytes = self.level.as_ref().map_or(0, Bytes::len);
        let level = session.memory.hold_as(stamp, self.level, bytes)?;
        Ok(CacheEntry { level, places: self.places, listings, origin: self.origin, rows: Arc::default() })
    }
}

impl RowsClaim {
    pub(crate) fn of(kept: &KeptRelation) -> Option<Self> {
        let owner = kept.owner.as_ref()?.downcast_ref::<RowsOwner>()?;
        Some(Self { id: owner.id.clone(), may_have_files: owner.may_have_files, stamp: owner.memory.as_ref()?.stamp })
    }
}

impl AdoptedRows {
    pub(crate) fn new(peer: Peer, session: Arc<Session>) -> Self {
        Self { peer, session, owners: BTreeMap::new() }
    }

    pub(crate) fn adopt(&mut self, kept: &mut KeptRelation, claim: RowsClaim) -> Result<()> {
        let RowsClaim { id, may_have_files, stamp } = claim;
        let owner = match self.owners.entry(stamp) {
            Occupied(known) => known.into_mut(),
            Vacant(place) => {
                let memory = Some(self.session.memory.hold_as(stamp, (), kept.rows.len())?);
                let (peer, fence) = (self.peer.clone(), self.session.deletion_fence());
                place.insert(Arc::new(RowsOwner { peer, fence, id, may_have_files, memory }))
            }
        };
        kept.owner = Some(owner.clone());
        Ok(())
    }
}
