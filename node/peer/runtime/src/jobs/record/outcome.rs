//! Errors and log searches for writes whose outcome is unknown.

use std::sync::Arc;
use std::time::Duration;

use shoal_objects::metadata::conditional_write::PutCondition;
use shoal_ports::CommitSearch;
use shoal_types::{Error, ErrorClass, JobId, JobOptions, JobWork, QuerySource, Result};

use crate::jobs::record::{JobRecord, Records, name_of};
use crate::jobs::tables::Tables;

/// How long the record of a write is kept by default if its outcome was in doubt: its client may come back late.
pub(crate) const DOUBTED_KEEP_MS: u64 = 30 * 24 * 3_600_000;

/// A client has its answer if its peer is still alive so long after sending it.
const RECEIPT_DELAY: Duration = Duration::from_secs(5);

/// How a client learns whether its write was made.
#[derive(Clone, Copy)]
pub(crate) enum Remedy {
    /// It repeats the request, and the table's log settles it.
    Repeat,
    /// It has to look at what it wanted to write.
    Look,
}

/// The error for the client of a write that may have been made in spite of `cause`.
pub(crate) fn unknown_outcome(cause: &Error, remedy: Remedy, options: &JobOptions) -> Error {
    let remedy = match (remedy, options.request_id) {
        (Remedy::Repeat, Some(id)) => {
            format!("it may have been committed: repeat this statement with --request-id {id}, and it is made once")
        }
        (Remedy::Repeat | Remedy::Look, _) => {
            "it may have been committed: before you submit it anew, look at its output, or at DESCRIBE HISTORY of its \
             table"
                .to_owned()
        }
    };
    match cause {
        Error::Invalid { hint, .. } if cause.is_unknown_outcome() => {
            cause.clone().with_hint(if hint.is_empty() { remedy } else { format!("{hint}; {remedy}") })
        }
        // Its own hint may say that nothing was changed.
        _ => Error::unknown_outcome(cause, remedy),
    }
}

/// Whether a request starts a new job, although an earlier one has failed under its id.
///
/// It does if the user repeats it, and the cause may have passed. A job that a client has resent is not run again:
/// the first copy of that request may still arrive, and the client has been told that nothing will be written.
pub(crate) fn is_tried_again(earlier: &JobRecord, request: &JobOptions) -> bool {
    let may_pass = |failure: &Error| match failure {
        Error::Cancelled => earlier.is_abandoned,
        Error::Conflict { .. } => !failure.is_in_doubt(),
        _ => failure.class() == ErrorClass::Retry,
    };
    let failure = earlier.ending().and_then(|ending| ending.failure.as_ref());
    !request.is_resent && !earlier.options.is_resent && failure.is_some_and(may_pass)
}

/// The error of a failed write for a client that has repeated it. The cause may be long gone.
pub(crate) fn repeated_failure(mut failure: Error, job: JobId) -> Error {
    let remedy = format!("job {job} has ended so under this request id; to try again, first run: shoal job rm {job}");
    match &mut failure {
        Error::Invalid { hint, .. }
        | Error::NotFound { hint, .. }
        | Error::BadData { hint, .. }
        | Error::Forbidden { hint, .. } => *hint = if hint.is_empty() { remedy } else { format!("{hint}; {remedy}") },
        other => return Error::invalid(other.to_string(), remedy).with_code(other.code()),
    }
    failure
}

/// Whether a write with these options is kept for [`DOUBTED_KEEP_MS`] unless its client gets the answer.
pub(crate) fn needs_receipt(options: &JobOptions) -> bool {
    options.request_id.is_some() && options.keep_ms.is_none() && !options.is_detached
}

impl Records {
    /// Notes in the record of a write that its client has the answer, so that the record expires as usual.
    /// It then leaves no tombstone if the client has drawn the request's id and no user has repeated it.
    pub(crate) fn record_receipt(self: &Arc<Self>, job: JobId, is_repeat: bool) {
        let records = self.clone();
        self.node.spawn("job receipt", async move {
            records.node.ports.clock.sleep(RECEIPT_DELAY).await;
            if let Ok(Some((mut record, etag))) = records.read_record(job).await
                && record.job == job
                && record.awaits_receipt()
                && let Ok(name) = name_of(job)
            {
                record.options.keep_ms = Some(JobOptions::ATTACHED_KEEP_MS);
                record.is_remembered = is_repeat || record.options.request_id.is_some_and(|id| !id.is_drawn());
                // If this fails, the record is only kept longer.
                let _ = records.put_record(&name, &record, PutCondition::IfMatch(etag)).await;
            }
        });
    }

    /// Searches the log for the commit of a write that was first submitted at `since_ms`.
    pub(crate) async fn find_commit(&self, work: &JobWork, since_ms: u64, tables: Arc<Tables>) -> Result<CommitSearch> {
        let source = match work {
            JobWork::Query(query) => QuerySource::sql(&query.sql),
            JobWork::Source { source, .. } => source.clone(),
            JobWork::Program(_) | JobWork::Rust(_) => return Ok(CommitSearch::Untraceable),
        };
        self.node.ports.compute.find_commit(source, since_ms, tables).await
    }
}
