//! The errors of commands, and their exit codes.

use std::fmt::Display;
use std::io::Write;
use std::process::ExitCode;

use shoal_gateway::ClientError;
use shoal_types::{Error, ErrorClass};

use crate::terminal::printable;

/// The request failed.
const REQUEST: u8 = 1;
/// The command was called wrongly. Clap's own errors have this code too.
const USAGE: u8 = 2;
/// No peer is reachable, or the mesh is in trouble.
const MESH: u8 = 3;
/// Copies of chunks are missing or corrupt.
const COPIES: u8 = 4;
/// The base of exit codes for signals: shells use 128 plus the signal's number.
const SIGNALLED: u8 = 128;

/// The reason why a command failed, with its exit code.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Failure {
    /// An error to print, with a hint that may be empty.
    Message { code: u8, message: String, hint: String },
    /// An exit code only: the error is already printed, or the reader has gone.
    Silent(u8),
}

impl Failure {
    /// The request cannot be fulfilled: exit code 1.
    pub fn request(message: impl Display, hint: impl Display) -> Self {
        Self::Message { code: REQUEST, message: message.to_string(), hint: hint.to_string() }
    }

    /// The command line is invalid: exit code 2.
    pub fn usage(message: impl Display, hint: impl Display) -> Self {
        Self::Message { code: USAGE, message: message.to_string(), hint: hint.to_string() }
    }

    /// No peer is reachable, or the mesh cannot answer: exit code 3.
    pub fn mesh(message: impl Display, hint: impl Display) -> Self {
        Self::Message { code: MESH, message: message.to_string(), hint: hint.to_string() }
    }

    /// Copies are missing or corrupt: exit code 4. The caller has printed the details.
    pub fn copies() -> Self {
        Self::Silent(COPIES)
    }

    /// A signal ended the command.
    pub fn signalled(signal: i32) -> Self {
        Self::Silent(SIGNALLED.wrapping_add(u8::try_from(signal).unwrap_or(0)))
    }

    /// An operation on a file or directory failed: `cannot {doing} '{path}'`.
    pub fn file(doing: &str, path: &std::path::Path, error: &std::io::Error) -> Self {
        Self::request(format!("cannot {doing} '{}': {error}", path.display()), "")
    }

    /// Prefixes the message with the item that it concerns, unless it names the item already.
    pub fn about(self, thing: impl Display) -> Self {
        match self {
            Self::Message { code, message, hint } => {
                let thing = thing.to_string();
                let message = if message.contains(&thing) { message } else { format!("{thing}: {message}") };
                Self::Message { code, message, hint }
            }
            silent @ Self::Silent(_) => silent,
        }
    }

    /// Replaces the hint.
    pub fn hinting(self, hint: impl Display) -> Self {
        match self {
            Self::Message { code, message, .. } => Self::Message { code, message, hint: hint.to_string() },
            silent @ Self::Silent(_) => silent,
        }
    }

    /// Whether the mesh is at fault, and not the request.
    pub fn is_mesh_error(&self) -> bool {
        matches!(self, Self::Message { code: MESH, .. })
    }

    /// Whether the command was called wrongly.
    pub fn is_usage_error(&self) -> bool {
        matches!(self, Self::Message { code: USAGE, .. })
    }

    /// Prints the error and its hint on stderr, and returns the exit code.
    pub fn report(&self) -> ExitCode {
        match self {
            Self::Message { code, message, hint } => {
                // A closed stderr must not change the exit code.
                let _ = writeln!(std::io::stderr(), "error: {}", printable(message));
                if !hint.is_empty() {
                    let _ = writeln!(std::io::stderr(), "hint: {}", printable(hint));
                }
                ExitCode::from(*code)
            }
            Self::Silent(code) => ExitCode::from(*code),
        }
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        let code = match error.class() {
            _ if error.is_unknown_outcome() => MESH,
            ErrorClass::User | ErrorClass::Bug => REQUEST,
            ErrorClass::Retry => MESH,
        };
        Self::Message { code, message: error.to_string(), hint: error.hint() }
    }
}

impl From<ClientError> for Failure {
    fn from(error: ClientError) -> Self {
        let hint = error.hint();
        match error {
            ClientError::Shoal(error) => Self::from(error).hinting(hint),
            error => Self::mesh(&error, hint),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use shoal_types::PeerId;

    fn code(failure: Failure) -> u8 {
        match failure {
            Failure::Message { code, .. } | Failure::Silent(code) => code,
        }
    }

    #[test]
    fn the_exit_code_tells_a_wrong_request_from_a_mesh_in_trouble() {
        assert_eq!(code(Error::invalid("x", "").into()), 1);
        assert_eq!(code(Error::NotReady { peer: PeerId::from_bytes([0; 32]), why: "x".into() }.into()), 3);
        assert_eq!(code(ClientError::Shoal(Error::not_found("x", "")).into()), 1);
        assert_eq!(code(ClientError::NoPeer { address: "a".into(), why: "b".into() }.into()), 3);
        assert_eq!(code(Failure::signalled(2)), 130);
    }

    #[test]
    fn one_among_many_is_named_once() {
        let about = |message: &str| match Failure::mesh(message, "").about("b/x") {
            Failure::Message { message, .. } => message,
            Failure::Silent(_) => panic!("silent"),
        };
        assert_eq!(about("it took too long"), "b/x: it took too long");
        assert_eq!(about("there is no object 'b/x'"), "there is no object 'b/x'");
    }
}
