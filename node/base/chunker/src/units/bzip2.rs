//! Finds the boundaries of bzip2 streams.

use memchr::memmem;

use super::{UnitStep, UnitWalker};

/// Walks the streams of a bzip2 file; parallel compressors write many.
///
/// A stream does not give its length, but starts with a byte-aligned signature of ten bytes. The signature occurs by
/// chance with probability 2⁻⁷⁶ per byte.
#[derive(Debug, Default)]
pub(crate) struct Bzip2 {
    is_within: bool,
}

const HEAD_BYTES: usize = 10;

/// The magic of a stream's first block, and that of the end of an empty stream.
const BLOCKS: [&[u8]; 2] = [b"1AY&SY", b"\x17\x72\x45\x38\x50\x90"];

fn begins(bytes: &[u8]) -> bool {
    bytes.starts_with(b"BZh")
        && bytes.get(3).is_some_and(|level| (b'1'..=b'9').contains(level))
        && BLOCKS.iter().any(|block| bytes.get(4..).is_some_and(|rest| rest.starts_with(block)))
}

impl UnitWalker for Bzip2 {
    fn step(&mut self, bytes: &[u8]) -> UnitStep {
        if bytes.len() < HEAD_BYTES {
            return UnitStep::Need(HEAD_BYTES);
        }
        if !self.is_within {
            if !begins(bytes) {
                return UnitStep::Lost;
            }
            self.is_within = true;
            return UnitStep::Within(1);
        }
        if let Some(next) = memmem::find_iter(bytes, b"BZh").find(|at| begins(&bytes[*at..])) {
            self.is_within = false;
            return UnitStep::End(next as u64);
        }
        // No header starts earlier than ten bytes before the end. Keep those ten, so that the position reached is known
        // to be inside the stream.
        match bytes.len() - HEAD_BYTES {
            0 => UnitStep::Need(HEAD_BYTES + 1),
            within => UnitStep::Within(within as u64),
        }
    }

    fn rewind(&mut self) {
        self.is_within = false;
    }
}
