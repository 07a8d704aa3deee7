use std::io;
use std::ops::Range;
use std::sync::Arc;

use ::bytes::Bytes;
use async_compression::tokio::bufread::{BzDecoder, GzipDecoder, XzDecoder, ZstdDecoder};
use datafusion::common::{DataFusionError, Result as DfResult};
use futures::stream::{self, BoxStream, StreamExt, TryStreamExt};
use serde::{Deserialize, Serialize};
use shoal_arrow::allowance;
use shoal_arrow::error::external;
use shoal_types::{Error, Format, Result};
use tokio::io::{AsyncBufRead, AsyncBufReadExt, AsyncRead, AsyncReadExt};
use tokio_util::io::{ReaderStream, StreamReader};

use super::Encoding;
use crate::snapshot::{FileSnapshot, SnapshotSource, SnapshotStore};

/// A local or remote file is read in pieces of this size; an object chunk by chunk.
const PIECE_BYTES: u64 = 4 << 20;

/// Pieces read at the same time: the next comes while one is decoded.
const PIECES_AHEAD: usize = 2;

/// The same for a remote file, whose pieces take long to come.
const REMOTE_PIECES_AHEAD: usize = 4;

/// The start of a remote file is read in pieces of this size, one by one: few of them are needed.
const REMOTE_PREFIX_PIECE_BYTES: u64 = 512 << 10;

/// What is decompressed comes in pieces of up to this size.
const UNPACKED_PIECE_BYTES: usize = 64 << 10;

/// So many bytes at the start of a file tell how it is compressed.
pub const MAGIC_BYTES: usize = Format::HEAD_BYTES;

/// How a file is compressed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Compression {
    None,
    Gzip,
    Bzip2,
    Xz,
    Zstd,
}

impl Compression {
    /// The compression, and the name without its ending.
    pub fn of_name(name: &str) -> (Self, &str) {
        let endings = [
            (".gz", Self::Gzip),
            (".bgz", Self::Gzip),
            (".bz2", Self::Bzip2),
            (".xz", Self::Xz),
            (".zst", Self::Zstd),
            (".zstd", Self::Zstd),
        ];
        let lower = name.to_ascii_lowercase();
        for (ending, compression) in endings {
            if lower.ends_with(ending) {
                return (compression, &name[..name.len() - ending.len()]);
            }
        }
        (Self::None, name)
    }

    /// The compression that the first [`MAGIC_BYTES`] of a file show, if any.
    pub fn of_magic(start: &[u8]) -> Option<Self> {
        match (Format::of("", start), start) {
            (Format::Gzip, _) => Some(Self::Gzip),
            (Format::Bzip2, _) => Some(Self::Bzip2),
            // A frame, or the skippable one with which pzstd begins.
            (Format::Zstd, _) | (_, [0x50, 0x2a, 0x4d, 0x18, ..]) => Some(Self::Zstd),
            (_, [0xfd, b'7', b'z', b'X', b'Z', 0, ..]) => Some(Self::Xz),
            _ => None,
        }
    }

    /// The content of all members, frames or streams in the file `name`.
    pub(crate) fn unpacked(
        self,
        packed: BoxStream<'static, DfResult<Bytes>>,
        name: &str,
    ) -> BoxStream<'static, DfResult<Bytes>> {
        if self == Self::None {
            return packed;
        }
        let mut packed = StreamReader::new(packed.map_err(io::Error::from));
        let unpacked = async move {
            if packed.fill_buf().await?.is_empty() {
                return Ok(stream::empty().boxed());
            }
            let reader: Box<dyn AsyncRead + Send + Unpin> = match self {
                Self::None => Box::new(packed),
                Self::Gzip => return Ok(gzip_members(packed)),
                Self::Bzip2 => {
                    let mut decoder = BzDecoder::new(packed);
                    decoder.multiple_members(true);
                    Box::new(decoder)
                }
                Self::Xz => {
                    let mut decoder = XzDecoder::with_mem_limit(packed, allowance::file_bytes(u64::MAX));
                    decoder.multiple_members(true);
                    Box::new(decoder)
                }
                Self::Zstd => {
                    let mut decoder = ZstdDecoder::new(packed);
                    decoder.multiple_members(true);
                    Box::new(decoder)
                }
            };
            io::Result::Ok(ReaderStream::with_capacity(reader, UNPACKED_PIECE_BYTES).boxed())
        };
        let name = name.to_owned();
        stream::once(unpacked).try_flatten().map_err(move |error| unpacking(error, &name)).boxed()
    }
}

/// The content of the members of a gzip file. Zeros behind a member are padding, as tapes and some tools write it.
fn gzip_members(packed: impl AsyncBufRead + Send + Unpin + 'static) -> BoxStream<'static, io::Result<Bytes>> {
    stream::try_unfold(GzipDecoder::new(packed), |mut decoder| async move {
        let mut piece = Vec::with_capacity(UNPACKED_PIECE_BYTES);
        while decoder.read_buf(&mut piece).await? == 0 {
            let mut packed = decoder.into_inner();
            loop {
                let rest = packed.fill_buf().await?;
                match rest.iter().take_while(|byte| **byte == 0).count() {
                    0 if rest.is_empty() => return Ok(None),
                    0 => break,
                    zeros => packed.consume(zeros),
                }
            }
            decoder = GzipDecoder::new(packed);
        }
        Ok(Some((piece.into(), decoder)))
    })
    .boxed()
}

/// The text in a range of a file, decompressed, piece by piece.
pub(crate) fn stream_text(
    store: Arc<SnapshotStore>,
    snapshot: Arc<FileSnapshot>,
    range: Range<u64>,
    compression: Compression,
    encoding: &Encoding,
) -> BoxStream<'static, DfResult<Bytes>> {
    let begins_file = range.start == 0;
    encoding.decoded(stream_bytes(store, snapshot, range, compression), begins_file)
}

/// The bytes of a range of a file, decompressed, piece by piece.
pub(super) fn stream_bytes(
    store: Arc<SnapshotStore>,
    snapshot: Arc<FileSnapshot>,
    range: Range<u64>,
    compression: Compression,
) -> BoxStream<'static, DfResult<Bytes>> {
    let ahead = if snapshot.is_remote() { REMOTE_PIECES_AHEAD } else { PIECES_AHEAD };
    stream_pieces(store, snapshot, range, compression, PIECE_BYTES, ahead)
}

fn stream_pieces(
    store: Arc<SnapshotStore>,
    snapshot: Arc<FileSnapshot>,
    range: Range<u64>,
    compression: Compression,
    piece_bytes: u64,
    ahead: usize,
) -> BoxStream<'static, DfResult<Bytes>> {
    let name = snapshot.name.clone();
    if let Some(pieces) = store.stream_member(&snapshot, range.clone()) {
        return compression.unpacked(pieces.map_err(external).boxed(), &name);
    }
    let pieces = stream::iter(pieces(&snapshot, range, piece_bytes))
        .map(move |piece| {
            let (store, snapshot) = (Arc::clone(&store), Arc::clone(&snapshot));
            // On a task of its own, so that it goes on while the piece before is decoded.
            let read = tokio::spawn(async move { store.read_once(&snapshot, piece).await });
            async move { read.await.map_err(|error| Error::bug(format!("a read was interrupted: {error}")))? }
        })
        .buffered(ahead)
        .map_err(external)
        .boxed();
    compression.unpacked(pieces, &name)
}

/// The bytes of a whole file, decompressed as its first bytes say, or else as `named`.
pub(super) fn stream_sniffed(
    store: Arc<SnapshotStore>,
    snapshot: Arc<FileSnapshot>,
    named: Compression,
) -> BoxStream<'static, DfResult<Bytes>> {
    let (range, name) = (0..snapshot.bytes, snapshot.name.clone());
    let mut stored = stream_bytes(store, snapshot, range, Compression::None);
    let sniffed = async move {
        let first = stored.try_next().await?;
        let compression = first.as_deref().and_then(Compression::of_magic).unwrap_or(named);
        Ok::<_, DataFusionError>(compression.unpacked(stream::iter(first.map(Ok)).chain(stored).boxed(), &name))
    };
    stream::once(sniffed).try_flatten().boxed()
}

/// The first bytes of a range, decompressed: at least `bytes` unless there are fewer.
pub async fn read_prefix(
    store: &Arc<SnapshotStore>,
    snapshot: &Arc<FileSnapshot>,
    range: Range<u64>,
    compression: Compression,
    bytes: usize,
) -> Result<Vec<u8>> {
    let range = match compression {
        Compression::None => range.start..range.end.min(range.start.saturating_add(bytes as u64)),
        _ => range,
    };
    let failed = |error| shoal_arrow::error::execution_error(error, &snapshot.name);
    let (piece_bytes, ahead) = match snapshot.is_remote() && bytes as u64 <= PIECE_BYTES {
        true => (REMOTE_PREFIX_PIECE_BYTES, 1),
        false => (PIECE_BYTES, PIECES_AHEAD),
    };
    let mut stream = stream_pieces(Arc::clone(store), Arc::clone(snapshot), range, compression, piece_bytes, ahead);
    let mut prefix = Vec::new();
    while prefix.len() < bytes {
        match stream.try_next().await.map_err(failed)? {
            Some(piece) => prefix.extend_from_slice(&piece),
            None => break,
        }
    }
    prefix.truncate(bytes);
    Ok(prefix)
}

fn pieces(snapshot: &FileSnapshot, range: Range<u64>, piece_bytes: u64) -> Vec<Range<u64>> {
    let whole = |range: Range<u64>| if range.start < range.end { vec![range] } else { Vec::new() };
    match &snapshot.source {
        SnapshotSource::Object(manifest) if manifest.inline.is_none() => manifest
            .offsets()
            .map(|(at, chunk)| range.start.max(at)..range.end.min(at + u64::from(chunk.bytes)))
            .filter(|piece| piece.start < piece.end)
            .collect(),
        SnapshotSource::Object(_) | SnapshotSource::Member(_) | SnapshotSource::Lost(_) => whole(range),
        SnapshotSource::Local { .. } | SnapshotSource::Remote(_) => (range.start..range.end)
            .step_by(piece_bytes as usize)
            .map(|at| at..range.end.min(at + piece_bytes))
            .collect(),
    }
}

/// An error of a decompressor is about the data, unless a read failed under it.
fn unpacking(error: io::Error, name: &str) -> DataFusionError {
    let what = format!("it cannot be decompressed: {error}");
    let error = DataFusionError::from(error);
    if shoal_arrow::error::find_mesh_error(&error).is_some() {
        return error;
    }
    let hint = match what.contains("memory") {
        true => "compress it with a smaller dictionary or window".into(),
        false => "it may be damaged or cut off; if it is not compressed, say so: compression => 'none'".into(),
    };
    external(Error::BadData { object: name.into(), what, hint })
}
