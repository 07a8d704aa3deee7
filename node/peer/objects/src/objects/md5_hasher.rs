//! Computes the MD5 of a body beside everything else.
//!
//! MD5 is the slowest pass over the bytes of a put, and cannot be divided. So it has a task
//! and a queue of its own, and never waits for the cutter or for the owners of chunks.

mod digest;
pub(super) mod threads;

use std::sync::Arc;

use futures::channel::{mpsc, oneshot};
use futures::{SinkExt, StreamExt};
use shoal_cluster::common::node::Node;
use shoal_types::Result;

use self::digest::Md5;
use crate::objects::Objects;
use crate::objects::ingest::{Batch, LIGHT_BYTES};

/// Batches that wait to be hashed, of about a MiB each.
const QUEUED_MAX: usize = 8;

pub(super) enum Md5Hasher {
    /// As long as batches are too short to be worth another thread.
    Here(Md5),
    /// The task ends when `batches` is dropped.
    Aside { batches: mpsc::Sender<Arc<Batch>>, hashed: oneshot::Receiver<Md5> },
}

impl Default for Md5Hasher {
    fn default() -> Self {
        Self::Here(Md5::new())
    }
}

impl Md5Hasher {
    /// Takes the next bytes. Waits only while the queue is full.
    pub(super) async fn update(&mut self, objects: &Objects, batch: &Arc<Batch>) -> Result<()> {
        if let Self::Here(md5) = self
            && batch.bytes > LIGHT_BYTES
        {
            *self = Self::aside(objects, md5.clone());
        }
        match self {
            Self::Here(md5) => batch.pieces.iter().for_each(|piece| md5.update(piece)),
            Self::Aside { batches, .. } => {
                batches.feed(batch.clone()).await.map_err(|_| objects.not_ready("it is stopping"))?;
            }
        }
        Ok(())
    }

    pub(super) async fn finish(self, node: &Node) -> Result<[u8; 16]> {
        let md5 = match self {
            Self::Here(md5) => md5,
            Self::Aside { batches, hashed } => {
                drop(batches);
                hashed.await.map_err(|_| node.not_ready("it is stopping"))?
            }
        };
        Ok(md5.finalize())
    }

    fn aside(objects: &Objects, mut md5: Md5) -> Self {
        let ((batches, queue), (done, hashed)) = (mpsc::channel::<Arc<Batch>>(QUEUED_MAX), oneshot::channel());
        let (node, threads) = (objects.node.clone(), objects.md5_threads.clone());
        objects.spawn("md5", async move {
            let mut queue = queue.ready_chunks(QUEUED_MAX / 2);
            while let Some(waiting) = queue.next().await {
                let pieces = waiting.iter().flat_map(|batch| batch.pieces.clone()).collect();
                let Ok(next) = threads.update(&node, md5, pieces).await else { return };
                md5 = next;
            }
            // The put may have been given up meanwhile.
            let _ = done.send(md5);
        });
        Self::Aside { batches, hashed }
    }
}
