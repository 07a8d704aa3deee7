//! Codes that tell errors apart more finely than the variants of [`Error`].
//!
//! An error gets its code where it is made. Programs decide by the code, so a message can be reworded freely.

use std::fmt::{self, Display};
use std::str::FromStr;

use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

use super::Error;

macro_rules! codes {
    ($($(#[$doc:meta])* $code:ident = $name:literal;)*) => {
        /// The cause of an [`Error`], for programs that act on it. See [`Error::code`].
        ///
        /// It is serialized as [its name](Self::as_str).
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
        #[non_exhaustive]
        pub enum ErrorCode {
            $($(#[$doc])* $code,)*
        }

        impl ErrorCode {
            pub const ALL: &[Self] = &[$(Self::$code),*];

            /// The value of the key `code` in JSON.
            pub fn as_str(self) -> &'static str {
                match self {
                    $(Self::$code => $name,)*
                }
            }
        }
    };
}

codes! {
    /// A write may have been made, and a repeat may make it twice.
    LostSightOf = "lost_sight_of";
    /// A write may have been made.
    UnknownOutcome = "unknown_outcome";
    /// The process of a task was killed from outside. The task is retried.
    KilledProcess = "killed_process";
    OverQuota = "over_quota";
    /// Another coordinator has the job.
    Superseded = "superseded";
    /// The peers that run a task die of it.
    DeadlyTask = "deadly_task";
    /// A peer's directory is a copy, or was rolled back.
    ForgottenPromises = "forgotten_promises";
    /// The way to a peer carries short packets, and drops long ones.
    LongPacketsLost = "long_packets_lost";
    /// The peer was started without `--allow-exec`.
    RunsNoPrograms = "runs_no_programs";
    /// The peer's `--allow-remote` does not cover a URL.
    RemoteNotAllowed = "remote_not_allowed";
    UnknownRoute = "unknown_route";
    UnknownParameter = "unknown_parameter";
    UnknownField = "unknown_field";
    SubqueryTooLarge = "subquery_too_large";
    Syntax = "syntax";
    UndefinedTable = "undefined_table";
    UndefinedFile = "undefined_file";
    UndefinedSchema = "undefined_schema";
    UndefinedColumn = "undefined_column";
    /// The shell has not found a program.
    CommandNotFound = "command_not_found";
    /// A vacuum would delete files that a write may still need.
    ShortRetention = "short_retention";
    UndefinedFunction = "undefined_function";
    UndefinedType = "undefined_type";
    UndefinedTimeZone = "undefined_time_zone";
    UndefinedSavepoint = "undefined_savepoint";
    UndefinedSetting = "undefined_setting";
    /// Values of two types meet, and neither converts to the other.
    TypeMismatch = "type_mismatch";
    SeveralRows = "several_rows";
    SeveralMatches = "several_matches";
    /// A query has called `error(message)`.
    Raised = "raised";
    NegativeRoot = "negative_root";
    InvalidPattern = "invalid_pattern";
    DivisionByZero = "division_by_zero";
    Overflow = "overflow";
    NullViolation = "null_violation";
    TooLong = "too_long";
    /// A string is not a valid date, time or interval.
    InvalidTime = "invalid_time";
    /// A string is not a value of the type that it is converted to.
    InvalidText = "invalid_text";
    OutOfRange = "out_of_range";
    CheckViolation = "check_violation";
    /// Two rows have the same primary or unique key.
    UniqueViolation = "unique_violation";
    ForeignKeyViolation = "foreign_key_violation";
    /// A foreign key needs a table or a key that is dropped.
    DependentObjects = "dependent_objects";
    DuplicateSchema = "duplicate_schema";
    DuplicateName = "duplicate_name";
    /// A table lacks a column that is written or named as its key.
    MissingColumn = "missing_column";
    AmbiguousColumn = "ambiguous_column";
    Ungrouped = "ungrouped";
    ReadOnlyTransaction = "read_only_transaction";
    ActiveTransaction = "active_transaction";
    NotSupported = "not_supported";
    /// A user's own code has failed: a Rust task or actor, a Python function, or a program.
    TaskFailed = "task_failed";
    /// A program has exceeded its memory limit.
    MemoryLimit = "memory_limit";
    /// A program has exceeded its output limit.
    OutputLimit = "output_limit";
    /// The folder for a job's output is not empty.
    OutputExists = "output_exists";
    /// A write was not made, because other writers kept changing the name.
    Contended = "contended";
    /// A partly delivered answer was lost, and computing it again gave other bytes.
    AnswerLost = "answer_lost";
    /// A job began under another release, and must be submitted again.
    InterruptedByUpgrade = "interrupted_by_upgrade";
}

impl Display for ErrorCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl FromStr for ErrorCode {
    type Err = Error;

    fn from_str(name: &str) -> Result<Self, Error> {
        let code = Self::ALL.iter().copied().find(|code| code.as_str() == name);
        code.ok_or_else(|| Error::invalid(format!("'{name:.80}' is not an error code of this release"), ""))
    }
}

impl Serialize for ErrorCode {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.as_str())
    }
}

impl<'de> Deserialize<'de> for ErrorCode {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(de::Error::custom)
    }
}

/// Reads an optional code. One that only a later release knows counts as none.
pub(super) fn known<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<ErrorCode>, D::Error> {
    Ok(Option::<String>::deserialize(deserializer)?.and_then(|name| name.parse().ok()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire;

    #[test]
    fn a_code_is_serialized_as_its_name() {
        for &code in ErrorCode::ALL {
            let encoded = wire::encode(&code).unwrap();
            assert_eq!(encoded, wire::encode(&code.as_str()).unwrap());
            assert_eq!(wire::decode::<ErrorCode>(&encoded), Ok(code));
        }
        assert!("no_such_code".parse::<ErrorCode>().is_err());
    }

    #[test]
    fn an_error_with_the_code_of_a_later_release_is_read_without_it() {
        let later = wire::encode(&(0u8, "what", "hint", Some("no_such_code"))).unwrap();
        assert_eq!(wire::decode(&later), Ok(Error::invalid("what", "hint")));
    }
}
