//! Keeps a bucket within its quota.
//!
//! There is no shared counter. A peer that writes to the bucket measures it by a listing, and adds the bytes that it
//! has taken in since. It measures again when that is old, and before it refuses a write. So writes through several
//! peers at once can pass the quota by what the others have taken in since the last measurement.
//!
//! If no listing can be proved complete, the peer counts what the reachable acceptors of each name know.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures::stream::BoxStream;
use futures::{StreamExt, TryStreamExt};
use parking_lot::Mutex;
use shoal_cluster::common::ServiceFuture;
use shoal_types::{BucketLimits, BucketName, Error, ErrorCode, ObjectName, Result, StoredObject, units};
use tokio::sync::Mutex as AsyncMutex;

use crate::metadata::system_record::SystemRecord;
use crate::objects::Objects;

/// The bucket of the keys' scratch folders. What lies in its folder `BUCKET/` counts for that bucket.
pub const SCRATCH_BUCKET: &str = "_shoal-scratch";

/// A read-only key must not use up the quota of writers. Its folder counts for an empty bucket whose name begins so.
pub const READER_PREFIX: &str = "_shoal-reader-";

/// The quota of such a bucket, unless another is set.
const READER_QUOTA_BYTES: u64 = 16 << 30;

/// How long a quota is used after it was read.
const FRESH: Duration = Duration::from_secs(5);

/// How long a change waits until no peer uses the old quota. Clocks differ by a second at most.
pub(super) const FOLLOWED: Duration = Duration::from_secs(6);

/// Buckets whose quota is cached. Idle ones make room.
const REMEMBERED_MAX: usize = 4_096;

/// A measurement is used for so many times what it took, and for [`AGE_MIN`] at least. From half of that on, the next
/// one is made in the background.
const AGE_FACTOR: u32 = 40;
const AGE_MIN: Duration = Duration::from_secs(1);

/// A small write does not wait for a measurement that takes longer, if there is an old one.
const WAIT_MAX: Duration = Duration::from_secs(1);

/// A write is refused only by a measurement that is younger than so many times what it took.
const REFUSAL_AGE_FACTOR: u32 = 3;

/// The same holds for admitting a write of more than this share of the quota.
const LARGE_SHARE: u64 = 16;

/// Names that are listed in one page.
const PAGE: u32 = 1_000;

type Body = BoxStream<'static, Result<Bytes>>;

/// The accounts of the buckets that were written to lately.
#[derive(Default)]
pub(super) struct Quotas(Mutex<BTreeMap<BucketName, Arc<Account>>>);

#[derive(Default)]
struct Account {
    /// The limits, and when their reading began.
    limits: Mutex<Option<(Arc<BucketLimits>, Duration)>>,
    tally: Mutex<Tally>,
    measuring: Arc<AsyncMutex<()>>,
}

#[derive(Default)]
struct Tally {
    /// The bytes of all charges so far, and of those that have ended.
    charged: u64,
    ended: u64,
    last: Option<Measurement>,
}

#[derive(Clone, Copy)]
struct Measurement {
    bytes: u64,
    /// [`Tally::ended`] when it began. Later charges may be missing from it.
    ended: u64,
    began: Duration,
    took: Duration,
}

/// The bytes of one write. They count against the quota while this lives, and then until a listing shows them.
pub struct Charge {
    objects: Arc<Objects>,
    bucket: BucketName,
    account: Arc<Account>,
    quota: u64,
    /// The name whose present object the write replaces.
    replaces: Option<ObjectName>,
    began: Duration,
    bytes: AtomicU64,
    /// The length of that object, once the write needs its room.
    replaced_bytes: AtomicU64,
}

impl Objects {
    /// Counts `bytes` against the quota of the bucket of `name`.
    ///
    /// # Errors
    /// One that [is over the quota](Error::is_over_quota) if they do not fit.
    pub fn charge<'a>(
        self: &'a Arc<Self>,
        name: &'a ObjectName,
        is_replaced: bool,
        bytes: u64,
    ) -> ServiceFuture<'a, Result<Option<Arc<Charge>>>> {
        Box::pin(async move {
            let Some(bucket) = payer_of(name) else { return Ok(None) };
            let account = self.account(&bucket);
            let default = bucket.as_str().starts_with(READER_PREFIX).then_some(READER_QUOTA_BYTES);
            let Some(quota) = self.limits_in(&account, &bucket).await?.quota_bytes.or(default) else { return Ok(None) };
            let (objects, replaces, began) = (self.clone(), is_replaced.then(|| name.clone()), self.ports.clock.now());
            let (none, replaced_bytes) = (AtomicU64::new(0), AtomicU64::new(0));
            let charge = Charge { objects, bucket, account, quota, replaces, began, bytes: none, replaced_bytes };
            charge.add(bytes).await?;
            Ok(Some(Arc::new(charge)))
        })
    }

    /// Charges a body as it is read. It ends with an error where it passes the quota.
    pub(super) async fn metered(
        self: &Arc<Self>,
        name: &ObjectName,
        is_replaced: bool,
        body: Body,
    ) -> Result<(Body, Option<Arc<Charge>>)> {
        let Some(charge) = self.charge(name, is_replaced, 0).await? else { return Ok((body, None)) };
        let kept = Some(charge.clone());
        let metered = body.and_then(move |piece| {
            let charge = charge.clone();
            async move { charge.add(piece.len() as u64).await.map(|()| piece) }
        });
        Ok((metered.boxed(), kept))
    }

    /// The quota of a bucket, as it was a few seconds ago at most.
    pub async fn quota(&self, bucket: &BucketName) -> Result<Option<u64>> {
        Ok(self.limits_in(&self.account(bucket), bucket).await?.quota_bytes)
    }

    /// Whether a rule lets an object of this name expire, as of a few seconds ago at most.
    pub(super) async fn expires(&self, name: &ObjectName) -> Result<bool> {
        let bucket = name.bucket_name();
        let limits = self.limits_in(&self.account(&bucket), &bucket).await?;
        Ok(limits.expiry.iter().any(|it| !it.disabled && it.objects_s.is_some() && name.key().starts_with(&it.prefix)))
    }

    /// What counts against the quota of a bucket. Lists all of it.
    pub fn used_bytes<'a>(&'a self, bucket: &'a BucketName) -> ServiceFuture<'a, Result<u64>> {
        Box::pin(async move {
            // In the order in which bytes move, so that none is missed.
            let mut bytes = self.bytes_of_uploads(bucket).await?;
            let root = format!("{bucket}/");
            for prefix in &charged_prefixes(bucket) {
                let (mut after, mut more) = (None::<String>, true);
                while more {
                    let (objects, has_more) = self.metadata.list_stored(prefix, after.as_deref(), PAGE).await?;
                    after = objects.last().map(|object| object.name.to_string());
                    more = has_more && after.is_some();
                    let own = objects.iter().filter(|object| payer_of(&object.name).as_ref() == Some(bucket));
                    bytes += own.map(|object| object.manifest.bytes).sum::<u64>();
                }
            }
            let mut after = None;
            loop {
                let (versions, more) = self.metadata.list_versions(&root, after, PAGE).await?;
                after = versions.last().map(|version| version.place.clone());
                bytes += versions.iter().map(|version| version.manifest.bytes).sum::<u64>();
                if !more || after.is_none() {
                    return Ok(bytes);
                }
            }
        })
    }

    /// Like [`Objects::used_bytes`], from the members that are reachable. Names without a quorum count too.
    fn surveyed_bytes<'a>(&'a self, bucket: &'a BucketName) -> ServiceFuture<'a, Result<u64>> {
        Box::pin(async move {
            let mut bytes = self.surveyed_bytes_of_uploads(bucket).await?;
            for prefix in &charged_prefixes(bucket) {
                let add = |object: StoredObject| {
                    if payer_of(&object.name).as_ref() == Some(bucket) {
                        bytes += object.manifest.bytes;
                    }
                };
                self.metadata.survey_objects(prefix, add).await?;
            }
            Ok(bytes + self.metadata.survey_version_bytes(&format!("{bucket}/")).await?)
        })
    }

    fn account(&self, bucket: &BucketName) -> Arc<Account> {
        let mut accounts = self.quotas.0.lock();
        if accounts.len() >= REMEMBERED_MAX && !accounts.contains_key(bucket) {
            accounts.retain(|_, account| Arc::strong_count(account) > 1);
        }
        accounts.entry(bucket.clone()).or_default().clone()
    }

    async fn limits_in(&self, account: &Account, bucket: &BucketName) -> Result<Arc<BucketLimits>> {
        let (known, now) = (account.limits.lock().clone(), self.ports.clock.now());
        if let Some((limits, _)) = known.as_ref().filter(|(_, read)| now < *read + FRESH) {
            return Ok(limits.clone());
        }
        let limits = match (self.limits(bucket).await, known) {
            (Ok(limits), _) => Arc::new(limits),
            // The record has acceptors of its own, without which the bucket can still be written.
            (Err(_), Some((limits, _))) => limits,
            (Err(error), None) => return Err(error),
        };
        *account.limits.lock() = Some((limits.clone(), now));
        Ok(limits)
    }

    /// The caller holds [`Account::measuring`].
    async fn measure(&self, account: &Account, bucket: &BucketName) -> Result<()> {
        let mut began = self.ports.clock.now();
        let ended = account.tally.lock().ended;
        let bytes = match self.used_bytes(bucket).await {
            Err(Error::NoQuorum { .. }) => {
                // The wait for silent members must not extend the time for which the measurement is used.
                began = self.ports.clock.now();
                self.surveyed_bytes(bucket).await?
            }
            listed => listed?,
        };
        let took = self.ports.clock.now().saturating_sub(began);
        account.tally.lock().last = Some(Measurement { bytes, ended, began, took });
        Ok(())
    }
}

impl Charge {
    async fn add(&self, bytes: u64) -> Result<()> {
        if bytes == 0 {
            return Ok(());
        }
        let (last, now) = (self.account.tally.lock().last, self.objects.ports.clock.now());
        let is_large = self.bytes.load(Ordering::Relaxed).saturating_add(bytes) > self.quota / LARGE_SHARE;
        match last {
            Some(last) if is_large && last.began + last.took * REFUSAL_AGE_FACTOR < self.began => {
                self.measure_since(self.began).await?;
            }
            Some(last) if now < last.began + last.age_max() / 2 => {}
            Some(last) if now < last.began + last.age_max() || last.took > WAIT_MAX => self.measure_in_background(),
            Some(_) | None => self.measure_since(now).await?,
        }
        if self.take(bytes).is_ok() {
            return Ok(());
        }
        self.measure_since(now).await?;
        if let Some(name) = &self.replaces
            && self.objects.metadata.bucket_settings(&self.bucket).await?.history_s == 0
        {
            let replaced = self.objects.metadata.read(name).await?;
            self.replaced_bytes.store(replaced.map_or(0, |it| it.bytes), Ordering::Relaxed);
        }
        self.take(bytes).map_err(|used| self.refusal(used))
    }

    /// Adds the bytes if they fit. Otherwise returns what all else takes.
    fn take(&self, bytes: u64) -> Result<(), u64> {
        let mut tally = self.account.tally.lock();
        let used = tally.last.map_or(0, |last| last.bytes + (tally.charged - last.ended));
        if used.saturating_add(bytes) > self.quota.saturating_add(self.replaced_bytes.load(Ordering::Relaxed)) {
            return Err(used.saturating_sub(self.bytes.load(Ordering::Relaxed)));
        }
        tally.charged += bytes;
        self.bytes.fetch_add(bytes, Ordering::Relaxed);
        Ok(())
    }

    /// Measures the bucket, unless that was begun at about `since` or later.
    async fn measure_since(&self, since: Duration) -> Result<()> {
        let _measuring = self.account.measuring.lock().await;
        let last = self.account.tally.lock().last;
        if last.is_some_and(|last| last.began + last.took * REFUSAL_AGE_FACTOR > since) {
            return Ok(());
        }
        self.objects.measure(&self.account, &self.bucket).await
    }

    fn measure_in_background(&self) {
        let Ok(measuring) = self.account.measuring.clone().try_lock_owned() else { return };
        let (objects, account, bucket) = (self.objects.clone(), self.account.clone(), self.bucket.clone());
        self.objects.spawn("measure a bucket", async move {
            let _measuring = measuring;
            if let Err(error) = objects.measure(&account, &bucket).await {
                tracing::info!(%error, %bucket, "could not measure a bucket for its quota");
            }
        });
    }

    fn refusal(&self, used: u64) -> Error {
        let (bucket, used, quota) = (&self.bucket, units::bytes(used), units::bytes(self.quota));
        let remedy = match bucket.as_str().starts_with(READER_PREFIX) {
            true => "unpersist other DataFrames of this key",
            false => "remove objects, old versions, dropped tables, unfinished uploads or stored answers",
        };
        Error::invalid(
            format!("the quota is used up: the bucket '{bucket}' holds {used} of {quota}, and this does not fit"),
            format!("{remedy}; or raise it: shoal bucket set {bucket} --quota SIZE"),
        )
        .with_code(ErrorCode::OverQuota)
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        self.account.tally.lock().ended += *self.bytes.get_mut();
    }
}

impl Measurement {
    fn age_max(&self) -> Duration {
        (self.took * AGE_FACTOR).max(AGE_MIN)
    }
}

/// How the name of a record tells the bucket whose quota it counts against.
enum Payer {
    /// It begins with `BUCKET/`.
    Folder,
    /// It ends in `@BUCKET`, if it has a payer.
    Suffix,
}

fn payer_of_kind(kind: SystemRecord) -> Option<Payer> {
    use SystemRecord as Kind;
    match kind {
        Kind::ActorHead | Kind::ActorCode => Some(Payer::Folder),
        Kind::Answer => Some(Payer::Suffix),
        // Unfinished uploads are measured by their own records.
        Kind::Upload | Kind::UploadPart => None,
        // These are small, or have a bound of their own.
        Kind::Keys
        | Kind::Credentials
        | Kind::CertificateAuthority
        | Kind::Bucket
        | Kind::Cors
        | Kind::Limits
        | Kind::TrashReminder
        | Kind::Job
        | Kind::JobTombstone
        | Kind::CachedResult
        | Kind::Session
        | Kind::SessionPart
        | Kind::Lock
        | Kind::StreamMarker
        | Kind::ReplicationSlot
        | Kind::ActorMarker
        | Kind::ActorReplies
        | Kind::ActorHolds => None,
    }
}

/// The prefixes of the objects that may count against a bucket's quota.
fn charged_prefixes(bucket: &BucketName) -> Vec<String> {
    let records = SystemRecord::ALL.iter().filter_map(|kind| match payer_of_kind(*kind)? {
        Payer::Folder => Some(format!("{}{bucket}/", kind.path())),
        Payer::Suffix => Some(kind.path()),
    });
    [format!("{bucket}/"), format!("{SCRATCH_BUCKET}/{bucket}/")].into_iter().chain(records).collect()
}

/// The bucket whose quota a name counts against.
fn payer_of(name: &ObjectName) -> Option<BucketName> {
    if name.bucket() == SCRATCH_BUCKET {
        return name.key().split('/').next()?.parse().ok();
    }
    if name.bucket() != BucketName::SYSTEM {
        return Some(name.bucket_name());
    }
    let (kind, rest) = SystemRecord::of(name)?;
    match payer_of_kind(kind)? {
        Payer::Folder => rest.split('/').next()?.parse().ok(),
        Payer::Suffix => rest.rsplit_once('@')?.1.parse().ok(),
    }
}
