//! Files that are compressed as a whole: by what they begin with, and what is in them.

use std::io::Read;

use shoal_types::Format;

/// As much of a file is looked at to tell what it is.
pub const HEAD_BYTES: usize = 64 << 10;

/// The format that bytes give away by how they begin; `None` for text.
pub fn detect_format(head: &[u8]) -> Option<Format> {
    Some(Format::of("file", head)).filter(|format| *format != Format::Bytes)
}

/// As much as the beginning of a file holds of what was compressed; all of it
/// where it is not, and nothing where that cannot be told here.
pub fn decompress_head(format: Option<Format>, head: &[u8]) -> Vec<u8> {
    let mut text = Vec::new();
    let most = HEAD_BYTES as u64;
    // The end is missing, which is the error that it ends with.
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
