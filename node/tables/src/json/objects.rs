use super::Trouble;

/// An error this near to the end of what has come may be of the cut alone:
/// nothing that has to be seen whole is longer, as `-Infinity` or `\ud83d\ude00`.
const CUT_BYTES: usize = 16;

/// Finds where the objects begin in a text that comes piece by piece.
#[derive(Debug, Default)]
pub(crate) struct Objects {
    place: Place,
}

#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
enum Place {
    #[default]
    Outside,
    /// In an array, before its first item.
    Opened,
    /// In an array, behind an item.
    BehindItem,
    /// In an array, behind a comma.
    BehindComma,
}

impl Objects {
    /// Where the next object begins, at or behind `at`; `None` when the text
    /// ends before. Call it again with the end of that object, or in the next
    /// piece with 0.
    ///
    /// # Errors
    /// Where something else stands there: rows are objects.
    pub(crate) fn next(&mut self, text: &[u8], mut at: usize) -> Result<Option<usize>, Trouble> {
        while let Some(byte) = text.get(at) {
            self.place = match (self.place, byte) {
                (_, b' ' | b'\t' | b'\r' | b'\n') => self.place,
                (Place::Outside, b'{') => return Ok(Some(at)),
                (Place::Opened | Place::BehindComma, b'{') => {
                    self.place = Place::BehindItem;
                    return Ok(Some(at));
                }
                (Place::Outside, b'[') => Place::Opened,
                (Place::Opened | Place::BehindItem, b']') => Place::Outside,
                (Place::BehindItem, b',') => Place::BehindComma,
                (Place::BehindItem, _) => return Err(syntax("expected `,` or `]`", at)),
                _ => return Err(syntax("a row is an object, and this is none", at)),
            };
            at += 1;
        }
        Ok(None)
    }

    /// Takes back that an object began: it is not complete, and comes again.
    pub(crate) fn again(&mut self) {
        if self.place == Place::BehindItem {
            self.place = Place::BehindComma;
        }
    }

    /// Whether the line that holds no object can be passed over. In an array
    /// nothing tells where the next object begins.
    pub(crate) fn pass_line(&mut self) -> bool {
        if self.place == Place::Opened {
            // `[` begins lines of logs too.
            self.place = Place::Outside;
        }
        self.may_end()
    }

    /// Whether the text may end here.
    pub(crate) fn may_end(&self) -> bool {
        self.place == Place::Outside
    }
}

/// Whether more text could mend an error met in this.
pub(crate) fn may_be_cut(trouble: &Trouble, text_bytes: usize) -> bool {
    matches!(trouble, Trouble::Syntax { at, .. } if at + CUT_BYTES >= text_bytes)
}

/// Behind the line that has this byte; `None` where its end has not come.
pub(crate) fn line_end(text: &[u8], at: usize) -> Option<usize> {
    memchr::memchr(b'\n', text.get(at..)?).map(|end| at + end + 1)
}

fn syntax(what: &str, at: usize) -> Trouble {
    Trouble::Syntax { what: what.into(), at }
}
