use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use futures::channel::oneshot;
use shoal_cluster::common::durability::Durability;
use shoal_types::{ChunkRef, Error, HashedChunk, Manifest, Result};

use crate::chunks::write::WriteResult;
use crate::gc::lease::{Lease, LeaseRenewer};
use crate::objects::Objects;
use crate::objects::upload_memory::SendingRoom;

/// Sends the chunks of one object, several at once, and lists them in order.
pub(super) struct ChunkUpload {
    objects: Arc<Objects>,
    durability: Durability,
    on_their_way: VecDeque<(u32, oneshot::Receiver<Result<WriteResult>>)>,
    chunks: Vec<ChunkRef>,
    there_bytes: u64,
    /// The lease on all chunks, from the beginning on.
    lease: Lease,
    /// None as long as there are no chunks.
    renewer: Option<LeaseRenewer>,
}

impl ChunkUpload {
    pub(super) fn new(objects: &Arc<Objects>, durability: Durability) -> Self {
        Self {
            objects: objects.clone(),
            durability,
            on_their_way: VecDeque::new(),
            chunks: Vec::new(),
            there_bytes: 0,
            lease: Lease::new(objects),
            renewer: None,
        }
    }

    /// Has `lease` keep the chunks, in place of a lease of their own.
    pub(super) fn under(self, lease: &Lease) -> Self {
        Self { lease: lease.clone(), ..self }
    }

    /// Sends the next chunk.
    ///
    /// # Errors
    /// [`Error::Invalid`] if an object cannot have so many, before more of them are
    /// sent.
    pub(super) async fn push(&mut self, cut: Bytes) -> Result<()> {
        self.push_in(cut, Arc::default()).await
    }

    /// Like [`ChunkUpload::push`]. The chunk keeps `room` until its owners have it.
    pub(super) async fn push_in(&mut self, cut: Bytes, room: Arc<SendingRoom>) -> Result<()> {
        Manifest::check_chunks(self.chunks.len() + self.on_their_way.len() + 1)?;
        let length = u32::try_from(cut.len()).map_err(|_| Error::bug("a chunk of more than 4 GiB"))?;
        while self.on_their_way.len() >= self.objects.config.bounds.put_chunks {
            self.take_one().await?;
        }
        let (done, result) = oneshot::channel();
        let renewer = self.renewer.get_or_insert_with(|| LeaseRenewer::new(&self.objects.gc, self.durability));
        let (objects, durability, leased) = (self.objects.clone(), self.durability, renewer.chunks.clone());
        let lease = self.lease.clone();
        self.objects.spawn("chunk put", async move {
            let put = async {
                let hashed = objects.blocking(move || Ok(HashedChunk::of(cut))).await?;
                objects.gc.add_to_lease(&lease, vec![hashed.id()]);
                objects.chunks.put_hashed(hashed, durability).await
            };
            let kept = put.await;
            drop(room);
            if let Ok(kept) = &kept {
                leased.lock().push(kept.id);
            }
            // The put may have been given up meanwhile.
            let _ = done.send(kept);
        });
        self.on_their_way.push_back((length, result));
        Ok(())
    }

    async fn take_one(&mut self) -> Result<()> {
        if let Some((bytes, result)) = self.on_their_way.pop_front() {
            let WriteResult { id, was_there } =
                result.await.map_err(|_| self.objects.not_ready("it is stopping"))??;
            self.chunks.push(ChunkRef { id, bytes });
            if was_there {
                self.there_bytes += u64::from(bytes);
            }
        }
        Ok(())
    }

    /// All chunks in order; the bytes of those that the owners had before; and the
    /// lease on them.
    pub(super) async fn finish(mut self) -> Result<(Vec<ChunkRef>, u64, Lease)> {
        while !self.on_their_way.is_empty() {
            self.take_one().await?;
        }
        Ok((self.chunks, self.there_bytes, self.lease))
    }
}

#[cfg(test)]
mod tests {
    use shoal_types::ChunkId;

    use super::*;

    #[tokio::test]
    async fn a_put_of_more_chunks_than_an_object_can_have_fails_at_the_first_one_beyond() {
        let services = crate::tests::alone().await;
        let mut upload = ChunkUpload::new(&services.objects, Durability::default());
        upload.chunks = vec![ChunkRef { id: ChunkId::of(b"x"), bytes: 1 }; Manifest::CHUNKS_MAX - 1];
        upload.push(Bytes::from("last")).await.unwrap();
        let beyond = upload.push(Bytes::from("beyond")).await;
        assert!(matches!(beyond, Err(Error::Invalid { .. })), "{beyond:?}");
    }
}
