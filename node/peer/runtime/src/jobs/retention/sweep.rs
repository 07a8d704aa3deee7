//! Goes through all records now and then: deletes the expired ones, and finds jobs that lost
//! their coordinator and their standbys at once, as in a restart of the whole mesh.

use std::collections::BTreeSet;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures::future::select;
use futures::{StreamExt, stream};
use shoal_cluster::common::background;
use shoal_messages::Capability;
use shoal_types::{Error, JobStanding, ObjectEntry, Result};

use crate::jobs::Jobs;
use crate::jobs::record::pinned_inputs::is_pinned_inputs;
use crate::jobs::record::stored_answer::ANSWERS;
use crate::jobs::record::tombstone::MOVE_AFTER_MS;
use crate::jobs::record::{JobRecord, RECORDS, is_listed_as_remembered, listed_expiry};

/// The interval of sweeps. Each lists all records.
const SWEEP_EVERY: Duration = Duration::from_secs(300);

/// The interval of those that list all tombstones and temporary packages too.
const TOMBSTONES_EVERY: Duration = Duration::from_secs(6 * 3_600);

/// The interval of those that list all kept results too.
const RESULTS_EVERY: Duration = Duration::from_secs(3_600);

/// A peer sweeps once it has been the sweeper for so long, and again so long after a failure.
const SETTLE: Duration = Duration::from_secs(2);

/// A mesh counts as large from so many peers on.
const LARGE_MESH_PEERS: usize = 64;

/// How long the client of an orphaned job has to come back before the job is ended.
const CLIENT_GRACE: Duration = Duration::from_secs(30);

/// Records that are handled at the same time.
const SWEPT_AT_ONCE: usize = 16;

impl Jobs {
    /// Sweeps for as long as this peer has the lowest id among the live peers of its build, guests apart.
    /// Peers with and without an engine each have a sweeper, which revives the jobs that it can coordinate.
    pub(crate) async fn run_sweeps(self: Arc<Self>) {
        let (mut due, mut orphans) = (None, BTreeSet::new());
        let mut tombstones_due = self.ports.clock.now() + SWEEP_EVERY;
        let mut sessions_due = tombstones_due;
        let mut results_due = tombstones_due;
        while self.records.keeps_records() {
            let (seen, now) = (self.members.version(), self.ports.clock.now());
            due = self.is_sweeper().then(|| due.unwrap_or(now + SETTLE));
            if due.is_some_and(|due| due <= now) {
                let pause = match background::record_round(self.sweep(&mut orphans).await) {
                    Ok(()) if orphans.is_empty() => SWEEP_EVERY,
                    Ok(()) => CLIENT_GRACE,
                    Err(error) => {
                        tracing::debug!(%error, "the records of jobs could not be swept");
                        SETTLE
                    }
                };
                if pause == SWEEP_EVERY && tombstones_due <= now && self.records.sweep_tombstones().await.is_ok() {
                    tombstones_due = now + TOMBSTONES_EVERY;
                    self.sweep_packages().await;
                }
                if sessions_due <= now && self.records.sweep_sessions().await.is_ok() {
                    sessions_due = now + SWEEP_EVERY;
                }
                if pause == SWEEP_EVERY && results_due <= now && self.kept_results.sweep_results().await.is_ok() {
                    results_due = now + RESULTS_EVERY;
                    self.sweep_query_rows().await;
                }
                due = Some(self.ports.clock.now() + pause);
                continue;
            }
            let pause = due.map_or(SWEEP_EVERY, |due| due - now);
            select(pin!(self.members.after(seen)), self.ports.clock.sleep(pause)).await;
            if due.is_none() {
                self.let_member_changes_gather().await;
            }
        }
    }

    /// Pauses a loop that looks at all members after each change, if there are many. They then change all the time.
    pub(crate) async fn let_member_changes_gather(&self) {
        if self.members.look(|table| table.entries.len()) >= LARGE_MESH_PEERS {
            self.ports.clock.sleep(SETTLE).await;
        }
    }

    pub(crate) fn is_sweeper(&self) -> bool {
        if !self.capabilities.has_engine() {
            // The peers that can revive the jobs of Rust tasks may all be guests.
            let first =
                self.capabilities.same_build().into_iter().map(|(peer, executor)| (executor.is_guest, peer)).min();
            return first.is_some_and(|(_, peer)| peer == self.me);
        }
        if self.is_guest() {
            return false;
        }
        let builds = self.capabilities.builds();
        let versions = builds.with(&Capability::engine());
        self.members.look(|table| {
            let mut lower = table.live().take_while(|(peer, _)| *peer < self.me).filter(|(_, entry)| !entry.is_guest());
            !lower.any(|(_, entry)| entry.info.as_ref().is_some_and(|info| versions.contains(&info.version.as_str())))
        })
    }

    /// `orphans` are the versions of records whose client was waited for since the last sweep.
    async fn sweep(self: &Arc<Self>, orphans: &mut BTreeSet<String>) -> Result<()> {
        self.require_layout()?;
        // An answer is stored after its record, so it is listed before.
        let answers = self.records.list_system(ANSWERS).await?;
        let now_ms = self.time.expiry_ms();
        let is_expired = |entry: &ObjectEntry| listed_expiry(&entry.manifest).is_some_and(|until| until <= now_ms);
        let (mut expired, mut kept): (Vec<_>, Vec<_>) =
            self.records.list_system(RECORDS).await?.into_iter().partition(is_expired);
        let keys: BTreeSet<&str> = kept.iter().filter_map(key_in).collect();
        let (inputs, answers): (Vec<_>, Vec<_>) = answers.into_iter().partition(is_pinned_inputs);
        expired.extend(answers.into_iter().filter(|answer| key_in(answer).is_none_or(|key| !keys.contains(key))));
        kept.retain(|entry| listed_expiry(&entry.manifest).is_none());
        let running: BTreeSet<&str> = kept.iter().filter_map(key_in).collect();
        expired.extend(inputs.into_iter().filter(|list| key_in(list).is_none_or(|key| !running.contains(key))));
        let revivals: Vec<_> = kept.iter().map(|entry| self.revive(entry, orphans)).collect();
        let revived: Vec<_> = stream::iter(revivals).buffer_unordered(SWEPT_AT_ONCE).collect().await;
        let removals: Vec<_> = expired.iter().map(|entry| self.remove_expired(entry, now_ms)).collect();
        let removed: Vec<_> = stream::iter(removals).buffer_unordered(SWEPT_AT_ONCE).collect().await;
        *orphans = revived.into_iter().filter_map(Result::transpose).collect::<Result<_>>()?;
        removed.into_iter().collect()
    }

    /// Gives an unfinished job a coordinator if it has none. Returns the version of its record
    /// if its client is waited for first.
    async fn revive(self: &Arc<Self>, entry: &ObjectEntry, orphans: &BTreeSet<String>) -> Result<Option<String>> {
        let (record, etag) = match self.records.decode_record(&entry.manifest).await {
            Ok(record) => (record, entry.manifest.etag.clone()),
            Err(error) => {
                tracing::warn!(%error, record = %entry.name, "the record of a job cannot be read");
                return Ok(None);
            }
        };
        if !self.can_take_over(&record) {
            return Ok(None);
        }
        if self.standing_at(record.coordinator, record.job).await? == JobStanding::Runs {
            return Ok(None);
        }
        // Nobody expects an attached job to go on long after its client got an error.
        let verdict = match record.options.is_detached {
            true => None,
            false if orphans.contains(&etag.0) => Some(abandoned(&record)),
            false => return Ok(Some(etag.0)),
        };
        self.take_over(record, etag, verdict).await.map(|()| None)
    }

    /// Deletes a record or an answer. The record of a write may leave a tombstone first.
    async fn remove_expired(&self, entry: &ObjectEntry, now_ms: u64) -> Result<()> {
        let may_move = listed_expiry(&entry.manifest).is_some_and(|ms| ms.saturating_add(MOVE_AFTER_MS) <= now_ms);
        if is_listed_as_remembered(&entry.manifest)
            && !(may_move && self.records.write_tombstone(entry, now_ms).await?)
        {
            return Ok(());
        }
        self.metadata.remove_listed(entry).await
    }
}

/// The key of the record that a record or an answer belongs to.
pub(super) fn key_in(entry: &ObjectEntry) -> Option<&str> {
    entry.name.key().split('/').nth(1)
}

fn abandoned(record: &JobRecord) -> Error {
    if !record.is_durable {
        return Error::Cancelled;
    }
    Error::unknown_outcome("the job's peers stopped, and its client did not come back", "")
}
