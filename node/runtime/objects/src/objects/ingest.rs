//! Reads the bytes of an object, and hashes and cuts them while the next ones are gathered.
//!
//! ```text
//!   body ─▶ batch ─▶ hashes and cutter, on another thread ─▶ chunks
//!             └────▶ MD5, if it is wanted, on a third
//! ```

use std::sync::Arc;

use bytes::Bytes;
use futures::TryStreamExt;
use futures::channel::oneshot;
use futures::stream::BoxStream;
use shoal_types::{Format, Result};

use crate::objects::Objects;
use crate::objects::format_detection::Chunker;
use crate::objects::md5_hasher::Md5Hasher;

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
        let state = IngestState { chunker, whole: ContentHash::Nothing };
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
    pub(super) async fn next(&mut self) -> Result<Vec<Bytes>> {
        while !self.is_over {
            let batch = self.gather().await?;
            if let Some(md5) = &mut self.md5 {
                md5.update(&self.objects.node, &batch).await?;
            }
            let (state, mut cuts) = self.state().await?;
            cuts.extend(self.begin(state, batch)?);
            if !cuts.is_empty() {
                return Ok(cuts);
            }
        }
        let (mut state, cuts) = self.state().await?;
        if !cuts.is_empty() {
            self.work = IngestWork::Here(state);
            return Ok(cuts);
        }
        let finish = move || {
            let cuts = state.chunker.finish_some()?;
            state.whole.extend(&cuts);
            Ok((state, cuts))
        };
        let is_light = self.bytes <= LIGHT_BYTES as u64;
        let (state, cuts) = if is_light { finish() } else { self.objects.blocking(finish).await }?;
        self.work = IngestWork::Here(state);
        Ok(cuts)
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

    async fn gather(&mut self) -> Result<Vec<Bytes>> {
        let (mut batch, mut bytes) = (Vec::new(), 0);
        while bytes < self.objects.config.bounds.put_batch_bytes && batch.len() < BATCH_PIECES {
            match self.body.try_next().await? {
                Some(piece) => {
                    bytes += piece.len();
                    batch.push(piece);
                }
                None => {
                    self.is_over = true;
                    break;
                }
            }
        }
        self.bytes += bytes as u64;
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
    fn begin(&mut self, mut state: Box<IngestState>, batch: Vec<Bytes>) -> Result<Vec<Bytes>> {
        if batch.iter().map(Bytes::len).sum::<usize>() <= LIGHT_BYTES {
            let cuts = state.push(batch)?;
            self.work = IngestWork::Here(state);
            return Ok(cuts);
        }
        let (done, result) = oneshot::channel();
        self.objects.ports.spawner.blocking(Box::new(move || {
            let pushed = state.push(batch).map(|cuts| (state, cuts));
            // The put may have been given up meanwhile.
            let _ = done.send(pushed);
        }));
        self.work = IngestWork::Aside(result);
        Ok(Vec::new())
    }
}

impl IngestState {
    fn push(&mut self, batch: Vec<Bytes>) -> Result<Vec<Bytes>> {
        let mut cuts = Vec::new();
        for piece in batch {
            cuts.extend(self.chunker.push(piece)?);
        }
        self.whole.extend(&cuts);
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
