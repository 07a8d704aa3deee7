//! Offloads tasks to another site than their own, if they are worth their transfer.
//!
//! Times are estimates in seconds. `docs/design/sites.md` gives the reasons for the rules.

use std::collections::{BTreeMap, BTreeSet};

use shoal_types::{PeerId, StageInput, TaskReport};

use super::sites::SiteId;
use super::{Action, Job, Place};
use crate::task::{Attempt, TaskState};

/// The rate of a line in bytes per second, until offloaded tasks have shown it: 32 Mbit/s.
const FIRST_RATE: f64 = 4e6;

/// Fewer bytes say nothing about a line's rate.
const MEASURED_BYTES_MIN: f64 = 1e6;

/// What a task is taken to read of a chunk, and to give at least, until one of its stage has finished.
const CHUNK_BYTES: f64 = (16 << 20) as f64;
const OUTPUT_BYTES_MIN: f64 = 1e4;

/// The round trips of a task: its order and report, its fragment, and its input.
const ROUND_TRIPS: f64 = 4.0;

/// A line of unknown rate is tried with one task, if that would wait so many times as long as its transfer takes.
const TRIAL_WAIT_TIMES: f64 = 8.0;

/// The pending tasks that are searched for one whose chunks the other site holds.
const SEARCHED_MAX: usize = 32;

#[derive(Debug, Default)]
pub(super) struct Offloads {
    running: Vec<(Attempt, Offload)>,
    /// Bytes per second to each site.
    rates: BTreeMap<SiteId, f64>,
    /// The sites that have had a task.
    tried: BTreeSet<SiteId>,
}

/// A task at another site.
#[derive(Debug, Clone, Copy)]
pub(super) struct Offload {
    place: Place,
    peer: PeerId,
    /// What it reads across the line, and how long that takes.
    input_bytes: f64,
    input_time: f64,
}

/// The tasks of one stage at their own site.
struct Backlog {
    /// Of one task.
    duration: f64,
    slots: f64,
    /// Until the last one begins.
    wait: f64,
}

impl Job {
    /// Gives other sites the pending tasks that are worth it, from the end of each queue.
    pub(super) fn offload_pending(&mut self, at: usize, actions: &mut Vec<Action>) {
        for site in self.stages[at].pending_by_site.keys().copied().collect::<Vec<_>>() {
            while let Some(offload) = self.next_offload(at, site) {
                let attempt = self.start_offload(offload, actions);
                self.set_state(offload.place, TaskState::Running { attempt, rival: None });
            }
        }
    }

    /// A rival at another site for a slow attempt, which is taken to need as long again.
    pub(super) fn offloaded_rival(&self, (at, partition): Place, slow: Attempt) -> Option<Offload> {
        let site = *self.stages[at].sites.get(partition).filter(|site| **site == self.sites.site_of(slow.peer))?;
        let backlog = Backlog { duration: self.age(slow), slots: self.slot_count(site), wait: self.age(slow) };
        self.free_peers_beside(site).into_values().find_map(|peer| self.offload((at, partition), peer, &backlog))
    }

    /// Like [`Job::start`].
    pub(super) fn start_offload(&mut self, offload: Offload, actions: &mut Vec<Action>) -> Attempt {
        let attempt = self.start(offload.place, offload.peer, actions);
        self.offloads.running.push((attempt, offload));
        self.offloads.tried.insert(self.sites.site_of(offload.peer));
        attempt
    }

    /// Forgets the offloaded attempts at a task that run no more.
    pub(super) fn end_offloads(&mut self, place: Place) {
        let state = &self.stages[place.0].tasks[place.1].state;
        self.offloads.running.retain(|(attempt, it)| it.place != place || state.attempts().any(|it| it == *attempt));
    }

    /// Learns the rate of a line from a task that is about to be accepted, if one of its attempts was offloaded.
    pub(super) fn measure_line(&mut self, place: Place, winner: Attempt, report: &TaskReport) {
        let Some(&(attempt, offload)) = self.offloads.running.iter().find(|(_, it)| it.place == place) else { return };
        let site = self.sites.site_of(offload.peer);
        let sharing = self.offloads.running.iter().filter(|(_, it)| self.sites.site_of(it.peer) == site).count();
        let Some(usual) = self.stages[place.0].costs.duration() else { return };
        let read = report.scanned_remote_bytes as f64 + report.fetched_bytes as f64;
        let (bytes, took) = match attempt == winner {
            true => (offload.input_bytes.min(read), report.elapsed_ms as f64 / 1e3),
            false => (offload.input_bytes, self.age(attempt)),
        };
        if bytes >= MEASURED_BYTES_MIN {
            // Tasks differ by a quarter anyway, so a shorter transfer cannot be seen.
            let seen = bytes * sharing as f64 / (took - usual).max(took / 4.0).max(1e-3);
            let rate = self.offloads.rates.entry(site).or_insert(FIRST_RATE);
            // An attempt that has lost its race shows only that the line is no faster.
            *rate = if attempt == winner { rate.midpoint(seen) } else { rate.min(seen) };
        }
    }

    fn next_offload(&self, at: usize, from: SiteId) -> Option<Offload> {
        let stage = &self.stages[at];
        let pending = stage.pending_by_site.get(&from)?;
        let last = *pending.last()?;
        let duration = stage.costs.duration().unwrap_or_else(|| self.median_age(at, from));
        let slots = self.slot_count(from);
        let backlog = Backlog { duration, slots, wait: duration * (pending.len() as f64 / slots).ceil() };
        self.free_peers_beside(from).into_iter().find_map(|(site, peer)| {
            let held = pending.iter().rev().take(SEARCHED_MAX).find(|task| self.holds(site, (at, **task)));
            let partition = held.copied().unwrap_or(last);
            let holder = stage.holders(partition).iter().copied().find(|holder| {
                self.sites.site_of(*holder) == site && self.workers.get(holder).is_some_and(|it| it.is_free())
            });
            self.offload((at, partition), holder.unwrap_or(peer), &backlog)
        })
    }

    /// The task on `peer`, if that is worth it.
    fn offload(&self, place: Place, peer: PeerId, backlog: &Backlog) -> Option<Offload> {
        let (stage, site) = (&self.stages[place.0], self.sites.site_of(peer));
        let rate = self.offloads.rates.get(&site).copied().unwrap_or(FIRST_RATE);
        let scanned = stage.costs.scanned_bytes().unwrap_or(CHUNK_BYTES * f64::from(stage.chunks_of(place.1)));
        let fetched = self.exchanged_bytes(place.0);
        let output = stage.costs.output_bytes().unwrap_or((scanned + fetched).max(OUTPUT_BYTES_MIN));
        let input_bytes = fetched + if self.holds(site, place) { 0.0 } else { scanned };
        let output_time = if self.sites.home == Some(site) { 0.0 } else { output / rate };
        // All sites may share the line of the one that has the data.
        let line_time = input_bytes / rate + self.offloads.running.iter().map(|(_, it)| it.input_time).sum::<f64>();
        let round_trip = self.sites.round_trip(peer).max(self.sites.round_trip(stage.sites[place.1].0));
        let transfer = line_time + output_time + ROUND_TRIPS * round_trip.as_secs_f64();

        let is_sooner = transfer < backlog.wait;
        let line_keeps_up = line_time <= backlog.duration;
        // The output crosses only when the next stage reads it, and all slots wait for that.
        let output_pays = output_time <= backlog.duration / backlog.slots;
        let is_trial = !self.offloads.tried.contains(&site)
            && stage.costs.duration().is_some()
            && input_bytes >= MEASURED_BYTES_MIN
            && self.offloads.running.is_empty()
            && transfer * TRIAL_WAIT_TIMES <= backlog.wait;
        let offload = Offload { place, peer, input_bytes, input_time: input_bytes / rate };
        (is_sooner && line_keeps_up && output_pays || is_trial).then_some(offload)
    }

    /// What one task of a stage reads of earlier stages.
    fn exchanged_bytes(&self, at: usize) -> f64 {
        let stage = &self.stages[at];
        let bytes = |input: &StageInput| {
            let producer = &self.stages[input.stage().0 as usize];
            let all = producer.costs.output_bytes().unwrap_or(0.0) * producer.tasks.len() as f64;
            match input {
                StageInput::Partitioned(_) => all / stage.tasks.len() as f64,
                StageInput::Broadcast(_) => all,
            }
        };
        stage.inputs.iter().map(bytes).sum()
    }

    fn slot_count(&self, site: SiteId) -> f64 {
        f64::from(self.slots_at(site).map(|(_, slots)| slots).sum::<u32>().max(1))
    }

    fn holds(&self, site: SiteId, (at, partition): Place) -> bool {
        self.stages[at].holders(partition).iter().any(|holder| self.sites.site_of(*holder) == site)
    }

    /// The least loaded peer with a free slot at each other site.
    fn free_peers_beside(&self, site: SiteId) -> BTreeMap<SiteId, PeerId> {
        let mut least = BTreeMap::new();
        for (peer, worker) in self.workers.iter().filter(|(_, worker)| worker.is_free()) {
            let best = least.entry(self.sites.site_of(*peer)).or_insert((worker.running, *peer));
            *best = (*best).min((worker.running, *peer));
        }
        least.into_iter().filter(|(other, _)| *other != site).map(|(site, (_, peer))| (site, peer)).collect()
    }

    /// How long the tasks of a stage have run at a site. That includes their wait behind other jobs.
    fn median_age(&self, at: usize, site: SiteId) -> f64 {
        let there = self.running_attempts().filter(|(place, it)| place.0 == at && self.sites.site_of(it.peer) == site);
        let mut ages: Vec<f64> = there.map(|(_, attempt)| self.age(attempt)).collect();
        ages.sort_by(f64::total_cmp);
        ages.get(ages.len() / 2).copied().unwrap_or(0.0)
    }

    /// How long an attempt has run, without its round trips.
    fn age(&self, attempt: Attempt) -> f64 {
        let on_its_way = self.sites.round_trip(attempt.peer).mul_f64(ROUND_TRIPS);
        self.now().saturating_sub(attempt.since + on_its_way).as_secs_f64()
    }
}
