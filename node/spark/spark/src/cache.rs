//! `cache`, `persist` and `CACHE TABLE`: which plans a session keeps the rows of, and until when.
//!
//! ```text
//! persist ─▶ an empty entry under the plan's fingerprint
//! action  ─▶ fills the entries of its plan, and reads their rows in the place of their steps
//! write   ─▶ empties the entries that read its target
//! ```

mod fill;
mod keep;
mod origin;
mod shape;
mod stored;

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use shoal_spark_plan::{KeptRelation, Query};
use shoal_types::Result;
use tokio::sync::OnceCell;

pub(crate) use self::fill::CacheUse;
use self::origin::{CacheOrigin, CacheOrigins};
pub(crate) use self::shape::{Fingerprint, PlanShape, SessionFacts};
pub(crate) use self::stored::{AdoptedRows, RowsClaim, StoredCache};
use crate::listings::{Listing, Listings, Place};
use crate::runner::PlanRunner;
use crate::session::{ChargedValue, Finding, FindingKey, Session};

pub(crate) type Caches = BTreeMap<Fingerprint, CacheEntry>;

/// Empty until an action needs them. The DataFrames of their columns are numbered as in [`PlanShape::below`].
type CachedRows = Arc<OnceCell<KeptRelation>>;

pub(crate) struct CacheEntry {
    /// It is only told back. `None` is the usual one.
    level: ChargedValue<Option<Bytes>>,
    /// What its plan reads.
    places: Vec<Place>,
    /// They are not forgotten while it holds them, since the files may be gone.
    listings: Listings,
    origin: CacheOrigin,
    rows: CachedRows,
}

impl CacheEntry {
    fn reads(&self, changed: &Place) -> bool {
        self.places.iter().any(|place| place.is_within(changed))
            || self.listings.0.values().any(|listing| listing.reads(changed))
    }
}

impl PlanRunner {
    /// Notes that the rows of a query are to be kept. A second call changes nothing.
    pub(crate) async fn persist(&self, query: &Query, level: Option<Bytes>) -> Result<()> {
        let (places, listings) = (Place::all_of(query)?, self.listings_of(query).await?);
        let key = self.shape_of(query, &listings, &places).await?.of_rows(&query.plan, query.root);
        let bytes = level.as_ref().map_or(0, Bytes::len);
        let level = self.session.hold(level, bytes)?;
        let entry = CacheEntry { level, places, listings, origin: CacheOrigin::of(query), rows: Arc::default() };
        self.session.state().caches.entry(key).or_insert(entry);
        Ok(())
    }

    /// Drops the rows of a query. The caches that were made of them keep theirs.
    pub(crate) async fn unpersist(&self, query: &Query) -> Result<()> {
        if let Some(key) = self.cache_key(query).await? {
            self.session.state().caches.remove(&key);
        }
        Ok(())
    }

    /// Returns the level that a query was persisted with, if it was.
    pub(crate) async fn storage_level(&self, query: &Query) -> Result<Option<Option<Bytes>>> {
        let key = self.cache_key(query).await?;
        Ok(key.and_then(|key| self.session.state().caches.get(&key).map(|entry| Option::clone(&entry.level))))
    }

    /// Returns the key of a query's entry, if it has one.
    pub(crate) async fn cache_key(&self, query: &Query) -> Result<Option<Fingerprint>> {
        if self.session.state().caches.is_empty() {
            return Ok(None);
        }
        let shape = self.shape_of(query, &self.listings_of(query).await?, &self.session.cached_places()).await?;
        Ok(Some(shape.of_rows(&query.plan, query.root)).filter(|key| self.session.state().caches.contains_key(key)))
    }

    /// Two readers of the same path are the same only if they have found the same columns.
    async fn shape_of(&self, query: &Query, listings: &Listings, cached: &[Place]) -> Result<PlanShape> {
        self.find_columns(listings, cached, &query.settings).await;
        PlanShape::of(
            &query.plan,
            query.root,
            &query.settings,
            &SessionFacts { listings, origins: self.session.cache_origins() },
        )
    }
}

impl Session {
    /// Empties the caches that read a table's folder or a path. The next action fills them from what is there then.
    pub(crate) fn table_changed(&self, folder: &str) {
        let place = Place::of(folder);
        if self.state().caches.values().any(|entry| entry.reads(&place)) {
            self.refresh(&place);
        }
    }

    /// Like [`Session::table_changed`], and DataFrames that are not cached also list these files again.
    pub(crate) fn refresh(&self, place: &Place) {
        let mut state = self.state();
        state.caches.values_mut().filter(|entry| entry.reads(place)).for_each(|entry| entry.rows = Arc::default());
        state.listings.retain(|listing| !listing.reads(place));
    }

    /// Drops the caches that read a place.
    pub(crate) fn uncache(&self, place: &Place) {
        self.state().caches.retain(|_, entry| !entry.reads(place));
    }

    /// Returns the listing that a DataFrame had when it was cached.
    pub(crate) fn cached_listing(&self, key: &FindingKey) -> Option<Finding<Listing>> {
        self.state().caches.values().find_map(|entry| entry.listings.0.get(key).cloned())
    }

    fn cache_origins(&self) -> CacheOrigins {
        CacheOrigins(self.state().caches.iter().map(|(key, entry)| (*key, entry.origin.clone())).collect())
    }

    fn cached_places(&self) -> Vec<Place> {
        self.state().caches.values().flat_map(|entry| entry.places.clone()).collect()
    }
}
