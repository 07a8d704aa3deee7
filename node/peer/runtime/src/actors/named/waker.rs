//! Wakes the actors whose alarms or letters no host may remember: each minute, and whenever peers come or go.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures::future::select;
use futures::{StreamExt, stream};
use shoal_actor::Activity;
use shoal_cluster::common::background;
use shoal_objects::metadata::system_record::SystemRecord;
use shoal_types::{Caller, ObjectEntry, PeerId, Result};

use super::code_collection::SWEEP_EVERY;
use super::records::read_marker;
use super::{ActorRunner, NamedActors, Refusal};

const SCAN_EVERY: Duration = Duration::from_secs(60);

/// An actor is awake for so long before its alarm, so that two scans find it.
pub(super) const HORIZON: Duration = Duration::from_secs(150);

/// The pause after peers have changed. After a failure it doubles.
const SETTLE: Duration = Duration::from_secs(1);

/// A marker that its head does not name may be that of a write under way. After so long it is removed.
const ORPHAN_AGE_MS: u64 = 3_600_000;

/// The interval at which the reply archives of idle actors are removed.
const EXPIRE_EVERY: Duration = Duration::from_secs(600);

const PAGE: u32 = 200;
const WOKEN_AT_ONCE: usize = 32;

impl NamedActors {
    /// Begins to host named actors. Only the first call counts.
    pub(crate) fn host_named_actors(self: &Arc<Self>, runner: Option<Arc<dyn ActorRunner>>) {
        if self.runner.set(runner).is_ok() && self.jobs.records.keeps_records() {
            self.jobs.node.spawn_supervised("actor waker", self, Self::run_waker);
        }
    }

    async fn run_waker(self: Arc<Self>) {
        let (mut known, mut due, mut pause) = (Vec::new(), Duration::ZERO, SETTLE);
        let mut code_sweep_due = self.ports.clock.now() + SWEEP_EVERY;
        let mut expiry_due = self.ports.clock.now() + EXPIRE_EVERY;
        loop {
            let (seen, now, live) = (self.members.version(), self.ports.clock.now(), self.incarnations());
            if std::mem::replace(&mut known, live) != known {
                (due, pause) = (due.min(now + SETTLE), SETTLE);
            }
            if now < due {
                select(pin!(self.members.after(seen)), self.ports.clock.sleep(due - now)).await;
                self.jobs.let_member_changes_gather().await;
                continue;
            }
            if now >= code_sweep_due && self.jobs.capabilities.has_engine() && self.jobs.is_sweeper() {
                code_sweep_due = now + SWEEP_EVERY;
                self.spawn("actor code sweep", self.clone().sweep_code());
            }
            if now >= expiry_due && self.jobs.is_sweeper() {
                expiry_due = now + EXPIRE_EVERY;
                let (metadata, now_ms) = (self.metadata.clone(), self.time.expiry_ms());
                self.spawn("record expiry", async move {
                    if let Err(error) = metadata.remove_aged_records(now_ms).await {
                        tracing::debug!(%error, "expired records stay until the next sweep");
                    }
                });
            }
            let is_done = !self.jobs.is_sweeper()
                || background::record_round(self.wake_due().await).is_ok_and(|are_awake| are_awake);
            due = self.ports.clock.now() + if is_done { SCAN_EVERY } else { pause };
            pause = if is_done { SETTLE } else { SCAN_EVERY.min(2 * pause) };
        }
    }

    fn incarnations(&self) -> Vec<(PeerId, Option<u64>)> {
        self.members
            .look(|table| table.live().map(|(peer, it)| (peer, it.info.as_ref().map(|it| it.incarnation))).collect())
    }

    /// Returns whether all that are due have found a host.
    pub(super) async fn wake_due(self: &Arc<Self>) -> Result<bool> {
        self.require_layout()?;
        let until_ms = self.ports.clock.wall_ms() + (HORIZON - SETTLE).as_millis() as u64;
        let (mut after, mut are_awake) = (None::<String>, true);
        loop {
            let (mut page, has_more) =
                self.metadata.list_system(SystemRecord::ActorMarker.prefix(), after.as_deref(), PAGE).await?;
            let listed = page.len();
            after = page.last().map(|entry| entry.name.to_string());
            page.retain(|entry| read_marker(entry).is_none_or(|(marker, _)| marker.due_ms <= until_ms));
            let is_last = !has_more || page.len() < listed || listed == 0;
            let wakes: Vec<_> = page.into_iter().map(|entry| self.clone().wake(entry)).collect();
            let woken: Vec<bool> = stream::iter(wakes).buffer_unordered(WOKEN_AT_ONCE).collect().await;
            are_awake &= !woken.contains(&false);
            if is_last {
                return Ok(are_awake);
            }
        }
    }

    async fn wake(self: Arc<Self>, entry: ObjectEntry) -> bool {
        let Some((marker, request)) = read_marker(&entry) else { return true };
        if self.time.expiry_ms().saturating_sub(entry.manifest.modified_ms) > ORPHAN_AGE_MS
            && let Ok(stored) = self.read_head(&request.name).await
            && stored.is_none_or(|stored| stored.head.marker != Some(marker))
        {
            self.remove_marker(&request.name, marker).await;
        }
        if self.is_held(&request.name, Activity::BackgroundWork).await == Ok(true) {
            return true;
        }
        if self.jobs.capabilities.peers_with(&request.capability(false)).is_empty()
            && !self.has_only_shipped_code(&request).await
        {
            return false;
        }
        // A long turn must not hold up the scan, so the request goes on without it.
        let (actors, (done, outcome)) = (self.clone(), futures::channel::oneshot::channel());
        self.spawn("wake actor", async move {
            let _ =
                done.send(matches!(actors.route((request, Caller::Owner)).await, Ok(_) | Err(Refusal::Rejected(_))));
        });
        let outcome = async { Ok(outcome.await == Ok(true)) };
        self.timeout("waking an actor", self.config.timing.call, outcome).await == Ok(true)
    }
}
