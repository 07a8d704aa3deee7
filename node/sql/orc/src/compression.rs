//! Unpacks the blocks of a stream.

use std::io::Read;

use bytes::{Buf, Bytes};

use crate::error::{OrcError, Result, damaged};
use crate::lzo;
use crate::messages::PostScript;

/// A block's header has 23 bits for its length.
const BLOCK_BYTES_MAX: u64 = 1 << 23;
const BLOCK_BYTES_DEFAULT: u64 = 256 << 10;

/// Unpacks a block, and stops soon after the given number of bytes.
type Unpack = fn(&[u8], usize) -> Option<Vec<u8>>;

#[derive(Clone, Copy, Default)]
pub(crate) struct Compression {
    unpack: Option<Unpack>,
    block_bytes: usize,
}

impl Compression {
    pub(crate) fn of(postscript: &PostScript) -> Result<Self> {
        let unpack: Unpack = match postscript.compression {
            0 => return Ok(Self::default()),
            1 => |packed, most| read_at_most(flate2::bufread::DeflateDecoder::new(packed), most),
            2 => |packed, most| {
                snap::raw::decompress_len(packed).ok().filter(|length| *length <= most)?;
                snap::raw::Decoder::new().decompress_vec(packed).ok()
            },
            3 => lzo::unpack,
            4 => |packed, most| lz4_flex::block::decompress(packed, most).ok(),
            5 => |packed, most| zstd::bulk::decompress(packed, most).ok(),
            // This first byte asks for a window of up to 1 GiB, which standard Brotli lacks.
            6 => |packed, most| match packed.first()? {
                0x11 => None,
                _ => read_at_most(brotli::Decompressor::new(packed, 4096), most),
            },
            other => return Err(OrcError::Unsupported(format!("the compression number {other}"))),
        };
        let block_bytes = postscript.block_size.unwrap_or(BLOCK_BYTES_DEFAULT).min(BLOCK_BYTES_MAX) as usize;
        Ok(Self { unpack: Some(unpack), block_bytes })
    }

    /// Takes the next block from a stream. Also returns how many bytes of new memory it has.
    pub(crate) fn next_block(self, stream: &mut Bytes) -> Result<(Bytes, usize)> {
        let Some(unpack) = self.unpack else { return Ok((std::mem::take(stream), 0)) };
        let header = stream.try_get_uint_le(3).ok().filter(|header| header / 2 <= stream.len() as u64);
        let header = header.ok_or_else(|| damaged("a stream ends within a block"))? as usize;
        let packed = stream.split_to(header / 2);
        if header % 2 == 1 {
            return Ok((packed, 0));
        }
        let block = unpack(&packed, self.block_bytes).filter(|block| block.len() <= self.block_bytes);
        let block = block.ok_or_else(|| damaged("a block cannot be decompressed"))?.into_boxed_slice();
        let bytes = block.len();
        Ok((block.into(), bytes))
    }
}

fn read_at_most(decoder: impl Read, bytes_max: usize) -> Option<Vec<u8>> {
    let mut block = Vec::new();
    decoder.take(bytes_max as u64 + 1).read_to_end(&mut block).ok().map(|_| block)
}
