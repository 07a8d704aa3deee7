//! Finds the boundaries of BGZF members.

use super::{UnitStep, UnitWalker, number};

/// Walks the members of a BGZF file (SAM specification, section 4.1). BGZF is gzip whose members, of at most 64 KiB,
/// give their length in an extra field.
///
/// Other gzip is not cut by members: a member's end is known only after inflating it, and its three magic bytes can
/// occur anywhere.
#[derive(Debug)]
pub(crate) struct Bgzf;

/// The gzip magic, the deflate method, and only the flag for extra fields.
const MAGIC: [u8; 4] = [0x1f, 0x8b, 8, 4];

/// The length of the header before the extra fields.
const FIXED_BYTES: usize = 12;

/// The shortest member: header, shortest deflate stream, checksum and length.
const MEMBER_BYTES_MIN: u32 = 28;

impl UnitWalker for Bgzf {
    fn step(&mut self, bytes: &[u8]) -> UnitStep {
        if !bytes.iter().zip(MAGIC).all(|(byte, magic)| *byte == magic) {
            return UnitStep::Lost;
        }
        let Some(extra_bytes) = number::<2>(bytes, FIXED_BYTES - 2) else {
            return UnitStep::Need(FIXED_BYTES);
        };
        let end = FIXED_BYTES + extra_bytes as usize;
        let Some(mut extra) = bytes.get(FIXED_BYTES..end) else {
            return UnitStep::Need(end);
        };
        while let Some(length) = number::<2>(extra, 2) {
            if extra.starts_with(b"BC\x02\0") {
                // One less than the length of the member.
                return match number::<2>(extra, 4).map(|size| size + 1) {
                    Some(size) if size >= MEMBER_BYTES_MIN.max(end as u32) => UnitStep::End(size.into()),
                    Some(_) | None => UnitStep::Lost,
                };
            }
            extra = extra.get(4 + length as usize..).unwrap_or_default();
        }
        UnitStep::Lost
    }

    fn rewind(&mut self) {}
}
