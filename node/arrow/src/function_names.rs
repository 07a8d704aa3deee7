//! Names of functions that `shoal-sql` writes into statements and other crates implement.

/// The JSON operator `->`.
pub const JSON_EXTRACT: &str = "json_extract";

/// The JSON operator `->>`.
pub const JSON_EXTRACT_TEXT: &str = "json_extract_string";

/// `time AT TIME ZONE zone`.
pub const AT_TIME_ZONE: &str = "at_time_zone";

/// An interval times a number.
pub const SCALED_INTERVAL: &str = "scaled_interval";
