//! Caches by the names of tables and views.

use shoal_types::Result;

use crate::cache::{CacheUse, Fingerprint};
use crate::listings::{Place, table_folder};
use crate::runner::PlanRunner;

impl PlanRunner {
    pub(super) async fn is_cached(&self, name: &[String]) -> Result<bool> {
        self.table_fields(name).await?;
        Ok(self.cache_key(&self.reading(name).await?).await?.is_some())
    }

    /// Unless it `is_lazy`, the rows are computed at once.
    pub(crate) async fn cache_table(&self, name: &[String], is_lazy: bool) -> Result<()> {
        let query = self.reading(name).await?;
        self.fields(&query).await?;
        self.persist(&query, None).await?;
        if is_lazy { Ok(()) } else { self.with_kept_inputs(&query, CacheUse::Fill).await.map(drop) }
    }

    /// For a table, it also drops the caches that were made of it.
    pub(super) async fn uncache_table(&self, name: &[String]) -> Result<()> {
        self.table_fields(name).await?;
        if !self.session.is_view(name) {
            self.forget_cached(name);
        }
        self.unpersist(&self.reading(name).await?).await
    }

    pub(super) async fn refresh_table(&self, name: &[String]) -> Result<()> {
        Place::all_of(&self.reading(name).await?)?.iter().for_each(|place| self.session.refresh(place));
        self.table_fields(name).await.map(drop)
    }

    /// Drops the caches that read a stored table.
    pub(crate) fn forget_cached(&self, name: &[String]) {
        self.session.uncache(&Place::of(&table_folder(name, &self.session.settings())));
    }

    /// Returns the key of a temporary view's cache, if there is such a view and it has one.
    pub(crate) async fn cache_of_view(&self, name: &[String]) -> Option<Fingerprint> {
        if self.session.state().caches.is_empty() || !self.session.is_view(name) {
            return None;
        }
        self.cache_key(&self.reading(name).await.ok()?).await.ok()?
    }

    /// Drops the cache that a temporary view had, unless the view still stands for the same rows.
    pub(crate) async fn release_cache_of_view(&self, name: &[String], former: Option<Fingerprint>) {
        if let Some(key) = former
            && self.cache_of_view(name).await != former
        {
            self.session.state().caches.remove(&key);
        }
    }
}
