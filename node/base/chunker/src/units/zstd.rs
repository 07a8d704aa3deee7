//! Finds the boundaries of zstd frames.

use super::{UnitStep, UnitWalker, number};

/// Walks the frames of a zstd file (RFC 8878, section 3.1). Each block of a frame gives its length and whether it is
/// the last.
#[derive(Debug, Default)]
pub(crate) struct Zstd {
    /// The current frame, if any.
    frame: Option<Frame>,
}

#[derive(Debug)]
struct Frame {
    has_checksum: bool,
}

const MAGIC: u32 = 0xfd2f_b528;
/// The common prefix of the sixteen magics of skippable frames.
const SKIPPED: u32 = 0x0184_d2a5;

impl Zstd {
    fn frame(&mut self, bytes: &[u8]) -> UnitStep {
        let Some(magic) = number::<4>(bytes, 0) else { return UnitStep::Need(4) };
        if magic >> 4 == SKIPPED {
            return match number::<4>(bytes, 4) {
                Some(length) => UnitStep::End(8 + u64::from(length)),
                None => UnitStep::Need(8),
            };
        }
        if magic != MAGIC {
            return UnitStep::Lost;
        }
        let Some(descriptor) = bytes.get(4) else { return UnitStep::Need(5) };
        let is_single = descriptor & 0x20 != 0;
        let content_size = match descriptor >> 6 {
            0 => u64::from(is_single),
            power => 1 << power,
        };
        let dictionary_id = [0, 1, 2, 4][usize::from(descriptor & 3)];
        self.frame = Some(Frame { has_checksum: descriptor & 4 != 0 });
        UnitStep::Within(5 + u64::from(!is_single) + dictionary_id + content_size)
    }
}

impl UnitWalker for Zstd {
    fn step(&mut self, bytes: &[u8]) -> UnitStep {
        let Some(frame) = &self.frame else { return self.frame(bytes) };
        let Some(head) = number::<3>(bytes, 0) else { return UnitStep::Need(3) };
        let size = match head >> 1 & 3 {
            // One byte, repeated.
            1 => 1,
            3 => return UnitStep::Lost,
            _ => u64::from(head >> 3),
        };
        let is_last = head & 1 != 0;
        if !is_last {
            return UnitStep::Within(3 + size);
        }
        let checksum = if frame.has_checksum { 4 } else { 0 };
        self.frame = None;
        UnitStep::End(3 + size + checksum)
    }

    fn rewind(&mut self) {
        self.frame = None;
    }
}
