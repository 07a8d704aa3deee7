//! Caches the answers of the small queries with which a front end settles another.

use bytes::Bytes;
use quick_cache::sync::Cache;
use shoal_types::FragmentId;

/// So many answers are kept, of at most so many bytes each.
const ANSWERS_MAX: usize = 256;
pub(crate) const ANSWER_BYTES_MAX: usize = 256 << 10;

/// Maps a query and its table snapshots to the frames of its answer.
pub(crate) struct AnswerCache(pub(crate) Cache<FragmentId, Vec<Bytes>>);

impl Default for AnswerCache {
    fn default() -> Self {
        Self(Cache::new(ANSWERS_MAX))
    }
}
