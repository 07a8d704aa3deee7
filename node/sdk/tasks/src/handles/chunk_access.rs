//! Reaches the chunks of handles, either directly or from a worker process.

use bytes::Bytes;
use shoal_runtime::{HeldChunks, TemporaryStore};
use shoal_types::{ChunkId, ChunkRef, Error, Result};

use super::lease::Hold;
use crate::worker::{Callback, PeerClient};

/// Its methods are those of [`TemporaryStore`].
pub(crate) enum ChunkAccess {
    Peer(TemporaryStore),
    Worker(PeerClient),
}

impl ChunkAccess {
    pub(super) async fn put(&self, content: Bytes) -> Result<Hold> {
        match self {
            Self::Peer(store) => store.put_deferred(content).await.map(Hold::from),
            Self::Worker(peer) => {
                let channel = peer.open(Callback::PutTemporary).await?;
                channel.send(content).await?;
                Ok(Hold::new(channel.receive_value().await?, channel))
            }
        }
    }

    pub(super) async fn get(&self, chunk: ChunkId, is_temporary: bool) -> Result<Bytes> {
        match self {
            Self::Peer(store) if is_temporary => store.get(chunk).await,
            Self::Peer(store) => store.get_plain(chunk).await,
            Self::Worker(peer) => peer.open(Callback::GetChunk { chunk, is_temporary }).await?.receive().await,
        }
    }

    pub(super) async fn is_deleted(&self, chunk: ChunkId) -> Result<bool> {
        match self {
            Self::Peer(store) => store.is_deleted(chunk).await,
            Self::Worker(peer) => peer.request(Callback::IsDeleted(chunk)).await,
        }
    }

    pub(super) async fn unheld(&self, chunks: Vec<ChunkId>) -> Result<Vec<ChunkId>> {
        match self {
            Self::Peer(store) => store.unheld(chunks).await,
            Self::Worker(peer) => peer.request(Callback::Unheld(chunks)).await,
        }
    }

    pub(super) fn hold(&self, chunks: Vec<ChunkRef>) -> Result<HeldChunks> {
        self.own_store()?.hold(chunks)
    }

    pub(super) async fn confirm(&self, held: &HeldChunks) -> Result<()> {
        self.own_store()?.confirm(held).await
    }

    /// Only the methods of a `Mesh` adopt existing chunks, and a worker has no `Mesh`.
    fn own_store(&self) -> Result<&TemporaryStore> {
        match self {
            Self::Peer(store) => Ok(store),
            Self::Worker(_) => Err(Error::bug("a worker cannot adopt a handle")),
        }
    }
}
