//! Decompresses the records of a batch, within a bound.

use std::io::{self, Read};

use bytes::{Buf, Bytes};
use kafka_protocol::records::Compression;

/// The longest batch after decompression.
const BATCH_BYTES_MAX: usize = 64 << 20;

/// Java's clients frame Snappy so: these bytes, two versions, then blocks with their lengths.
const XERIAL_MAGIC: &[u8] = b"\x82SNAPPY\0";

pub(super) fn decompress(bytes: Bytes, compression: Compression) -> io::Result<Bytes> {
    match compression {
        Compression::None => Ok(bytes),
        Compression::Gzip => read_all(flate2::read::MultiGzDecoder::new(bytes.as_ref())),
        Compression::Lz4 => read_all(lz4_flex::frame::FrameDecoder::new(bytes.as_ref())),
        Compression::Zstd => read_all(zstd::Decoder::new(bytes.as_ref())?),
        Compression::Snappy => snappy(&bytes),
    }
}

fn read_all(decoder: impl Read) -> io::Result<Bytes> {
    let mut plain = Vec::new();
    decoder.take(BATCH_BYTES_MAX as u64 + 1).read_to_end(&mut plain)?;
    check_length(plain.len())?;
    Ok(plain.into())
}

fn snappy(bytes: &[u8]) -> io::Result<Bytes> {
    let mut plain = Vec::new();
    let mut add = |block: &[u8]| -> io::Result<()> {
        let start = plain.len();
        plain.resize(check_length(start + snap::raw::decompress_len(block)?)?, 0);
        snap::raw::Decoder::new().decompress(block, &mut plain[start..])?;
        Ok(())
    };
    match bytes.strip_prefix(XERIAL_MAGIC).and_then(|framed| framed.get(8..)) {
        None => add(bytes)?,
        Some(mut blocks) => {
            while !blocks.is_empty() {
                let length = blocks.try_get_u32()? as usize;
                let (block, rest) = blocks.split_at_checked(length).ok_or(io::ErrorKind::UnexpectedEof)?;
                add(block)?;
                blocks = rest;
            }
        }
    }
    Ok(plain.into())
}

fn check_length(bytes: usize) -> io::Result<usize> {
    if bytes > BATCH_BYTES_MAX { Err(io::Error::other("it is longer than 64 MiB")) } else { Ok(bytes) }
}
