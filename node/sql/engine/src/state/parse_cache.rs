//! Caches short queries in their parsed form, so that a repeated one goes straight to its tables.

use quick_cache::sync::Cache;
use shoal_sql::StatementKind;
use shoal_types::{FragmentId, QuerySource, wire};

use crate::front_end::{QueryDerivation, SqlQuery};

/// So many queries are kept, whose sources have at most so many bytes. A tree takes up to 200 times its text.
const QUERIES_MAX: usize = 64;
const SOURCE_BYTES_MAX: usize = 1 << 10;

pub(crate) struct ParseCache(Cache<FragmentId, (Box<SqlQuery>, StatementKind)>);

impl Default for ParseCache {
    fn default() -> Self {
        Self(Cache::new(QUERIES_MAX))
    }
}

impl ParseCache {
    /// Parses a query as if it named no view. Returns `None` if it is wrong, or may call a stored macro.
    pub(crate) fn parse(&self, source: &QuerySource) -> Option<(Box<SqlQuery>, StatementKind)> {
        let encoded = (source.bytes.len() <= SOURCE_BYTES_MAX).then(|| wire::encode(source).ok()).flatten();
        let key = encoded.map(|encoded| FragmentId::of(&encoded));
        if let Some(parsed) = key.and_then(|key| self.0.get(&key)) {
            return Some(parsed);
        }
        let derivation = QueryDerivation::default();
        let mut macros = derivation.macros();
        let parsed =
            SqlQuery::derive_with(source, &derivation, &mut macros).ok().filter(|_| macros.missing.is_empty())?;
        key.into_iter().for_each(|key| self.0.insert(key, parsed.clone()));
        Some(parsed)
    }
}
