//! Compresses a file of text as a whole.

use std::io::{self, Write};

use flate2::write::GzEncoder;

use crate::front_end::WriteCodec;

pub(super) enum Compressor {
    None,
    Gzip(GzEncoder<Vec<u8>>),
    Zstd(zstd::Encoder<'static, Vec<u8>>),
}

impl Compressor {
    pub(super) fn new(codec: WriteCodec) -> io::Result<Self> {
        Ok(match codec {
            WriteCodec::Gzip => Self::Gzip(GzEncoder::new(Vec::new(), flate2::Compression::default())),
            WriteCodec::Zstd => Self::Zstd(zstd::Encoder::new(Vec::new(), 0)?),
            _ => Self::None,
        })
    }

    /// Takes text, and returns the bytes that are complete.
    pub(super) fn write(&mut self, text: Vec<u8>) -> io::Result<Vec<u8>> {
        match self {
            Self::None => Ok(text),
            Self::Gzip(gzip) => gzip.write_all(&text).map(|()| std::mem::take(gzip.get_mut())),
            Self::Zstd(zstd) => zstd.write_all(&text).map(|()| std::mem::take(zstd.get_mut())),
        }
    }

    /// Returns the last bytes.
    pub(super) fn finish(self) -> io::Result<Vec<u8>> {
        match self {
            Self::None => Ok(Vec::new()),
            Self::Gzip(gzip) => gzip.finish(),
            Self::Zstd(zstd) => zstd.finish(),
        }
    }
}
