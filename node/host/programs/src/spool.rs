//! Keeps the input or output of a process, so that it can be read again or thrown away.

use std::fs::File;
use std::io::{self, Write};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use futures::{StreamExt, stream};
use shoal_ports::ByteStream;
use shoal_types::{Error, Result};

/// A spool keeps up to this many bytes in memory. Files are read in pieces of this size too.
const MEMORY_BYTES_MAX: usize = 1 << 20;

/// Bytes in memory while they are few, and in a file without a name beyond that.
#[derive(Debug)]
pub(crate) struct Spool {
    dir: PathBuf,
    file: Option<Arc<File>>,
    /// The bytes behind those of the file.
    rest: BytesMut,
}

impl Spool {
    /// An empty spool that overflows to the disk of `dir`.
    pub(crate) fn new(dir: &Path) -> Self {
        Self { dir: dir.to_owned(), file: None, rest: BytesMut::new() }
    }

    pub(crate) async fn push(&mut self, bytes: &[u8]) -> Result<()> {
        self.rest.extend_from_slice(bytes);
        if self.rest.len() > MEMORY_BYTES_MAX {
            let (dir, file, rest) = (self.dir.clone(), self.file.take(), std::mem::take(&mut self.rest));
            let written = blocking(move || {
                let file = file.map_or_else(|| tempfile::tempfile_in(dir).map(Arc::new), Ok)?;
                file.as_ref().write_all(&rest)?;
                Ok(file)
            });
            self.file = Some(written.await?);
        }
        Ok(())
    }

    /// All bytes, from the first.
    pub(crate) fn read(&self) -> ByteStream {
        let rest = (!self.rest.is_empty()).then(|| Ok(Bytes::copy_from_slice(&self.rest)));
        stream::iter(self.file.clone()).flat_map(read_file).chain(stream::iter(rest)).boxed()
    }
}

/// The bytes of a file, from the first.
pub(crate) fn read_file(file: Arc<File>) -> ByteStream {
    let pieces = stream::try_unfold(0, move |offset: u64| {
        let file = Arc::clone(&file);
        blocking(move || {
            let mut piece = vec![0; MEMORY_BYTES_MAX];
            let bytes = file.read_at(&mut piece, offset)?;
            piece.truncate(bytes);
            Ok((bytes > 0).then(|| (Bytes::from(piece), offset + bytes as u64)))
        })
    });
    pieces.boxed()
}

async fn blocking<T: Send + 'static>(work: impl FnOnce() -> io::Result<T> + Send + 'static) -> Result<T> {
    let done = tokio::task::spawn_blocking(work).await.map_err(|_| Error::Cancelled)?;
    done.map_err(|error| {
        Error::invalid(format!("cannot keep the data of a program on disk: {error}"), "is there room on the disk?")
    })
}

#[cfg(test)]
mod tests {
    use futures::TryStreamExt;

    use super::*;

    #[tokio::test]
    async fn bytes_beyond_its_memory_come_back_each_time() {
        let dir = tempfile::tempdir().unwrap();
        let bytes: Vec<u8> = (0..3 * MEMORY_BYTES_MAX + 7).map(|n| (n % 251) as u8).collect();
        let mut spool = Spool::new(dir.path());
        for piece in bytes.chunks(300_000) {
            spool.push(piece).await.unwrap();
        }
        for _ in 0..2 {
            assert!(spool.read().try_collect::<Vec<_>>().await.unwrap().concat() == bytes);
        }
    }
}
