//! The table from Shoal's errors to those of S3.

use http::StatusCode;
use s3s::{S3Error, S3ErrorCode, S3Result};
use shoal_types::{Error, ErrorClass};

use crate::names::xml_text;

/// What can be tried again is `SlowDown`, which every client does try again.
pub fn to_s3(error: Error) -> S3Error {
    let code = match &error {
        Error::Unauthenticated { .. } => S3ErrorCode::InvalidAccessKeyId,
        Error::Forbidden { .. } => S3ErrorCode::AccessDenied,
        Error::NotFound { .. } => S3ErrorCode::NoSuchKey,
        // Of a write without a condition: others were faster.
        Error::Conflict { .. } => S3ErrorCode::SlowDown,
        Error::DiskFull { .. } => S3ErrorCode::Custom("InsufficientStorage".into()),
        _ if error.is_over_quota() => S3ErrorCode::Custom("QuotaExceeded".into()),
        other => match other.class() {
            ErrorClass::User => S3ErrorCode::InvalidArgument,
            ErrorClass::Retry => S3ErrorCode::SlowDown,
            ErrorClass::Bug => S3ErrorCode::InternalError,
        },
    };
    if error.class() == ErrorClass::Bug {
        tracing::error!(%error, "an S3 request has failed");
    }
    let mut answer = with_code(code, &error);
    if matches!(error, Error::DiskFull { .. }) {
        answer.set_status_code(StatusCode::INSUFFICIENT_STORAGE);
    } else if error.is_over_quota() {
        answer.set_status_code(StatusCode::FORBIDDEN);
    }
    answer
}

/// The message and the hint of an error under a code that the caller knows better.
pub(crate) fn with_code(code: S3ErrorCode, error: &Error) -> S3Error {
    let hint = error.hint();
    let message = if hint.is_empty() { error.to_string() } else { format!("{error}; {hint}") };
    S3Error::with_message(code, xml_text(&message))
}

/// [`to_s3`] for results.
pub(crate) trait OrS3<T> {
    fn or_s3(self) -> S3Result<T>;
}

impl<T> OrS3<T> for shoal_types::Result<T> {
    fn or_s3(self) -> S3Result<T> {
        self.map_err(to_s3)
    }
}
