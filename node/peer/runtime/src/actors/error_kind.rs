//! The kind of an error, as clients and the Python code of actors get it.

use shoal_types::Error;

/// The name of an error's variant, in snake case.
pub fn error_kind(error: &Error) -> &'static str {
    match error {
        _ if error.is_unknown_outcome() => "unknown_outcome",
        Error::Invalid { .. } => "invalid",
        Error::NotFound { .. } => "not_found",
        Error::Unauthenticated { .. } => "unauthenticated",
        Error::Forbidden { .. } => "forbidden",
        Error::Conflict { .. } => "conflict",
        Error::BadData { .. } | Error::WrongGuess { .. } => "bad_data",
        Error::OutOfMemory { .. } => "out_of_memory",
        Error::Cancelled => "cancelled",
        Error::Unreachable { .. } => "unreachable",
        Error::NoQuorum { .. } => "no_quorum",
        Error::Timeout { .. } => "timeout",
        Error::Busy { .. } => "busy",
        Error::StaleLayout { .. } => "stale_layout",
        Error::ChunkLost { .. } => "chunk_lost",
        Error::OutputLost { .. } => "output_lost",
        Error::DiskFull { .. } => "disk_full",
        Error::DiskFailed { .. } => "disk_failed",
        Error::NotReady { .. } => "not_ready",
        Error::BadFrame { .. } => "bad_frame",
        Error::Exhausted { .. } => "exhausted",
        Error::Bug { .. } => "bug",
        Error::OtherReplicas { .. } => "other_replicas",
    }
}
