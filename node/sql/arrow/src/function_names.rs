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

/// The operator behind a rank that has passed through `nullif` or the like, which makes it an integer again.
pub const SIGNED_CHOICE: &str = "signed choice";

/// The operator behind an expression that makes one column of several values. It gives them their common type. Its
/// right operand is that of [`WITH_LITERALS`].
pub const COMMON_TYPE: &str = "common type";

/// The operators behind `/` and `//`, which keep DataFusion from cutting a quotient to four places.
pub const FULL_QUOTIENT: &str = "full quotient";
pub const WHOLE_QUOTIENT: &str = "whole quotient";

/// The operator behind a subquery that is a set operation. It gives each column the common type of its branches.
pub const SET_OPERATION: &str = "set operation";

/// The functions that take JSON as a document.
pub const JSON_MERGE: &str = "__json_merge";
pub const JSON_CANONICAL: &str = "__json_canonical";
pub const JSON_CONTAINS: &str = "__json_contains";
pub const JSON_DELETE: &str = "__json_delete";

/// Marks a text as `jsonb` for the planner, and changes nothing.
pub const JSON_DOCUMENT: &str = "__json_document";

/// `__with_value(x, __value -> …)` computes `x` once for an expression that uses it several times.
pub const WITH_VALUE: &str = "__with_value";
pub const SHARED_VALUE: &str = "__value";
