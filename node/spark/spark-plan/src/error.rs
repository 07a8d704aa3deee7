//! Errors under the names that Spark gives them.

use std::fmt::Display;

use shoal_types::Error;

/// Returns an error of one of Spark's classes, such as `UNRESOLVED_COLUMN.WITH_SUGGESTION`.
///
/// The class stands in brackets before the message, as in Spark. So it passes through tasks and peers, and the
/// service chooses the client's exception by it.
pub fn spark_error(class: &str, message: impl Display) -> Error {
    Error::invalid(format!("[{class}] {message}"), "")
}

/// Refuses something that Spark has and Shoal lacks. `remedy` may be empty.
pub fn unsupported(what: impl Display, remedy: &str) -> Error {
    Error::not_supported(format!("[UNSUPPORTED_FEATURE] Shoal does not support {what}."), remedy)
}

/// Returns the class that a message begins with.
pub fn error_class(message: &str) -> Option<&str> {
    let (class, _) = message.strip_prefix('[')?.split_once("] ")?;
    let is_class = class.bytes().all(|byte| matches!(byte, b'A'..=b'Z' | b'0'..=b'9' | b'_' | b'.'));
    (is_class && !class.is_empty()).then_some(class)
}
