//! Decodes Avro files into batches, a few blocks at a time.

mod size;

use std::io::Read;
use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::datatypes::{Schema, SchemaRef};
use arrow::error::ArrowError;
use arrow_avro::compression::CompressionCodec;
use arrow_avro::reader::{ReaderBuilder, read_header_info};
use async_compression::tokio::bufread::{BzDecoder, XzDecoder, ZstdDecoder};
use bytes::BytesMut;
use futures::FutureExt;
use shoal_arrow::allowance;
use shoal_arrow::batches::{BATCH_ROWS, DECODED_BYTES_TARGET, RECORD_BYTES_MAX};
use tokio::io::{AsyncRead, AsyncReadExt};

use self::size::SizedType;
use super::BatchDecoder;
use super::fault::BadRecord;
use super::ipc::as_table;
use crate::chunker::{avro_block, avro_bytes};

/// A batch takes no further block once its blocks have unpacked to this many bytes.
const BATCH_BYTES_MAX: usize = 8 << 20;

/// A block may unpack to this many bytes.
const BLOCK_BYTES_MAX: usize = RECORD_BYTES_MAX;

const MORE_ROWS: &str = "a block has more rows than it says";

/// Reads an Avro file's schema from its header.
pub(crate) fn avro_schema(head: &[u8]) -> Result<SchemaRef, ArrowError> {
    // A schema that would take too much memory fails here.
    Header::of(head)?;
    Ok(ReaderBuilder::new().build(head)?.schema())
}

/// Decodes the blocks of an Avro file. It unpacks them itself, because Arrow's reader would do so without a limit.
struct AvroDecode {
    schema: SchemaRef,
    header: Option<Header>,
    /// The bytes that are not unpacked yet.
    rest: BytesMut,
    /// The unpacked records that are not in a batch yet, and their number.
    records: BytesMut,
    rows: usize,
}

struct Header {
    codec: Option<CompressionCodec>,
    marker: [u8; 16],
    /// The header of a file with the same schema and no compression.
    plain: Vec<u8>,
    row: SizedType,
}

pub(super) fn avro_decoder(table: &Schema, projection: &[usize]) -> Result<Box<dyn BatchDecoder>, ArrowError> {
    let schema = Arc::new(table.project(projection)?);
    Ok(Box::new(AvroDecode { schema, header: None, rest: BytesMut::new(), records: BytesMut::new(), rows: 0 }))
}

impl AvroDecode {
    /// Whether the unpacked records may be too large for one batch.
    fn may_be_large(&self) -> bool {
        let bytes = self.header.as_ref().map_or(0, |header| header.row.bytes_max(self.rows, self.records.len()));
        !self.records.is_empty() && bytes > DECODED_BYTES_TARGET
    }

    /// Returns the rows of the next batch, and their stored bytes.
    fn next_batch(&self) -> Result<(usize, usize), ArrowError> {
        let Some(header) = self.header.as_ref().filter(|_| self.may_be_large()) else {
            return Ok((self.rows, self.records.len()));
        };
        let (mut rest, mut rows, mut bytes) = (&self.records[..], 0, 0_u64);
        while rows < self.rows && bytes < DECODED_BYTES_TARGET {
            let before = rest.len();
            let row = header.row.measure(&mut rest).filter(|_| rest.len() < before);
            let row = row.ok_or_else(|| broken("a block has fewer rows than it says, or a malformed one"))?;
            check_row(row)?;
            (rows, bytes) = (rows + 1, bytes + row);
        }
        if rest.is_empty() != (rows == self.rows) {
            return Err(broken(if rest.is_empty() { "a block has fewer rows than it says" } else { MORE_ROWS }));
        }
        Ok((rows, self.records.len() - rest.len()))
    }

    /// Makes one batch of the unpacked records, or of the first of them.
    fn flush(&mut self, out: &mut Vec<RecordBatch>) -> Result<(), ArrowError> {
        let (rows, bytes) = self.next_batch()?;
        let records = self.records.split_to(bytes);
        self.rows -= rows;
        let Some(header) = self.header.as_ref().filter(|_| !records.is_empty()) else { return Ok(()) };
        // Arrow's reader never returns from a block with bytes behind its last row. With twice the rows declared, it
        // reads such bytes as a second batch instead.
        let sizes = [long(rows.saturating_mul(2)), long(records.len())].concat();
        let file =
            Read::chain(Read::chain(Read::chain(&header.plain[..], &sizes[..]), &records[..]), &header.marker[..]);
        let mut reader = ReaderBuilder::new().with_batch_size(rows.max(1)).build(file)?;
        let batch = if rows > 0 { reader.next().transpose()? } else { None };
        match batch {
            Some(batch) if reader.next().is_none() => out.push(as_table(&batch, &self.schema)?),
            _ => return Err(broken(MORE_ROWS)),
        }
        Ok(())
    }
}

impl BatchDecoder for AvroDecode {
    fn push(&mut self, bytes: &[u8], _: &mut Vec<RecordBatch>) -> Result<(), ArrowError> {
        self.rest.extend_from_slice(bytes);
        if self.header.is_none()
            && let Some(end) = avro_bytes(&self.rest, true).map_err(broken)?
        {
            self.header = Some(Header::of(&self.rest.split_to(end))?);
        }
        Ok(())
    }

    fn resume(&mut self, out: &mut Vec<RecordBatch>) -> Result<(), ArrowError> {
        if self.may_be_large() {
            return self.flush(out);
        }
        while let Some(header) = &self.header
            && let Some(end) = avro_bytes(&self.rest, false).map_err(broken)?
        {
            let block = self.rest.split_to(end);
            let (rows, packed) = avro_block(&block)
                .filter(|_| block.ends_with(&header.marker))
                .ok_or_else(|| broken("a block does not end with the file's sync marker"))?;
            self.records.extend_from_slice(&unpack(header.codec, packed)?);
            self.rows = self.rows.saturating_add(rows);
            if self.rows >= BATCH_ROWS || self.records.len() >= BATCH_BYTES_MAX || self.may_be_large() {
                self.flush(out)?;
            }
            if !out.is_empty() {
                break;
            }
        }
        Ok(())
    }

    fn unfinished_bytes(&self) -> usize {
        if matches!(avro_bytes(&self.rest, self.header.is_none()), Ok(None)) { self.rest.len() } else { 0 }
    }

    fn finish(&mut self, out: &mut Vec<RecordBatch>) -> Result<(), ArrowError> {
        if self.rest.is_empty() { self.flush(out) } else { Err(broken("it ends within a block")) }
    }
}

impl Header {
    fn of(bytes: &[u8]) -> Result<Self, ArrowError> {
        const SCHEMA: &[u8] = b"avro.schema";
        let header = read_header_info(bytes)?;
        let schema = header.writer_schema()?.json_string;
        let (schema, marker) = (schema.as_bytes(), header.sync());
        let row = SizedType::parse(schema).map_err(broken)?;
        let parts: [&[u8]; 8] =
            [b"Obj\x01", &long(1), &long(SCHEMA.len()), SCHEMA, &long(schema.len()), schema, &long(0), &marker];
        Ok(Self { codec: header.compression()?, marker, plain: parts.concat(), row })
    }
}

/// Encodes a count as a zigzag varint.
fn long(count: usize) -> Vec<u8> {
    let (mut rest, mut bytes) = ((count as u64).min(u64::MAX >> 1) << 1, Vec::new());
    while rest > 0x7f {
        bytes.push(rest as u8 | 0x80);
        rest >>= 7;
    }
    bytes.push(rest as u8);
    bytes
}

fn unpack(codec: Option<CompressionCodec>, packed: &[u8]) -> Result<Vec<u8>, ArrowError> {
    let (mut block, limit) = (Vec::new(), BLOCK_BYTES_MAX as u64 + 1);
    let mut read = |decoder: &mut (dyn AsyncRead + Unpin)| {
        // A decoder over a slice never waits.
        let read = decoder.take(limit).read_to_end(&mut block).now_or_never();
        read.unwrap_or_else(|| Err(std::io::ErrorKind::WouldBlock.into()))
    };
    let unpacked = match codec {
        None => return Ok(packed.to_vec()),
        Some(CompressionCodec::Snappy) => return unpack_snappy(packed),
        Some(CompressionCodec::ZStandard) => read(&mut ZstdDecoder::new(packed)),
        Some(CompressionCodec::Bzip2) => read(&mut BzDecoder::new(packed)),
        Some(CompressionCodec::Xz) => read(&mut XzDecoder::new(packed)),
        Some(CompressionCodec::Deflate) => {
            flate2::bufread::DeflateDecoder::new(packed).take(limit).read_to_end(&mut block)
        }
    };
    if unpacked.map_err(undecodable)? > BLOCK_BYTES_MAX { Err(too_large()) } else { Ok(block) }
}

/// Unpacks a Snappy block, which ends with the checksum of its content.
fn unpack_snappy(packed: &[u8]) -> Result<Vec<u8>, ArrowError> {
    let (packed, checksum) = packed.split_last_chunk::<4>().ok_or_else(|| broken("a block has no checksum"))?;
    if snap::raw::decompress_len(packed).map_err(undecodable)? > BLOCK_BYTES_MAX {
        return Err(too_large());
    }
    let block = snap::raw::Decoder::new().decompress_vec(packed).map_err(undecodable)?;
    let mut crc = flate2::Crc::new();
    crc.update(&block);
    if crc.sum() == u32::from_be_bytes(*checksum) { Ok(block) } else { Err(broken("a block fails its checksum")) }
}

/// A row is in memory twice while it is converted.
fn check_row(bytes: u64) -> Result<(), ArrowError> {
    let allowed = allowance::file_bytes(u64::MAX) / 2;
    if bytes <= allowed {
        return Ok(());
    }
    let hint = allowance::hint("write the file with shorter arrays and fixed types", u64::MAX);
    Err(BadRecord::new(0, format!("a row takes more than {} MiB", allowed >> 20), hint).into())
}

fn too_large() -> ArrowError {
    let what = format!("a block unpacks to more than {} MiB", BLOCK_BYTES_MAX >> 20);
    BadRecord::new(0, what, "write the file with smaller blocks: a lower sync interval").into()
}

fn undecodable(error: impl std::fmt::Display) -> ArrowError {
    broken(&format!("a block cannot be decompressed: {error}"))
}

fn broken(what: &str) -> ArrowError {
    ArrowError::AvroError(what.into())
}
