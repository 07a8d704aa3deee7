//! Finds the fields of simple CSV records without looking at each byte in turn.
//!
//! A record is simple if each quoted field has no quote inside, and ends at its closing quote. Its fields are then
//! ranges of its bytes. The method is that of Langdale and Lemire's simdjson: a bit for each byte that matters.

use super::Syntax;

const BLOCK_BYTES: usize = 64;

/// The bytes that matter in a dialect without escapes and comments.
#[derive(Debug, Clone, Copy)]
pub(super) struct SimpleSyntax {
    delimiter: u8,
    quote: Option<u8>,
}

/// What [`SimpleSyntax::split`] reports, with its offset.
pub(super) enum Boundary {
    FieldEnd,
    RecordEnd,
    BlankLine,
}

impl SimpleSyntax {
    pub(super) fn of(syntax: Syntax) -> Option<Self> {
        let Syntax { delimiter, quote, escape, comment, .. } = syntax;
        let is_usual = |byte: u8| byte.is_ascii() && !matches!(byte, 0 | b'\n' | b'\r');
        let is_simple = is_usual(delimiter)
            && quote.is_none_or(|quote| is_usual(quote) && quote != delimiter)
            && escape.is_none()
            && comment.is_none();
        is_simple.then_some(Self { delimiter, quote })
    }

    /// Reports the boundaries in `bytes`, which begin with a record, for as long as `found` returns true. It stops
    /// within the first record that is not simple.
    #[inline]
    pub(super) fn split(self, bytes: &[u8], mut found: impl FnMut(Boundary, usize) -> bool) {
        let (mut record_start, mut field_start, mut is_quoted) = (0, 0, false);
        for (block_start, block) in (0..).step_by(BLOCK_BYTES).zip(bytes.chunks(BLOCK_BYTES)) {
            let mut marks = self.marks(block);
            while marks != 0 {
                let at = block_start + marks.trailing_zeros() as usize;
                marks &= marks - 1;
                let byte = bytes[at];
                if is_quoted {
                    is_quoted = Some(byte) != self.quote;
                    let ends_field = |next: &u8| *next == self.delimiter || matches!(next, b'\n' | b'\r');
                    if !is_quoted && !bytes.get(at + 1).is_some_and(ends_field) {
                        return;
                    }
                } else if byte == self.delimiter {
                    field_start = at + 1;
                    found(Boundary::FieldEnd, at);
                } else if Some(byte) == self.quote {
                    is_quoted = at == field_start;
                } else {
                    let boundary = if at == record_start { Boundary::BlankLine } else { Boundary::RecordEnd };
                    (record_start, field_start) = (at + 1, at + 1);
                    if !found(boundary, at) {
                        return;
                    }
                }
            }
        }
    }

    /// Returns a bit for each delimiter, quote and end of a line. The compiler makes vector instructions of it.
    #[inline]
    fn marks(self, block: &[u8]) -> u64 {
        let block = block.first_chunk().copied().unwrap_or_else(|| {
            let mut padded = [0; BLOCK_BYTES];
            padded[..block.len()].copy_from_slice(block);
            padded
        });
        let (delimiter, quote) = (self.delimiter, self.quote.unwrap_or(self.delimiter));
        let mut flags = [0; BLOCK_BYTES];
        for (flag, byte) in flags.iter_mut().zip(block) {
            *flag = u8::from((byte == delimiter) | (byte == quote) | (byte == b'\n') | (byte == b'\r'));
        }
        // The product has the lowest bits of eight bytes in its highest byte.
        let bits = |flags: &[u8; 8]| u64::from_le_bytes(*flags).wrapping_mul(0x0102_0408_1020_4080) >> 56;
        flags.as_chunks().0.iter().rev().fold(0, |marks, flags| marks << 8 | bits(flags))
    }
}
