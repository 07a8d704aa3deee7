//! Reads the bytes of an object, and hashes and cuts them while the next ones are gathered.
//!
//! ```text
//!   body ─▶ batch ─▶ hashes and cutter, on another thread ─▶ chunks
//!             └────▶ MD5, if it is wanted, on a third
//! ```
//!
//! All of it is counted in the [memory of uploads](super::upload_memory).

use std::sync::Arc;

use bytes::Bytes;
use futures::TryStreamExt;
use futures::channel::oneshot;
use futures::stream::BoxStream;
use shoal_types::{Format, Result};

use crate::objects::Objects;
use crate::objects::format_detection::Chunker;
use crate::objects::md5_hasher::Md5Hasher;
use crate::objects::upload_memory::{FREE_BYTES, ReceivingRoom, SendingRoom};

/// The most pieces in a batch: each takes memory besides its bytes.
const BATCH_PIECES: usize = 4_096;

/// Up to so many bytes are hashed and cut at once, since another thread would cost
/// more.
pub(super) const LIGHT_BYTES: usize = 16 << 10;

/// Cuts a body into chunks, and hashes it, while more of it comes.
pub(super) struct Ingest {
    objects: Arc<Objects>,
    body: BoxStream<'static, Result<Bytes>>,
    is_over: bool,
    bytes: u64,
    work: IngestWork,
    md5: Option<Md5Hasher>,
}

/// Where the state of the hashes and the cutter is.
enum IngestWork {
    Here(Box<IngestState>),
    Aside(oneshot::Receiver<Result<(Box<IngestState>, Vec<Bytes>)>>),
    /// An error ended it.
    Ended,
}

struct IngestState {
    chunker: Chunker,
    whole: ContentHash,
    /// The room for what the cutter holds.
    room: ReceivingRoom,
}

/// Pieces of a body. Their memory is given back when the cutter and MD5 are both done with them.
pub(super) struct Batch {
    pub(super) pieces: Vec<Bytes>,
    pub(super) bytes: usize,
    room: ReceivingRoom,
    /// The room for the last piece, if the receiving half had none.
    last_room: SendingRoom,
}

/// Chunks in order, and their memory. It must be dropped before more are asked for.
pub(super) struct Cuts {
    pub(super) chunks: Vec<Bytes>,
    pub(super) room: Arc<SendingRoom>,
}

/// The result of reading a body.
pub(super) struct TakenIn {
    pub(super) bytes: u64,
    pub(super) format: Format,
    /// `None` unless it was requested.
    pub(super) md5: Option<[u8; 16]>,
    /// `None` if there is one chunk or none: its id is the hash.
    pub(super) blake3: Option<blake3::Hash>,
}

impl Ingest {
    pub(super) fn new(objects: &Arc<Objects>, chunker: Chunker, body: BoxStream<'static, Result<Bytes>>) -> Self {
        let state = IngestState { chunker, whole: ContentHash::Nothing, room: objects.receiving_room() };
        let work = IngestWork::Here(Box::new(state));
        Self { objects: objects.clone(), body, is_over: false, bytes: 0, work, md5: None }
    }

    /// Computes the MD5 of the content as well; before any of it has come.
    pub(super) fn with_md5(mut self) -> Self {
        self.md5 = Some(Md5Hasher::default());
        self
    }

    /// How much has come so far.
    pub(super) fn bytes(&self) -> u64 {
        self.bytes
    }

    /// The next chunks, in order; none at the end.
    pub(super) async fn next(&mut self) -> Result<Cuts> {
        while !self.is_over {
            let batch = Arc::new(self.gather().await?);
            if let Some(md5) = &mut self.md5 {
                md5.update(&self.objects, &batch).await?;
            }
            let (state, mut cuts) = self.state().await?;
            let is_spilled = state.is_spilled();
            cuts.extend(self.begin(state, batch)?);
            if !cuts.is_empty() {
                return self.with_room(cuts).await;
            }
            if is_spilled && let Some(cuts) = self.cut_spilled().await? {
                return Ok(cuts);
            }
        }
        let (state, cuts) = self.state().await?;
        if !cuts.is_empty() {
            self.work = IngestWork::Here(state);
            return self.with_room(cuts).await;
        }
        self.cut_rest(state).await
    }

    /// Waits for room to send chunks that were cut in memory.
    async fn with_room(&mut self, chunks: Vec<Bytes>) -> Result<Cuts> {
        let bytes = chunks.iter().map(Bytes::len).sum();
        Ok(Cuts { room: Arc::new(self.objects.sending_room(bytes).await?), chunks })
    }

    /// Reads back and cuts what was spilled, once that is enough for a chunk.
    async fn cut_spilled(&mut self) -> Result<Option<Cuts>> {
        // Spilling gives no chunks.
        let (mut state, _) = self.state().await?;
        let memory = state.chunker.memory();
        if !memory.is_due {
            self.work = IngestWork::Here(state);
            return Ok(None);
        }
        let room = Arc::new(self.objects.sending_room(memory.spilled_bytes).await?);
        let (chunks, state) = self.objects.blocking(move || Ok((state.cut(&[Bytes::new()])?, state))).await?;
        self.work = IngestWork::Here(state);
        Ok((!chunks.is_empty()).then_some(Cuts { chunks, room }))
    }

    /// Some of the chunks that are left when the body has ended.
    async fn cut_rest(&mut self, mut state: Box<IngestState>) -> Result<Cuts> {
        let (memory, bytes) = (state.chunker.memory(), self.bytes);
        state.room.try_resize(memory.held_bytes);
        let room = self.objects.sending_room(memory.spilled_bytes).await?;
        let finish = move || {
            let cuts = state.chunker.finish()?;
            state.whole.extend(&cuts);
            if !matches!(&state.whole, ContentHash::One(only) if only.len() as u64 == bytes) {
                state.whole.release_chunk();
            }
            Ok((state, cuts))
        };
        let is_light = self.bytes <= LIGHT_BYTES as u64;
        let (state, chunks) = if is_light { finish() } else { self.objects.blocking(finish).await }?;
        self.work = IngestWork::Here(state);
        if room.is_some() { Ok(Cuts { chunks, room: Arc::new(room) }) } else { self.with_room(chunks).await }
    }

    /// The result, once [`Ingest::next`] has returned no more chunks.
    pub(super) async fn finish(mut self) -> Result<TakenIn> {
        let (state, _) = self.state().await?;
        let blake3 = match state.whole {
            ContentHash::Nothing | ContentHash::One(_) => None,
            ContentHash::Many(hasher) => Some(hasher.finalize()),
        };
        let md5 = match self.md5 {
            Some(md5) => Some(md5.finish(&self.objects.node).await?),
            None => None,
        };
        Ok(TakenIn { bytes: self.bytes, format: state.chunker.format(), md5, blake3 })
    }

    async fn gather(&mut self) -> Result<Batch> {
        let mut batch = Batch { pieces: Vec::new(), bytes: 0, room: self.objects.receiving_room(), last_room: None };
        while batch.bytes < self.objects.config.bounds.put_batch_bytes && batch.pieces.len() < BATCH_PIECES {
            let Some(piece) = self.body.try_next().await? else {
                self.is_over = true;
                break;
            };
            let length = piece.len();
            batch.pieces.push(piece);
            batch.bytes += length;
            self.bytes += length as u64;
            if self.bytes > FREE_BYTES as u64 && !batch.room.try_grow(length) {
                // The batch ends here, since this room must not wait for the client.
                batch.last_room = Some(self.objects.wait_for_room(length).await?);
                break;
            }
        }
        Ok(batch)
    }

    /// Waits for the state, and returns it with the chunks cut since.
    async fn state(&mut self) -> Result<(Box<IngestState>, Vec<Bytes>)> {
        match std::mem::replace(&mut self.work, IngestWork::Ended) {
            IngestWork::Here(state) => Ok((state, Vec::new())),
            IngestWork::Aside(result) => result.await.map_err(|_| self.objects.not_ready("it is stopping"))?,
            IngestWork::Ended => Err(self.objects.not_ready("what was put has failed")),
        }
    }

    /// Starts to hash and cut a batch; returns the chunks if that is done already.
    fn begin(&mut self, mut state: Box<IngestState>, batch: Arc<Batch>) -> Result<Vec<Bytes>> {
        let may_spill = state.is_spilled() || state.chunker.memory().held_bytes > LIGHT_BYTES;
        if batch.bytes <= LIGHT_BYTES && !may_spill {
            let cuts = state.push(&batch.pieces)?;
            self.work = IngestWork::Here(state);
            return Ok(cuts);
        }
        let (done, result) = oneshot::channel();
        self.objects.ports.spawner.blocking(Box::new(move || {
            let pushed = state.push(&batch.pieces).map(|cuts| (state, cuts));
            drop(batch);
            // The put may have been given up meanwhile.
            let _ = done.send(pushed);
        }));
        self.work = IngestWork::Aside(result);
        Ok(Vec::new())
    }
}

impl IngestState {
    fn is_spilled(&self) -> bool {
        self.chunker.memory().spilled_bytes > 0
    }

    /// Cuts pieces, or puts them behind what was spilled.
    fn push(&mut self, pieces: &[Bytes]) -> Result<Vec<Bytes>> {
        if self.is_spilled() { self.chunker.spill(pieces).map(|()| Vec::new()) } else { self.cut(pieces) }
    }

    /// Cuts pieces, and spills what is left if there is no room for it.
    fn cut(&mut self, pieces: &[Bytes]) -> Result<Vec<Bytes>> {
        let mut cuts = Vec::new();
        for piece in pieces {
            cuts.extend(self.chunker.push(piece.clone())?);
        }
        self.whole.extend(&cuts);
        self.whole.release_chunk();
        if !self.room.try_resize(self.chunker.memory().held_bytes) {
            self.chunker.spill(&[])?;
            self.room.try_resize(0);
        }
        Ok(cuts)
    }
}

/// The hash of the whole content. That of a single chunk is its id, which is computed
/// anyway.
enum ContentHash {
    Nothing,
    One(Bytes),
    Many(Box<blake3::Hasher>),
}

impl ContentHash {
    /// Hashes a first chunk that is not the only one, so that it does not stay in memory until the next.
    fn release_chunk(&mut self) {
        if let Self::One(first) = self {
            let mut hasher = Box::new(blake3::Hasher::new());
            hasher.update(first);
            *self = Self::Many(hasher);
        }
    }

    fn extend(&mut self, cuts: &[Bytes]) {
        for cut in cuts {
            *self = match std::mem::replace(self, Self::Nothing) {
                Self::Nothing => Self::One(cut.clone()),
                Self::One(first) => {
                    let mut hasher = Box::new(blake3::Hasher::new());
                    hasher.update(&first).update(cut);
                    Self::Many(hasher)
                }
                Self::Many(mut hasher) => {
                    hasher.update(cut);
                    Self::Many(hasher)
                }
            };
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_hash_of_several_chunks_is_that_of_their_bytes_and_that_of_one_is_left_to_its_name() {
        let cuts: Vec<Bytes> = ["a", "bc", "def"].map(|text| Bytes::from_static(text.as_bytes())).into();
        let mut whole = ContentHash::Nothing;
        whole.extend(&cuts[..1]);
        assert!(matches!(&whole, ContentHash::One(first) if first == "a"));
        whole.extend(&cuts[1..]);
        let ContentHash::Many(hasher) = whole else { panic!("three chunks") };
        assert_eq!(hasher.finalize(), blake3::hash(b"abcdef"));
    }
}
