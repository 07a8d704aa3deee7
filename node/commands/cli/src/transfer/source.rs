//! The sources of a put or an append: files and stdin.

use std::fs::{File, Metadata};
use std::os::fd::AsFd;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryStreamExt};
use indicatif::ProgressBar;
use shoal_types::{Error, Result};
use tokio_util::io::ReaderStream;

/// Bytes read from a file at once.
const PIECE_BYTES: usize = 256 << 10;

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Source {
    Stdin,
    File(PathBuf),
}

impl Source {
    /// The length, if it is known before reading.
    pub fn known_len(&self) -> Option<u64> {
        match self {
            Self::Stdin => None,
            Self::File(path) => std::fs::metadata(path).ok().filter(Metadata::is_file).map(|meta| meta.len()),
        }
    }

    /// Whether the source can be read twice. A pipe cannot.
    pub fn can_be_read_again(&self) -> bool {
        self.known_len().is_some()
    }

    fn open(&self) -> std::io::Result<File> {
        match self {
            // Duplicate the descriptor to read stdin as a file, without its buffer.
            Self::Stdin => std::io::stdin().as_fd().try_clone_to_owned().map(File::from),
            Self::File(path) => File::open(path),
        }
    }

    fn read_error(&self, error: &std::io::Error) -> Error {
        Error::invalid(format!("cannot read {self}: {error}"), "")
    }
}

impl std::fmt::Display for Source {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Stdin => f.write_str("stdin"),
            Self::File(path) => write!(f, "'{}'", path.display()),
        }
    }
}

/// A source that may be sent more than once, with the same bytes each time.
///
/// A file that changes meanwhile is an error, because the bytes read would mix two versions.
#[derive(Debug, Clone)]
pub struct Upload {
    source: Source,
    /// The file's stamp when it was first opened. `None` for a pipe or a device.
    first: Arc<OnceLock<Option<FileStamp>>>,
    /// Whether a resend found the file changed.
    has_changed: Arc<AtomicBool>,
}

impl Upload {
    pub fn new(source: Source) -> Self {
        Self { source, first: Arc::default(), has_changed: Arc::default() }
    }

    pub fn source(&self) -> &Source {
        &self.source
    }

    /// Whether the file changed after the first send, so that the same bytes cannot be sent again.
    pub fn has_changed(&self) -> bool {
        self.has_changed.load(Ordering::Relaxed)
    }

    /// Streams the bytes, which are the same on every call. Errors name the source.
    pub async fn open(&self, progress: ProgressBar) -> Result<BoxStream<'static, Result<Bytes>>> {
        let source = self.source.clone();
        let opened = tokio::task::spawn_blocking(move || source.open()).await.map_err(std::io::Error::from).flatten();
        let file = opened.map_err(|error| self.source.read_error(&error))?;
        // A second descriptor, to check the file after the last read.
        let open = file.try_clone().map_err(|error| self.source.read_error(&error))?;
        let is_first = self.first.get().is_none();
        self.check(&open, is_first)?;
        let (reading, at_end) = (self.clone(), self.clone());
        let pieces = ReaderStream::with_capacity(tokio::fs::File::from_std(file), PIECE_BYTES)
            .map_err(move |error| reading.source.read_error(&error))
            .inspect_ok(move |piece| progress.inc(piece.len() as u64));
        let end = stream::once(async move { at_end.check(&open, is_first) }).try_filter_map(async |()| Ok(None));
        Ok(pieces.chain(end).boxed())
    }

    /// Checks that the file is unchanged since it was first opened.
    fn check(&self, open: &File, is_first: bool) -> Result<()> {
        let now = FileStamp::of(open).map_err(|error| self.source.read_error(&error))?;
        if *self.first.get_or_init(|| now) == now {
            return Ok(());
        }
        self.has_changed.fetch_or(!is_first, Ordering::Relaxed);
        let when = if is_first { "while it was read" } else { "after it was sent once" };
        Err(Error::invalid(format!("{} changed {when}", self.source), "try again when nobody writes to it"))
    }
}

/// The metadata that changes when a file is written or replaced.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct FileStamp {
    device: u64,
    inode: u64,
    bytes: u64,
    /// The mtime, in seconds and nanoseconds.
    modified: (i64, i64),
    /// The ctime, which cannot be set back.
    changed: (i64, i64),
}

impl FileStamp {
    /// Returns `None` for a pipe or a device.
    fn of(file: &File) -> std::io::Result<Option<Self>> {
        let meta = file.metadata()?;
        Ok(meta.is_file().then(|| Self {
            device: meta.dev(),
            inode: meta.ino(),
            bytes: meta.len(),
            modified: (meta.mtime(), meta.mtime_nsec()),
            changed: (meta.ctime(), meta.ctime_nsec()),
        }))
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write;
    use std::path::Path;

    use super::*;

    async fn open(source: Source) -> Result<BoxStream<'static, Result<Bytes>>> {
        Upload::new(source).open(ProgressBar::hidden()).await
    }

    #[test]
    fn only_a_file_gives_its_bytes_a_second_time() {
        let file = tempfile::NamedTempFile::new().unwrap();
        assert!(Source::File(file.path().into()).can_be_read_again());
        let (read, _write) = std::io::pipe().unwrap();
        let pipe = format!("/dev/fd/{}", std::os::fd::AsRawFd::as_raw_fd(&read));
        for once in [Source::Stdin, Source::File(pipe.into()), Source::File("/dev/zero".into())] {
            assert!(!once.can_be_read_again(), "{once}");
        }
    }

    #[tokio::test]
    async fn a_broken_source_is_named() {
        let error = open(Source::File("/no/such/file".into())).await.err().unwrap();
        assert!(error.to_string().contains("'/no/such/file'"), "{error}");
        let pieces = open(Source::File("/".into())).await.unwrap();
        let error = pieces.try_collect::<Vec<_>>().await.err().unwrap();
        assert!(error.to_string().contains("cannot read '/'"), "{error}");
    }

    #[tokio::test]
    async fn the_bytes_are_those_of_the_file_each_time() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), vec![7; PIECE_BYTES + 1]).unwrap();
        let source = Source::File(file.path().into());
        assert_eq!(source.known_len(), Some(PIECE_BYTES as u64 + 1));
        let reading = Upload::new(source);
        for _ in 0..2 {
            let pieces: Vec<Bytes> = reading.open(ProgressBar::hidden()).await.unwrap().try_collect().await.unwrap();
            assert_eq!(pieces.concat(), vec![7; PIECE_BYTES + 1]);
        }
        assert!(!reading.has_changed());
    }

    /// Reads a file of three pieces, and changes it after the first piece.
    async fn read_while(change: impl FnOnce(&Path)) -> Result<usize> {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("f");
        std::fs::write(&path, vec![1; 3 * PIECE_BYTES]).unwrap();
        let mut pieces = open(Source::File(path.clone())).await.unwrap();
        let first = pieces.next().await.unwrap().unwrap();
        // File times are only as fine as the kernel's clock tick.
        std::thread::sleep(std::time::Duration::from_millis(20));
        change(&path);
        let rest: Vec<Bytes> = pieces.try_collect().await?;
        Ok(first.len() + rest.concat().len())
    }

    /// Regression: the put succeeded and stored a mixture of both versions.
    #[tokio::test]
    async fn a_file_that_changes_while_it_is_read_breaks_off() {
        assert_eq!(read_while(|_| ()).await, Ok(3 * PIECE_BYTES));
        let overwritten = read_while(|path| std::fs::write(path, vec![2; 3 * PIECE_BYTES]).unwrap()).await;
        let truncated = read_while(|path| File::create(path).unwrap().set_len(9).unwrap()).await;
        let grown = read_while(|path| {
            std::fs::OpenOptions::new().append(true).open(path).unwrap().write_all(b"more").unwrap();
        });
        // The ctime exposes a writer that sets the mtime back.
        let disguised = read_while(|path| {
            let written = std::fs::metadata(path).unwrap().modified().unwrap();
            std::fs::write(path, vec![2; 3 * PIECE_BYTES]).unwrap();
            File::options().write(true).open(path).unwrap().set_modified(written).unwrap();
        });
        for (how, read) in [("over", overwritten), ("cut", truncated), ("on", grown.await), ("set", disguised.await)] {
            let error = read.expect_err(how);
            assert!(error.to_string().ends_with("/f' changed while it was read"), "{how}: {error}");
        }
    }

    /// Regression: a retry sent different bytes under the same id.
    #[tokio::test]
    async fn a_file_that_is_another_is_not_sent_again() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("f");
        std::fs::write(&path, "one").unwrap();
        let reading = Upload::new(Source::File(path.clone()));
        drop(reading.open(ProgressBar::hidden()).await.unwrap());
        std::fs::write(dir.path().join("new"), "two").unwrap();
        std::fs::rename(dir.path().join("new"), &path).unwrap();
        let error = reading.open(ProgressBar::hidden()).await.err().unwrap();
        assert!(error.to_string().contains("/f' changed after it was sent once"), "{error}");
        assert!(reading.has_changed());
    }

    #[tokio::test]
    async fn what_is_no_file_is_read_to_its_end() {
        let pieces: Vec<Bytes> = open(Source::File("/dev/null".into())).await.unwrap().try_collect().await.unwrap();
        assert!(pieces.is_empty());
        #[cfg(target_os = "linux")]
        for of_the_kernel in ["/proc/self/status", "/proc/uptime", "/proc/self/net/tcp"] {
            let pieces = open(Source::File(of_the_kernel.into())).await.unwrap();
            assert!(!pieces.try_collect::<Vec<_>>().await.unwrap().is_empty(), "{of_the_kernel}");
        }
    }
}
