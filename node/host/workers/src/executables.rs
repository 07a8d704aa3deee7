//! Fetches and unpacks each executable once for all its workers.

use std::fs::{self, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use futures::{StreamExt, TryStreamExt, stream};
use shoal_mesh::host::shipping::unpack_piece;
use shoal_runtime::TemporaryStore;
use shoal_types::{ChunkId, Error, Executable, Result};
use tempfile::{NamedTempFile, TempPath};

use crate::cache::{Cache, Cached};

/// Chunks of one executable that are read at the same time.
const READS_AT_ONCE: usize = 4;

pub(crate) struct Executables {
    dir: PathBuf,
    pub(crate) files: Cache<ChunkId, ExecutableFile>,
}

/// A verified file, which is removed when it is dropped.
pub(crate) struct ExecutableFile(pub(crate) TempPath);

struct PartialFile {
    file: NamedTempFile,
    hasher: blake3::Hasher,
}

impl Cached for ExecutableFile {
    const IDLE_TIME_MAX: Duration = Duration::from_secs(600);
    const IDLE_MAX: usize = 4;

    fn is_usable(&self) -> bool {
        self.0.exists()
    }
}

impl Executables {
    pub(crate) fn new(dir: PathBuf) -> Self {
        Self { dir, files: Cache::new() }
    }

    pub(crate) async fn get(&self, executable: &Executable, store: &TemporaryStore) -> Result<Arc<ExecutableFile>> {
        self.files.get_or_make(executable.hash, self.fetch(executable, store)).await
    }

    async fn fetch(&self, executable: &Executable, store: &TemporaryStore) -> Result<Arc<ExecutableFile>> {
        let mut file = PartialFile::create(&self.dir).map_err(|error| unwritable(&self.dir, &error))?;
        let reads: Vec<_> = executable.chunks.iter().map(|chunk| store.get(chunk.id)).collect();
        let mut pieces = stream::iter(reads).buffered(READS_AT_ONCE);
        while let Some(piece) = pieces.try_next().await? {
            file = tokio::task::spawn_blocking(move || file.append(&piece)).await.map_err(|_| Error::Cancelled)??;
        }
        let file = file.verify(executable.hash)?;
        tracing::info!(hash = %executable.hash.short(), bytes = executable.bytes, "fetched a shipped executable");
        Ok(Arc::new(file))
    }
}

impl PartialFile {
    fn create(dir: &Path) -> io::Result<Self> {
        fs::create_dir_all(dir)?;
        let read_only = Permissions::from_mode(0o500);
        let file = tempfile::Builder::new().prefix("worker-").permissions(read_only).tempfile_in(dir)?;
        Ok(Self { file, hasher: blake3::Hasher::new() })
    }

    /// Blocks.
    fn append(mut self, packed: &[u8]) -> Result<Self> {
        let bytes = unpack_piece(packed)?;
        self.hasher.update(&bytes);
        self.file.write_all(&bytes).map_err(|error| unwritable(self.file.path(), &error))?;
        Ok(self)
    }

    fn verify(self, hash: ChunkId) -> Result<ExecutableFile> {
        if ChunkId::from_bytes(self.hasher.finalize().into()) != hash {
            return Err(Error::invalid("the shipped executable does not match its hash", "run the program again"));
        }
        Ok(ExecutableFile(self.file.into_temp_path()))
    }
}

fn unwritable(path: &Path, error: &io::Error) -> Error {
    let what = format!("cannot write a shipped executable to '{}': {error}", path.display());
    Error::invalid(what, "make room in the peer's data directory, and check its permissions")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_with_another_hash_is_refused_and_removed() {
        let dir = tempfile::tempdir().unwrap();
        let verify = |content: &[u8]| PartialFile::create(dir.path()).unwrap().verify(ChunkId::of(content));
        let outcomes = [verify(b""), verify(b"other")];
        assert_eq!(outcomes.each_ref().map(Result::is_ok), [true, false]);
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1);
    }
}
