//! Errors as PostgreSQL's clients expect them: with a SQLSTATE, a hint and a position.

use arrow::error::ArrowError;
use shoal_types::{Error, ErrorClass};

use crate::statement::Sql;

pub(crate) type Result<T, E = PgError> = std::result::Result<T, E>;

/// The message for a prepared statement whose columns are no longer those that were described.
pub(crate) const STALE_STATEMENT: &str = "cached plan must not change result type";

/// The SQLSTATEs that the protocol itself gives.
pub(crate) mod state {
    pub(crate) const WARNING: &str = "01000";
    pub(crate) const CONNECTION_FAILURE: &str = "08006";
    pub(crate) const PROTOCOL_VIOLATION: &str = "08P01";
    pub(crate) const NOT_SUPPORTED: &str = "0A000";
    pub(crate) const INVALID_DATA: &str = "22000";
    pub(crate) const OUT_OF_RANGE: &str = "22003";
    pub(crate) const INVALID_BYTES: &str = "22021";
    pub(crate) const INVALID_TEXT: &str = "22P02";
    pub(crate) const INVALID_BINARY: &str = "22P03";
    pub(crate) const BAD_COPY_FORMAT: &str = "22P04";
    pub(crate) const ACTIVE_TRANSACTION: &str = "25001";
    pub(crate) const NO_TRANSACTION: &str = "25P01";
    pub(crate) const FAILED_TRANSACTION: &str = "25P02";
    pub(crate) const UNKNOWN_STATEMENT: &str = "26000";
    pub(crate) const INVALID_AUTHORIZATION: &str = "28000";
    pub(crate) const INVALID_PASSWORD: &str = "28P01";
    pub(crate) const UNKNOWN_CURSOR: &str = "34000";
    pub(crate) const INVALID_DATABASE: &str = "3D000";
    pub(crate) const UNKNOWN_OUTCOME: &str = "40003";
    pub(crate) const SYNTAX_ERROR: &str = "42601";
    pub(crate) const UNKNOWN_PARAMETER: &str = "42P02";
    pub(crate) const DUPLICATE_CURSOR: &str = "42P03";
    pub(crate) const DUPLICATE_STATEMENT: &str = "42P05";
    pub(crate) const TOO_MANY_CONNECTIONS: &str = "53300";
    pub(crate) const LIMIT_EXCEEDED: &str = "54000";
    pub(crate) const WRONG_STATE: &str = "55000";
    pub(crate) const QUERY_CANCELED: &str = "57014";
    pub(crate) const ADMIN_SHUTDOWN: &str = "57P01";
}

/// The SQLSTATEs of the engine's refusals, by how a message begins and what it has later. The first that fits counts.
const REFUSALS: &[(&str, &str, &str)] = &[
    ("expected ", "", "42601"),
    ("Unterminated", "", "42601"),
    ("there is no table", "", "42P01"),
    ("there is no view", "", "42P01"),
    ("there is nothing named", "", "42P01"),
    ("there is no schema", "", "3F000"),
    ("there is no column", "", "42703"),
    ("there is no function", "", "42883"),
    ("", "No function matches the given name", "42883"),
    ("Unsupported SQL type", "", "42704"),
    ("a subquery used as a value gave more", "", "21000"),
    ("cannot take square root", "", "2201F"),
    ("Error parsing timestamp", "", "22007"),
    ("Invalid input syntax for type interval", "", "22007"),
    ("Regular expression did not compile", "", "2201B"),
    ("there is no time zone", "", "22023"),
    ("there is no savepoint", "", "3B001"),
    ("there is no setting", "", "42704"),
    ("SHOW ", "is not there", "42704"),
    ("division by zero", "", "22012"),
    ("a result is too large", "", "22003"),
    ("Can't cast value", "", "22003"),
    ("the value NULL", "NOT NULL", "23502"),
    ("the value '", "is too long for the column", "22001"),
    ("the value '", "does not fit", "22P02"),
    ("the ", "does not fit the column", "22003"),
    ("a row violates", "", "23514"),
    ("'", "' is no DATE", "22007"),
    ("'", "' is no ", "22P02"),
    ("the schema ", "exists already", "42P06"),
    ("the ", "exists already", "42P07"),
    ("a transaction can change only", "", "0A000"),
    ("", "has no column", "42703"),
    ("", "may mean several columns", "42702"),
    ("", "is neither in GROUP BY", "42803"),
    ("", "in a read-only transaction", "25006"),
    ("", "cannot run inside a transaction", "25001"),
    ("", "not supported", "0A000"),
];

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct PgError {
    pub state: &'static str,
    pub message: String,
    pub hint: String,
    /// The character of the client's query at which it lies, from 1.
    pub position: Option<usize>,
    /// Whether it ends the connection.
    pub is_fatal: bool,
}

impl PgError {
    pub(crate) fn new(state: &'static str, message: impl Into<String>) -> Self {
        Self { state, message: message.into(), hint: String::new(), position: None, is_fatal: false }
    }

    pub(crate) fn protocol(message: impl Into<String>) -> Self {
        Self::new(state::PROTOCOL_VIOLATION, message)
    }

    pub(crate) fn unsupported(what: impl std::fmt::Display, hint: &str) -> Self {
        Self::new(state::NOT_SUPPORTED, format!("{what} is not supported")).hint(hint)
    }

    pub(crate) fn limit(message: String, hint: &str) -> Self {
        Self::new(state::LIMIT_EXCEEDED, message).hint(hint)
    }

    pub(crate) fn hint(self, hint: impl Into<String>) -> Self {
        Self { hint: hint.into(), ..self }
    }

    pub(crate) fn fatal(self) -> Self {
        Self { is_fatal: true, ..self }
    }

    /// Puts the place in the client's data before the message.
    pub(crate) fn within(self, place: String) -> Self {
        Self { message: format!("{place}: {}", self.message), ..self }
    }

    /// Turns the line and column in the engine's message about a statement into the position.
    pub(crate) fn located(self, sql: &Sql) -> Self {
        let locate = || {
            let (before, rest) = self.message.rsplit_once(" (line ")?;
            let (line, rest) = rest.split_once(", column ")?;
            let (column, behind) = rest.split_once(')')?;
            let above = sql.text.split_inclusive('\n').take(line.parse::<usize>().ok()?.checked_sub(1)?);
            let at = above.flat_map(str::chars).count() + column.parse::<u32>().ok()? as usize;
            Some((format!("{before}{behind}"), sql.offset.map(|offset| offset + at)))
        };
        match locate() {
            Some((message, position)) => Self { message, position, ..self },
            None => self,
        }
    }
}

impl From<Error> for PgError {
    fn from(error: Error) -> Self {
        let state = state_of(&error);
        let hint = match state {
            state::UNKNOWN_OUTCOME => "before you write again, look at DESCRIBE HISTORY of the table".into(),
            _ => error.hint(),
        };
        let message = format!("{}{error}", if state == state::SYNTAX_ERROR { "syntax error: " } else { "" });
        Self { hint, is_fatal: state == state::INVALID_AUTHORIZATION, ..Self::new(state, message) }
    }
}

impl From<ArrowError> for PgError {
    fn from(error: ArrowError) -> Self {
        Self::new(state::INVALID_DATA, format!("a value cannot be converted: {error}")).hint("cast its column to text")
    }
}

fn state_of(error: &Error) -> &'static str {
    match error {
        Error::Invalid { .. } | Error::Conflict { .. } if error.is_in_doubt() => state::UNKNOWN_OUTCOME,
        Error::Invalid { what, .. } | Error::NotFound { what, .. } => {
            let known = REFUSALS.iter().find(|(start, part, _)| what.starts_with(start) && what.contains(part));
            known.map_or(if matches!(error, Error::NotFound { .. }) { "42704" } else { "42000" }, |known| known.2)
        }
        Error::Conflict { .. } => "40001",
        Error::BadData { .. } | Error::WrongGuess { .. } => state::INVALID_DATA,
        Error::OutOfMemory { .. } => "53200",
        Error::DiskFull { .. } => "53100",
        Error::Cancelled => state::QUERY_CANCELED,
        Error::Unauthenticated { .. } => state::INVALID_AUTHORIZATION,
        Error::Forbidden { .. } => "42501",
        Error::Exhausted { cause, .. } => state_of(cause),
        _ if error.class() == ErrorClass::Retry => "57P03",
        _ => "XX000",
    }
}
