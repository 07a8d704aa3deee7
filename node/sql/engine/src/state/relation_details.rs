//! Caches what PostgreSQL's catalogue shows of each table and view.

use quick_cache::Weighter;
use quick_cache::sync::Cache;

use crate::relations::pg_catalog::{Column, Details};

/// Enough for some 100,000 columns.
pub(crate) const CACHE_BYTES: u64 = 16 << 20;

/// The details of each folder, with a hash of what they were made from.
pub(crate) struct DetailsCache(pub(crate) Cache<String, (u64, Details), DetailsBytes>);

#[derive(Clone)]
pub(crate) struct DetailsBytes;

impl Default for DetailsCache {
    fn default() -> Self {
        Self(Cache::with_weighter(32, CACHE_BYTES, DetailsBytes))
    }
}

impl Weighter<String, (u64, Details)> for DetailsBytes {
    fn weight(&self, folder: &String, (_, details): &(u64, Details)) -> u64 {
        let bytes = |text: &Option<String>| text.as_ref().map_or(0, String::len);
        let column = |it: &Column| size_of::<Column>() + it.name.len() + bytes(&it.comment) + bytes(&it.default);
        let columns: usize = details.columns.iter().map(column).sum();
        (size_of::<Details>() + folder.len() + bytes(&details.comment) + columns) as u64
    }
}
