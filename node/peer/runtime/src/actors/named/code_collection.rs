//! Removes the code records that no actor and no unsent letter names. See `docs/design/actors.md`.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use shoal_actor::Head;
use shoal_objects::metadata::conditional_write::PutCondition;
use shoal_objects::metadata::system_record::SystemRecord;
use shoal_types::{ObjectEntry, Result};

use super::NamedActors;
use super::code_records::{PIN_TIME, parse_record_name, pin_id_of, record_of};

/// The interval of the sweep that finds what a failed peer has left.
pub(super) const SWEEP_EVERY: Duration = Duration::from_secs(3_600);

/// The wait before a round, in which the pin that has caused it ends.
const DELAY: Duration = PIN_TIME.saturating_add(Duration::from_secs(1));

/// The pause after a round is so many times its duration, because it may read every head of a bucket.
const PAUSE_FACTOR: u32 = 20;

/// An unreachable member may have pinned a record that is younger than this.
const UNSEEN_PIN_MS_MAX: u64 = 3_600_000;

/// The buckets whose code this peer is collecting, and whether each needs another round.
#[derive(Default)]
pub(super) struct CodeCollections(Mutex<BTreeMap<String, bool>>);

impl NamedActors {
    /// Schedules a collection for each bucket that has code.
    pub(super) async fn sweep_code(self: Arc<Self>) {
        match self.jobs.records.list_system(SystemRecord::ActorCode.prefix()).await {
            Ok(records) => {
                for (bucket, _) in records.iter().filter_map(|record| parse_record_name(&record.name)) {
                    self.collect_code_soon(bucket);
                }
            }
            Err(error) => tracing::debug!(%error, "the code of actors could not be listed"),
        }
    }

    pub(super) fn collect_code_soon(self: &Arc<Self>, bucket: &str) {
        if self.code_collections.0.lock().insert(bucket.to_owned(), true).is_none() {
            self.spawn("actor code collection", self.clone().run_code_collection(bucket.to_owned()));
        }
    }

    async fn run_code_collection(self: Arc<Self>, bucket: String) {
        let clock = &self.ports.clock;
        loop {
            clock.sleep(DELAY).await;
            self.code_collections.0.lock().insert(bucket.clone(), false);
            let began = clock.now();
            let has_pins = self.collect_code(&bucket).await.unwrap_or_else(|error| {
                tracing::debug!(%error, bucket, "the code of actors stays until the next sweep");
                false
            });
            clock.sleep(clock.now().saturating_sub(began) * PAUSE_FACTOR).await;
            let mut buckets = self.code_collections.0.lock();
            if !has_pins && buckets.get(&bucket) != Some(&true) {
                buckets.remove(&bucket);
                return;
            }
        }
    }

    /// Runs one round, and returns whether it has skipped a pinned record.
    ///
    /// The order matters: it reads the ETags, then the pins, and then the heads.
    async fn collect_code(&self, bucket: &str) -> Result<bool> {
        let mut records =
            self.jobs.records.list_system(&format!("{}{bucket}/", SystemRecord::ActorCode.prefix())).await?;
        let is_shipped =
            |record: &ObjectEntry| parse_record_name(&record.name).is_some_and(|(_, is_shipped)| is_shipped);
        if !self.require_layout()?.everyone().into_iter().all(|member| self.is_live(member)) {
            let now_ms = self.time.expiry_ms();
            records.retain(|record| now_ms.saturating_sub(record.manifest.modified_ms) > UNSEEN_PIN_MS_MAX);
        }
        let description_of = |record: &ObjectEntry| match is_shipped(record) {
            true => record.manifest.chunks.last().map(|chunk| chunk.id),
            false => Some(pin_id_of(&record.name)),
        };
        let descriptions: Vec<_> = records.iter().filter_map(description_of).collect();
        let unheld = self.gc.unheld(descriptions.clone()).await?;
        records.retain(|record| description_of(record).is_some_and(|chunk| unheld.contains(&chunk)));
        self.retain_unused(bucket, &mut records).await?;
        for record in records {
            self.metadata.remove(&record.name, &PutCondition::if_unchanged(&record.manifest).into(), true).await?;
        }
        Ok(unheld.len() < descriptions.len())
    }

    /// Reads the heads of a bucket until it has found a user of every record, or has read them all.
    async fn retain_unused(&self, bucket: &str, records: &mut Vec<ObjectEntry>) -> Result<()> {
        if records.is_empty() {
            return Ok(());
        }
        let visit = |_, head: Head| {
            for used in head.code().filter_map(|code| record_of(bucket, code)) {
                records.retain(|record| record.name != used);
            }
            !records.is_empty()
        };
        self.visit_heads(&format!("{bucket}/"), visit).await
    }
}
