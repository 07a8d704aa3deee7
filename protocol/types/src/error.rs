//! Errors that survive the wire and say what to do next.

mod cause;
mod code;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

pub use self::code::ErrorCode;
use crate::{ChunkId, MeshId, OutputId, PeerId};

pub type Result<T, E = Error> = std::result::Result<T, E>;

/// Every failure that one part of the mesh reports to another.
///
/// The variants are shaped by what the receiver can do ([`Error::class`]): a user's error is
/// final, a peer's failure is retried elsewhere, a bug is reported as one.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Error {
    /// The request is not valid: a name, an option, a query.
    #[error("{what}")]
    Invalid {
        what: String,
        hint: String,
        #[serde(deserialize_with = "code::known")]
        code: Option<ErrorCode>,
    },
    /// It does not exist.
    #[error("{what}")]
    NotFound {
        what: String,
        hint: String,
        #[serde(deserialize_with = "code::known")]
        code: Option<ErrorCode>,
    },
    /// A conditional write found another version.
    #[error("'{name}' is not what was expected: {found}")]
    Conflict {
        name: String,
        found: String,
        #[serde(deserialize_with = "code::known")]
        code: Option<ErrorCode>,
    },
    /// User data that is not valid in its format.
    #[error("{object}: {what}")]
    BadData { object: String, what: String, hint: String },
    /// A task needs more memory than it may have.
    #[error("out of memory budget: {what}")]
    OutOfMemory { what: String },
    /// It was cancelled.
    #[error("cancelled")]
    Cancelled,

    /// A peer is unreachable, or was lost in the middle.
    #[error("peer {} cannot be reached: {why}", .peer.short())]
    Unreachable { peer: PeerId, why: String },
    /// Too few of the peers that must agree answered.
    #[error("no quorum for {what}: {answered} of {needed} needed peers answered")]
    NoQuorum { what: String, answered: u32, needed: u32 },
    /// The time limit has passed. It may still take effect.
    #[error("{what} took longer than {ms} ms")]
    Timeout { what: String, ms: u64 },
    /// The peer has reached a limit on its work.
    #[error("peer {} is busy", .peer.short())]
    Busy { peer: PeerId, retry_after_ms: u64 },
    /// The sender's layout is not the receiver's.
    #[error("layout version {theirs} was sent, version {ours} is in force")]
    StaleLayout { theirs: u64, ours: u64 },
    /// No reachable peer has an intact copy of the chunk.
    #[error("chunk {} has no whole copy on any reachable peer", .chunk.short())]
    ChunkLost { chunk: ChunkId },
    /// An exchange output was lost with its holder. Its producer must run again.
    #[error("output {output} is not on peer {} any more", .holder.short())]
    OutputLost { output: OutputId, holder: PeerId },
    /// A disk has no room.
    #[error("the disk of peer {} is full ({free_bytes} bytes free, {needed_bytes} needed)", .peer.short())]
    DiskFull { peer: PeerId, free_bytes: u64, needed_bytes: u64 },
    /// A disk failed. It is not used again until the peer restarts.
    #[error("the disk of peer {} failed: {why}", .peer.short())]
    DiskFailed { peer: PeerId, why: String },
    /// The peer is starting or stopping.
    #[error("peer {} is not ready: {why}", .peer.short())]
    NotReady { peer: PeerId, why: String },
    /// Invalid bytes from a peer.
    #[error("bad bytes from a peer: {what}")]
    BadFrame { what: String },
    /// Every attempt failed. Contains the first cause, which is never `Exhausted` itself
    /// ([`Error::exhausted`]).
    #[error("task {task} failed {attempts} times; the first cause: {cause}")]
    Exhausted {
        task: String,
        attempts: u32,
        #[serde(deserialize_with = "cause::deserialize")]
        cause: Box<Error>,
    },
    /// An invariant of Shoal is broken.
    #[error("internal error, please report it: {what}")]
    Bug { what: String },
    /// A peer was started with another number of copies of each chunk than the mesh that it
    /// belongs to or was to join.
    #[error("mesh {} keeps {theirs} copies of each chunk, and this peer was started with --replicas {wanted}", .mesh.short())]
    OtherReplicas { mesh: MeshId, theirs: u32, wanted: u32 },
    /// A plan was based on a sample, for example for the type of a column, and a task found
    /// other data. `notes` are for the engine that planned. Users get [`Error::BadData`]
    /// ([`Error::for_users`]).
    #[error("{object}: {what}")]
    WrongGuess { object: String, what: String, hint: String, notes: Bytes },
    /// The caller has shown no valid key where one is needed.
    #[error("{what}")]
    Unauthenticated { what: String, hint: String },
    /// The caller's key does not allow it.
    #[error("{what}")]
    Forbidden { what: String, hint: String },
}

/// `main` and `unwrap` print this form, so it is the message with its code and its hint.
impl std::fmt::Debug for Error {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{self}")?;
        self.code().iter().try_for_each(|code| write!(f, " [{}]", code.as_str()))?;
        match self.hint() {
            hint if hint.is_empty() => Ok(()),
            hint => write!(f, "\nhint: {hint}"),
        }
    }
}

/// Lets a program use `?` on its own I/O. An error of Shoal that a reader has wrapped is unwrapped.
impl From<std::io::Error> for Error {
    fn from(error: std::io::Error) -> Self {
        error.downcast().unwrap_or_else(|error| Self::invalid(error.to_string(), ""))
    }
}

/// What the receiver of an [`Error`] can do about it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ErrorClass {
    /// The request is wrong. Never retried.
    User,
    /// A peer, link or disk failed. Retried, elsewhere if possible.
    Retry,
    /// A bug in Shoal.
    Bug,
}

impl Error {
    pub fn invalid(what: impl Into<String>, hint: impl Into<String>) -> Self {
        Self::Invalid { what: what.into(), hint: hint.into(), code: None }
    }

    pub fn not_found(what: impl Into<String>, hint: impl Into<String>) -> Self {
        Self::NotFound { what: what.into(), hint: hint.into(), code: None }
    }

    pub fn conflict(name: impl Into<String>, found: impl Into<String>) -> Self {
        Self::Conflict { name: name.into(), found: found.into(), code: None }
    }

    /// Gives up a write that other writers have overtaken in every attempt.
    pub fn contended(name: impl Into<String>, attempts: impl std::fmt::Display) -> Self {
        Self::conflict(name, format!("others changed it at the same time, {attempts} times"))
            .with_code(ErrorCode::Contended)
    }

    /// Refuses a request that needs a feature that Shoal lacks.
    pub fn not_supported(what: impl Into<String>, hint: impl Into<String>) -> Self {
        Self::invalid(what, hint).with_code(ErrorCode::NotSupported)
    }

    /// Reports a failure of a user's own code.
    pub fn task_failed(what: impl Into<String>, hint: impl Into<String>) -> Self {
        Self::invalid(what, hint).with_code(ErrorCode::TaskFailed)
    }

    pub fn unauthenticated(what: impl Into<String>, hint: impl Into<String>) -> Self {
        Self::Unauthenticated { what: what.into(), hint: hint.into() }
    }

    pub fn forbidden(what: impl Into<String>, hint: impl Into<String>) -> Self {
        Self::Forbidden { what: what.into(), hint: hint.into() }
    }

    /// If the cause is `Exhausted` itself, its own cause is used.
    pub fn exhausted(task: impl Into<String>, attempts: u32, cause: Self) -> Self {
        let cause = match cause {
            Self::Exhausted { cause, .. } => cause,
            other => Box::new(other),
        };
        Self::Exhausted { task: task.into(), attempts, cause }
    }

    pub fn bug(what: impl Into<String>) -> Self {
        Self::Bug { what: what.into() }
    }

    /// The error as users get it, without details for the mesh.
    pub fn for_users(self) -> Self {
        match self {
            Self::WrongGuess { object, what, hint, .. } => Self::BadData { object, what, hint },
            other => other,
        }
    }

    /// Returns the cause of this error, if its variant does not tell all that programs act on.
    pub fn code(&self) -> Option<ErrorCode> {
        match self {
            Self::Invalid { code, .. } | Self::NotFound { code, .. } | Self::Conflict { code, .. } => *code,
            Self::Exhausted { cause, .. } => cause.code(),
            _ => None,
        }
    }

    /// Whether this error has that code.
    pub fn is(&self, code: ErrorCode) -> bool {
        self.code() == Some(code)
    }

    /// Replaces the code. A variant without a code stays as it is.
    #[must_use]
    pub fn with_code(mut self, new: impl Into<Option<ErrorCode>>) -> Self {
        if let Self::Invalid { code, .. } | Self::NotFound { code, .. } | Self::Conflict { code, .. } = &mut self {
            *code = new.into();
        }
        self
    }

    /// Replaces the hint. A variant whose hint is fixed stays as it is.
    #[must_use]
    pub fn with_hint(mut self, new: impl Into<String>) -> Self {
        if let Self::Invalid { hint, .. }
        | Self::NotFound { hint, .. }
        | Self::BadData { hint, .. }
        | Self::Unauthenticated { hint, .. }
        | Self::Forbidden { hint, .. }
        | Self::WrongGuess { hint, .. } = &mut self
        {
            *hint = new.into();
        }
        self
    }

    /// Returns an [`Error::Invalid`] with another message, and with the hint and the code of this error.
    #[must_use]
    pub fn reworded(&self, what: impl Into<String>) -> Self {
        Self::invalid(what, self.hint()).with_code(self.code())
    }

    /// The error of a write that may have been made in spite of `cause`. It is no [`Error::Conflict`], after which
    /// clients run a statement again.
    pub fn unknown_outcome(cause: impl std::fmt::Display, hint: impl Into<String>) -> Self {
        Self::invalid(format!("whether the change was made is unknown: {cause}"), hint)
            .with_code(ErrorCode::UnknownOutcome)
    }

    /// Whether this is an [unknown outcome](Self::unknown_outcome).
    pub fn is_unknown_outcome(&self) -> bool {
        matches!(self, Self::Invalid { .. }) && self.is_in_doubt()
    }

    /// This error, met after a write may have taken effect. One that is retried stays as it is: the next attempt
    /// finds out, and a job that gives up reports an unknown outcome by itself.
    #[must_use]
    pub fn after_write(self) -> Self {
        match self.class() == ErrorClass::Retry || self.is_unknown_outcome() {
            true => self,
            false => Self::unknown_outcome(&self, self.hint()),
        }
    }

    /// Whether the operation may have taken effect, or still will. A write with an id may be
    /// repeated, unless it [was lost sight of](Self::is_lost_sight_of).
    pub fn is_in_doubt(&self) -> bool {
        match self {
            Self::Timeout { .. } | Self::Unreachable { .. } => true,
            Self::Conflict { .. } | Self::Invalid { .. } => {
                matches!(self.code(), Some(ErrorCode::UnknownOutcome | ErrorCode::LostSightOf))
            }
            _ => false,
        }
    }

    /// Whether the outcome can no longer be determined. If the write is repeated, even under
    /// the same id, it may be made twice.
    pub fn is_lost_sight_of(&self) -> bool {
        self.is_in_doubt() && self.is(ErrorCode::LostSightOf)
    }

    pub fn class(&self) -> ErrorClass {
        match self {
            Self::Invalid { .. }
            | Self::NotFound { .. }
            | Self::Conflict { .. }
            | Self::BadData { .. }
            | Self::OutOfMemory { .. }
            | Self::Cancelled
            | Self::OtherReplicas { .. }
            | Self::Unauthenticated { .. }
            | Self::Forbidden { .. }
            | Self::WrongGuess { .. } => ErrorClass::User,
            Self::Unreachable { .. }
            | Self::NoQuorum { .. }
            | Self::Timeout { .. }
            | Self::Busy { .. }
            | Self::StaleLayout { .. }
            | Self::ChunkLost { .. }
            | Self::OutputLost { .. }
            | Self::DiskFull { .. }
            | Self::DiskFailed { .. }
            | Self::NotReady { .. }
            | Self::BadFrame { .. } => ErrorClass::Retry,
            Self::Exhausted { cause, .. } => cause.class(),
            Self::Bug { .. } => ErrorClass::Bug,
        }
    }

    /// What to do next, on a line of its own; may be empty.
    pub fn hint(&self) -> String {
        match self {
            Self::Invalid { hint, .. }
            | Self::NotFound { hint, .. }
            | Self::BadData { hint, .. }
            | Self::Unauthenticated { hint, .. }
            | Self::Forbidden { hint, .. }
            | Self::WrongGuess { hint, .. } => hint.clone(),
            Self::Conflict { .. } if self.is_lost_sight_of() => {
                "look at the object: asked for again, it may be made twice".into()
            }
            Self::Conflict { .. } => "read the current version and decide again".into(),
            Self::OutOfMemory { .. } => "give tasks more with --task-memory, or make the query smaller".into(),
            Self::Unreachable { .. } => "see who is there with: shoal status".into(),
            Self::NoQuorum { .. } => {
                "more than half of the peers that keep a name must be up, and two that take a chunk; see who is with: \
                 shoal status"
                    .into()
            }
            Self::Timeout { .. } => "trying again is safe".into(),
            Self::Busy { retry_after_ms, .. } => format!("try again in {retry_after_ms} ms"),
            Self::StaleLayout { .. } | Self::NotReady { .. } => "try again in a moment".into(),
            Self::ChunkLost { .. } => {
                "bring back a peer that held it (shoal status shows who is missing), or put the object again".into()
            }
            Self::OutputLost { .. } | Self::Cancelled | Self::BadFrame { .. } => String::new(),
            Self::DiskFull { .. } => "free some space there (shoal rm, then shoal gc), or add a peer".into(),
            Self::DiskFailed { .. } => "replace the disk, then restart that peer".into(),
            Self::Exhausted { cause, .. } => cause.hint(),
            Self::OtherReplicas { theirs, .. } => format!(
                "leave --replicas out, or give {theirs}; for single buckets: shoal bucket set BUCKET --copies N"
            ),
            Self::Bug { .. } => "RUST_LOG=debug tells more; include its output in the report".into(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_was_lost_sight_of_is_in_doubt_and_not_every_doubt_is_that() {
        let conflict = Error::conflict("b/k", "others");
        let of = |error: Error| (error.is_in_doubt(), error.is_lost_sight_of());
        assert_eq!(of(conflict.clone().with_code(ErrorCode::LostSightOf)), (true, true));
        assert_eq!(of(conflict.clone().with_code(ErrorCode::UnknownOutcome)), (true, false));
        assert_eq!(of(conflict), (false, false));
        assert_eq!(of(Error::Timeout { what: "an append".into(), ms: 1 }), (true, false));
    }

    #[test]
    fn a_message_does_not_decide_the_code() {
        let doubt = Error::unknown_outcome("a peer died", "");
        let quoted = Error::invalid(doubt.to_string(), "");
        assert!(quoted.code().is_none() && !quoted.is_in_doubt());
        assert!(doubt.reworded("anything else").is_unknown_outcome());
    }

    #[test]
    fn a_code_survives_a_new_hint_and_retries_but_not_a_write_in_doubt() {
        let no_table = Error::not_found("there is no table t", "").with_code(ErrorCode::UndefinedTable);
        assert!(Error::exhausted("1.2", 3, no_table.clone().with_hint("create it")).is(ErrorCode::UndefinedTable));
        assert!(no_table.after_write().is(ErrorCode::UnknownOutcome));
    }
}
