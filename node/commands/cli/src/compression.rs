//! Detects a file's format from its first bytes, and decompresses those bytes.

use std::io::Read;

use shoal_types::Format;

/// The number of leading bytes that are inspected.
pub const HEAD_BYTES: usize = 64 << 10;

/// Detects the format from magic bytes. `None` for text.
pub fn detect_format(head: &[u8]) -> Option<Format> {
    Some(Format::of("file", head)).filter(|format| *format != Format::Bytes)
}

/// Decompresses as much of `head` as possible, up to [`HEAD_BYTES`].
///
/// Returns text unchanged, and nothing for formats other than gzip and zstd.
pub fn decompress_head(format: Option<Format>, head: &[u8]) -> Vec<u8> {
    let mut text = Vec::new();
    let most = HEAD_BYTES as u64;
    // The input is truncated, so the decoders' final error is expected.
    match format {
        Some(Format::Gzip) => {
            let _ = flate2::read::MultiGzDecoder::new(head).take(most).read_to_end(&mut text);
        }
        Some(Format::Zstd) => {
            if let Ok(decoder) = zstd::Decoder::new(head) {
                let _ = decoder.take(most).read_to_end(&mut text);
            }
        }
        Some(_) => {}
        None => text.extend_from_slice(head),
    }
    text
}
