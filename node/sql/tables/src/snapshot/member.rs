//! Reads one file in a zip archive.

use std::sync::Arc;

use bytes::{Buf, Bytes, BytesMut};
use flate2::{Crc, Decompress, FlushDecompress, Status};
use futures::stream::{self, Stream, StreamExt};
use serde::{Deserialize, Serialize};
use shoal_arrow::allowance;
use shoal_types::{Error, Result};

use super::{ByteSource, FileSnapshot, ScanCounters};

/// A member that is read out of order, as Parquet is, is unpacked into memory and may have this many bytes.
const IN_MEMORY_BYTES_MAX: u64 = 256 << 20;

/// The archive is read in pieces of this size.
const PACKED_PIECE_BYTES: u64 = 8 << 20;

const UNPACKED_PIECE_BYTES: usize = 256 << 10;

/// The fixed part of the header before each member. It ends with the lengths of the name and of the extra field.
const HEADER_BYTES: u64 = 30;

/// The place of a file in a zip archive.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ZipMember {
    pub(crate) archive: FileSnapshot,
    pub(crate) header_start: u64,
    pub(crate) packed_bytes: u64,
    pub(crate) is_deflated: bool,
    pub(crate) crc: u32,
}

/// A member being unpacked.
struct MemberUnpacker {
    member: ZipMember,
    name: String,
    source: ByteSource,
    counters: Arc<ScanCounters>,
    /// The range of the archive that is still to be read, once the header has been.
    unread: Option<std::ops::Range<u64>>,
    packed: Bytes,
    inflate: Decompress,
    has_ended: bool,
    /// The bytes that the archive's directory still promises.
    bytes_left: u64,
    crc: Crc,
}

impl ZipMember {
    /// Unpacks the member piece by piece. Fails if its size or its checksum is not the one in the archive's directory.
    pub(super) fn stream(
        &self,
        snapshot: &FileSnapshot,
        source: &ByteSource,
        counters: &Arc<ScanCounters>,
    ) -> stream::BoxStream<'static, Result<Bytes>> {
        pieces(MemberUnpacker {
            member: self.clone(),
            name: snapshot.name.clone(),
            source: source.clone(),
            counters: Arc::clone(counters),
            unread: None,
            packed: Bytes::new(),
            inflate: Decompress::new(false),
            has_ended: false,
            bytes_left: snapshot.bytes,
            crc: Crc::new(),
        })
        .boxed()
    }

    /// Unpacks the whole member into memory.
    pub(super) async fn unpack(
        &self,
        snapshot: &FileSnapshot,
        source: &ByteSource,
        counters: &Arc<ScanCounters>,
    ) -> Result<Bytes> {
        let allowed = allowance::file_bytes(IN_MEMORY_BYTES_MAX);
        if snapshot.bytes > allowed {
            return Err(Error::BadData {
                object: snapshot.name.clone(),
                what: format!("it unpacks to more than {} MiB", allowed >> 20),
                hint: "unzip it first; only CSV, JSON, text and Avro are read from a zip at any size".into(),
            });
        }
        let (mut pieces, mut all) =
            (self.stream(snapshot, source, counters), BytesMut::with_capacity(snapshot.bytes as usize));
        while let Some(piece) = pieces.next().await {
            all.extend_from_slice(&piece?);
        }
        Ok(all.freeze())
    }
}

fn pieces(unpacking: MemberUnpacker) -> impl Stream<Item = Result<Bytes>> {
    stream::try_unfold(unpacking, |mut unpacking| async move {
        Ok(unpacking.next_piece().await?.map(|piece| (piece, unpacking)))
    })
}

impl MemberUnpacker {
    async fn next_piece(&mut self) -> Result<Option<Bytes>> {
        while !self.has_ended {
            if self.packed.is_empty() {
                self.packed = self.read_packed().await?;
            }
            let piece = self.unpack_some()?;
            self.crc.update(&piece);
            self.bytes_left = (self.bytes_left.checked_sub(piece.len() as u64))
                .ok_or_else(|| self.damaged("it unpacks to more than its size"))?;
            let is_complete = self.has_ended || self.bytes_left == 0;
            if is_complete && (self.bytes_left > 0 || self.crc.sum() != self.member.crc) {
                return Err(self.damaged("it fails its checksum"));
            }
            if !piece.is_empty() {
                return Ok(Some(piece));
            }
        }
        Ok(None)
    }

    fn unpack_some(&mut self) -> Result<Bytes> {
        if !self.member.is_deflated || self.member.packed_bytes == 0 {
            self.has_ended = self.packed.is_empty();
            return Ok(std::mem::take(&mut self.packed));
        }
        let (mut piece, before) = (Vec::with_capacity(UNPACKED_PIECE_BYTES), self.inflate.total_in());
        let status = self.inflate.decompress_vec(&self.packed, &mut piece, FlushDecompress::None);
        let taken = (self.inflate.total_in() - before) as usize;
        self.packed.advance(taken);
        match status {
            Ok(Status::StreamEnd) => self.has_ended = true,
            Ok(_) if taken > 0 || !piece.is_empty() => {}
            _ => return Err(self.damaged("it cannot be decompressed")),
        }
        Ok(piece.into())
    }

    /// Reads the next packed bytes. They are empty at the member's end.
    async fn read_packed(&mut self) -> Result<Bytes> {
        let unread = match self.unread.take() {
            Some(unread) => unread,
            None => {
                let header = self.read(self.member.header_start, HEADER_BYTES).await?;
                let [b'P', b'K', 3, 4, .., name_low, name_high, extra_low, extra_high] = header[..] else {
                    return Err(self.damaged("it is not where the zip's directory says"));
                };
                let lengths = [[name_low, name_high], [extra_low, extra_high]].map(u16::from_le_bytes).map(u64::from);
                let start = self.member.header_start + HEADER_BYTES + lengths[0] + lengths[1];
                start..start.saturating_add(self.member.packed_bytes)
            }
        };
        let bytes = PACKED_PIECE_BYTES.min(unread.end - unread.start);
        self.unread = Some(unread.start + bytes..unread.end);
        self.read(unread.start, bytes).await
    }

    async fn read(&self, start: u64, bytes: u64) -> Result<Bytes> {
        let end = start.checked_add(bytes).filter(|end| *end <= self.member.archive.bytes);
        let end = end.ok_or_else(|| self.damaged("the zip ends before it does"))?;
        self.source.range(&self.member.archive, start..end, &self.counters).await
    }

    fn damaged(&self, what: &str) -> Error {
        let hint = "the zip is damaged: get it again".into();
        Error::BadData { object: self.name.clone(), what: what.into(), hint }
    }
}
