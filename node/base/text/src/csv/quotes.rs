//! Tracks quotes in a CSV stream to find where records end.

use memchr::{memchr, memrchr};

use crate::encoding::UTF_8_MARK;

/// Whether a quote after the byte `before` opens a quoted field. It does so only at the start of a field; elsewhere, as
/// in `5" disk`, it is an ordinary byte.
fn opens(before: u8, delimiter: u8) -> bool {
    matches!(before, b'\n' | b'\r') || before == delimiter
}

/// Tracks the quote state of a CSV stream. The stream must start at a record boundary.
#[derive(Debug)]
pub struct Quotes {
    delimiter: u8,
    /// The number of bytes seen, while they may still be a byte order mark.
    mark: Option<usize>,
    before: u8,
    state: QuoteState,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum QuoteState {
    Outside,
    Inside,
    /// After a quote that closes the field, unless another quote follows.
    Closing,
}

impl Quotes {
    pub fn new(delimiter: u8) -> Self {
        Self { delimiter, mark: Some(0), before: b'\n', state: QuoteState::Outside }
    }

    /// Consumes the next bytes. Returns the offset after the last record that ends in them, if any.
    pub fn advance(&mut self, bytes: &[u8]) -> Option<usize> {
        let (mut at, mut end) = (self.pass_mark(bytes), None);
        while at < bytes.len() {
            let quote = || memchr(b'"', &bytes[at..]).map(|found| at + found);
            match self.state {
                QuoteState::Outside => {
                    let found = quote();
                    let to = found.unwrap_or(bytes.len());
                    end = memrchr(b'\n', &bytes[at..to]).map(|newline| at + newline + 1).or(end);
                    self.before = if to > at { bytes[to - 1] } else { self.before };
                    if found.is_some() {
                        let is_open = opens(self.before, self.delimiter);
                        (self.before, self.state) =
                            (b'"', if is_open { QuoteState::Inside } else { QuoteState::Outside });
                    }
                    at = to + 1;
                }
                QuoteState::Inside => match quote() {
                    Some(quote) => (at, self.state) = (quote + 1, QuoteState::Closing),
                    None => at = bytes.len(),
                },
                QuoteState::Closing if bytes[at] == b'"' => (at, self.state) = (at + 1, QuoteState::Inside),
                QuoteState::Closing => (self.before, self.state) = (b'"', QuoteState::Outside),
            }
        }
        end
    }

    /// Whether the bytes so far end inside quotes.
    pub fn is_open(&self) -> bool {
        self.state == QuoteState::Inside
    }

    fn pass_mark(&mut self, bytes: &[u8]) -> usize {
        let Some(seen) = self.mark else { return 0 };
        let wanted = &UTF_8_MARK[seen..];
        let passed = wanted.iter().zip(bytes).take_while(|(wanted, byte)| wanted == byte).count();
        let is_whole = passed == wanted.len();
        self.before = if is_whole { b'\n' } else { bytes[..passed].last().copied().unwrap_or(self.before) };
        self.mark = (!is_whole && passed == bytes.len()).then_some(seen + passed);
        passed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ends(text: &[u8], piece: usize) -> (usize, bool) {
        let (mut quotes, mut at, mut end) = (Quotes::new(b','), 0, 0);
        for piece in text.chunks(piece) {
            end = quotes.advance(piece).map_or(end, |in_piece| at + in_piece);
            at += piece.len();
        }
        (end, quotes.is_open())
    }

    #[test]
    fn a_record_ends_at_a_newline_outside_quotes() {
        for (text, expected) in [
            ("a,b\n1,\"x\ny", (4, true)),
            ("a\n5\" disk\nb", (10, false)),
            ("5\" disk,\"\n\"\nb", (12, false)),
            ("\"a\"\"\n\"\nb", (7, false)),
            ("\"a\"b\"\nc", (6, false)),
            ("\u{feff}\"a\nb", (0, true)),
            ("a\u{feff}\"a\nb", (7, false)),
            ("", (0, false)),
        ] {
            for piece in 1..=text.len().max(1) {
                assert_eq!(ends(text.as_bytes(), piece), expected, "{text:?} in pieces of {piece}");
            }
        }
    }
}
