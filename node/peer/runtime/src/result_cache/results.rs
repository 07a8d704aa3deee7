//! The results that programs keep for reuse: objects in the mesh's own bucket, named by their keys.
//!
//! A result's date is renewed when it is used. Sweeps remove the expired ones, and the oldest beyond a budget.

mod local;

use std::collections::BTreeMap;
use std::ops::Deref;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use futures::future::try_join_all;
use futures::{StreamExt, TryStreamExt, stream};
use shoal_cluster::common::node::Node;
use shoal_objects::metadata::Metadata;
use shoal_objects::metadata::conditional_write::PutCondition;
use shoal_objects::metadata::system_record::SystemRecord;
use shoal_objects::objects::Objects;
use shoal_ports::{ByteStream, TableStore};
use shoal_types::{BucketName, Error, Format, Manifest, ObjectEntry, ObjectName, Result, ResultKey};

use super::answers::KeptAnswers;

const RESULTS: &str = SystemRecord::CachedResult.prefix();

const DAY_MS: u64 = 86_400_000;

/// A result that is used gets a new date once it is so old.
const RENEW_AFTER_MS: u64 = 2 * DAY_MS;

/// So it stays for at least 30 days after its last use.
const EXPIRE_AFTER_MS: u64 = 30 * DAY_MS + RENEW_AFTER_MS;

/// The quota of this empty bucket is the budget of all results.
const BUDGET_BUCKET: &str = "_shoal-results";
const BUDGET_BYTES_DEFAULT: u64 = 16 << 30;

/// A result counts for at least so many bytes, which bounds the number of names.
const CHARGE_BYTES_MIN: u64 = 16 << 10;

/// A peer sweeps when it has kept this share of the budget.
const SWEEP_SHARE: u64 = 8;

/// A key begins with so many digits of the hash of the bucket that its job has read, or of `*` for several.
const SOURCE_DIGITS: usize = 8;

/// Results that are listed in one page, and removed at the same time.
const PAGE: u32 = 200;
const REMOVED_AT_ONCE: usize = 16;

/// What a peer knows of the results that its tasks have kept.
pub(crate) struct KeptResults {
    metadata: Arc<Metadata>,
    objects: Arc<Objects>,
    answers: Arc<KeptAnswers>,
    bytes: AtomicU64,
    /// Whether they have displaced results of the last day, of which no job has been told.
    has_overflowed: AtomicBool,
}

impl KeptResults {
    pub(crate) fn new(metadata: &Arc<Metadata>, objects: &Arc<Objects>, answers: &Arc<KeptAnswers>) -> Self {
        Self {
            metadata: metadata.clone(),
            objects: objects.clone(),
            answers: answers.clone(),
            bytes: AtomicU64::new(0),
            has_overflowed: AtomicBool::new(false),
        }
    }

    pub(crate) async fn find_result(&self, key: ResultKey) -> Result<Option<ByteStream>> {
        let now_ms = self.ports.clock.wall_ms();
        if let Some(files) = self.local_results() {
            return local::find(files.as_ref(), key, now_ms).await;
        }
        let name = name_of(key)?;
        let Some(manifest) = self.metadata.read(&name).await? else { return Ok(None) };
        let age_ms = now_ms.saturating_sub(manifest.modified_ms);
        if (RENEW_AFTER_MS..EXPIRE_AFTER_MS).contains(&age_ms) {
            let renewed = Manifest { modified_ms: self.ports.clock.wall_ms(), ..manifest.clone() };
            let unchanged = PutCondition::IfMatch(manifest.etag.clone());
            if let Err(error) = self.objects.name_if(&name, &renewed, unchanged).await {
                tracing::debug!(%error, %key, "a kept result could not be renewed");
            }
        }
        Ok((age_ms < EXPIRE_AFTER_MS).then(|| self.objects.read(&manifest, None)))
    }

    /// Replaces what the key has: the caller could not use that. Its error becomes a warning of the job.
    pub(crate) async fn keep_result(self: &Arc<Self>, key: ResultKey, body: ByteStream) -> Result<()> {
        if let Some(files) = self.local_results() {
            if self.is_result_sweep_due(local::keep(files.as_ref(), key, body).await?, local::BUDGET_BYTES)
                && self.is_recent(local::sweep(files.as_ref(), self.ports.clock.wall_ms()).await?)
            {
                return Err(over_budget("only a mesh can have a larger one"));
            }
            return Ok(());
        }
        let put = self.objects.put(name_of(key)?, Format::Bytes.into(), PutCondition::Always.into(), body).await?;
        let (bytes, budget) = (put.manifest.bytes, self.result_budget().await?);
        if self.is_result_sweep_due(bytes, budget) {
            let results = self.clone();
            self.spawn("sweep results", async move {
                match results.sweep_results().await {
                    Ok(until_ms) => {
                        results.has_overflowed.fetch_or(results.is_recent(until_ms), Ordering::Relaxed);
                    }
                    Err(error) => tracing::debug!(%error, "kept results could not be swept"),
                }
            });
        }
        if self.has_overflowed.swap(false, Ordering::Relaxed) || bytes.max(CHARGE_BYTES_MIN) > budget {
            return Err(over_budget(&format!("raise it with: shoal bucket set {BUDGET_BUCKET} --quota SIZE")));
        }
        Ok(())
    }

    /// Removes the results beyond the budget, if that is this bucket's quota.
    pub(crate) async fn apply_result_budget(&self, changed: &BucketName) -> Result<()> {
        if self.has_mesh() && changed.as_str() == BUDGET_BUCKET {
            self.has_overflowed.store(false, Ordering::Relaxed);
            self.sweep_results().await?;
        }
        Ok(())
    }

    /// Removes the results that may have come from an object: those of all jobs that have read its bucket.
    pub(crate) async fn purge_results(&self, object: &ObjectName) -> Result<()> {
        // Sessions purge their temporary objects all the time.
        if !self.has_mesh() || object.as_str().split('/').any(|part| part.starts_with("_shoal")) {
            return Ok(());
        }
        self.answers.purge_answers();
        let removals = [object.bucket(), "*"].map(|source| async move {
            let prefix = format!("{RESULTS}{}", &blake3::hash(source.as_bytes()).to_hex()[..SOURCE_DIGITS]);
            self.remove_results(&prefix, |_| true).await
        });
        try_join_all(removals).await.map(drop)
    }

    /// Returns the date of the newest result that had to make room.
    pub(crate) async fn sweep_results(&self) -> Result<Option<u64>> {
        let (now_ms, budget, mut usage) = (self.time.expiry_ms(), self.result_budget().await?, Usage::default());
        // One that can never fit must not displace all older ones.
        self.remove_results(RESULTS, |entry| {
            entry.manifest.bytes > budget || !usage.admit(entry.manifest.modified_ms, entry.manifest.bytes, now_ms)
        })
        .await?;
        let Some(until_ms) = usage.evicted_until_ms(budget) else { return Ok(None) };
        self.remove_results(RESULTS, |entry| entry.manifest.modified_ms <= until_ms).await?;
        Ok(Some(until_ms))
    }

    fn is_recent(&self, date_ms: Option<u64>) -> bool {
        date_ms.is_some_and(|ms| self.ports.clock.wall_ms().saturating_sub(ms) < DAY_MS)
    }

    async fn remove_results(&self, prefix: &str, mut is_unwanted: impl FnMut(&ObjectEntry) -> bool) -> Result<()> {
        let mut after = None::<String>;
        loop {
            let (mut page, more) = self.metadata.list_system(prefix, after.as_deref(), PAGE).await?;
            after = page.last().map(|entry| entry.name.to_string());
            page.retain(&mut is_unwanted);
            let removals: Vec<_> = page.iter().map(|entry| self.metadata.remove_listed(entry)).collect();
            stream::iter(removals).buffer_unordered(REMOVED_AT_ONCE).try_collect::<()>().await?;
            if !more || after.is_none() {
                return Ok(());
            }
        }
    }

    async fn result_budget(&self) -> Result<u64> {
        Ok(self.objects.quota(&BucketName::new(BUDGET_BUCKET)?).await?.unwrap_or(BUDGET_BYTES_DEFAULT))
    }

    /// Counts a result. Without a mesh nothing sweeps in the background, so a process's first result does.
    fn is_result_sweep_due(&self, bytes: u64, budget: u64) -> bool {
        let (bytes, share) = (bytes.max(CHARGE_BYTES_MIN), (budget / SWEEP_SHARE).max(1));
        let before = self.bytes.fetch_add(bytes, Ordering::Relaxed);
        before == 0 && !self.has_mesh() || before / share != (before + bytes) / share
    }

    fn has_mesh(&self) -> bool {
        self.ports.files.is_none()
    }

    fn local_results(&self) -> Option<Arc<dyn TableStore>> {
        self.ports.files.as_ref()?.table_store()
    }
}

fn over_budget(remedy: &str) -> Error {
    Error::invalid(format!("the results of the last day exceed their budget; {remedy}"), "")
}

fn name_of(key: ResultKey) -> Result<ObjectName> {
    ObjectName::system(&format!("{RESULTS}{key}"))
}

/// The bytes of results, by their date.
#[derive(Default)]
struct Usage(BTreeMap<u64, u64>);

impl Usage {
    /// Counts a result, unless it has expired. Returns whether it did.
    fn admit(&mut self, modified_ms: u64, bytes: u64, now_ms: u64) -> bool {
        let is_live = now_ms.saturating_sub(modified_ms) < EXPIRE_AFTER_MS;
        if is_live {
            *self.0.entry(modified_ms).or_default() += bytes.max(CHARGE_BYTES_MIN);
        }
        is_live
    }

    /// The date of the newest result that does not fit into the budget.
    fn evicted_until_ms(&self, budget: u64) -> Option<u64> {
        let mut total = 0;
        self.0.iter().rev().find_map(|(modified_ms, bytes)| {
            total += bytes;
            (total > budget).then_some(*modified_ms)
        })
    }
}

impl Deref for KeptResults {
    type Target = Node;

    fn deref(&self) -> &Node {
        &self.metadata.node
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn expired_results_go_and_then_the_oldest_beyond_the_budget() {
        let mut usage = Usage::default();
        assert_eq!([0, 1, 2, 3].map(|ms| usage.admit(ms, 1, EXPIRE_AFTER_MS)), [false, true, true, true]);
        assert_eq!([3, 2, 0].map(|room| usage.evicted_until_ms(room * CHARGE_BYTES_MIN)), [None, Some(1), Some(3)]);
    }
}
