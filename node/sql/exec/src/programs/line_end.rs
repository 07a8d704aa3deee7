//! Tells whether text lacks the newline behind its last line.

/// Bytes with a NUL among the first so many are not text, as for git and diff.
const INSPECTED_BYTES: usize = 8_000;

/// Watches a stream of bytes.
#[derive(Debug, Default)]
pub(super) struct LineEnd {
    inspected: usize,
    is_binary: bool,
    is_open: bool,
}

impl LineEnd {
    pub(super) fn push(&mut self, bytes: &[u8]) {
        let first = &bytes[..bytes.len().min(INSPECTED_BYTES - self.inspected)];
        self.inspected += first.len();
        self.is_binary |= first.contains(&0);
        self.is_open = bytes.last().map_or(self.is_open, |last| *last != b'\n');
    }

    /// Whether the bytes are text, and a newline must follow them.
    pub(super) fn is_missing(&self) -> bool {
        self.is_open && !self.is_binary
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_text_with_an_open_line_lacks_a_newline() {
        for (pieces, is_missing) in
            [(["a\n", "b"], true), (["a", ""], true), (["a", "\n"], false), (["", ""], false), (["a\0", "b"], false)]
        {
            let mut end = LineEnd::default();
            pieces.iter().for_each(|piece| end.push(piece.as_bytes()));
            assert_eq!(end.is_missing(), is_missing, "{pieces:?}");
        }
    }
}
