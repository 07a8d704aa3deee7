use bytes::Bytes;
use shoal_types::Result;

/// A temporary file for bytes that find no room in memory. It is gone when it is dropped. Its methods block.
pub trait Spool: Send {
    /// Writes behind what it has.
    fn append(&mut self, bytes: &[u8]) -> Result<()>;

    /// Reads all that it has.
    fn read_all(&mut self) -> Result<Bytes>;
}

/// Where a [`Cutter`](crate::Cutter) keeps the bytes that it has not given out.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct CutterMemory {
    /// The memory that it holds.
    pub held_bytes: usize,
    /// The memory that the next push or finish needs to read back what is on disk; 0 if nothing is.
    pub spilled_bytes: usize,
    /// Whether so much is on disk that a push is likely to give a chunk.
    pub is_due: bool,
}

impl CutterMemory {
    pub fn in_memory(held_bytes: usize) -> Self {
        Self { held_bytes, ..Self::default() }
    }

    pub fn on_disk(spilled_bytes: usize, is_due: bool) -> Self {
        Self { held_bytes: 0, spilled_bytes, is_due }
    }
}
