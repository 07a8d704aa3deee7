//! The error by which workers fence off a coordinator whose job was taken over.

use shoal_types::{Error, ErrorCode, JobId};

/// A worker's answer to a coordinator of an earlier epoch.
pub(crate) fn superseded(job: JobId) -> Error {
    Error::conflict(format!("job {job}"), "another coordinator has taken it over").with_code(ErrorCode::Superseded)
}

pub(crate) fn is_superseded(error: &Error) -> bool {
    error.is(ErrorCode::Superseded)
}
