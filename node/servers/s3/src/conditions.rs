//! Conditional requests, as in RFC 9110, section 13.

use s3s::dto::{ETagCondition, Timestamp};
use s3s::{S3Error, S3ErrorCode, S3Result, s3_error};
use shoal_runtime::{Peer, PutCondition};
use shoal_types::{Error, Etag, ObjectName, StoredObject};

use crate::error::{OrS3, to_s3};
use crate::names::timestamp;

/// The conditions on an object that is read or copied.
pub(crate) struct ReadConditions<'a> {
    pub(crate) if_match: &'a Option<ETagCondition>,
    pub(crate) if_none_match: &'a Option<ETagCondition>,
    pub(crate) if_modified_since: &'a Option<Timestamp>,
    pub(crate) if_unmodified_since: &'a Option<Timestamp>,
}

impl ReadConditions<'_> {
    /// Whether the object is another than the one that the client has. An ETag outranks a time.
    ///
    /// # Errors
    /// `PreconditionFailed` if it is not the one that the client expects.
    pub(crate) fn is_modified(&self, object: &StoredObject) -> S3Result<bool> {
        let modified = timestamp(object.manifest.modified_ms);
        let is_expected = match self.if_match {
            Some(condition) => is_named(condition, object),
            None => self.if_unmodified_since.as_ref().is_none_or(|since| modified <= *since),
        };
        if !is_expected {
            return Err(failed());
        }
        Ok(match self.if_none_match {
            Some(condition) => !is_named(condition, object),
            None => self.if_modified_since.as_ref().is_none_or(|since| modified > *since),
        })
    }
}

/// The conditions on a name that is written.
#[derive(Clone)]
pub(crate) struct WriteConditions {
    pub(crate) if_match: Option<ETagCondition>,
    pub(crate) if_none_match: Option<ETagCondition>,
}

impl WriteConditions {
    /// The condition for the name's register. All but `If-None-Match: *` are checked now as well, by a read.
    pub(crate) async fn resolve(&self, peer: &Peer, name: &ObjectName) -> S3Result<PutCondition> {
        match (&self.if_match, &self.if_none_match) {
            (None, None) => Ok(PutCondition::Always),
            (None, Some(ETagCondition::Any)) => Ok(PutCondition::IfAbsent),
            _ => self.check_now(peer, name).await,
        }
    }

    /// Like [`Self::resolve`], and fails before a long write if a condition does not hold now.
    pub(crate) async fn check_now(&self, peer: &Peer, name: &ObjectName) -> S3Result<PutCondition> {
        if self.if_match.is_none() && self.if_none_match.is_none() {
            return Ok(PutCondition::Always);
        }
        let Some(object) = peer.find_object(name).await.or_s3()? else {
            return match self.if_match {
                Some(_) => Err(s3_error!(NoSuchKey, "If-Match needs an object, and there is none")),
                None => Ok(PutCondition::IfAbsent),
            };
        };
        if self.if_match.as_ref().is_some_and(|condition| !is_named(condition, &object))
            || self.if_none_match.as_ref().is_some_and(|condition| is_named(condition, &object))
        {
            return Err(failed());
        }
        Ok(match (&self.if_match, &self.if_none_match) {
            (Some(ETagCondition::Any), None) => PutCondition::IfPresent,
            _ => unchanged(&object),
        })
    }
}

/// The condition that a name still has this object.
pub(crate) fn unchanged(object: &StoredObject) -> PutCondition {
    PutCondition::IfMatch(Etag(object.s3_etag()))
}

/// The error of a write under a condition. A write that may have been made is never said to have failed.
pub(crate) fn refusal(condition: &PutCondition, error: Error) -> S3Error {
    match error {
        Error::Conflict { .. } if *condition != PutCondition::Always && !error.is_in_doubt() => failed(),
        other => to_s3(other),
    }
}

pub(crate) fn failed() -> S3Error {
    S3Error::with_message(S3ErrorCode::PreconditionFailed, "the object is not as the request's condition expects")
}

/// Whether a condition names the object. s3s takes a list of ETags for one, with quotes inside.
pub(crate) fn is_named(condition: &ETagCondition, object: &StoredObject) -> bool {
    let etag = object.s3_etag();
    let is_its = |named: &str| named.trim().trim_start_matches("W/").trim_matches('"') == etag;
    condition.as_etag().is_none_or(|named| named.value().split(',').any(is_its))
}
