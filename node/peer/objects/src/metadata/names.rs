//! Names of objects: one record each.

use bytes::Bytes;
use shoal_cluster::common::ServiceFuture;
use shoal_cluster::common::fault_injection::InjectedBug;
use shoal_cluster::consensus::proposer::{Acceptors, ProposalOptions, ProposalStart};
use shoal_register::{Decision, Ending, Outcome};
use shoal_stored::Kind;
use shoal_types::{
    AppliedRequests, Attributes, BucketName, Error, ErrorCode, Manifest, NameValue, ObjectName, RegisterKey,
    RegisterOp, RequestId, Result, StoredObject,
};

use crate::metadata::conditional_write::{ConditionalWrite, PutCondition};
use crate::metadata::system_record::SystemRecord;
use crate::metadata::{Metadata, versions};

impl Metadata {
    /// The committed value of a register. If the acceptors disagree, they are brought
    /// to agree first, so that every later read sees the same or a newer value.
    pub(crate) fn quorum_read<'a>(&'a self, key: &'a RegisterKey) -> ServiceFuture<'a, Result<Option<Bytes>>> {
        Box::pin(async move {
            let outcome = self.propose(key, ProposalStart::Reading, |_| Decision::Leave).await?;
            Ok(outcome.value)
        })
    }

    /// Runs one operation on a register under the layout in force.
    ///
    /// # Errors
    /// [`Error::Invalid`] for a value that is too long, or that would replace one of a later release. It is then sent
    /// to no acceptor.
    pub(crate) async fn propose(
        &self,
        key: &RegisterKey,
        begin: ProposalStart,
        mut change: impl FnMut(Option<&Bytes>) -> Decision + Send,
    ) -> Result<Outcome> {
        self.await_first_layout().await;
        let mut refusal = None;
        let bounded = |found: Option<&Bytes>| {
            let decision = change(found);
            refusal = check_decision(key, found, &decision).err();
            if refusal.is_some() { Decision::Refuse } else { decision }
        };
        let placed_by = key.placed_by().ok_or_else(|| Error::bug("a layout is decided by its members"))?;
        let present = || {
            let layout = self.require_layout()?;
            let groups = layout.acceptors(placed_by).groups();
            Ok(Acceptors { groups, layout: layout.id() })
        };
        // One host replaces the head of an actor again and again.
        let is_head = matches!(SystemRecord::of_key(key), Some((SystemRecord::ActorHead, _)));
        let begin = if is_head && begin == ProposalStart::Racing { ProposalStart::Chained } else { begin };
        let proposing = ProposalOptions { begin, is_built_on };
        let outcome = self.consensus.propose(key.clone(), present()?, Some(&present), proposing, bounded).await?;
        refusal.filter(|_| outcome.ending == Ending::Refused).map_or(Ok(outcome), Err)
    }

    pub(super) async fn read_value(&self, name: &ObjectName) -> Result<Option<Bytes>> {
        self.quorum_read(&RegisterKey::Object(name.clone())).await
    }

    /// The record of a name.
    pub(crate) async fn read_record(&self, name: &ObjectName) -> Result<NameRecord> {
        NameRecord::of(self.read_value(name).await?)
    }

    /// Replaces the manifest of a name if its record is still `before`. Nothing changes
    /// once it `is_too_late` to list the new chunks.
    ///
    /// After an error the append may have taken effect, unless it has more chunks than
    /// an object can have ([`Error::Invalid`]).
    pub(crate) async fn replace(
        &self,
        name: &ObjectName,
        before: &NameRecord,
        written: &Manifest,
        appending: PendingAppend,
        is_too_late: impl Fn() -> bool + Send + Sync,
    ) -> Result<AppendOutcome> {
        let PendingAppend { id, appends, begin } = appending;
        Manifest::check_chunks(written.chunks.len())?;
        let value = put_by(written, &before.attributes.after_append(), appends)?;
        let mut change = |found: Option<&Bytes>| {
            if found == before.value.as_ref() && !is_too_late() {
                return Decision::Write(Some(value.clone()));
            }
            // An earlier attempt of this append was committed.
            match NameRecord::of(found.cloned()) {
                Ok(found) if found.appends.contains(id) => Decision::Leave,
                Ok(_) | Err(_) => Decision::Refuse,
            }
        };
        let outcome = self.change_name(name, true, begin, &mut change).await?;
        match outcome.ending {
            Ending::Written => Ok(AppendOutcome::Written),
            Ending::Left => match NameRecord::of(outcome.value)?.manifest {
                Some(manifest) => Ok(AppendOutcome::WasMade(manifest)),
                None => Err(removed_since(name, "appended to")),
            },
            Ending::Refused => Ok(AppendOutcome::Refused),
        }
    }

    /// The manifest of a name, if it exists.
    pub fn read<'a>(&'a self, name: &'a ObjectName) -> ServiceFuture<'a, Result<Option<Manifest>>> {
        Box::pin(async move {
            if self.has_injected(InjectedBug::StaleRead)
                && let Some(value) = self.read_local(name).await?
            {
                return manifest(Some(&value));
            }
            manifest(self.read_value(name).await?.as_ref())
        })
    }

    /// An injected bug: the value that was accepted here last, without asking others.
    async fn read_local(&self, name: &ObjectName) -> Result<Option<Bytes>> {
        let (store, key) = (self.ports.store.clone(), RegisterKey::Object(name.clone()));
        Ok(self.blocking(move || store.register_get(&key)).await?.and_then(|entry| entry.value))
    }

    /// Like [`Metadata::read`], with an error if the name does not exist.
    pub async fn require(&self, name: &ObjectName) -> Result<Manifest> {
        self.read(name).await?.ok_or_else(|| missing(name))
    }

    /// Writes the manifest of a name if the condition holds. Nothing changes once it
    /// `is_too_late` to list its chunks, or if this very request was made before.
    ///
    /// # Errors
    /// [`Error::NotFound`] if the object of that earlier request was removed since.
    pub(crate) async fn write(
        &self,
        name: &ObjectName,
        written: &Manifest,
        attributes: &Attributes,
        conditional: &ConditionalWrite,
        is_too_late: impl Fn() -> bool + Send + Sync,
    ) -> Result<WriteOutcome> {
        Manifest::check_chunks(written.chunks.len())?;
        attributes.check()?;
        if name.bucket() == BucketName::SYSTEM && SystemRecord::of(name).is_none() {
            return Err(Error::bug(format!("'{name}' is no listed kind of record")));
        }
        let clock = self.version_clock(name).await?;
        let (drawn, mut modified_ms) = (self.draw_id(&conditional.condition, clock), written.modified_ms);
        let (lists_chunks, mut is_late) = (!written.chunks.is_empty(), false);
        // If it is found later on, an earlier attempt of this write was committed.
        let mut was_made = None;
        let mut change = |found: Option<&Bytes>| {
            // An unreadable value remembers no requests.
            let there = NameRecord::of(found.cloned()).unwrap_or_default();
            let is_made = there.is_by(conditional.request) || there.is_by(drawn);
            was_made.get_or_insert(is_made);
            if is_made {
                return Decision::Leave;
            }
            is_late = lists_chunks && is_too_late();
            if is_late || there.is_live() || !holds(&conditional.condition, found) {
                return Decision::Refuse;
            }
            let written = there.followed_by(written.clone(), clock);
            modified_ms = written.modified_ms;
            put_by(&written, attributes, there.appends.put_by_drawn(drawn, conditional.request))
                .map_or(Decision::Refuse, |value| Decision::Write(Some(value)))
        };
        let outcome = self.change_name(name, true, begin_under(&conditional.condition), &mut change).await?;
        match outcome.ending {
            Ending::Refused if is_late => Ok(WriteOutcome::TooLate),
            Ending::Refused => Err(refusal(name, outcome.value.as_ref())?),
            Ending::Written => Ok(WriteOutcome::Written { modified_ms }),
            Ending::Left if was_made != Some(true) => Ok(WriteOutcome::Written { modified_ms }),
            Ending::Left => {
                let there = NameRecord::of(outcome.value)?;
                let is_replaced = !there.is_latest(conditional.request);
                let manifest = there.manifest.ok_or_else(|| removed_since(name, "put"))?;
                Ok(WriteOutcome::WasWritten(EarlierWrite { manifest, is_replaced }))
            }
        }
    }

    /// An id for a conditional write, or one that makes a version. If two clients write the same value at once, it
    /// tells which one succeeded. It also shows whether an attempt of unknown outcome
    /// was committed.
    pub(super) fn draw_id(&self, condition: &PutCondition, version_clock: Option<u64>) -> Option<RequestId> {
        (*condition != PutCondition::Always || version_clock.is_some()).then(|| RequestId::drawn(self.random()))
    }
}

/// Whether the value `now` was derived from `value`, which was decided on `before`: it
/// then contains the id that was drawn for that change.
fn is_built_on(before: Option<&Bytes>, value: Option<&Bytes>, now: Option<&Bytes>) -> Option<bool> {
    let [before, value, now] = [before, value, now].map(|held| NameRecord::of(held.cloned()).map(|it| it.appends));
    now.ok()?.has(&value.ok()?, &before.ok()?)
}

/// Checks that a decision is one that this peer may carry out.
fn check_decision(key: &RegisterKey, found: Option<&Bytes>, decision: &Decision) -> Result<()> {
    // Reads and repairs pass a value on as it is.
    let keeps_value =
        matches!(decision, Decision::Leave) || matches!(decision, Decision::Write(new) if new.as_ref() == found);
    if let Some(found) = found.filter(|_| !keeps_value) {
        let kind = if matches!(key, RegisterKey::Bucket(_)) { Kind::BucketSettings } else { Kind::Name };
        shoal_stored::check_version(kind, found)?;
    }
    match decision {
        Decision::Write(Some(value)) if value.len() > RegisterOp::VALUE_BYTES_MAX => Err(Error::invalid(
            format!("'{key}' would be {} bytes long, and {} is the most", value.len(), RegisterOp::VALUE_BYTES_MAX),
            "",
        )),
        Decision::Write(_) | Decision::Leave | Decision::Refuse => Ok(()),
    }
}

/// The manifest in a register's value; `None` if the name does not exist.
pub(super) fn manifest(value: Option<&Bytes>) -> Result<Option<Manifest>> {
    Ok(NameRecord::of(value.cloned())?.manifest)
}

/// The record of a name: its manifest, and the requests that led to it.
#[derive(Default)]
pub(crate) struct NameRecord {
    pub(crate) manifest: Option<Manifest>,
    pub(crate) attributes: Attributes,
    pub(crate) appends: AppliedRequests,
    /// The time of the removal, if it was made in a bucket with a history.
    pub(crate) deleted_ms: Option<u64>,
    /// All that the register holds.
    value: Option<Bytes>,
}

impl NameRecord {
    pub(super) fn of(value: Option<Bytes>) -> Result<Self> {
        let empty = Self::default();
        let record = match value.as_deref().map(shoal_stored::decode).transpose()? {
            Some(NameValue::Object { manifest, attributes, requests, replaced_ms: None }) => {
                Self { manifest: Some(manifest), attributes: *attributes, appends: requests, ..empty }
            }
            Some(NameValue::Stream { live, requests }) => {
                Self { manifest: Some(live.stand_in()), appends: requests, ..empty }
            }
            Some(NameValue::Tombstone { requests, deleted_ms, .. }) => Self { appends: requests, deleted_ms, ..empty },
            // Old versions have registers of their own.
            Some(NameValue::Object { replaced_ms: Some(_), .. }) | None => empty,
        };
        Ok(Self { value, ..record })
    }

    /// The number under which it is archived.
    pub(crate) fn version_number(&self) -> u64 {
        self.value.as_ref().map_or(0, versions::number)
    }

    /// The object, if there is one.
    pub(crate) fn into_object(self, name: ObjectName) -> Option<StoredObject> {
        Some(StoredObject { name, manifest: self.manifest?, attributes: self.attributes })
    }

    /// Whether it is a source, a materialized view or a sink, which no write of an object touches.
    pub(crate) fn is_live(&self) -> bool {
        self.manifest.as_ref().is_some_and(|manifest| manifest.live_kind().is_some())
    }

    /// Whether the name is unchanged since `other` was read.
    pub(crate) fn is_as(&self, other: &Self) -> bool {
        self.value == other.value
    }

    /// Whether this request was the last one to change it.
    pub(crate) fn is_latest(&self, request: Option<RequestId>) -> bool {
        request.is_some_and(|id| self.appends.is_latest(id))
    }

    /// Whether this request is among those that led to it.
    pub(crate) fn is_by(&self, request: Option<RequestId>) -> bool {
        request.is_some_and(|id| self.appends.contains(id))
    }
}

/// The outcome of an append.
pub(crate) enum AppendOutcome {
    Written,
    /// It was made before: this is the object now.
    WasMade(Manifest),
    /// The name was changed since it was read.
    Refused,
}

/// An append to be made.
pub(crate) struct PendingAppend {
    pub(crate) id: RequestId,
    /// All requests that have led to the new manifest.
    pub(crate) appends: AppliedRequests,
    pub(crate) begin: ProposalStart,
}

/// The object of a repeated request was `done` ("put", "appended to") and removed
/// since.
pub(crate) fn removed_since(name: &ObjectName, done: &str) -> Error {
    Error::not_found(
        format!("'{name}' was {done}, and removed since"),
        "to have it there, do so anew, under another id",
    )
}

pub(crate) fn missing(name: &ObjectName) -> Error {
    let folder = name.as_str().rsplit_once('/').map_or("", |(folder, _)| folder);
    Error::not_found(format!("there is no object '{name}'"), format!("see what there is with: shoal ls {folder}/"))
        .with_code(ErrorCode::UndefinedFile)
}

/// The outcome of a write.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum WriteOutcome {
    /// With the time that the object has got: a history may have given it a later one.
    Written {
        modified_ms: u64,
    },
    WasWritten(EarlierWrite),
    /// It was too late to list its chunks. Nothing has changed.
    TooLate,
}

/// The object that an earlier request of the same id has led to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct EarlierWrite {
    pub(crate) manifest: Manifest,
    /// Whether others have changed it since.
    pub(crate) is_replaced: bool,
}

/// The record's value for an object that was put.
pub(super) fn put_by(manifest: &Manifest, attributes: &Attributes, requests: AppliedRequests) -> Result<Bytes> {
    let (manifest, attributes) = (manifest.clone(), Box::new(attributes.clone()));
    shoal_stored::encode(&NameValue::Object { manifest, attributes, requests, replaced_ms: None })
}

/// The error for a write or removal that has found this value.
pub(super) fn refusal(name: &ObjectName, found: Option<&Bytes>) -> Result<Error> {
    let found = manifest(found)?;
    Ok(match found.as_ref().and_then(Manifest::live_kind) {
        Some(kind) => kind.is_no_object(name.as_str()),
        None => conflict(name, found.as_ref()),
    })
}

/// The error for a name with another version than expected.
pub(crate) fn conflict(name: &ObjectName, found: Option<&Manifest>) -> Error {
    let found = match found {
        Some(manifest) => format!("it has ETag {}", manifest.etag),
        None => "it does not exist".into(),
    };
    Error::conflict(name.to_string(), found)
}

/// A conditional write depends on an earlier read, and does not wait for a slot.
pub(super) fn begin_under(condition: &PutCondition) -> ProposalStart {
    match condition {
        PutCondition::Always => ProposalStart::Preparing,
        PutCondition::IfAbsent | PutCondition::IfPresent | PutCondition::IfMatch(_) => ProposalStart::Racing,
    }
}

pub(super) fn holds(condition: &PutCondition, found: Option<&Bytes>) -> bool {
    match condition {
        PutCondition::Always => true,
        // An unreadable value counts as an object.
        PutCondition::IfAbsent => matches!(manifest(found), Ok(None)),
        PutCondition::IfPresent => !matches!(manifest(found), Ok(None)),
        PutCondition::IfMatch(etag) => NameRecord::of(found.cloned()).is_ok_and(|there| {
            there.manifest.is_some_and(|it| {
                it.etag == *etag
                    || there.attributes.s3_etag_of(&it) == etag.0
                    || *condition == PutCondition::if_unchanged(&it)
            })
        }),
    }
}

/// The record's value for a removed name.
pub(super) fn gone(nonce: u64, requests: AppliedRequests, deleted_ms: Option<u64>) -> Result<Bytes> {
    shoal_stored::encode(&NameValue::Tombstone { nonce, requests, deleted_ms })
}

#[cfg(test)]
mod tests {
    use shoal_types::{ChunkId, ChunkRef, Etag, Format};

    use super::*;

    fn manifest(chunks: usize) -> Manifest {
        Manifest {
            bytes: chunks as u64,
            etag: Etag("e".into()),
            md5: None,
            format: Format::Bytes,
            modified_ms: 0,
            chunks: vec![ChunkRef { id: ChunkId::of(b"x"), bytes: 1 }; chunks],
            inline: None,
            reading: None,
        }
    }

    /// The proposer's own acceptor accepted a value that was too long for all others,
    /// and was left alone with it.
    #[tokio::test]
    async fn a_value_that_fits_no_frame_is_told_to_nobody_not_even_to_this_peers_acceptor() {
        let (services, name) = (crate::tests::alone().await, "a/b".parse::<ObjectName>().unwrap());
        let key = RegisterKey::Object(name.clone());
        let accepted = || services.ports.store.register_get(&key).unwrap().unwrap().accepted;
        let before = accepted();
        for (bytes, is_taken) in [(RegisterOp::VALUE_BYTES_MAX + 1, false), (RegisterOp::VALUE_BYTES_MAX, true)] {
            let write = |_: Option<&Bytes>| Decision::Write(Some(vec![0; bytes].into()));
            let outcome =
                services.metadata.propose(&key, ProposalStart::Preparing, write).await.map(|outcome| outcome.ending);
            assert_eq!(matches!(outcome, Err(Error::Invalid { .. })), !is_taken, "{outcome:?}");
            assert_eq!(accepted() > before, is_taken);
        }
    }

    #[tokio::test]
    async fn an_object_of_more_chunks_than_one_can_have_is_not_listed() {
        let (services, name) = (crate::tests::alone().await, "a/b".parse::<ObjectName>().unwrap());
        let before = services.metadata.read_record(&name).await.unwrap();
        let (long, id) = (manifest(Manifest::CHUNKS_MAX + 1), RequestId::drawn(1));
        let conditional = ConditionalWrite { condition: PutCondition::Always, request: None };
        let put = services.metadata.write(&name, &long, &Attributes::default(), &conditional, || false).await;
        let appends = before.appends.and(id);
        let appending = PendingAppend { id, appends, begin: ProposalStart::Racing };
        let appended = services.metadata.replace(&name, &before, &long, appending, || false).await;
        for refused in [put.map(drop), appended.map(drop)] {
            assert!(refused.unwrap_err().hint().contains("several objects"));
        }
        assert_eq!(services.metadata.read_record(&name).await.unwrap().value, before.value);
    }
}
