//! Bytes that are read more than once: in memory while they are few, and else in a spill file.

use std::io::Write;
use std::sync::Arc;

use bytes::Bytes;
use datafusion::common::Result as DfResult;
use datafusion::execution::disk_manager::DiskManager;
use datafusion::execution::spill_file::SpillFile;
use futures::{StreamExt, TryStreamExt, stream};
use shoal_arrow::error::{execution_error, external};
use shoal_ports::ByteStream;

/// So many bytes stay in memory.
const MEMORY_BYTES_MAX: usize = 2 << 20;

/// Its bytes are those in the file, and then those in memory.
pub(super) struct Spool {
    disk: Arc<DiskManager>,
    file: Option<Arc<dyn SpillFile>>,
    tail: Vec<u8>,
}

impl Spool {
    pub(super) fn new(disk: &Arc<DiskManager>) -> Self {
        Self { disk: Arc::clone(disk), file: None, tail: Vec::new() }
    }

    pub(super) fn push(&mut self, bytes: &[u8]) -> DfResult<()> {
        if self.tail.len() + bytes.len() <= MEMORY_BYTES_MAX {
            self.tail.extend_from_slice(bytes);
            return Ok(());
        }
        let file = match self.file.take() {
            Some(file) => file,
            None => self.disk.create_tmp_file("reuse")?,
        };
        // Writers share the file's position, so each appends.
        let mut writer = self.file.insert(file).open_writer()?;
        writer.write_all(&self.tail)?;
        writer.write_all(bytes)?;
        self.tail.clear();
        writer.finish()
    }

    /// Takes all of a stream, and shows each piece to `inspect`.
    pub(super) async fn fill(mut self, mut input: ByteStream, mut inspect: impl FnMut(&[u8])) -> DfResult<Self> {
        while let Some(piece) = input.try_next().await.map_err(external)? {
            inspect(&piece);
            self.push(&piece)?;
        }
        Ok(self)
    }

    /// All bytes, in memory.
    pub(super) async fn to_bytes(&self) -> DfResult<Bytes> {
        let (mut pieces, mut all) = (self.read()?, Vec::new());
        while let Some(piece) = pieces.try_next().await.map_err(external)? {
            all.extend_from_slice(&piece);
        }
        Ok(all.into())
    }

    /// The bytes from the start. The spool must outlive the stream.
    pub(super) fn read(&self) -> DfResult<ByteStream> {
        let spilled = self.file.as_ref().map(|file| file.read_stream()).transpose()?;
        let tail = stream::iter((!self.tail.is_empty()).then(|| Ok(Bytes::copy_from_slice(&self.tail))));
        Ok(match spilled {
            Some(spilled) => spilled.map_err(|error| execution_error(error, "a spill file")).chain(tail).boxed(),
            None => tail.boxed(),
        })
    }
}
