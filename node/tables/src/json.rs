//! JSON: which rows a text has, of which types their members are, and their values.
//!
//! A file has objects one after the other, each on a line or on many, or one
//! array of them. [`Objects`] finds where each begins, [`Kind`] is what is
//! known of values that were seen, and [`Members`] takes them into columns of
//! these types, and changes none. [`Text`] is the grammar; by it [`functions`]
//! of SQL find values within texts.

mod column;
mod functions;
mod kind;
mod objects;
mod text;

pub(crate) use column::Members;
pub use column::NewMembers;
pub use functions::functions;
pub(crate) use kind::{Kind, complete, has_lines, sampled};
pub(crate) use objects::{Objects, line_end, may_be_cut};
pub(crate) use text::Text;

/// Why an object cannot be read.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Trouble {
    /// It is not JSON, from so many bytes on.
    Syntax { what: String, at: usize },
    /// A value that its column cannot hold, as it stands in the text, and where
    /// the column's whole value begins.
    Misfit { value: String, column: usize, at: usize },
}

impl Trouble {
    /// The same, of a text that begins so many bytes into another.
    pub(crate) fn behind(self, bytes: usize) -> Self {
        match self {
            Self::Syntax { what, at } => Self::Syntax { what, at: at + bytes },
            Self::Misfit { value, column, at } => Self::Misfit { value, column, at: at + bytes },
        }
    }
}
