//! Errors as Hadoop has them: a `RemoteException` that names a Java class.

use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use serde_json::json;
use shoal_types::{Error, ErrorClass};

use crate::path::Path;
use crate::reply;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Exception {
    pub(crate) class: ExceptionClass,
    pub(crate) message: String,
}

/// The Java classes that clients tell apart.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ExceptionClass {
    IllegalArgument,
    UnsupportedOperation,
    AccessControl,
    FileNotFound,
    FileAlreadyExists,
    ParentNotDirectory,
    DirectoryNotEmpty,
    EndOfFile,
    DiskFull,
    OverQuota,
    /// The request had no effect, and may succeed later or at another peer.
    Retriable,
    Io,
}

impl ExceptionClass {
    pub(crate) fn saying(self, message: impl Into<String>) -> Exception {
        Exception { class: self, message: message.into() }
    }

    /// A wrong key is no 401, since clients do not show the message of that.
    const fn on_the_wire(self) -> (StatusCode, &'static str) {
        match self {
            Self::IllegalArgument => (StatusCode::BAD_REQUEST, "java.lang.IllegalArgumentException"),
            Self::UnsupportedOperation => (StatusCode::BAD_REQUEST, "java.lang.UnsupportedOperationException"),
            Self::AccessControl => (StatusCode::FORBIDDEN, "org.apache.hadoop.security.AccessControlException"),
            Self::FileNotFound => (StatusCode::NOT_FOUND, "java.io.FileNotFoundException"),
            Self::FileAlreadyExists => (StatusCode::FORBIDDEN, "org.apache.hadoop.fs.FileAlreadyExistsException"),
            Self::ParentNotDirectory => (StatusCode::FORBIDDEN, "org.apache.hadoop.fs.ParentNotDirectoryException"),
            Self::DirectoryNotEmpty => (StatusCode::FORBIDDEN, "org.apache.hadoop.fs.PathIsNotEmptyDirectoryException"),
            Self::EndOfFile => (StatusCode::FORBIDDEN, "java.io.EOFException"),
            Self::DiskFull => (StatusCode::FORBIDDEN, "org.apache.hadoop.fs.ClusterStorageCapacityExceededException"),
            Self::OverQuota => (StatusCode::FORBIDDEN, "org.apache.hadoop.hdfs.protocol.DSQuotaExceededException"),
            Self::Retriable => (StatusCode::SERVICE_UNAVAILABLE, "org.apache.hadoop.ipc.RetriableException"),
            Self::Io => (StatusCode::INTERNAL_SERVER_ERROR, "java.io.IOException"),
        }
    }

    fn of(error: &Error) -> Self {
        match error {
            // An append or a rename that is sent again might be made twice.
            _ if error.is_in_doubt() => Self::Io,
            _ if error.is_over_quota() => Self::OverQuota,
            Error::Invalid { .. } | Error::BadData { .. } => Self::IllegalArgument,
            Error::Unauthenticated { .. } | Error::Forbidden { .. } => Self::AccessControl,
            Error::NotFound { .. } => Self::FileNotFound,
            Error::DiskFull { .. } => Self::DiskFull,
            _ if error.class() == ErrorClass::Retry => Self::Retriable,
            _ => Self::Io,
        }
    }
}

impl Exception {
    /// Clients look for the words "does not exist".
    pub(crate) fn missing(path: &Path) -> Self {
        ExceptionClass::FileNotFound.saying(format!("{path} does not exist"))
    }

    pub(crate) fn exists(path: &Path) -> Self {
        ExceptionClass::FileAlreadyExists.saying(format!("{path} already exists"))
    }

    /// The error of a write under `path`, which was to be absent.
    pub(crate) fn of_creating(path: &Path, error: Error) -> Self {
        match error {
            Error::Conflict { .. } if !error.is_in_doubt() => Self::exists(path),
            error => error.into(),
        }
    }
}

impl From<Error> for Exception {
    fn from(error: Error) -> Self {
        let hint = if error.is_in_doubt() { "a change may still take effect".to_owned() } else { error.hint() };
        // `hadoop fs` shows the first line only.
        ExceptionClass::of(&error).saying(if hint.is_empty() { error.to_string() } else { format!("{error} ({hint})") })
    }
}

impl IntoResponse for Exception {
    fn into_response(self) -> Response {
        let (status, class) = self.class.on_the_wire();
        let exception =
            json!({ "exception": class.rsplit('.').next(), "javaClassName": class, "message": self.message });
        (status, reply::json(&json!({ "RemoteException": exception }))).into_response()
    }
}

#[cfg(test)]
mod tests {
    use shoal_types::ErrorCode;

    use super::*;

    #[test]
    fn only_what_had_no_effect_is_retriable() {
        let class = |error| Exception::from(error).class;
        assert_eq!(class(Error::NoQuorum { what: "b/k".into(), answered: 1, needed: 2 }), ExceptionClass::Retriable);
        assert_eq!(class(Error::Timeout { what: "an append".into(), ms: 1 }), ExceptionClass::Io);
        let created = |code: Option<ErrorCode>| {
            let conflict = Error::conflict("b/k", "others").with_code(code);
            Exception::of_creating(&Path::parse("/b/k").unwrap(), conflict).class
        };
        assert_eq!(
            (created(None), created(Some(ErrorCode::UnknownOutcome))),
            (ExceptionClass::FileAlreadyExists, ExceptionClass::Io)
        );
    }
}
