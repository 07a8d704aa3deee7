//! Finds the top-level objects in a JSON stream.

use super::JsonReadError;

/// An error this close to the end of the input may be due to truncation. No indivisible token, such as `-Infinity` or
/// `\ud83d\ude00`, is longer.
const CUT_BYTES: usize = 16;

/// Finds the start of each top-level object in a stream.
#[derive(Debug, Default)]
pub(crate) struct ObjectFinder {
    place: ArrayPosition,
}

#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
enum ArrayPosition {
    #[default]
    Outside,
    /// In an array, before its first item.
    Opened,
    /// In an array, after an item.
    AfterItem,
    /// In an array, after a comma.
    AfterComma,
}

impl ObjectFinder {
    /// Returns the start of the next object at or after `at`, or `None` if the text ends first. Call it again with the
    /// end of that object, or with 0 for the next piece.
    ///
    /// # Errors
    ///
    /// Fails on any other value, since rows are objects.
    pub(crate) fn next(&mut self, text: &[u8], mut at: usize) -> Result<Option<usize>, JsonReadError> {
        while let Some(byte) = text.get(at) {
            self.place = match (self.place, byte) {
                (_, b' ' | b'\t' | b'\r' | b'\n') => self.place,
                (ArrayPosition::Outside, b'{') => return Ok(Some(at)),
                (ArrayPosition::Opened | ArrayPosition::AfterComma, b'{') => {
                    self.place = ArrayPosition::AfterItem;
                    return Ok(Some(at));
                }
                (ArrayPosition::Outside, b'[') => ArrayPosition::Opened,
                (ArrayPosition::Opened | ArrayPosition::AfterItem, b']') => ArrayPosition::Outside,
                (ArrayPosition::AfterItem, b',') => ArrayPosition::AfterComma,
                (ArrayPosition::AfterItem, _) => return Err(syntax("expected `,` or `]`", at)),
                _ => return Err(syntax("a row is an object, and this is none", at)),
            };
            at += 1;
        }
        Ok(None)
    }

    /// Undoes the start of an object that is incomplete and will be read again.
    pub(crate) fn again(&mut self) {
        if self.place == ArrayPosition::AfterItem {
            self.place = ArrayPosition::AfterComma;
        }
    }

    /// Whether a line without an object can be skipped. Inside an array it cannot, since nothing marks the next object.
    pub(crate) fn pass_line(&mut self) -> bool {
        if self.place == ArrayPosition::Opened {
            // Log lines also start with `[`.
            self.place = ArrayPosition::Outside;
        }
        self.may_end()
    }

    /// Whether the text may end here.
    pub(crate) fn may_end(&self) -> bool {
        self.place == ArrayPosition::Outside
    }
}

/// Whether the error may be due to truncation, so that more input could fix it.
pub(crate) fn may_be_cut(read_error: &JsonReadError, text_bytes: usize) -> bool {
    matches!(read_error, JsonReadError::Syntax { at, .. } if at + CUT_BYTES >= text_bytes)
}

/// Returns the offset after the line that contains `at`, or `None` if the line is incomplete.
pub(crate) fn line_end(text: &[u8], at: usize) -> Option<usize> {
    memchr::memchr(b'\n', text.get(at..)?).map(|end| at + end + 1)
}

fn syntax(what: &str, at: usize) -> JsonReadError {
    JsonReadError::Syntax { what: what.into(), at }
}
