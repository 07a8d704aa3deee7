//! Buffers an object in memory or in a temporary file.

use std::fs::File;
use std::io::{ErrorKind, Read, Seek, SeekFrom, Write};
use std::path::PathBuf;
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use shoal_types::{Error, PeerId, Result};

/// The directory of a peer's spools.
#[derive(Debug)]
pub struct SpoolDir {
    pub path: PathBuf,
    pub peer: PeerId,
}

impl SpoolDir {
    /// Returns a spool that keeps nothing in memory.
    pub fn spool(self: Arc<Self>) -> Box<dyn shoal_ports::Spool> {
        Box::new(Spool::new(0, Some(self)))
    }
}

/// Buffers an object's bytes until all have arrived. Past a memory limit they move to an unnamed temporary file, which
/// disappears with the process.
pub struct Spool {
    memory_bytes_max: usize,
    dir: Option<Arc<SpoolDir>>,
    place: SpoolStorage,
    len: u64,
}

/// Where the bytes of a [`Spool`] are.
pub enum SpoolStorage {
    Memory(BytesMut),
    File(File),
}

impl shoal_ports::Spool for Spool {
    fn append(&mut self, bytes: &[u8]) -> Result<()> {
        self.push(bytes)
    }

    fn read_all(&mut self) -> Result<Bytes> {
        self.read(0, self.len)
    }
}

impl Spool {
    pub fn new(memory_bytes_max: usize, dir: Option<Arc<SpoolDir>>) -> Self {
        Self { memory_bytes_max, dir, place: SpoolStorage::Memory(BytesMut::new()), len: 0 }
    }

    pub fn len(&self) -> u64 {
        self.len
    }

    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Returns the memory that it holds, or `None` if its bytes are in a file.
    pub fn memory_bytes(&self) -> Option<usize> {
        match &self.place {
            SpoolStorage::Memory(memory) => Some(memory.capacity()),
            SpoolStorage::File(_) => None,
        }
    }

    /// Moves the bytes to a file, unless they are in one.
    pub fn spill(&mut self) -> Result<()> {
        if let SpoolStorage::Memory(memory) = &self.place {
            let failed = |error| complain(self.dir.as_deref(), &error, memory.len());
            let file = self.dir.as_ref().map_or_else(tempfile::tempfile, |dir| tempfile::tempfile_in(&dir.path));
            let mut file = file.map_err(failed)?;
            file.write_all(memory).map_err(failed)?;
            self.place = SpoolStorage::File(file);
        }
        Ok(())
    }

    pub fn push(&mut self, bytes: &[u8]) -> Result<()> {
        if self.len + bytes.len() as u64 > self.memory_bytes_max as u64 {
            self.spill()?;
        }
        match &mut self.place {
            SpoolStorage::Memory(memory) => memory.extend_from_slice(bytes),
            SpoolStorage::File(file) => {
                // A write that fails half-way is overwritten by the next.
                let written = file.seek(SeekFrom::Start(self.len)).and_then(|_| file.write_all(bytes));
                written.map_err(|error| complain(self.dir.as_deref(), &error, bytes.len()))?;
            }
        }
        self.len += bytes.len() as u64;
        Ok(())
    }

    /// Reads the bytes from `start` up to `end`. Both must lie within the pushed bytes.
    pub fn read(&mut self, start: u64, end: u64) -> Result<Bytes> {
        match &mut self.place {
            SpoolStorage::Memory(memory) => {
                // The bytes are in memory, so the offsets fit in usize.
                let slice = memory.get(start as usize..end as usize);
                slice.map(Bytes::copy_from_slice).ok_or_else(|| Error::bug("a range outside the spool"))
            }
            SpoolStorage::File(file) => {
                let mut bytes = vec![0; end.saturating_sub(start) as usize];
                let read = file.seek(SeekFrom::Start(start)).and_then(|_| file.read_exact(&mut bytes));
                read.map_err(|error| complain(self.dir.as_deref(), &error, 0))?;
                Ok(bytes.into())
            }
        }
    }

    /// Gives a reader of its own the bytes, which it must leave as they are.
    pub fn storage(&mut self) -> &mut SpoolStorage {
        &mut self.place
    }
}

fn complain(dir: Option<&SpoolDir>, error: &std::io::Error, needed_bytes: usize) -> Error {
    let why = format!("what does not fit into memory is kept in a temporary file, and that failed: {error}");
    match (dir, error.kind()) {
        (Some(dir), ErrorKind::StorageFull | ErrorKind::QuotaExceeded) => {
            Error::DiskFull { peer: dir.peer, free_bytes: 0, needed_bytes: needed_bytes as u64 }
        }
        (Some(dir), _) => Error::DiskFailed { peer: dir.peer, why },
        (None, _) => Error::invalid(why, "set TMPDIR to a directory with room for the file"),
    }
}
