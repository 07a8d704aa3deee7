//! Errors as PostgreSQL's clients expect them: with a SQLSTATE, a hint and a position.

use arrow::error::ArrowError;
use shoal_types::{Error, ErrorClass, ErrorCode};

use crate::statement::Sql;

pub(crate) type Result<T, E = PgError> = std::result::Result<T, E>;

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

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct PgError {
    pub state: &'static str,
    pub message: String,
    pub hint: String,
    /// The character of the client's query at which it lies, from 1.
    pub position: Option<usize>,
    /// Whether it ends the connection.
    pub is_fatal: bool,
    /// The routine of PostgreSQL that raises this error, if clients act on it.
    pub routine: &'static str,
}

impl PgError {
    pub(crate) fn new(state: &'static str, message: impl Into<String>) -> Self {
        Self { state, message: message.into(), hint: String::new(), position: None, is_fatal: false, routine: "" }
    }

    pub(crate) fn protocol(message: impl Into<String>) -> Self {
        Self::new(state::PROTOCOL_VIOLATION, message)
    }

    pub(crate) fn unsupported(what: impl std::fmt::Display, hint: &str) -> Self {
        Self::new(state::NOT_SUPPORTED, format!("{what} is not supported")).hint(hint)
    }

    /// Refuses a prepared statement whose columns are no longer those that were described.
    pub(crate) fn stale_statement() -> Self {
        let error = Self::new(state::NOT_SUPPORTED, "cached plan must not change result type");
        // JDBC and asyncpg prepare a statement again if they see this routine.
        Self { routine: "RevalidateCachedQuery", ..error.hint("prepare the statement again") }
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
        Error::Invalid { .. } => error.code().and_then(state_of_code).unwrap_or("42000"),
        Error::NotFound { .. } => error.code().and_then(state_of_code).unwrap_or("42704"),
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

fn state_of_code(code: ErrorCode) -> Option<&'static str> {
    Some(match code {
        ErrorCode::Syntax => state::SYNTAX_ERROR,
        ErrorCode::UndefinedTable | ErrorCode::UndefinedFile => "42P01",
        ErrorCode::UndefinedSchema => "3F000",
        ErrorCode::UndefinedColumn | ErrorCode::MissingColumn => "42703",
        ErrorCode::UndefinedFunction => "42883",
        ErrorCode::UndefinedType | ErrorCode::UndefinedSetting => "42704",
        ErrorCode::UndefinedTimeZone => "22023",
        ErrorCode::UndefinedSavepoint => "3B001",
        ErrorCode::TypeMismatch => "42804",
        ErrorCode::SeveralRows | ErrorCode::SeveralMatches => "21000",
        ErrorCode::Raised => "P0001",
        ErrorCode::NegativeRoot => "2201F",
        ErrorCode::InvalidPattern => "2201B",
        ErrorCode::DivisionByZero => "22012",
        ErrorCode::Overflow | ErrorCode::OutOfRange => state::OUT_OF_RANGE,
        ErrorCode::NullViolation => "23502",
        ErrorCode::TooLong => "22001",
        ErrorCode::InvalidTime => "22007",
        ErrorCode::InvalidText => state::INVALID_TEXT,
        ErrorCode::CheckViolation => "23514",
        ErrorCode::UniqueViolation => "23505",
        ErrorCode::ForeignKeyViolation => "23503",
        ErrorCode::DependentObjects => "2BP01",
        ErrorCode::DuplicateSchema => "42P06",
        ErrorCode::DuplicateName => "42P07",
        ErrorCode::AmbiguousColumn => "42702",
        ErrorCode::Ungrouped => "42803",
        ErrorCode::ReadOnlyTransaction => "25006",
        ErrorCode::ActiveTransaction => state::ACTIVE_TRANSACTION,
        ErrorCode::NotSupported => state::NOT_SUPPORTED,
        _ => return None,
    })
}
