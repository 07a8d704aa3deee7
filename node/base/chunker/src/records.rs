//! Buffers a stream and cuts it at the boundaries that a scan finds.

use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use shoal_ports::{Cut, Cutter, CutterMemory};
use shoal_types::Result;

use super::limits::CutLimits;
use super::scan::FindCut;
use super::spool::{Spool, SpoolDir};

/// Cuts a stream whose record boundaries can be found in one pass.
///
/// Buffers at most one chunk, the lookahead past its end, and one step.
pub(super) struct RecordCutter<S> {
    limits: CutLimits,
    scan: S,
    /// The bytes since the last cut.
    buffer: BytesMut,
    /// The size of the buffer's allocation, which the last cut shares.
    allocated_bytes: usize,
    dir: Option<Arc<SpoolDir>>,
    spilled: Option<SpilledBuffer>,
}

/// The bytes since the last cut, while they are on disk.
struct SpilledBuffer {
    spool: Spool,
    /// So many of them were in the buffer, and the scan has seen them.
    scanned_bytes: u64,
}

impl<S: FindCut> RecordCutter<S> {
    /// Input is consumed in steps of this size, so that a piece of many gigabytes is not copied whole.
    const STEP_BYTES: usize = 1 << 20;

    pub(super) fn new(scan: S, limits: CutLimits, dir: Option<Arc<SpoolDir>>) -> Self {
        Self { limits, scan, buffer: BytesMut::new(), allocated_bytes: 0, dir, spilled: None }
    }

    /// Takes at most a step of input, and cuts where it can.
    fn step(&mut self, step: &[u8], cuts: &mut Vec<Cut>) {
        self.take(step);
        while let Some(at) = self.scan.cut(&self.buffer, false) {
            // The rest may be too small for a chunk of its own.
            if self.buffer.len() < at + self.limits.min_bytes {
                break;
            }
            self.cut(at, cuts);
        }
    }

    /// Reads back what is on disk, and returns the chunks that are complete.
    fn read_back(&mut self) -> Result<Vec<Cut>> {
        let mut cuts = Vec::new();
        let Some(SpilledBuffer { mut spool, scanned_bytes }) = self.spilled.take() else { return Ok(cuts) };
        let mut at = 0;
        while at < spool.len() {
            let is_scanned = at < scanned_bytes;
            let end = (at + Self::STEP_BYTES as u64).min(if is_scanned { scanned_bytes } else { spool.len() });
            let step = spool.read(at, end)?;
            if is_scanned {
                self.take(&step);
            } else {
                self.step(&step, &mut cuts);
            }
            at = end;
        }
        Ok(cuts)
    }

    fn take(&mut self, piece: &[u8]) {
        let wanted = self.buffer.len() + piece.len();
        if wanted > self.buffer.capacity() {
            // Double the buffer while it is small, then grow it once for the whole chunk.
            let chunk = self.limits.target_bytes + self.limits.min_bytes + 2 * Self::STEP_BYTES;
            let total = if wanted < chunk / 4 { wanted * 2 } else { wanted.max(chunk) };
            self.buffer.reserve(total - self.buffer.len());
            self.allocated_bytes = self.buffer.capacity();
        }
        self.buffer.extend_from_slice(piece);
    }

    fn cut(&mut self, at: usize, cuts: &mut Vec<Cut>) {
        cuts.push(self.buffer.split_to(at).freeze());
        self.scan.restart(at);
    }
}

impl<S: FindCut> Cutter for RecordCutter<S> {
    fn push(&mut self, bytes: Bytes) -> Result<Vec<Cut>> {
        let mut cuts = self.read_back()?;
        for step in bytes.chunks(Self::STEP_BYTES) {
            self.step(step, &mut cuts);
        }
        Ok(cuts)
    }

    fn memory(&self) -> CutterMemory {
        let Some(spilled) = &self.spilled else { return CutterMemory::in_memory(self.allocated_bytes) };
        let CutLimits { target_bytes, min_bytes, .. } = self.limits;
        // A record longer than the target is read back a few times, not after each piece.
        let due_bytes = (target_bytes + 2 * min_bytes).max(spilled.scanned_bytes as usize + target_bytes / 2);
        let bytes = spilled.spool.len() as usize;
        CutterMemory::on_disk(bytes, bytes >= due_bytes)
    }

    fn spill(&mut self, next: &[Bytes]) -> Result<()> {
        let buffer = std::mem::take(&mut self.buffer);
        self.allocated_bytes = 0;
        let begin = || SpilledBuffer { spool: Spool::new(0, self.dir.clone()), scanned_bytes: buffer.len() as u64 };
        let spool = &mut self.spilled.get_or_insert_with(begin).spool;
        spool.push(&buffer)?;
        next.iter().try_for_each(|bytes| spool.push(bytes))
    }

    fn finish(&mut self) -> Result<Vec<Cut>> {
        let mut cuts = self.read_back()?;
        while !self.buffer.is_empty() {
            let len = self.buffer.len();
            let at = self.scan.cut(&self.buffer, true).unwrap_or(len);
            let too_little_follows = len - at < self.limits.min_bytes && len <= self.limits.max_bytes;
            self.cut(if too_little_follows { len } else { at }, &mut cuts);
        }
        (self.buffer, self.allocated_bytes) = (BytesMut::new(), 0);
        Ok(cuts)
    }
}
