//! Keeps web files that cannot be read in ranges, in temporary files.

use std::collections::VecDeque;
use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::pin::Pin;
use std::sync::Arc;

use async_compression::tokio::bufread::GzipDecoder;
use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use parking_lot::Mutex;
use shoal_types::{Error, RemoteFile};
use tokio::io::{AsyncRead, AsyncReadExt};
use tokio::sync::OnceCell;
use tokio::task::block_in_place;
use tokio_util::io::StreamReader;

use super::answer::WebResponse;
use crate::body::Body;
use crate::fault::Fault;

/// Marks a version that is the hash of the content.
pub(super) const BY_HASH: &str = "blake3:";

/// The most bytes that are kept, in one file and in all.
const BYTES_MAX: u64 = 16 << 30;

/// The most files that are kept. Each holds a file descriptor.
const FILES_MAX: usize = 64;

const PIECE_BYTES: usize = 256 << 10;

/// The place of one download. Its readers wait for the first of them to fill it.
type Slot = Arc<OnceCell<Download>>;

/// The downloads, the most recently used last.
#[derive(Default)]
pub(super) struct Spool(Mutex<VecDeque<(RemoteFile, Slot)>>);

impl Spool {
    pub(super) fn has(&self, file: &RemoteFile) -> bool {
        self.0.lock().iter().any(|(kept, _)| kept == file)
    }

    pub(super) fn slot(&self, file: &RemoteFile) -> Slot {
        let mut slots = self.0.lock();
        let known = slots.iter().position(|(kept, _)| kept == file).and_then(|at| slots.remove(at));
        let slot = known.map(|(_, slot)| slot).unwrap_or_default();
        let total = |slots: &VecDeque<(RemoteFile, Slot)>| {
            slots.iter().fold(file.bytes, |total, (kept, _)| total.saturating_add(kept.bytes))
        };
        while (slots.len() >= FILES_MAX || total(&slots) > BYTES_MAX) && slots.pop_front().is_some() {}
        slots.push_back((file.clone(), slot.clone()));
        slot
    }

    pub(super) fn keep(&self, download: Download) -> RemoteFile {
        let file = download.file.clone();
        // A slot that is filled already has the same content.
        let _ = self.slot(&file).set(download);
        file
    }
}

/// A whole file on the local disk. It has no name there, and is gone with its last reader.
pub(super) struct Download {
    pub(super) file: RemoteFile,
    validator: Option<String>,
    content: Arc<File>,
}

impl Download {
    /// Stores and decodes a whole answer. One that breaks off is [`Fault::Unreachable`].
    pub(super) async fn of(answer: WebResponse, dir: &Path) -> Result<Self, Fault> {
        let no_room = |error: io::Error| {
            let what = format!("cannot keep a download in '{}': {error}", dir.display());
            Fault::from(Error::invalid(what, "make room there, or serve the file from a server that sends ranges"))
        };
        let (url, validator, modified_ms) = (answer.url.clone(), answer.validator(), answer.modified_ms());
        let encoding = answer.encoding();
        let body = StreamReader::new(answer.into_body().map_err(io::Error::other));
        let mut body: Pin<Box<dyn AsyncRead + Send>> = match encoding.as_deref() {
            None => Box::pin(body),
            Some("gzip" | "x-gzip") => {
                let mut decoder = GzipDecoder::new(body);
                decoder.multiple_members(true);
                Box::pin(decoder)
            }
            Some(other) => return Err(Fault::Other(format!("the server sends it in the unknown encoding '{other}'"))),
        };
        let content = std::fs::create_dir_all(dir).and_then(|()| tempfile::tempfile_in(dir)).map_err(no_room)?;
        let (mut hash, mut bytes, mut buffer) = (blake3::Hasher::new(), 0, vec![0; PIECE_BYTES]);
        loop {
            let piece = match body.read(&mut buffer).await {
                Ok(0) => break,
                Ok(length) => &buffer[..length],
                Err(error) => {
                    let why = format!("the server's answers are damaged: {error}");
                    return Err(error.downcast::<Fault>().unwrap_or(Fault::Unreachable(why)));
                }
            };
            hash.update(piece);
            block_in_place(|| content.write_all_at(piece, bytes)).map_err(no_room)?;
            bytes += piece.len() as u64;
            if bytes > BYTES_MAX {
                return Err(Fault::Other("it is longer than 16 GiB, and its server does not send it in ranges".into()));
            }
        }
        let file = RemoteFile { url, bytes, version: format!("{BY_HASH}{}", hash.finalize()), modified_ms };
        Ok(Self { file, validator, content: Arc::new(content) })
    }

    /// Whether this is that version of the file.
    pub(super) fn is(&self, file: &RemoteFile) -> bool {
        let is_same = self.file.version == file.version || self.validator.as_ref() == Some(&file.version);
        self.file.bytes == file.bytes && (is_same || file.version.is_empty())
    }

    pub(super) fn read(&self, range: Range<u64>) -> Body {
        let (content, end) = (self.content.clone(), range.end);
        let pieces = range.step_by(PIECE_BYTES).map(move |at| {
            let mut piece = vec![0; (end - at).min(PIECE_BYTES as u64) as usize];
            let read = block_in_place(|| content.read_exact_at(&mut piece, at));
            read.map(|()| Bytes::from(piece)).map_err(|error| Fault::Other(format!("its local copy fails: {error}")))
        });
        stream::iter(pieces).boxed()
    }
}
