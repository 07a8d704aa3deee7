//! Runs of records, in memory within a budget and on disk past it.
//!
//! A record is its length as a varint and its bytes. A run is cut into frames anywhere, so a record may be longer
//! than a frame. Where a frame is kept never changes its bytes.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, OnceLock};

use bytes::{Buf, Bytes, BytesMut};
use futures::{StreamExt, stream};
use parking_lot::Mutex;
use shoal_chunker::{Spool, SpoolDir};
use shoal_ports::{Compute, FrameStream, Spawner};
use shoal_types::{Error, Result};

/// The usual length of all frames of a run but the last.
const FRAME_BYTES: usize = 256 << 10;

/// The memory for the runs of all tasks of a peer.
pub(crate) struct MemoryBudget {
    free_bytes: AtomicU64,
    pub(crate) spilled_bytes: AtomicU64,
    /// The query engine of the same peer. Each frame also counts as its exchange memory.
    pub(crate) engine: OnceLock<Arc<dyn Compute>>,
}

impl MemoryBudget {
    pub(crate) fn new(bytes: u64) -> Arc<Self> {
        Arc::new(Self { free_bytes: bytes.into(), spilled_bytes: 0.into(), engine: OnceLock::new() })
    }
}

/// Keeps frames. Those that find no room in memory share one temporary file, which goes with the last of them.
#[derive(Clone)]
pub(crate) struct FrameStore {
    budget: Arc<MemoryBudget>,
    file: Arc<Mutex<Spool>>,
}

/// A frame in memory, which gives its share of the budget back when it is dropped.
struct Budgeted {
    bytes: Bytes,
    budget: Arc<MemoryBudget>,
    _reservation: Option<Box<dyn Send + Sync>>,
}

impl AsRef<[u8]> for Budgeted {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl Drop for Budgeted {
    fn drop(&mut self) {
        self.budget.free_bytes.fetch_add(self.bytes.len() as u64, Relaxed);
    }
}

#[derive(Clone)]
enum Frame {
    Memory(Bytes),
    Disk { file: Arc<Mutex<Spool>>, start: u64, end: u64 },
}

impl Frame {
    /// Blocks if it is on disk.
    fn read(self) -> Result<Bytes> {
        match self {
            Self::Memory(bytes) => Ok(bytes),
            Self::Disk { file, start, end } => file.lock().read(start, end),
        }
    }
}

impl FrameStore {
    pub(crate) fn new(budget: Arc<MemoryBudget>, dir: Option<Arc<SpoolDir>>) -> Self {
        Self { budget, file: Arc::new(Mutex::new(Spool::new(0, dir))) }
    }

    fn keep_in_memory(&self, bytes: &[u8]) -> Option<Frame> {
        let _reservation = match self.budget.engine.get() {
            Some(engine) => Some(engine.reserve_prefetch(bytes.len() as u64)?),
            None => None,
        };
        self.budget.free_bytes.try_update(Relaxed, Relaxed, |free| free.checked_sub(bytes.len() as u64)).ok()?;
        let frame = Budgeted { bytes: Bytes::copy_from_slice(bytes), budget: self.budget.clone(), _reservation };
        Some(Frame::Memory(Bytes::from_owner(frame)))
    }

    /// Blocks.
    fn keep_on_disk(&self, bytes: &[u8]) -> Result<Frame> {
        let mut spool = self.file.lock();
        let start = spool.len();
        spool.push(bytes)?;
        self.budget.spilled_bytes.fetch_add(bytes.len() as u64, Relaxed);
        Ok(Frame::Disk { file: self.file.clone(), start, end: spool.len() })
    }
}

/// A sequence of frames. A clone shares them.
#[derive(Clone, Default)]
pub(crate) struct Run(VecDeque<Frame>);

/// Concatenates runs.
impl FromIterator<Run> for Run {
    fn from_iter<I: IntoIterator<Item = Run>>(runs: I) -> Self {
        Self(runs.into_iter().flat_map(|run| run.0).collect())
    }
}

impl Run {
    /// Its first frame, which begins with a record.
    pub(crate) fn first_frame(&self) -> Result<Bytes> {
        self.0.front().map_or(Ok(Bytes::new()), |frame| frame.clone().read())
    }

    /// The size of all its frames.
    pub(crate) fn bytes(&self) -> u64 {
        let size = |frame: &Frame| match frame {
            Frame::Memory(bytes) => bytes.len() as u64,
            Frame::Disk { start, end, .. } => end - start,
        };
        self.0.iter().map(size).sum()
    }

    /// Adds a frame that has come from another peer.
    pub(crate) async fn push(&mut self, frame: Bytes, store: &FrameStore, spawner: &Arc<dyn Spawner>) -> Result<()> {
        let kept = match store.keep_in_memory(&frame) {
            Some(kept) => kept,
            None => {
                let store = store.clone();
                spawner.run_blocking(move || store.keep_on_disk(&frame)).await.ok_or(Error::Cancelled)??
            }
        };
        self.0.push_back(kept);
        Ok(())
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Puts a frame before all others.
    pub(crate) fn prepend(&mut self, frame: Bytes) {
        self.0.push_front(Frame::Memory(frame));
    }

    pub(crate) fn into_frames(self, spawner: Arc<dyn Spawner>) -> FrameStream {
        let read = move |frame| {
            let spawner = spawner.clone();
            async move {
                match frame {
                    Frame::Memory(bytes) => Ok(bytes),
                    on_disk => spawner.run_blocking(move || on_disk.read()).await.ok_or(Error::Cancelled)?,
                }
            }
        };
        stream::iter(self.0).then(read).boxed()
    }
}

/// Writes a run. Its methods block.
pub(crate) struct RunWriter {
    store: FrameStore,
    run: Run,
    pending: Vec<u8>,
    frame_bytes: usize,
}

impl RunWriter {
    pub(crate) fn new(store: &FrameStore) -> Self {
        Self { store: store.clone(), run: Run::default(), pending: Vec::new(), frame_bytes: FRAME_BYTES }
    }

    /// Ends frames earlier than usual, so that many writers take little memory together.
    pub(crate) fn with_frame_bytes(self, bytes_max: usize) -> Self {
        Self { frame_bytes: bytes_max.clamp(1, FRAME_BYTES), ..self }
    }

    #[inline]
    pub(crate) fn write_record(&mut self, record: &[u8]) -> Result<()> {
        put_length(record.len(), &mut self.pending);
        self.write(record)
    }

    /// Writes bytes that are no record.
    #[inline]
    pub(crate) fn write(&mut self, mut bytes: &[u8]) -> Result<()> {
        while self.pending.len() + bytes.len() >= self.frame_bytes {
            let (first, rest) = bytes.split_at(self.frame_bytes.saturating_sub(self.pending.len()));
            self.pending.extend_from_slice(first);
            self.end_frame()?;
            bytes = rest;
        }
        self.pending.extend_from_slice(bytes);
        Ok(())
    }

    pub(crate) fn finish(mut self) -> Result<Run> {
        if !self.pending.is_empty() {
            self.end_frame()?;
        }
        Ok(self.run)
    }

    fn end_frame(&mut self) -> Result<()> {
        let kept = self.store.keep_in_memory(&self.pending);
        self.run.0.push_back(kept.map_or_else(|| self.store.keep_on_disk(&self.pending), Ok)?);
        self.pending.clear();
        Ok(())
    }
}

#[inline]
pub(crate) fn put_length(mut length: usize, bytes: &mut Vec<u8>) {
    while length >= 0x80 {
        bytes.push(length as u8 | 0x80);
        length >>= 7;
    }
    bytes.push(length as u8);
}

/// Takes the first record off the bytes; `None` if they end within it.
#[inline]
pub(crate) fn take_record<'a>(bytes: &mut &'a [u8]) -> Option<&'a [u8]> {
    let (length, rest) = postcard::take_from_bytes::<usize>(bytes).ok()?;
    let (record, rest) = rest.split_at_checked(length)?;
    *bytes = rest;
    Some(record)
}

/// Puts records together from frames.
#[derive(Default)]
pub(crate) struct RecordBuffer {
    bytes: BytesMut,
    /// So many of them were given out last.
    taken: usize,
}

impl RecordBuffer {
    pub(crate) fn push(&mut self, frame: &[u8]) {
        self.bytes.advance(std::mem::take(&mut self.taken));
        self.bytes.extend_from_slice(frame);
    }

    /// Gives the next record to `read`; `None` if it needs another frame.
    pub(crate) fn next<T>(&mut self, read: impl FnOnce(&[u8]) -> T) -> Option<T> {
        let mut rest = &self.bytes[self.taken..];
        let record = take_record(&mut rest)?;
        self.taken = self.bytes.len() - rest.len();
        Some(read(record))
    }

    /// Checks that the last frame has ended a record.
    pub(crate) fn finish(&self) -> Result<()> {
        match self.taken == self.bytes.len() {
            true => Ok(()),
            false => Err(Error::BadFrame { what: "the values of a task end in the middle of one".into() }),
        }
    }
}

/// Reads the records of a run, and drops each frame that it has passed. It blocks.
pub(crate) struct RunReader {
    run: Run,
    buffer: RecordBuffer,
}

impl RunReader {
    pub(crate) fn new(run: Run) -> Self {
        Self { run, buffer: RecordBuffer::default() }
    }

    pub(crate) fn next<T>(&mut self, mut decode: impl FnMut(&[u8]) -> Result<T>) -> Result<Option<T>> {
        loop {
            if let Some(value) = self.buffer.next(&mut decode) {
                return value.map(Some);
            }
            match self.run.0.pop_front() {
                Some(frame) => self.buffer.push(&frame.read()?),
                None => return self.buffer.finish().map(|()| None),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(32))]

        #[test]
        fn records_of_any_length_come_back_from_memory_and_disk_and_free_their_budget(
            lengths in prop::collection::vec(prop_oneof![0usize..200, FRAME_BYTES - 4..FRAME_BYTES + 4, Just(3 * FRAME_BYTES)], 0..8),
            memory_bytes in 0..4 * FRAME_BYTES as u64,
        ) {
            let budget = MemoryBudget::new(memory_bytes);
            let records: Vec<Vec<u8>> = (0..).zip(lengths).map(|(byte, length)| vec![byte; length]).collect();
            let mut writer = RunWriter::new(&FrameStore::new(budget.clone(), None));
            records.iter().for_each(|record| writer.write_record(record).unwrap());
            let mut reader = RunReader::new(writer.finish().unwrap());
            let read: Vec<_> = std::iter::from_fn(|| reader.next(|record| Ok(record.to_vec())).unwrap()).collect();
            prop_assert!(read == records);
            prop_assert_eq!(budget.free_bytes.load(Relaxed), memory_bytes);
        }
    }

    #[test]
    fn a_run_that_ends_within_a_record_is_an_error() {
        let mut run = Run::default();
        run.prepend(Bytes::from_static(b"\x05abc"));
        assert!(RunReader::new(run).next(|_| Ok(())).is_err());
    }
}
