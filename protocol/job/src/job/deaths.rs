//! Peers that die, and tasks that kill them: see "A task that kills its peer" in `docs/design/jobs.md`.

use std::time::Duration;

use shoal_types::{Error, JobEvent, OutputId, PeerId, Suspect};

use super::{Action, Job, Place};
use crate::task::Death;

/// A task waits so long after its peer's death, so that it does not go to one that died with it.
const QUARANTINE: Duration = Duration::from_millis(250);

/// Two deaths convict a task if both came so early in it.
const AT_THE_START: Duration = Duration::from_millis(500);

/// A second attempt that begins later than this after the first death has met another mesh.
const PROMPTLY: Duration = Duration::from_secs(5);

/// The deaths that a job remembers.
const DEATHS_MAX: usize = 64;

impl Job {
    /// Like [`Event::PeerLost`](super::Event::PeerLost), for a peer that said goodbye: no task has killed it.
    pub fn peer_left(&mut self, peer: PeerId) -> Vec<Action> {
        self.step(|job, actions| job.lose_peer(peer, false, actions))
    }

    /// A peer that was reported lost is alive: links break here, so a loss proves nothing of a task.
    pub fn doubt_deaths(&mut self) {
        self.remember_death(Vec::new());
    }

    /// The deaths under tasks that have never finished, for the next coordinator.
    pub fn suspects(&self) -> Vec<Suspect> {
        let mut places: Vec<Place> = self.deaths.concat();
        places.sort_unstable();
        places.dedup();
        places.retain(|&place| !self.has_finished(place));
        let deaths = |(at, partition): Place| {
            self.stages[at].tasks[partition].deaths.iter().map(move |death| self.suspect((at, partition), *death))
        };
        places.into_iter().flat_map(deaths).collect()
    }

    /// The suspects if this peer died now.
    pub fn running_on(&self, peer: PeerId) -> Vec<Suspect> {
        let running = self.running_attempts().filter(|(place, it)| it.peer == peer && !self.has_finished(*place));
        running.map(|(place, attempt)| self.suspect(place, self.death_now(peer, attempt.since))).collect()
    }

    /// Takes over the suspects of an earlier coordinator, before any peer is up.
    pub fn inherit_suspects(&mut self, suspects: &[Suspect]) -> Vec<Action> {
        self.step(|job, actions| {
            let mut verdict = None;
            for &Suspect { task, peer, ran_ms, ago_ms } in suspects {
                let Some(place) = job.place_of(task) else { continue };
                let at = job.now().saturating_sub(Duration::from_millis(ago_ms));
                verdict = verdict.or(job.blame(place, Death { peer, at, after: Duration::from_millis(ran_ms) }));
            }
            let places = suspects.iter().filter_map(|suspect| job.place_of(suspect.task)).collect();
            job.remember_death(places);
            if let Some(error) = verdict {
                job.give_up(error, actions);
            }
        })
    }

    pub(super) fn lose_peer(&mut self, lost: PeerId, has_died: bool, actions: &mut Vec<Action>) {
        if self.workers.remove(&lost).is_none() {
            return;
        }
        self.pardon_slow_peers();
        let cause = Error::Unreachable { peer: lost, why: "it died while it ran the task".into() };
        let attempts: Vec<_> = self.running_attempts().filter(|(_, attempt)| attempt.peer == lost).collect();
        let (mut running, mut verdict) = (Vec::new(), None);
        for &((at, partition), attempt) in &attempts {
            running.push(OutputId { task: self.task_id((at, partition)), attempt: attempt.number });
            let pause = if has_died { QUARANTINE } else { Duration::ZERO };
            let other = self.stages[at].tasks[partition].state.without(attempt);
            let state = other.unwrap_or_else(|| self.pending_after(pause, &cause));
            self.set_state((at, partition), state);
            if has_died {
                let death = self.death_now(lost, attempt.since);
                verdict = verdict.or(self.blame((at, partition), death));
            }
        }
        if has_died {
            self.remember_death(attempts.into_iter().map(|(place, _)| place).collect());
        }
        let pins = (0..self.stages.len()).flat_map(|at| self.pins(at));
        let outputs: Vec<OutputId> = pins.filter(|pin| pin.holder == lost).map(|pin| pin.output).collect();
        outputs.iter().for_each(|output| self.lose_output(*output));
        actions.push(Action::Happened(JobEvent::PeerLost { peer: lost, running, outputs }));
        if let Some(error) = verdict {
            self.give_up(error, actions);
        }
    }

    /// Notes a death under a task. Returns the job's failure if the task is not to run again.
    fn blame(&mut self, (at, partition): Place, death: Death) -> Option<Error> {
        if self.has_finished((at, partition)) {
            return None;
        }
        self.stages[at].tasks[partition].deaths.push(death);
        let (id, stage) = (self.task_id((at, partition)), &self.stages[at]);
        let deaths = &stage.tasks[partition].deaths;
        // A peer that ran no suspect shows that peers die without this job's help.
        let is_stormy = self.deaths.iter().any(|places| places.iter().all(|place| self.has_finished(*place)));
        if self.time.is_some() && !is_stormy && is_pattern(deaths) {
            let peers: Vec<String> = deaths.iter().map(|death| death.peer.short().to_string()).collect();
            return Some(Error::invalid(
                format!("task {id} ({}) takes down the peers that run it: {}", stage.title(), peers.join(", ")),
                "their logs tell why; if they ran out of memory, lower --task-memory, or limit a program's memory",
            ));
        }
        let count = u32::try_from(deaths.len()).unwrap_or(u32::MAX);
        let cause = Error::Unreachable { peer: deaths[0].peer, why: "it died while it ran the task".into() };
        (count >= self.config.attempts_max).then(|| Error::exhausted(id.to_string(), count, cause))
    }

    fn remember_death(&mut self, suspects: Vec<Place>) {
        if self.deaths.len() >= DEATHS_MAX {
            self.deaths.remove(0);
        }
        self.deaths.push(suspects);
    }

    fn has_finished(&self, (at, partition): Place) -> bool {
        self.stages[at].tasks[partition].fingerprint.is_some()
    }

    fn death_now(&self, peer: PeerId, running_since: Duration) -> Death {
        Death { peer, at: self.now(), after: self.now().saturating_sub(running_since) }
    }

    fn suspect(&self, place: Place, death: Death) -> Suspect {
        let (ran_ms, ago_ms) = (death.after.as_millis() as u64, self.now().saturating_sub(death.at).as_millis() as u64);
        Suspect { task: self.task_id(place), peer: death.peer, ran_ms, ago_ms }
    }
}

/// Whether the deaths look like the task's doing. It is a pure function, so a fatal one kills at the
/// same point each time. Late in a long task two such deaths may be chance, as when peers are
/// restarted one by one.
fn is_pattern(deaths: &[Death]) -> bool {
    let runs = || deaths.iter().map(|death| death.after);
    let (Some(shortest), Some(longest)) = (runs().min(), runs().max()) else { return false };
    match deaths {
        [_] => false,
        [first, second] => longest <= AT_THE_START && second.at.saturating_sub(second.after) <= first.at + PROMPTLY,
        _ => longest - shortest <= AT_THE_START.max(longest / 10),
    }
}
