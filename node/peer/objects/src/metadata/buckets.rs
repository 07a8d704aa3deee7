//! The settings of buckets: a record for each bucket that has its own.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use shoal_cluster::common::ServiceFuture;
use shoal_cluster::common::durability::Durability;
use shoal_cluster::common::timestamp::Timestamp;
use shoal_cluster::consensus::proposer::ProposalStart;
use shoal_register::{Decision, Ending};
use shoal_types::{
    BucketChange, BucketName, BucketSettings, Error, ObjectName, RegisterKey, RegisterKind, RegisterPlace,
    RegisterSpan, Result,
};

use crate::metadata::Metadata;

/// How long settings are used after they were read, so that most puts need not ask.
const FRESH: Duration = Duration::from_secs(5);

/// Clocks differ by this at most.
const SKEW_MAX: Duration = Duration::from_secs(1);

/// How long a change waits until no peer uses the old settings.
const FOLLOWED: Duration = FRESH.saturating_add(SKEW_MAX);

/// Buckets whose settings are cached.
const REMEMBERED_MAX: usize = 4_096;

/// Buckets in a page of them.
const PAGE: u32 = 500;

/// Settings that were read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct CachedSettings {
    pub(crate) settings: BucketSettings,
    /// When the reading began.
    since: Timestamp,
}

impl CachedSettings {
    /// Whether a write that began with these settings would be too old by now for a
    /// peer that has changed them since.
    pub(crate) fn is_outlived(&self, metadata: &Metadata) -> bool {
        self.since.age(metadata) >= FRESH + metadata.config.timing.name
    }

    fn is_over_at(&self, now: Timestamp) -> bool {
        self.since.until(now) >= FRESH
    }
}

/// Settings that were read lately.
#[derive(Default)]
pub(crate) struct BucketCache(Mutex<BTreeMap<BucketName, CachedSettings>>);

impl BucketCache {
    fn find(&self, bucket: &BucketName, now: Timestamp) -> Option<CachedSettings> {
        self.0.lock().get(bucket).filter(|believed| !believed.is_over_at(now)).copied()
    }

    fn remember(&self, bucket: &BucketName, believed: CachedSettings) {
        let mut known = self.0.lock();
        if known.len() >= REMEMBERED_MAX {
            known.retain(|_, earlier| !earlier.is_over_at(believed.since));
        }
        // Settings that do not fit are read each time.
        if known.len() < REMEMBERED_MAX {
            known.insert(bucket.clone(), believed);
        }
    }
}

fn decoded(value: Option<&Bytes>) -> Result<BucketSettings> {
    value.map_or_else(|| Ok(BucketSettings::default()), |value| shoal_stored::decode(value))
}

impl Metadata {
    /// The settings of a bucket, not older than [`FRESH`]. Costs a quorum read now and
    /// then.
    pub async fn bucket_settings(&self, bucket: &BucketName) -> Result<BucketSettings> {
        self.cached_settings(bucket).await.map(|believed| believed.settings)
    }

    /// The settings with their age, for an operation that takes a while.
    pub(crate) async fn cached_settings(&self, bucket: &BucketName) -> Result<CachedSettings> {
        let since = Timestamp::now(self);
        if let Some(known) = self.buckets.find(bucket, since) {
            return Ok(known);
        }
        let value = self.read_settings(bucket).await?;
        let believed = CachedSettings { settings: decoded(value.as_ref())?, since };
        self.buckets.remember(bucket, believed);
        Ok(believed)
    }

    /// How durable the chunks of an object must be.
    pub(crate) async fn durability(&self, name: &ObjectName) -> Result<Durability> {
        self.bucket_settings(&name.bucket_name()).await.map(Durability::from)
    }

    /// Changes the settings of a bucket and returns them. They hold for every put, at
    /// any peer, that begins after this has returned; that takes some seconds. A
    /// history takes as much longer as an operation on a name may: then no write is
    /// under way that would replace an object without keeping it.
    ///
    /// # Errors
    /// [`Error::Invalid`] for impossible settings; nothing is changed then.
    pub fn change_bucket<'a>(
        &'a self,
        bucket: &'a BucketName,
        change: BucketChange,
    ) -> ServiceFuture<'a, Result<BucketSettings>> {
        Box::pin(async move {
            let mut refused = None;
            let key = RegisterKey::Bucket(bucket.clone());
            let outcome = self.propose(&key, ProposalStart::Preparing, |found| {
                let changed = decoded(found).and_then(|settings| change.applied_to(settings).checked());
                match changed.and_then(|settings| shoal_stored::encode(&settings)) {
                    Ok(value) if found == Some(&value) => Decision::Leave,
                    Ok(value) => Decision::Write(Some(value)),
                    Err(error) => {
                        refused = Some(error);
                        Decision::Refuse
                    }
                }
            });
            let outcome = outcome.await?;
            if outcome.ending == Ending::Refused {
                return Err(refused.unwrap_or_else(|| Error::bug("settings refused for nothing")));
            }
            let asks_history = change.history_s.is_some_and(|wanted| wanted > 0);
            let under_way = if asks_history { self.config.timing.name } else { Duration::ZERO };
            self.ports.clock.sleep(FOLLOWED + under_way).await;
            decoded(outcome.value.as_ref())
        })
    }

    /// Buckets with settings of their own.
    pub async fn list_buckets(&self) -> Result<Vec<(BucketName, BucketSettings)>> {
        let (mut all, mut after) = (Vec::new(), None::<RegisterPlace>);
        loop {
            let page = self.scan(&RegisterSpan::all(RegisterKind::Bucket), after.as_ref(), PAGE).await?;
            for (key, value) in page.entries {
                if let (RegisterKey::Bucket(bucket), settings) = (key, decoded(value.as_ref())?)
                    && settings != BucketSettings::default()
                {
                    all.push((bucket, settings));
                }
            }
            match page.next {
                Some(next) => after = Some(next),
                None => return Ok(all),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_was_read_is_believed_for_a_while_and_memory_is_bounded() {
        let buckets = BucketCache::default();
        let at = |seconds| Timestamp { at: Duration::from_secs(seconds), wall_ms: 0 };
        let name = |n: usize| BucketName::new(format!("b{n}")).unwrap();
        let settings = BucketSettings { history_s: 60, ..BucketSettings::default() };
        let kept = |since| CachedSettings { settings, since: at(since) };
        buckets.remember(&name(0), kept(10));
        assert_eq!(buckets.find(&name(0), at(14)), Some(kept(10)));
        assert_eq!((buckets.find(&name(0), at(15)), buckets.find(&name(1), at(10))), (None, None));
        for n in 0..REMEMBERED_MAX + 10 {
            buckets.remember(&name(n), kept(20));
        }
        assert_eq!(buckets.0.lock().len(), REMEMBERED_MAX);
        assert_eq!(buckets.find(&name(REMEMBERED_MAX + 5), at(20)), None);
        buckets.remember(&name(REMEMBERED_MAX + 5), kept(30));
        assert_eq!(buckets.0.lock().len(), 1, "what is old makes room");
    }
}
