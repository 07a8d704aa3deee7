//! Reads the registers that a backup keeps, and writes them back. See docs/design/backups.md.

use std::sync::Arc;

use bytes::Bytes;
use futures::TryStreamExt;
use serde::{Deserialize, Serialize};
use shoal_cluster::consensus::proposer::ProposalStart;
use shoal_ports::ByteStream;
use shoal_register::{Decision, Ending};
use shoal_types::{
    BucketName, BucketSettings, ChunkId, ChunkRef, Error, NameValue, ObjectName, RegisterKey, RegisterOp,
    RegisterPlace, RegisterSpan, Result, wire,
};

use crate::gc::lease::Lease;
use crate::metadata::system_record::SystemRecord;
use crate::objects::Objects;
use crate::objects::held_bytes::HeldBytes;
use crate::objects::upload::ChunkUpload;

/// Registers in a page.
const PAGE: u32 = 1_000;

/// How often the lease is renewed for one record, while the layout changes.
const LISTING_TRIES: u32 = 8;

/// No chunk is longer.
const CHUNK_BYTES_MAX: usize = 64 << 20;

/// A value with the longest key.
const RECORD_BYTES_MAX: usize = RegisterOp::VALUE_BYTES_MAX + (4 << 10);

/// Buckets and folders of work under way, which mean nothing in another mesh.
const TRANSIENT_BUCKETS: [&str; 3] = ["_shoal-scratch", "_shoal-results", "_shoal-reader-"];
const TRANSIENT_FOLDERS: [&str; 2] = ["/_shoal-pending/", "/_shoal-staging/"];

/// A register with its value, as it is stored.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupRecord {
    pub key: RegisterKey,
    pub value: Bytes,
}

/// Records in the order of their keys. There may be none though more follow.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupPage {
    pub records: Vec<BackupRecord>,
    /// Where the next page begins; `None` when this is the last.
    pub next: Option<RegisterPlace>,
}

/// What a register is to a backup.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum RecordClass {
    /// An object, an old version or a stream.
    Data,
    Setting,
    /// The keys or the credentials.
    Secret,
    /// The record or the tombstone of a job. A backup keeps only what a repeat of its request needs.
    Request,
}

/// A record whose chunks are stored, and are kept for as long as this lives.
pub struct ReceivedRecord {
    pub record: BackupRecord,
    lease: Lease,
}

impl RecordClass {
    /// `None` for a register that no backup keeps.
    pub fn of(key: &RegisterKey) -> Option<Self> {
        let name = match key {
            RegisterKey::Layout(..) => return None,
            RegisterKey::Bucket(bucket) => return (bucket.as_str() != BucketName::SYSTEM).then_some(Self::Setting),
            RegisterKey::Object(name) | RegisterKey::Version(name, _) => name,
        };
        if name.bucket() != BucketName::SYSTEM {
            let is_transient = TRANSIENT_BUCKETS.iter().any(|bucket| name.bucket().starts_with(bucket))
                || TRANSIENT_FOLDERS.iter().any(|folder| name.as_str().contains(folder));
            return (!is_transient).then_some(Self::Data);
        }
        Self::of_kind(SystemRecord::of(name)?.0)
    }

    fn of_kind(kind: SystemRecord) -> Option<Self> {
        use SystemRecord as Kind;
        match kind {
            Kind::ActorHead | Kind::ActorCode | Kind::ActorMarker => Some(Self::Data),
            Kind::Bucket | Kind::Cors | Kind::Limits | Kind::TrashReminder => Some(Self::Setting),
            Kind::Keys | Kind::Credentials => Some(Self::Secret),
            // Each mesh has its own.
            Kind::CertificateAuthority => None,
            // A restored stream writes these again.
            Kind::StreamMarker | Kind::ReplicationSlot => None,
            Kind::Job | Kind::JobTombstone => Some(Self::Request),
            // A snapshot lists the pauses. The other holds end with their backup or restore.
            Kind::ActorHolds => None,
            // These belong to work under way, which ends with its mesh.
            Kind::Answer
            | Kind::CachedResult
            | Kind::Session
            | Kind::SessionPart
            | Kind::Upload
            | Kind::UploadPart
            | Kind::Lock
            | Kind::ActorReplies => None,
        }
    }
}

impl BackupRecord {
    /// The name of an object, a version or a stream.
    pub fn name(&self) -> Option<&ObjectName> {
        match &self.key {
            RegisterKey::Object(name) | RegisterKey::Version(name, _) => Some(name),
            RegisterKey::Layout(..) | RegisterKey::Bucket(_) => None,
        }
    }

    /// The value of a name; `None` for the settings of a bucket.
    pub fn name_value(&self) -> Result<Option<NameValue>> {
        self.name().map(|_| shoal_stored::decode(&self.value)).transpose()
    }

    /// The chunks that it lists, in order.
    pub fn chunks(&self) -> Result<Vec<ChunkRef>> {
        Ok(self.name_value()?.iter().flat_map(NameValue::chunks).cloned().collect())
    }

    /// How a restore begins to send it: its length in four bytes, and itself. The bytes of its chunks follow.
    pub fn head(&self) -> Result<Bytes> {
        let frame = wire::encode(self)?;
        Ok([&(frame.len() as u32).to_le_bytes(), &frame[..]].concat().into())
    }

    /// Whether it stands for nothing: a removed name, or default settings.
    fn is_vacant(&self) -> Result<bool> {
        Ok(match self.name_value()? {
            Some(value) => matches!(value, NameValue::Tombstone { .. }),
            None => shoal_stored::decode::<BucketSettings>(&self.value)?.checked()? == BucketSettings::default(),
        })
    }

    /// Whether this is `restored`, or the stream that it has become since.
    pub fn continues(&self, restored: &Self) -> bool {
        self.value == restored.value
            || match (self.name_value(), restored.name_value()) {
                (Ok(Some(NameValue::Stream { live: now, .. })), Ok(Some(NameValue::Stream { live: then, .. }))) => {
                    now.id == then.id
                }
                // One value may be stored in two versions.
                (Ok(Some(now)), Ok(Some(then))) => now == then,
                _ => false,
            }
    }
}

impl Objects {
    /// The records of a span after `after`, up to the class `last`. Each is current, but they are no snapshot.
    pub async fn backup_page(
        &self,
        span: &RegisterSpan,
        after: Option<&RegisterPlace>,
        last: RecordClass,
    ) -> Result<BackupPage> {
        let (page, mut records) = (self.metadata.scan(span, after, PAGE).await?, Vec::new());
        for (key, value) in page.entries {
            let is_kept = RecordClass::of(&key).is_some_and(|class| class <= last);
            let Some(record) = value.filter(|_| is_kept).map(|value| BackupRecord { key, value }) else { continue };
            if !record.is_vacant()? {
                records.push(record);
            }
        }
        Ok(BackupPage { records, next: page.next })
    }

    /// Reads a [head](BackupRecord::head) and stores the chunks that follow it, within the memory of uploads.
    pub async fn receive_record(self: &Arc<Self>, body: ByteStream) -> Result<ReceivedRecord> {
        let mut body = RecordBody { pieces: body, rest: Bytes::new() };
        let length = body.take(self, 4).await?.load(0).await?.0;
        let length = length.iter().rev().fold(0, |length, byte| length << 8 | usize::from(*byte));
        if length > RECORD_BYTES_MAX {
            return Err(no_record("it is too long"));
        }
        let frame = body.take(self, length).await?.load(length).await?.0;
        let record: BackupRecord = wire::decode(&frame).map_err(no_record)?;
        if RecordClass::of(&record.key).is_none() || record.is_vacant()? {
            return Err(no_record(format_args!("no backup keeps '{}'", record.key)));
        }
        let (chunks, Some(name)) = (record.chunks()?, record.name()) else {
            return Ok(ReceivedRecord { record, lease: Lease::new(self) });
        };
        let mut upload = ChunkUpload::new(self, self.metadata.durability(name).await?);
        for length in chunks.iter().map(|chunk| chunk.bytes as usize) {
            if length > CHUNK_BYTES_MAX {
                return Err(no_record("a chunk is too long"));
            }
            let (bytes, room) = body.take(self, length).await?.load(length).await?;
            upload.push_in(bytes, Arc::new(room)).await?;
        }
        let (stored, _, lease) = upload.finish().await?;
        if stored != chunks {
            return Err(no_record(format_args!("the bytes are not those of '{name}'")));
        }
        Ok(ReceivedRecord { record, lease })
    }

    /// Writes a record into its vacant register. Doing it again changes nothing.
    ///
    /// # Errors
    /// [`Error::Conflict`] if the register has something else.
    pub async fn restore_record(&self, ReceivedRecord { record, mut lease }: ReceivedRecord) -> Result<()> {
        for _ in 0..LISTING_TRIES {
            let (is_expired, mut is_late) = (lease.expiry(&self.node), false);
            let write = self.metadata.propose(&record.key, ProposalStart::Preparing, |found| {
                let found = found.map(|value| BackupRecord { key: record.key.clone(), value: value.clone() });
                is_late = false;
                match found {
                    Some(found) if found.continues(&record) => Decision::Leave,
                    Some(found) if !matches!(found.is_vacant(), Ok(true)) => Decision::Refuse,
                    _ if is_expired() => {
                        is_late = true;
                        Decision::Refuse
                    }
                    _ => Decision::Write(Some(record.value.clone())),
                }
            });
            match (self.gc.list_leased(std::slice::from_ref(&lease), Box::pin(write)).await?.ending, record.name()) {
                (Ending::Refused, Some(name)) if is_late => {
                    let chunks: Vec<ChunkId> = record.chunks()?.iter().map(|chunk| chunk.id).collect();
                    lease = self.gc.claim(&chunks, self.metadata.durability(name).await?).await?;
                }
                (Ending::Refused, None) if is_late => lease = Lease::new(self),
                (Ending::Refused, _) => {
                    let found = "it exists, and is not as in the backup";
                    return Err(Error::conflict(record.key.to_string(), found));
                }
                _ => return Ok(()),
            }
        }
        Err(self.not_ready("members come and go, and what was restored could not be listed in between"))
    }
}

/// The body of a restore, read in parts of known lengths.
struct RecordBody {
    pieces: ByteStream,
    rest: Bytes,
}

impl RecordBody {
    async fn take(&mut self, objects: &Arc<Objects>, length: usize) -> Result<HeldBytes> {
        let mut held = HeldBytes::new(objects);
        while held.length() < length {
            if self.rest.is_empty() {
                self.rest = self.pieces.try_next().await?.ok_or_else(|| no_record("it ends too early"))?;
            }
            held.push(self.rest.split_to(self.rest.len().min(length - held.length()))).await?;
        }
        Ok(held)
    }
}

fn no_record(why: impl std::fmt::Display) -> Error {
    Error::invalid(format!("the body is no record of a backup: {why}"), "restore with: shoal restore FOLDER")
}

#[cfg(test)]
mod tests {
    use futures::{StreamExt, stream};
    use shoal_types::{Format, RegisterKind};

    use super::*;
    use crate::metadata::conditional_write::PutCondition;

    fn body(pieces: Vec<Bytes>) -> ByteStream {
        stream::iter(pieces.into_iter().map(Ok)).boxed()
    }

    #[tokio::test]
    async fn a_record_is_restored_only_with_its_own_bytes_and_into_a_vacant_register() {
        let (old, new) = (crate::tests::alone().await, crate::tests::alone().await);
        let (name, content) = (ObjectName::new("b/x").unwrap(), Bytes::from(vec![7; 10_000]));
        let put = async |objects: &Arc<Objects>, content: Bytes| {
            objects.put(name.clone(), Format::Bytes.into(), PutCondition::Always.into(), body(vec![content])).await
        };
        put(&old.objects, content.clone()).await.unwrap();
        let page =
            old.objects.backup_page(&RegisterSpan::under(RegisterKind::Object, "b/"), None, RecordClass::Data).await;
        let [record] = &page.unwrap().records[..] else { panic!("one record") };
        let restore = async |content: Bytes| {
            let received = new.objects.receive_record(body(vec![record.head()?, content])).await?;
            new.objects.restore_record(received).await
        };
        for wrong in [content.slice(1..), Bytes::from(vec![8; 10_000])] {
            assert!(matches!(restore(wrong).await, Err(Error::Invalid { .. })));
        }
        for _ in 0..2 {
            restore(content.clone()).await.unwrap();
        }
        assert_eq!(new.objects.metadata.read(&name).await.unwrap(), old.objects.metadata.read(&name).await.unwrap());
        put(&new.objects, Bytes::from("later")).await.unwrap();
        assert!(matches!(restore(content).await, Err(Error::Conflict { .. })));
    }

    #[test]
    fn work_under_way_is_in_no_backup_and_secrets_are_a_class_of_their_own() {
        let class = |name: &str| RecordClass::of(&RegisterKey::Object(name.to_owned().try_into().unwrap()));
        for transient in [".shoal/answers/1", ".shoal/live/b/s", "b/_shoal-pending/1/x", "_shoal-scratch/b/x"] {
            assert_eq!(class(transient), None, "{transient}");
        }
        assert_eq!(class("b/_shoal-trash/1/x"), Some(RecordClass::Data));
        assert_eq!(class(".shoal/limits/b"), Some(RecordClass::Setting));
        assert_eq!(class(".shoal/keys/all"), Some(RecordClass::Secret));
    }
}
