//! Parses JSON into rows and infers their types.
//!
//! A file holds a sequence of objects, each on one line or many, or one array of objects. `ObjectFinder` finds where
//! each object starts, `InferredType` is the type inferred from the values seen, and `MemberColumns` builds columns of
//! those types without changing any value. `JsonParser` is the parser. The SQL [`functions()`] use it to extract values
//! from strings.

mod column;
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
