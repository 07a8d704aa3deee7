//! JSON as Spark reads and writes it.
//!
//! ```text
//! text ─▶ parse ─▶ Json ─▶ read ─▶ arrays ─▶ write ─▶ Json ─▶ print ─▶ text
//!                    ├───▶ infer ─▶ type
//!                    └───▶ path ──▶ text
//! ```
//!
//! The parser is our own, since Spark takes single quotes and `NaN`, and keeps repeated keys and all digits.

mod functions;
mod infer;
mod options;
pub(crate) mod parse;
mod path;
mod print;
mod read;
mod write;

use std::borrow::Cow;

pub(super) use functions::FAMILY;
pub(crate) use functions::TO;
pub(crate) use infer::{infer, merge, settle};
pub(crate) use options::{JsonOptions, ParseMode};
pub(crate) use parse::JsonParser;
pub(crate) use read::{malformed_record, read_records};

/// A value of JSON.
#[derive(Debug, Clone, PartialEq)]
pub enum Json<'a> {
    Null,
    Boolean(bool),
    /// A number that is printed as it stands. The parser gives it for whole numbers.
    Exact(Cow<'a, str>),
    /// A number with a point or an exponent, `NaN` or an infinity. It is printed as a double.
    Fraction(&'a str),
    Text(Cow<'a, str>),
    Array(Vec<Json<'a>>),
    Object(Vec<(Cow<'a, str>, Json<'a>)>),
}

/// Reads the words for the doubles that are no numbers.
fn special_double(word: &str) -> Option<f64> {
    match word {
        "NaN" => Some(f64::NAN),
        "Infinity" | "+Infinity" | "+INF" => Some(f64::INFINITY),
        "-Infinity" | "-INF" => Some(f64::NEG_INFINITY),
        _ => None,
    }
}
