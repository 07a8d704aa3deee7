//! The files of programs, fetched once and kept for the next process.

use std::collections::VecDeque;
use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;
use shoal_ports::TaskIo;
use shoal_types::{Error, ProgramFile, Result};
use tokio::io::AsyncWriteExt;

use crate::copies::{PrivateCopy, Spares, Stamp};
use crate::folder::Folder;

/// Files that are kept take up to this many bytes; the oldest go first.
const KEPT_BYTES_MAX: u64 = 8 << 30;

/// So many files are kept, which is more than one command may send. Each job of Python brings a few tiny ones.
const KEPT_FILES_MAX: usize = 12_000;

/// How often a file is fetched that is gone again before it could be used.
const TRIES: u32 = 3;

/// The files of programs that this peer has run.
#[derive(Debug)]
pub(crate) struct Files {
    dir: PathBuf,
    kept: Mutex<VecDeque<CachedFile>>,
    /// One file is fetched at a time, and none twice.
    fetching: tokio::sync::Mutex<()>,
    spares: Arc<Spares>,
}

#[derive(Debug)]
struct CachedFile {
    path: PathBuf,
    bytes: u64,
    stamp: Stamp,
}

impl Files {
    /// Files kept in `dir`, which is there.
    pub(crate) fn new(dir: PathBuf) -> Self {
        let spares = Arc::new(Spares::new(dir.clone()));
        Self { dir, kept: Mutex::default(), fetching: tokio::sync::Mutex::default(), spares }
    }

    /// Puts a copy of a program's file into the folder of a process.
    pub(crate) async fn place(&self, file: &ProgramFile, io: &Arc<dyn TaskIo>, folder: &mut Folder) -> Result<()> {
        if !ProgramFile::fits(&file.path) {
            return Err(Error::invalid(
                format!("'{}' cannot go along with a program", file.path),
                "name files by paths below the working directory",
            ));
        }
        let failed = |error: io::Error| {
            let hint = match error.kind() {
                io::ErrorKind::StorageFull => "each process that runs has its own copy: free space on the peer's disk",
                _ => "",
            };
            Error::invalid(format!("cannot make the file '{}': {error}", file.path), hint)
        };
        for _ in 0..TRIES {
            let kept = self.fetched(file, io).await?;
            let (target, spares) = (folder.path().join(&file.path), Arc::clone(&self.spares));
            if let Some(parent) = target.parent().filter(|parent| *parent != folder.path()) {
                tokio::fs::create_dir_all(parent).await.map_err(failed)?;
            }
            let copy = tokio::task::spawn_blocking(move || PrivateCopy::make(kept, target, spares));
            match copy.await.map_err(|_| Error::Cancelled)? {
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                copy => return copy.map(|copy| folder.add(copy)).map_err(failed),
            }
        }
        Err(failed(io::ErrorKind::NotFound.into()))
    }

    /// Where a file is kept, fetched if it is not there as it was. Who may run it is a
    /// part of its name.
    async fn fetched(&self, file: &ProgramFile, io: &Arc<dyn TaskIo>) -> Result<PathBuf> {
        let mode = if file.is_executable { 0o755 } else { 0o644 };
        let path = self.dir.join(format!("{}-{mode:o}", file.content.etag));
        if self.has(&path) {
            return Ok(path);
        }
        let _turn = self.fetching.lock().await;
        if self.has(&path) {
            return Ok(path);
        }
        let failed = |error: io::Error| Error::invalid(format!("cannot keep '{}': {error}", file.path), "");
        let partial = path.with_extension("partial");
        let mut writer = tokio::fs::File::create(&partial).await.map_err(failed)?;
        if let Some(bytes) = &file.content.inline {
            writer.write_all(bytes).await.map_err(failed)?;
        }
        for chunk in &file.content.chunks {
            let (bytes, _) = io.read_chunk(chunk.id, None).await?;
            writer.write_all(&bytes).await.map_err(failed)?;
        }
        writer.flush().await.map_err(failed)?;
        drop(writer);
        let stamp = fs::set_permissions(&partial, Permissions::from_mode(mode))
            .and_then(|()| fs::rename(&partial, &path))
            .and_then(|()| Stamp::of(&path))
            .map_err(failed)?;
        self.keep(CachedFile { path: path.clone(), bytes: file.content.bytes, stamp });
        Ok(path)
    }

    /// Whether a file is there as it was fetched.
    fn has(&self, path: &Path) -> bool {
        let kept = self.kept.lock();
        let is_as_kept = |kept: &CachedFile| Stamp::of(path).is_ok_and(|stamp| stamp == kept.stamp);
        kept.iter().find(|kept| kept.path == path).is_some_and(is_as_kept)
    }

    fn keep(&self, file: CachedFile) {
        let mut kept = self.kept.lock();
        kept.retain(|known| known.path != file.path);
        kept.push_back(file);
        while kept.len() > KEPT_FILES_MAX
            || (kept.len() > 1 && kept.iter().map(|kept| kept.bytes).sum::<u64>() > KEPT_BYTES_MAX)
        {
            if let Some(oldest) = kept.pop_front() {
                // Processes that use it have copies of their own.
                let _ = fs::remove_file(oldest.path);
            }
        }
    }
}
