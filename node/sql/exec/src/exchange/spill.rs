//! Spill files hold the outputs that do not fit into memory.

use std::fs::File;
use std::io::{self, Write};
use std::os::unix::fs::FileExt;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use shoal_types::{Error, PeerId, Result};

/// A file of frames, written once and read at random. Dropping it deletes the file.
///
/// It is opened for each read: a peer may have more of them than it may keep open.
#[derive(Debug)]
pub(crate) struct SpillFile {
    path: PathBuf,
    peer: PeerId,
}

/// The position of a frame in a spill file.
#[derive(Debug, Clone, Copy)]
pub(crate) struct FrameSpan {
    pub offset: u64,
    pub bytes: u32,
}

impl SpillFile {
    pub(crate) fn read(&self, span: FrameSpan) -> Result<Bytes> {
        let mut bytes = vec![0; span.bytes as usize];
        let read = File::open(&self.path).and_then(|file| file.read_exact_at(&mut bytes, span.offset));
        read.map_err(|error| disk_error(&error, self.peer, 0))?;
        Ok(bytes.into())
    }
}

impl Drop for SpillFile {
    fn drop(&mut self) {
        // A file that stays behind is deleted when the engine next starts.
        let _ = std::fs::remove_file(&self.path);
    }
}

/// Creates spill files in one directory.
#[derive(Debug)]
pub struct SpillDir {
    dir: PathBuf,
    peer: PeerId,
    next: AtomicU64,
}

impl SpillDir {
    /// Creates the directory, or empties it.
    pub fn new(dir: PathBuf, peer: PeerId) -> Result<Self> {
        if dir.exists() {
            std::fs::remove_dir_all(&dir).map_err(|error| disk_error(&error, peer, 0))?;
        }
        std::fs::create_dir_all(&dir).map_err(|error| disk_error(&error, peer, 0))?;
        Ok(Self { dir, peer, next: AtomicU64::new(0) })
    }

    /// Returns the writer in `slot`, and first creates its file if there is none.
    pub(crate) fn writer_in<'a>(&self, slot: &'a mut Option<SpillWriter>) -> Result<&'a mut SpillWriter> {
        match slot {
            Some(writer) => Ok(writer),
            none => Ok(none.insert(self.create()?)),
        }
    }

    fn create(&self) -> Result<SpillWriter> {
        let path = self.dir.join(format!("output-{}", self.next.fetch_add(1, Ordering::Relaxed)));
        let open = File::create_new(&path).map_err(|error| disk_error(&error, self.peer, 0))?;
        Ok(SpillWriter { open, file: Arc::new(SpillFile { path, peer: self.peer }), offset: 0 })
    }
}

/// A spill file being written.
pub(crate) struct SpillWriter {
    open: File,
    file: Arc<SpillFile>,
    offset: u64,
}

impl SpillWriter {
    pub(crate) fn append(&mut self, frame: &Bytes) -> Result<FrameSpan> {
        self.open.write_all(frame).map_err(|error| disk_error(&error, self.file.peer, frame.len() as u64))?;
        // A frame is at most FRAME_BYTES_MAX long.
        let span = FrameSpan { offset: self.offset, bytes: frame.len() as u32 };
        self.offset += frame.len() as u64;
        Ok(span)
    }

    /// Returns the file. The frames so far can be read from it.
    pub(crate) fn file(&self) -> Arc<SpillFile> {
        Arc::clone(&self.file)
    }
}

fn disk_error(error: &io::Error, peer: PeerId, needed_bytes: u64) -> Error {
    match error.kind() {
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => {
            Error::DiskFull { peer, free_bytes: 0, needed_bytes }
        }
        _ => Error::DiskFailed { peer, why: format!("spilling an exchange output: {error}") },
    }
}
