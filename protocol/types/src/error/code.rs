//! Codes that tell errors apart more finely than the variants of [`Error`], which cannot gain fields.
//!
//! One table makes each coded message and recognises it again, so no other file searches our own texts. Peers of
//! other releases recognise these words too: to reword a message, put the new form first, and keep the old one.

use std::fmt::{self, Display, Write};

use super::Error;

/// Stands for a name or a value in the form of a message.
const HOLE: &str = "{}";

macro_rules! codes {
    ($($(#[$doc:meta])* $code:ident = $name:literal, [$($form:expr),*];)*) => {
        /// The cause of an [`Error`], for programs that act on it. See [`Error::code`].
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
        #[non_exhaustive]
        pub enum ErrorCode {
            $($(#[$doc])* $code,)*
        }

        impl ErrorCode {
            /// All codes. Of several that fit a message, the first counts.
            pub const ALL: &[Self] = &[$(Self::$code),*];

            /// The value of the key `code` in JSON.
            pub fn as_str(self) -> &'static str {
                match self {
                    $(Self::$code => $name,)*
                }
            }

            /// How its messages begin. Shoal writes the first form; others are those of earlier releases or libraries.
            fn forms(self) -> &'static [&'static str] {
                match self {
                    $(Self::$code => &[$($form),*],)*
                }
            }
        }
    };
}

codes! {
    /// A write may have been made, and a repeat may make it twice.
    LostSightOf = "lost_sight_of", [Error::LOST_SIGHT_OF];
    /// A write may have been made.
    UnknownOutcome = "unknown_outcome", [Error::IN_DOUBT];
    /// The process of a task was killed from outside. Its hint tells that, since its message is the program's.
    KilledProcess = "killed_process", [];
    OverQuota = "over_quota", [Error::OVER_QUOTA];
    /// Another coordinator has the job.
    Superseded = "superseded", ["another coordinator has taken it over"];
    /// The peers that run a task die of it.
    DeadlyTask = "deadly_task", ["task {} takes down the peers that run it", "the statement takes down the peers"];
    /// A peer's directory is a copy, or was rolled back.
    ForgottenPromises = "forgotten_promises", ["peer {} has forgotten what it promised"];
    /// The way to a peer carries short packets, and drops long ones.
    LongPacketsLost = "long_packets_lost", ["short messages pass, but one of {} does not"];
    /// The peer was started without `--allow-exec`.
    RunsNoPrograms = "runs_no_programs", ["it runs no programs"];
    /// The peer's `--allow-remote` does not cover a URL.
    RemoteNotAllowed = "remote_not_allowed", ["the peer is not allowed to reach '{}'"];
    UnknownRoute = "unknown_route", ["there is nothing at /{}"];
    UnknownParameter = "unknown_parameter", ["{} /{} takes no parameter '{}'"];
    UnknownField = "unknown_field", ["the body is not a query: unknown field"];
    SubqueryTooLarge = "subquery_too_large", ["a subquery that should give one value gives more than {} bytes"];
    Syntax = "syntax", ["expected {}", "Unterminated"];
    UndefinedTable = "undefined_table", ["there is no table {}", "there is no view {}"];
    UndefinedFile = "undefined_file", ["there is nothing named '{}'"];
    UndefinedSchema = "undefined_schema", ["there is no schema {}"];
    UndefinedColumn = "undefined_column", ["there is no column {}"];
    /// The shell has not found a program.
    CommandNotFound = "command_not_found", ["{} ended with exit code 127"];
    /// A vacuum would delete files that a write may still need.
    ShortRetention = "short_retention", ["{} keeps removed files for {} hours"];
    UndefinedFunction = "undefined_function", ["there is no function {}", "{}No function matches the given name"];
    UndefinedType = "undefined_type", ["Unsupported SQL type {}"];
    UndefinedTimeZone = "undefined_time_zone", ["there is no time zone '{}'"];
    UndefinedSavepoint = "undefined_savepoint", ["there is no savepoint {}"];
    UndefinedSetting = "undefined_setting", ["there is no setting {}", "SHOW {}is not there"];
    /// Values of two types meet, and neither converts to the other.
    TypeMismatch = "type_mismatch", ["the types {} and {} do not meet in {}"];
    SeveralRows = "several_rows", ["a subquery used as a value gave more than one row"];
    SeveralMatches = "several_matches", ["a row of the table matches several {}"];
    NegativeRoot = "negative_root", ["cannot take square root"];
    InvalidPattern = "invalid_pattern", ["Regular expression did not compile"];
    DivisionByZero = "division_by_zero", ["division by zero"];
    Overflow = "overflow", ["a result is too large for its type: {}", "a result is too large", "a sum is too large"];
    NullViolation = "null_violation", ["the value NULL does not fit the column {}, which is NOT NULL"];
    TooLong = "too_long", ["the value '{}' is too long for the column {}"];
    /// A text is no date, time or interval.
    InvalidTime = "invalid_time", ["'{}' is no DATE", "Error parsing timestamp", "Invalid input syntax for type interval"];
    /// A text is no value of the type that it is converted to.
    InvalidText = "invalid_text", ["the value '{}' does not fit the column {}", "'{}' is no {}"];
    OutOfRange = "out_of_range", ["the {} value '{}' does not fit the column {}", "Can't cast value"];
    CheckViolation = "check_violation", ["a row violates {}"];
    DuplicateSchema = "duplicate_schema", ["the schema {} exists already"];
    DuplicateName = "duplicate_name", ["the {} {} exists already"];
    /// A table lacks a column that is written or named as its key.
    MissingColumn = "missing_column", ["{} has no column {}"];
    AmbiguousColumn = "ambiguous_column", ["{} may mean several columns"];
    Ungrouped = "ungrouped", ["{} is neither in GROUP BY nor within an aggregate"];
    ReadOnlyTransaction = "read_only_transaction", ["{} changed in a read-only transaction"];
    ActiveTransaction = "active_transaction", ["{} cannot run inside a transaction"];
    NotSupported = "not_supported", ["{} is not supported", "a transaction can change only", "{}not supported"];
}

impl ErrorCode {
    /// Writes the beginning of a message with this code, with a part for each of its holes.
    pub fn message(self, parts: &[&dyn Display]) -> String {
        let mut pieces = self.forms().first().unwrap_or(&HOLE).split(HOLE);
        let mut message = pieces.next().unwrap_or_default().to_owned();
        for (part, piece) in parts.iter().zip(pieces) {
            // Writing to a string cannot fail.
            let _ = write!(message, "{part}{piece}");
        }
        message
    }

    /// Returns the code of a message that has lost its [`Error`], as one that was printed.
    pub fn of_message(message: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|code| code.forms().iter().any(|form| begins_as(message, form)))
    }
}

impl Display for ErrorCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl Error {
    /// Returns the cause of this error, if its variant does not tell all that programs act on.
    pub fn code(&self) -> Option<ErrorCode> {
        match self {
            Self::Invalid { what, hint } if hint == Self::KILLED_PROCESS_HINT && !what.starts_with(Self::IN_DOUBT) => {
                Some(ErrorCode::KilledProcess)
            }
            Self::Invalid { what, .. } | Self::NotFound { what, .. } | Self::Conflict { found: what, .. } => {
                ErrorCode::of_message(what)
            }
            Self::Exhausted { cause, .. } => cause.code(),
            _ => None,
        }
    }

    /// Whether this error has a code.
    pub fn is(&self, code: ErrorCode) -> bool {
        self.code() == Some(code)
    }
}

fn begins_as(message: &str, form: &str) -> bool {
    let mut pieces = form.split(HOLE);
    let rest = pieces.next().and_then(|start| message.strip_prefix(start));
    rest.and_then(|rest| pieces.try_fold(rest, |rest, piece| Some(rest.split_once(piece)?.1))).is_some()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_message_is_recognised_as_the_code_that_made_it() {
        for code in ErrorCode::ALL.iter().copied().filter(|code| *code != ErrorCode::KilledProcess) {
            let message = code.message(&[&"x", &"y", &"z"]);
            assert_eq!(Error::invalid(format!("{message} (line 1, column 8)"), "").code(), Some(code), "{message}");
        }
    }

    #[test]
    fn a_name_or_a_cause_in_a_message_does_not_change_its_code() {
        let no_table = Error::not_found(ErrorCode::UndefinedTable.message(&[&Error::IN_DOUBT]), "");
        assert!(no_table.is(ErrorCode::UndefinedTable) && !no_table.is_in_doubt());
        assert!(no_table.after_write().is(ErrorCode::UnknownOutcome));
        let killed = Error::invalid("division by zero", Error::KILLED_PROCESS_HINT);
        assert!(Error::exhausted("1.2", 3, killed).is(ErrorCode::KilledProcess));
        assert_eq!(Error::invalid("anything else", "").code(), None);
    }
}
