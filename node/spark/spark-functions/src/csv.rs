//! CSV as Spark reads and writes it.
//!
//! ```text
//! record ─▶ split ─▶ fields ─▶ read ─▶ arrays ─▶ write ─▶ record
//!                      └─────▶ infer ─▶ types
//! ```
//!
//! The splitter is our own, since Spark's takes a backslash as the escape and keeps quotes that are out of place.

mod functions;
mod infer;
pub(crate) mod options;
mod read;
pub(crate) mod split;
pub(crate) mod write;

pub(crate) use functions::{FAMILY, TO};
pub(crate) use infer::{column_names, infer, merge};
pub(crate) use options::CsvOptions;
pub(crate) use read::{check_type, read_column, read_records, split_all};
pub(crate) use write::join;
