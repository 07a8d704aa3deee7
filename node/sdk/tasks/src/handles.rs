//! Broadcast values and cached datasets: small handles to data that outlives one job.
//!
//! ```text
//!   value ─encode─▶ Blob (temporary chunks, kept by a Lease) ─fetch, decode─▶ DecodedCache of each peer
//! ```
//!
//! See `docs/design/handles.md`.

mod blob;
mod blocks;
mod broadcast;
mod chunk_access;
mod dataset;
mod decoded_cache;
mod lease;
mod loading;
mod measure;
mod store;

use futures::future::BoxFuture;
use shoal_types::Result;

pub(crate) use self::blob::StoredValue;
pub(crate) use self::blocks::Block;
pub use self::blocks::{CachedPartition, EncodedRows};
pub use self::broadcast::{Broadcast, BroadcastObject, EncodedValue, FromObject};
pub(crate) use self::chunk_access::ChunkAccess;
pub use self::dataset::Cached;
pub(crate) use self::dataset::even_shares;
pub(crate) use self::lease::Lease;
pub use self::store::HandleStore;

/// A [`Broadcast`], a [`BroadcastObject`] or a [`Cached`].
pub trait Handle: Sized {
    /// Returns a handle to the same data that keeps the data alive from this peer.
    #[doc(hidden)]
    fn adopt<'a>(&'a self, store: &'a std::sync::Arc<HandleStore>) -> BoxFuture<'a, Result<Self>>;
}
