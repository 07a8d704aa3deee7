//! Appends to an object by compare-and-set of its manifest, and retries while others
//! append.
//!
//! ```text
//!   bytes ─▶ cut by themselves ─▶ all but the first chunk to their owners
//!                                     │
//!            read the name ◀──────────┴──────────┐
//!            join the last chunk and the first   │ another writer was faster
//!            compare-and-set of the name ────────┘
//! ```

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::TryStreamExt;
use futures::stream::BoxStream;
use shoal_cluster::common::ServiceFuture;
use shoal_cluster::common::fault_injection::InjectedBug;
use shoal_cluster::consensus::proposer::ProposalStart;
use shoal_types::{
    AppliedRequests, Error, ErrorCode, Etag, Format, Manifest, ObjectName, RegisterKey, RequestId, Result,
};

use crate::gc::lease::Lease;
use crate::metadata::names::{self, AppendOutcome, NameRecord, PendingAppend};
use crate::objects::Objects;
use crate::objects::append_payload::AppendPayload;
use crate::objects::format_detection::detect_format;
use crate::objects::tail_merge::tail_bytes;

/// How often an append is retried because other writers were faster. Appends through
/// one peer take turns, so these come through other peers; each round lets one of them
/// through.
const TRIES: u64 = 100;

/// The pause before the first retry, its growth, and its maximum; half of it is random.
const PAUSE_MS: u64 = 10;
const PAUSE_MS_MAX: u64 = 500;

/// After this time the name is read again, since the body may have taken long.
const FRESH: Duration = Duration::from_secs(1);

/// How often the end of the object and the head are in memory while they are joined.
const MERGE_COPIES: usize = 3;

/// A name, as an append has found it.
pub struct AppendTarget {
    name: ObjectName,
    found: NameRecord,
    read: Duration,
}

impl AppendTarget {
    /// Whether it is a live name, and no object.
    pub fn is_live(&self) -> bool {
        self.found.is_live()
    }
}

impl Objects {
    /// Reads the name that an append goes to.
    pub async fn append_target(&self, name: ObjectName) -> Result<AppendTarget> {
        let read = self.ports.clock.now();
        Ok(AppendTarget { found: self.metadata.read_record(&name).await?, name, read })
    }

    /// Appends `body` to an object, or creates it. Returns once every new chunk is
    /// synced on its owners and the name is written. The append takes effect as a whole
    /// or not at all, behind all that was there at that moment. With `version`, only if
    /// that was this version.
    ///
    /// `id` identifies this append: a repeated one with the same id is made once, as
    /// long as [`AppliedRequests`] remembers it. `format` is that of a new object. An existing
    /// object must have the same one, unless it is [`Format::Bytes`], which the object
    /// then becomes.
    ///
    /// Costs the appended bytes and about one chunk, however long the object is.
    ///
    /// # Errors
    /// [`Error::Conflict`] if it is another version, if others were faster [`TRIES`]
    /// times, or if it can no longer be determined whether it was made;
    /// [`Error::Invalid`] if more bytes would break the object's format.
    pub fn append(
        self: &Arc<Self>,
        target: AppendTarget,
        format: Option<Format>,
        id: RequestId,
        version: Option<Etag>,
        body: BoxStream<'static, Result<Bytes>>,
    ) -> ServiceFuture<'_, Result<Manifest>> {
        Box::pin(async move {
            let AppendTarget { name, mut found, read } = target;
            let key = RegisterKey::Object(name.clone());
            if let Some(made) = made(&name, &found, id)? {
                // The sender's body is read to its end.
                let mut body = body;
                while body.try_next().await?.is_some() {}
                return Ok(made);
            }
            expect(&name, &found, version.as_ref())?;
            let (body, _charge) = self.metered(&name, false, body).await?;
            let (of_new, body) = detect_format(&name, format, body).await?;
            // A new object that is appended to is plain bytes if more bytes would break its
            // format, unless its name says the format.
            let of_new =
                if of_new.grows() || of_new == Format::of_name(name.as_str()) { of_new } else { Format::Bytes };
            let (mut payload, head) =
                AppendPayload::take_in(self, &name, format_after(&name, &found, format, of_new)?, body).await?;
            let _lock = self.append_locks.of(&name, self.me).await?;
            let merged_bytes = found.manifest.as_ref().map_or(0, |it| tail_bytes(it, payload.bytes)) + head.length();
            let _room;
            (payload.head, _room) = head.load(MERGE_COPIES * merged_bytes).await?;
            let (mut lease, mut tried): (Lease, Option<AppliedRequests>) = (payload.lease.clone(), None);
            let mut in_doubt = None;
            let appended = async {
                for round in 0..TRIES {
                    // Other writers wait until this one is done.
                    let slot = self.consensus.slot_if_contended(&key).await;
                    if round > 0 && slot.is_none() {
                        let pause = (PAUSE_MS * round).min(PAUSE_MS_MAX);
                        let pause = pause / 2 + self.random() % pause.div_ceil(2);
                        self.ports.clock.sleep(Duration::from_millis(pause)).await;
                    }
                    // The body may have taken hours, and others may have had their turn.
                    if round > 0 || slot.is_some() || self.ports.clock.now() > read + FRESH {
                        found = self.metadata.read_record(&name).await?;
                    }
                    if let Some(made) = made(&name, &found, id)? {
                        return Ok(made);
                    }
                    if tried.as_ref().is_some_and(|before| !found.appends.would_tell_since(before)) {
                        let found = "whether the change was made is unknown and cannot be told any more: \
                                     many others have changed it since";
                        return Err(Error::conflict(name.to_string(), found).with_code(ErrorCode::LostSightOf));
                    }
                    expect(&name, &found, version.as_ref())?;
                    let format = format_after(&name, &found, format, of_new)?;
                    if let (0, Some(there)) = (payload.bytes, &found.manifest) {
                        return Ok(there.clone());
                    }
                    let is_forgotten = self.has_injected(InjectedBug::AppendsTwice);
                    let appends = if is_forgotten { found.appends.clone() } else { found.appends.and(id) };
                    if lease.is_due(self) {
                        let rest: Vec<_> = payload.rest.iter().map(|chunk| chunk.id).collect();
                        lease = self.gc.claim(&rest, self.metadata.durability(&name).await?).await?;
                    }
                    let joined =
                        self.merge_tail(&name, found.manifest.as_ref(), &payload, format, appends.count()).await;
                    let manifest = match joined {
                        Ok(manifest) => found.followed_by(manifest, self.metadata.version_clock(&name).await?),
                        // If the object was replaced, its old chunks may be gone.
                        Err(Error::ChunkLost { .. }) if !self.metadata.read_record(&name).await?.is_as(&found) => {
                            continue;
                        }
                        Err(error) => return Err(error),
                    };
                    let begin = if slot.is_some() { ProposalStart::WithSlot } else { ProposalStart::Racing };
                    let appending = PendingAppend { id, appends, begin };
                    let replace = self.metadata.replace(&name, &found, &manifest, appending, lease.expiry(&self.node));
                    match self.gc.list_leased(std::slice::from_ref(&payload.lease), Box::pin(replace)).await {
                        Ok(AppendOutcome::Written) => return Ok(manifest),
                        Ok(AppendOutcome::WasMade(there)) => return Ok(there),
                        Ok(AppendOutcome::Refused) => self.consensus.note_contended(&key),
                        // The append may take effect, and will then be found.
                        Err(error @ Error::Conflict { .. }) if error.is_in_doubt() => {
                            tried.get_or_insert_with(|| found.appends.clone());
                            in_doubt.get_or_insert(error);
                        }
                        // Another writer was faster.
                        Err(Error::Conflict { .. }) => self.consensus.note_contended(&key),
                        Err(error) => return Err(error),
                    }
                }
                Err(Error::contended(name.to_string(), TRIES))
            };
            appended.await.map_err(|error| outcome(error, in_doubt))
        })
    }

    /// Appends any bytes, as a file system does. Text stays cut at its records. Everything else
    /// becomes plain bytes, which queries read by the format of the name: so a Parquet file can
    /// be written piece by piece.
    pub async fn append_bytes(
        self: &Arc<Self>,
        name: ObjectName,
        id: RequestId,
        body: BoxStream<'static, Result<Bytes>>,
    ) -> Result<Manifest> {
        let target = self.append_target(name).await?;
        let there = target.found.manifest.as_ref().map(|there| there.format);
        let format = there.unwrap_or_else(|| Format::of_name(target.name.as_str()));
        self.append(target, Some(if format.is_text() { format } else { Format::Bytes }), id, None, body).await
    }
}

/// The result of an append that ended with `error` after an earlier attempt was
/// `in_doubt`.
fn outcome(error: Error, in_doubt: Option<Error>) -> Error {
    match in_doubt {
        // The last error says nothing about the earlier attempt, unless it says that
        // the object was appended to and removed.
        Some(in_doubt) if !matches!(error, Error::NotFound { .. }) && !error.is_lost_sight_of() => in_doubt,
        Some(_) | None => error,
    }
}

/// The object, if this append has already been made.
fn made(name: &ObjectName, found: &NameRecord, id: RequestId) -> Result<Option<Manifest>> {
    match (found.appends.contains(id), &found.manifest) {
        (true, None) => Err(names::removed_since(name, "appended to")),
        (true, there) => Ok(there.clone()),
        (false, _) => Ok(None),
    }
}

fn expect(name: &ObjectName, found: &NameRecord, version: Option<&Etag>) -> Result<()> {
    found.manifest.iter().try_for_each(|there| there.require_object(name.as_str()))?;
    match (version, &found.manifest) {
        (None, _) => Ok(()),
        (Some(version), Some(there)) if there.etag == *version => Ok(()),
        (Some(_), there) => Err(names::conflict(name, there.as_ref())),
    }
}

/// The format of the object after the append; `of_new` for a new object.
fn format_after(name: &ObjectName, found: &NameRecord, wanted: Option<Format>, of_new: Format) -> Result<Format> {
    let Some(there) = found.manifest.as_ref().filter(|there| there.bytes > 0) else {
        return Ok(of_new);
    };
    match wanted {
        Some(Format::Bytes) => Ok(Format::Bytes),
        Some(wanted) if wanted != there.format => Err(Error::invalid(
            format!("'{name}' is {}, and {} would be appended", there.format.as_str(), wanted.as_str()),
            "leave out --format, or append plain bytes with --format bytes",
        )),
        Some(_) | None if there.format.grows() => Ok(there.format),
        Some(_) | None => Err(Error::invalid(
            format!("'{name}' is a file of format {}, which bytes behind its end would break", there.format.as_str()),
            "put another object beside it: a query reads all that match a pattern; or append with --format bytes, \
             and it is no table any more",
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The earlier doubt was reported instead, which clients retry: so the append was
    /// made twice just when the peer knew that it could not tell.
    #[test]
    fn an_append_that_was_lost_sight_of_is_not_told_as_one_that_may_be_asked_for_again() {
        let conflict = |found: &str| Error::conflict("b/k", found);
        let (doubt, lost) = (
            conflict("others").with_code(ErrorCode::UnknownOutcome),
            conflict("others").with_code(ErrorCode::LostSightOf),
        );
        let removed = names::removed_since(&"b/k".parse().unwrap(), "appended to");
        for last in [lost.clone(), removed] {
            assert_eq!(outcome(last.clone(), Some(doubt.clone())), last);
        }
        let refused = conflict("it has ETag 7");
        assert_eq!(outcome(refused.clone(), Some(doubt.clone())), doubt);
        assert_eq!(outcome(refused.clone(), None), refused);
    }
}
