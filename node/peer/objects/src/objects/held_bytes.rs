//! Keeps bytes of an upload that are needed whole, within the memory of uploads.

use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use shoal_ports::Spool;
use shoal_types::Result;

use crate::objects::Objects;
use crate::objects::upload_memory::{ReceivingRoom, SendingRoom};

/// Bytes in memory while there is room, and in a spool otherwise.
pub struct HeldBytes {
    objects: Arc<Objects>,
    length: usize,
    memory: BytesMut,
    room: ReceivingRoom,
    spool: Option<Box<dyn Spool>>,
}

impl HeldBytes {
    pub fn new(objects: &Arc<Objects>) -> Self {
        let room = objects.receiving_room();
        Self { objects: objects.clone(), length: 0, memory: BytesMut::new(), room, spool: None }
    }

    /// How many bytes it has.
    pub fn length(&self) -> usize {
        self.length
    }

    /// Adds bytes. Never waits for memory.
    pub async fn push(&mut self, piece: Bytes) -> Result<()> {
        self.length += piece.len();
        if self.spool.is_none() && !self.room.try_resize(self.length) {
            self.spool = self.objects.ports.compute.spool();
        }
        let Some(mut spool) = self.spool.take() else {
            self.memory.extend_from_slice(&piece);
            return Ok(());
        };
        let earlier = std::mem::take(&mut self.memory);
        let write = move || spool.append(&earlier).and_then(|()| spool.append(&piece)).map(|()| spool);
        self.spool = Some(self.objects.blocking(write).await?);
        self.room.try_resize(0);
        Ok(())
    }

    /// Waits for `work_bytes` of memory, and returns them with all bytes. While the caller has the room, it must wait
    /// neither for a client nor for another upload.
    pub async fn load(self, work_bytes: usize) -> Result<(Bytes, SendingRoom)> {
        let Self { objects, memory, room: _received, spool, .. } = self;
        let room = objects.sending_room(work_bytes).await?;
        match spool {
            Some(mut spool) => Ok((objects.blocking(move || spool.read_all()).await?, room)),
            None => Ok((memory.freeze(), room)),
        }
    }
}
