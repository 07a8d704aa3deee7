//! Applies the rules of expiry of buckets.
//!
//! The first living acceptor of a bucket's limits does it, by the median of some members' clocks. Two peers at once do
//! no harm: each removal is conditional.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::{FutureExt, StreamExt, TryStreamExt, stream};
use shoal_cluster::common::ServiceFuture;
use shoal_cluster::layout::stability;
use shoal_objects::metadata::Metadata;
use shoal_objects::objects::limits::{self, LIMITS};
use shoal_ports::BoxFuture;
use shoal_table_guard::{Folders, ListedFile, TableGuard, Tables};
use shoal_types::{
    Ballot, BucketName, Error, ExpiryRule, ObjectEntry, ObjectName, RegisterKey, RegisterKind, RegisterPlace,
    RegisterSpan, Result,
};

use crate::services::Services;

/// How often a peer looks among its own registers for limits that are due or new.
const LOOK_EVERY: Duration = Duration::from_secs(10);

/// The pause between two rounds of a bucket is this share of its shortest age, and [`PAUSE_MAX`] at most.
const PAUSE_SHARE: u32 = 10;
const PAUSE_MAX: Duration = Duration::from_secs(3_600);

/// It is also so many times what the round took.
const PAUSE_FACTOR: u32 = 10;

/// Objects or limits that are listed in one page.
const PAGE: u32 = 1_000;

/// Objects that are removed at the same time.
const REMOVED_AT_ONCE: usize = 16;

impl Services {
    /// Runs rounds for as long as the peer lives.
    pub(crate) async fn run_expiry(self: Arc<Self>) {
        let mut due = BTreeMap::<ObjectName, (Ballot, Duration)>::new();
        loop {
            self.ports.clock.sleep(LOOK_EVERY).await;
            let records = match self.own_limits().await {
                Ok(records) => records,
                Err(error) => {
                    stability::log(Err(error), "", "the rules of expiry could not be read");
                    continue;
                }
            };
            due.retain(|record, (seen, _)| records.get(record) == Some(&*seen));
            for (record, accepted) in records {
                let began = self.ports.clock.now();
                if due.get(&record).is_some_and(|(_, at)| began < *at) {
                    continue;
                }
                let mut pause = LOOK_EVERY;
                let round = async {
                    let bucket = limits::bucket_of(&record)?;
                    let rules = self.objects.limits(&bucket).await?.expiry;
                    let count = self.expire(&bucket, &rules).await?;
                    let shortest = rules.iter().flat_map(ExpiryRule::ages).min();
                    pause = shortest.map_or(PAUSE_MAX, |age| (Duration::from_secs(age) / PAUSE_SHARE).min(PAUSE_MAX));
                    Ok(count)
                };
                stability::log(round.await, "deleted what has expired", "not all rules of expiry could be applied");
                let now = self.ports.clock.now();
                due.insert(record, (accepted, now + pause.max(now.saturating_sub(began) * PAUSE_FACTOR)));
            }
        }
    }

    /// Applies the rules and the histories of all buckets now. One that fails does not stop the others.
    pub(crate) async fn expire_all(&self) -> Result<()> {
        for (bucket, limits) in self.objects.all_limits().await? {
            let count = self.expire(&bucket, &limits.expiry).await;
            stability::log(count, "deleted what has expired", "not all rules of expiry could be applied");
        }
        let count = async { self.metadata.expire_histories(self.checked_expiry_ms().await?).await };
        stability::log(count.await, "deleted expired versions", "not all versions could be checked for expiry");
        Ok(())
    }

    /// The records of limits for which this peer is the first living acceptor, with their ballots.
    async fn own_limits(&self) -> Result<BTreeMap<ObjectName, Ballot>> {
        let layout = self.require_layout()?;
        let (mut own, mut after) = (BTreeMap::new(), None::<RegisterPlace>);
        loop {
            let (store, from) = (self.ports.store.clone(), after.take());
            let span = RegisterSpan::under(RegisterKind::Object, &format!("{}/{LIMITS}", BucketName::SYSTEM));
            let page = self.blocking(move || store.register_scan(&span, from.as_ref(), PAGE as usize)).await?;
            after = page.last().filter(|_| page.len() == PAGE as usize).and_then(|entry| entry.key.place());
            for entry in page {
                if let RegisterKey::Object(record) = entry.key
                    && layout.acceptors(record.as_str()).current.into_iter().find(|peer| self.is_live(*peer))
                        == Some(self.me)
                {
                    own.insert(record, entry.accepted);
                }
            }
            if after.is_none() {
                return Ok(own);
            }
        }
    }

    /// Returns how many objects, versions and uploads went. A rule that fails does not stop the others.
    fn expire<'a>(&'a self, bucket: &'a BucketName, rules: &'a [ExpiryRule]) -> ServiceFuture<'a, Result<usize>> {
        Box::pin(async move {
            if rules.is_empty() {
                return Ok(0);
            }
            let (now_ms, mut counts) = (self.checked_expiry_ms().await?, Vec::new());
            let until_ms = |age_s: u64| now_ms.saturating_sub(age_s.saturating_mul(1_000));
            for rule in rules {
                if rule.disabled {
                    continue;
                }
                let prefix = format!("{bucket}/{}", rule.prefix);
                if let Some(age_s) = rule.uploads_s {
                    counts.push(self.objects.expire_uploads_under(bucket, &rule.prefix, until_ms(age_s)).await);
                }
                if let Some(age_s) = rule.versions_s {
                    counts.push(self.metadata.expire_versions_under(&prefix, until_ms(age_s)).await);
                }
                if let Some(age_s) = rule.objects_s {
                    counts.push(self.expire_objects(bucket, rule, until_ms(age_s)).await);
                }
            }
            counts.into_iter().sum()
        })
    }

    async fn expire_objects(&self, bucket: &BucketName, rule: &ExpiryRule, until_ms: u64) -> Result<usize> {
        let (prefix, guard) = (format!("{bucket}/{}", rule.prefix), TableGuard(Logs(self.metadata.clone())));
        let (mut after, mut count) = (None::<String>, 0);
        loop {
            let (mut old, more) = self.metadata.list(&prefix, after.as_deref(), PAGE).await?;
            after = old.last().map(|entry| entry.name.to_string());
            old.retain(|entry| entry.manifest.modified_ms <= until_ms && entry.manifest.live_kind().is_none());
            let names: Vec<&str> = old.iter().map(|entry| entry.name.as_str()).collect();
            let plain = guard.plain_files(&names).await?;
            // A rule that is taken back stops within a page.
            if !plain.is_empty() && !self.objects.limits(bucket).await?.expiry.contains(rule) {
                return Ok(count);
            }
            let going = old.iter().filter(|entry| plain.contains(entry.name.as_str()));
            let removals: Vec<_> = going.map(|entry| self.metadata.expire_object(entry)).collect();
            let removed: Vec<bool> = stream::iter(removals).buffer_unordered(REMOVED_AT_ONCE).try_collect().await?;
            count += removed.into_iter().filter(|is_removed| *is_removed).count();
            if !more || after.is_none() {
                return Ok(count);
            }
        }
    }
}

/// The mesh's objects, as far as it takes to tell whether a folder holds the log of a table.
struct Logs(Arc<Metadata>);

fn listed(entry: ObjectEntry) -> ListedFile {
    ListedFile { live_kind: entry.manifest.live_kind(), name: entry.name.to_string() }
}

impl Folders for Logs {
    type Error = Error;

    fn list<'a>(&'a self, folder: &'a str) -> BoxFuture<'a, Result<Vec<ListedFile>>> {
        async move {
            let (prefix, mut after) = (format!("{folder}/"), None::<String>);
            let owner = folder.rsplit_once('/').map(|(owner, _)| owner);
            loop {
                let (page, more) = self.0.list(&prefix, after.as_deref(), PAGE).await?;
                after = page.last().map(|entry| entry.name.to_string());
                let tables = Tables::among(page.iter().map(|entry| entry.name.as_str()));
                if !more || after.is_none() || tables.owner_of(&prefix).map(|(table, _)| table) == owner {
                    return Ok(page.into_iter().map(listed).collect());
                }
            }
        }
        .boxed()
    }

    fn find<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Result<Option<ListedFile>>> {
        async move {
            let Ok(name) = ObjectName::new(name) else { return Ok(None) };
            Ok(self.0.read(&name).await?.map(|manifest| listed(ObjectEntry { name, manifest })))
        }
        .boxed()
    }

    /// A folder that cannot be listed may be a table.
    fn is_out_of_reach(_: &Error) -> bool {
        false
    }
}
