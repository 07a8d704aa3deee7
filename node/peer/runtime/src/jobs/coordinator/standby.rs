//! Standbys: the peers that watch a job's coordinator, and take the job over when it is gone.

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures::future::{join_all, select};
use futures::{StreamExt, stream};
use parking_lot::Mutex;
use shoal_cluster::common::background;
use shoal_messages::{Capability, Request};
use shoal_placement::roles;
use shoal_types::{JobId, JobStanding, JobWork, PeerId, Result, StandbyNote};
use tokio::sync::Notify;

use crate::capabilities::executors::Executor;
use crate::jobs::Jobs;

/// The standbys of a job.
const STANDBYS: usize = 3;

/// The most jobs that a peer stands by for. The sweep finds those of a lost note.
const WATCHED_MAX: usize = 65_536;

/// Each standby leaves the job to those before it for so long.
const TURN: Duration = Duration::from_secs(2);

/// A coordinator that seems alive is asked so often whether it still has the job.
const ASK_EVERY: Duration = Duration::from_secs(10);

/// The interval of looks while there are jobs. A change of the members causes one at once.
const LOOK: Duration = Duration::from_millis(500);

/// How long a coordinator waits for a standby to take a note.
const NOTE_TIME_MAX: Duration = Duration::from_millis(500);

/// Jobs that are taken over at the same time.
const CHECKED_AT_ONCE: usize = 16;

/// The jobs that this peer stands by for.
#[derive(Default)]
pub(crate) struct Standbys {
    watched: Mutex<BTreeMap<JobId, WatchedJob>>,
    /// Signals the first job after a time without any.
    has_begun: Notify,
}

struct WatchedJob {
    coordinator: PeerId,
    incarnation: u64,
    note: ReceivedNote,
    /// The note before it, if that was of an earlier epoch: a successor may ask for it.
    earlier_note: Option<ReceivedNote>,
    /// When the coordinator last showed that it has the job.
    confirmed: Duration,
    gone_since: Option<Duration>,
    is_being_checked: bool,
}

struct ReceivedNote {
    note: StandbyNote,
    came: Duration,
    /// When its sender was first seen gone.
    sender_gone: Option<Duration>,
}

impl Standbys {
    fn take_note(&self, coordinator: PeerId, note: StandbyNote, now: Duration) {
        let mut watched = self.watched.lock();
        let order = |note: &StandbyNote| (note.epoch, note.sequence);
        match watched.get(&note.job) {
            Some(known) if order(&known.note.note) > order(&note) => return,
            None if watched.len() >= WATCHED_MAX => return,
            Some(_) | None => {}
        }
        if watched.is_empty() {
            self.has_begun.notify_one();
        }
        let before = watched.remove(&note.job);
        let earlier_note =
            before.and_then(|it| if it.note.note.epoch < note.epoch { Some(it.note) } else { it.earlier_note });
        let (job, incarnation, note) =
            (note.job, note.incarnation, ReceivedNote { note, came: now, sender_gone: None });
        let (gone_since, is_being_checked) = (None, false);
        let entry =
            WatchedJob { coordinator, incarnation, note, earlier_note, confirmed: now, gone_since, is_being_checked };
        watched.insert(job, entry);
    }

    /// The latest note of a coordinator before `epoch`, as of the time that it was gone.
    pub(crate) fn note_before(&self, job: JobId, epoch: u32, now: Duration) -> Option<StandbyNote> {
        let watched = self.watched.lock();
        let entry = watched.get(&job)?;
        let notes = [Some(&entry.note), entry.earlier_note.as_ref()];
        let ReceivedNote { note, came, sender_gone } = notes.into_iter().flatten().find(|it| it.note.epoch < epoch)?;
        Some(note.clone().aged(sender_gone.unwrap_or(now).saturating_sub(*came).as_millis() as u64))
    }

    pub(crate) fn dismiss(&self, job: JobId) {
        self.watched.lock().remove(&job);
    }
}

impl Jobs {
    /// The standbys of a job that is coordinated here, the first first, with their incarnations.
    pub(crate) fn standbys_of(&self, job: JobId) -> Vec<(PeerId, u64)> {
        self.rank_standbys(job, self.capabilities.same_build())
    }

    /// Like `standbys_of`. A job with shipped code passes from its program to the peers that have the engine.
    pub(super) fn standbys_for(&self, job: JobId, work: &JobWork) -> Vec<(PeerId, u64)> {
        match work.shipment().is_some() {
            true => self.rank_standbys(job, self.capabilities.peers_with(&Capability::engine())),
            false => self.standbys_of(job),
        }
    }

    fn rank_standbys(&self, job: JobId, candidates: BTreeMap<PeerId, Executor>) -> Vec<(PeerId, u64)> {
        let mut peers: Vec<_> = candidates.into_iter().filter(|(peer, _)| *peer != self.me).collect();
        peers.sort_by_cached_key(|(peer, executor)| rank(job, *peer, executor.is_guest));
        peers.into_iter().take(STANDBYS).map(|(peer, executor)| (peer, executor.incarnation)).collect()
    }

    /// Tells the standbys of a new job, before its client is told that the mesh has it.
    pub(crate) async fn appoint_standbys(&self, job: JobId, work: &JobWork) {
        let (incarnation, suspects, running_here) = (self.info().incarnation, Vec::new(), Vec::new());
        let note = StandbyNote { job, epoch: 0, sequence: 0, incarnation, suspects, running_here };
        join_all(self.standbys_for(job, work).into_iter().map(|(peer, _)| self.send_note(peer, note.clone()))).await;
    }

    /// Returns whether the standby has the note.
    pub(crate) async fn send_note(&self, standby: PeerId, note: StandbyNote) -> bool {
        self.timeout("a note to a standby", NOTE_TIME_MAX, self.call(standby, Request::JobStandBy(note))).await.is_ok()
    }

    pub(crate) fn stand_by(&self, coordinator: PeerId, note: StandbyNote) {
        self.standbys.take_note(coordinator, note, self.ports.clock.now());
    }

    /// Watches the coordinators of the jobs that this peer stands by for.
    pub(crate) async fn watch_coordinators(self: Arc<Self>) {
        loop {
            let seen = self.members.version();
            let due = self.due_for_check();
            if !due.is_empty() {
                let jobs = self.clone();
                let checks = stream::iter(due).for_each_concurrent(CHECKED_AT_ONCE, move |(job, coordinator)| {
                    jobs.clone().check_coordinator(job, coordinator)
                });
                self.spawn("takeover", checks);
            }
            background::record_success();
            let is_idle = self.standbys.watched.lock().is_empty();
            match is_idle {
                true => _ = select(pin!(self.standbys.has_begun.notified()), self.ports.clock.sleep(ASK_EVERY)).await,
                false => _ = select(pin!(self.members.after(seen)), self.ports.clock.sleep(LOOK)).await,
            }
        }
    }

    fn due_for_check(&self) -> Vec<(JobId, PeerId)> {
        let mut watched = self.standbys.watched.lock();
        if watched.is_empty() {
            return Vec::new();
        }
        let (live, now, mut due) = (self.capabilities.same_build(), self.ports.clock.now(), Vec::new());
        let coordinators = self.possible_coordinators();
        for (job, entry) in watched.iter_mut().filter(|(_, entry)| !entry.is_being_checked) {
            let is_there = coordinators.get(&entry.coordinator).is_some_and(|it| it.incarnation == entry.incarnation);
            entry.gone_since = (!is_there).then(|| entry.gone_since.unwrap_or(now));
            entry.note.sender_gone = entry.note.sender_gone.or(entry.gone_since);
            let since = entry.gone_since.unwrap_or(entry.confirmed + ASK_EVERY);
            let is_ahead = |(peer, executor): &(&PeerId, &Executor)| {
                **peer != entry.coordinator
                    && rank(*job, **peer, executor.is_guest) < rank(*job, self.me, self.is_guest())
            };
            if now >= since && now >= since + TURN * live.iter().filter(is_ahead).take(STANDBYS).count() as u32 {
                entry.is_being_checked = true;
                due.push((*job, entry.coordinator));
            }
        }
        due
    }

    /// The live peers for whose jobs this peer may stand by.
    fn possible_coordinators(&self) -> BTreeMap<PeerId, Executor> {
        let mut peers = self.capabilities.same_build();
        peers.extend(self.capabilities.peers_with(&Capability::ships()));
        peers
    }

    async fn check_coordinator(self: Arc<Self>, job: JobId, coordinator: PeerId) {
        let found = self.find_or_replace(job, coordinator).await;
        let (live, now) = (self.possible_coordinators(), self.ports.clock.now());
        let mut watched = self.standbys.watched.lock();
        // A note that came meanwhile knows better.
        let Some(entry) = watched.get_mut(&job).filter(|entry| entry.is_being_checked) else { return };
        entry.is_being_checked = false;
        match found {
            Ok(Some(peer)) => {
                let incarnation = live.get(&peer).map_or(0, |executor| executor.incarnation);
                (entry.coordinator, entry.incarnation) = (peer, incarnation);
                (entry.confirmed, entry.gone_since) = (now, None);
            }
            Ok(None) => drop(watched.remove(&job)),
            Err(error) => tracing::debug!(%error, %job, "could not take a job over yet"),
        }
    }

    /// The job's coordinator from now on; `None` if the job needs none.
    async fn find_or_replace(self: &Arc<Self>, job: JobId, coordinator: PeerId) -> Result<Option<PeerId>> {
        match self.standing_at(coordinator, job).await? {
            JobStanding::Runs => return Ok(Some(coordinator)),
            JobStanding::Over => return Ok(None),
            JobStanding::Unknown => {}
        }
        match self.records.read_record(job).await? {
            Some((record, etag)) if record.job == job && record.ending().is_none() => {
                self.ensure_coordinator(record, etag).await.map(Some)
            }
            Some(_) | None => Ok(None),
        }
    }
}

/// The place of a peer among the standbys of a job, by rendezvous hashing: the lowest is first. Guests come
/// last, since they may all go at once.
fn rank(job: JobId, peer: PeerId, is_guest: bool) -> (bool, roles::Rank) {
    (is_guest, roles::standby_rank(job, peer))
}
