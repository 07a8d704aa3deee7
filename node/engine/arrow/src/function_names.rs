//! Names of functions that `shoal-sql` writes into statements and other crates implement.

/// The JSON operator `->`.
pub const JSON_EXTRACT: &str = "json_extract";

/// The JSON operator `->>`.
pub const JSON_EXTRACT_TEXT: &str = "json_extract_string";

/// `time AT TIME ZONE zone`.
pub const AT_TIME_ZONE: &str = "at_time_zone";

/// An interval times a number.
pub const SCALED_INTERVAL: &str = "scaled_interval";

/// The bounds of a window of `TUMBLE` or `HOP`. Both take the time, the slide and the size in µs.
pub const WINDOW_START: &str = "__window_start";
pub const WINDOW_END: &str = "__window_end";

/// The bounds of a window of `SESSION`. Both take the time, the gap in µs, and the keys.
pub const SESSION_START: &str = "__session_start";
pub const SESSION_END: &str = "__session_end";

/// The operator that gives an expression the digits of its literals, as they are written and separated by spaces.
pub const WITH_LITERALS: &str = "with literals";

/// The functions whose result is one of their arguments.
pub const CHOOSING_FUNCTIONS: [&str; 6] = ["coalesce", "nvl", "ifnull", "nullif", "greatest", "least"];

/// The operator behind arithmetic on ranks or lengths, which makes them signed there.
pub const SIGNED: &str = "signed";

/// Writes a number with a decimal comma, and passes other values on.
pub const DECIMAL_COMMA: &str = "__decimal_comma";

/// The functions that take JSON as a document.
pub const JSON_MERGE: &str = "__json_merge";
pub const JSON_CANONICAL: &str = "__json_canonical";
pub const JSON_CONTAINS: &str = "__json_contains";
pub const JSON_DELETE: &str = "__json_delete";

/// Marks a text as `jsonb` for the planner, and changes nothing.
pub const JSON_DOCUMENT: &str = "__json_document";
