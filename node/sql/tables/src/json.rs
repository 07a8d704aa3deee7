//! Parses JSON into rows and infers their types.
//!
//! A file holds a sequence of objects, each on one line or many, or one array of objects. `ObjectFinder` finds where
//! each object starts, `InferredType` is the type inferred from the values seen, and `MemberColumns` builds columns of
//! those types without changing any value. `JsonParser` is the parser. The SQL [`functions()`] use it to extract values
//! from strings.

mod column;
mod document_mark;
pub mod documents;
mod functions;
mod kind;
mod objects;
mod text;
mod usual;

pub(crate) use column::MemberColumns;
pub use column::NewMembers;
pub use functions::functions;
pub(crate) use kind::{InferredType, complete, has_lines, infer_sample};
pub(crate) use objects::{ObjectFinder, line_end, may_be_cut};
pub(crate) use text::{JsonParser, JsonType};

/// Checks that a text has only objects, and returns where the last whole one ends. If `is_more`, the text may end inside
/// an object.
///
/// # Errors
/// The offset of the first fault, and what it is.
pub fn check_objects(text: &[u8], is_more: bool) -> Result<usize, (usize, String)> {
    let mut at = 0;
    loop {
        at = text.len() - text[at..].trim_ascii_start().len();
        let mut row = JsonParser::new(&text[at..]);
        match text.get(at) {
            None => return Ok(at),
            Some(b'{') => {}
            Some(_) => return Err((at, "a row is an object, and this is none".into())),
        }
        match row.skip().map_err(|error| error.offset_by(at)) {
            Ok(_) => at += row.at(),
            Err(error) if is_more && may_be_cut(&error, text.len()) => return Ok(at),
            Err(JsonReadError::Syntax { what, at } | JsonReadError::Misfit { value: what, at, .. }) => {
                return Err((at, what));
            }
        }
    }
}

/// The reason why an object cannot be read.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum JsonReadError {
    /// The text is not valid JSON at offset `at`.
    Syntax { what: String, at: usize },
    /// A value does not fit its column. `value` is its raw text, and `at` is where the column's whole value starts.
    Misfit { value: String, column: usize, at: usize },
}

impl JsonReadError {
    /// Adds `bytes` to the offset, for a text that starts that far into another.
    pub(crate) fn offset_by(self, bytes: usize) -> Self {
        match self {
            Self::Syntax { what, at } => Self::Syntax { what, at: at + bytes },
            Self::Misfit { value, column, at } => Self::Misfit { value, column, at: at + bytes },
        }
    }
}
