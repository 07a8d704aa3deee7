//! Peers that die, and tasks that kill them: see "A task that kills its peer" in `docs/design/jobs.md`.

use std::time::Duration;

use shoal_types::{Error, ErrorCode, JobEvent, OutputId, PeerId, Suspect};

use super::{Action, Job, Place};
use crate::task::{Death, Proof};

/// A task waits so long after its peer's death, so that it does not go to one that died with it.
const QUARANTINE: Duration = Duration::from_millis(250);

/// Two deaths convict a task if both came so early in it.
const AT_THE_START: Duration = Duration::from_millis(500);

/// A second attempt that begins later than this after the first death has met another mesh.
const PROMPTLY: Duration = Duration::from_secs(5);

/// How long a job waits to learn whether lost peers have died. The failure detector takes ten seconds at most.
const PROOF_WAIT: Duration = Duration::from_secs(15);

/// The deaths that a job remembers.
const DEATHS_MAX: usize = 64;

impl Job {
    /// Like [`Event::PeerLost`](super::Event::PeerLost), for a peer that said goodbye: no task has killed it.
    pub fn peer_left(&mut self, peer: PeerId) -> Vec<Action> {
        self.step(|job, actions| job.lose_peer(peer, None, actions))
    }

    /// Like [`Event::PeerLost`](super::Event::PeerLost), for a peer of which only the link may have broken. No task is
    /// convicted of its death before [`Job::confirm_death`].
    pub fn peer_unreachable(&mut self, peer: PeerId) -> Vec<Action> {
        self.step(|job, actions| job.lose_peer(peer, Some(Proof::Pending), actions))
    }

    /// An unreachable peer has died.
    pub fn confirm_death(&mut self, peer: PeerId) -> Vec<Action> {
        self.step(|job, actions| job.resolve_deaths(peer, Proof::Confirmed, actions))
    }

    /// An unreachable peer has not died.
    pub fn refute_death(&mut self, peer: PeerId) -> Vec<Action> {
        self.step(|job, actions| {
            job.doubt_deaths();
            job.resolve_deaths(peer, Proof::Refuted, actions);
        })
    }

    /// A peer that was reported lost is alive: links break here, so a loss proves nothing of a task.
    pub fn doubt_deaths(&mut self) {
        self.remember_death(Vec::new());
    }

    /// The confirmed deaths under tasks that have never finished, for the next coordinator.
    pub fn suspects(&self) -> Vec<Suspect> {
        self.suspects_with(Proof::Confirmed)
    }

    /// The same for deaths that are neither confirmed nor refuted.
    pub fn unconfirmed_suspects(&self) -> Vec<Suspect> {
        self.suspects_with(Proof::Pending)
    }

    /// The suspects if this peer died now.
    pub fn running_on(&self, peer: PeerId) -> Vec<Suspect> {
        let running = self.running_attempts().filter(|(place, it)| it.peer == peer && !self.has_finished(*place));
        running.map(|(place, it)| self.suspect(place, self.death_now(peer, it.since, Proof::Pending))).collect()
    }

    /// Takes over the suspects of an earlier coordinator, before any peer is up.
    pub fn inherit_suspects(&mut self, suspects: &[Suspect]) -> Vec<Action> {
        self.inherit_deaths(suspects, &[])
    }

    /// The same, with deaths that are still to be confirmed or refuted.
    pub fn inherit_deaths(&mut self, confirmed: &[Suspect], unconfirmed: &[Suspect]) -> Vec<Action> {
        self.step(|job, actions| {
            let mut places = Vec::new();
            for (suspects, proof) in [(confirmed, Proof::Confirmed), (unconfirmed, Proof::Pending)] {
                for &Suspect { task, peer, ran_ms, ago_ms } in suspects {
                    let Some(place) = job.place_of(task) else { continue };
                    let at = job.now().saturating_sub(Duration::from_millis(ago_ms));
                    job.blame(place, Death { peer, at, after: Duration::from_millis(ran_ms), proof });
                    places.push(place);
                }
            }
            job.remember_death(places);
            job.judge_suspects(actions);
        })
    }

    pub(super) fn is_paused(&self) -> bool {
        self.now() < self.paused_until
    }

    /// `proof` is `None` if no task can have caused the loss.
    pub(super) fn lose_peer(&mut self, lost: PeerId, proof: Option<Proof>, actions: &mut Vec<Action>) {
        if self.workers.remove(&lost).is_none() {
            return;
        }
        self.pardon_slow_peers();
        let cause = Error::Unreachable { peer: lost, why: "it died while it ran the task".into() };
        let attempts: Vec<_> = self.running_attempts().filter(|(_, attempt)| attempt.peer == lost).collect();
        let mut running = Vec::new();
        for &((at, partition), attempt) in &attempts {
            running.push(OutputId { task: self.task_id((at, partition)), attempt: attempt.number });
            let pause = if proof.is_some() { QUARANTINE } else { Duration::ZERO };
            let other = self.stages[at].tasks[partition].state.without(attempt);
            let state = other.unwrap_or_else(|| self.pending_after(pause, &cause));
            self.set_state((at, partition), state);
            self.note_loss_with(lost, (at, partition));
            if let Some(proof) = proof {
                self.blame((at, partition), self.death_now(lost, attempt.since, proof));
            }
        }
        let pins = (0..self.stages.len()).flat_map(|at| self.pins(at));
        let outputs: Vec<OutputId> = pins.filter(|pin| pin.holder == lost).map(|pin| pin.output).collect();
        outputs.iter().for_each(|output| self.lose_output(*output));
        actions.push(Action::Happened(JobEvent::PeerLost { peer: lost, running, outputs }));
        if proof.is_some() {
            self.remember_death(attempts.into_iter().map(|(place, _)| place).collect());
            self.judge_suspects(actions);
        }
    }

    /// Notes a death under a task.
    fn blame(&mut self, (at, partition): Place, death: Death) {
        if !self.has_finished((at, partition)) {
            self.stages[at].tasks[partition].deaths.push(death);
        }
    }

    fn resolve_deaths(&mut self, peer: PeerId, proof: Proof, actions: &mut Vec<Action>) {
        for (at, partition) in self.suspect_tasks() {
            let deaths = self.stages[at].tasks[partition].deaths.iter_mut();
            deaths.filter(|it| it.peer == peer && it.proof == Proof::Pending).for_each(|it| it.proof = proof);
        }
        self.judge_suspects(actions);
    }

    /// Fails the job if confirmed deaths convict a task, and pauses it if unconfirmed ones would.
    fn judge_suspects(&mut self, actions: &mut Vec<Action>) {
        let places = self.suspect_tasks();
        let convict = |place: &Place| {
            self.verdict(*place, |proof| proof == Proof::Confirmed).or_else(|| self.too_many_losses(*place))
        };
        if let Some(error) = places.iter().find_map(convict) {
            return self.give_up(error, actions);
        }
        let is_open = places.iter().any(|place| self.verdict(*place, |proof| proof != Proof::Refuted).is_some());
        self.paused_until = match self.time {
            Some(now) if is_open => now + PROOF_WAIT,
            Some(_) | None => Duration::ZERO,
        };
    }

    /// The job's failure, if a task is not to run again after those of its deaths that count.
    fn verdict(&self, (at, partition): Place, counts: impl Fn(Proof) -> bool) -> Option<Error> {
        let (id, stage) = (self.task_id((at, partition)), &self.stages[at]);
        let mut deaths = stage.tasks[partition].deaths.clone();
        deaths.retain(|death| counts(death.proof));
        deaths.sort_by_key(|death| death.at);
        // A peer that ran no suspect shows that peers die without this job's help.
        let is_stormy = self.deaths.iter().any(|places| places.iter().all(|place| self.has_finished(*place)));
        if self.time.is_some() && !is_stormy && is_pattern(&deaths) {
            let peers: Vec<String> = deaths.iter().map(|death| death.peer.short().to_string()).collect();
            return Some(
                Error::invalid(
                    format!("task {id} ({}) takes down the peers that run it: {}", stage.title(), peers.join(", ")),
                    "their logs tell why; if they ran out of memory, lower --task-memory, or limit a program's memory",
                )
                .with_code(ErrorCode::DeadlyTask),
            );
        }
        let count = u32::try_from(deaths.len()).unwrap_or(u32::MAX);
        let cause = Error::Unreachable { peer: deaths.first()?.peer, why: "it died while it ran the task".into() };
        (count >= self.config.attempts_max).then(|| Error::exhausted(id.to_string(), count, cause))
    }

    /// Bounds the attempts of a task whose links keep breaking.
    fn too_many_losses(&self, (at, partition): Place) -> Option<Error> {
        let deaths = &self.stages[at].tasks[partition].deaths;
        let count = u32::try_from(deaths.len()).ok().filter(|count| *count > self.config.losses_max)?;
        let cause = Error::Unreachable { peer: deaths.first()?.peer, why: "its link broke during the task".into() };
        Some(Error::exhausted(self.task_id((at, partition)).to_string(), count, cause))
    }

    /// The unfinished tasks under the latest deaths.
    fn suspect_tasks(&self) -> Vec<Place> {
        let mut places: Vec<Place> = self.deaths.concat();
        places.sort_unstable();
        places.dedup();
        places.retain(|&place| !self.has_finished(place));
        places
    }

    fn suspects_with(&self, proof: Proof) -> Vec<Suspect> {
        let deaths = |(at, partition): Place| {
            let deaths = self.stages[at].tasks[partition].deaths.iter().filter(move |death| death.proof == proof);
            deaths.map(move |death| self.suspect((at, partition), *death))
        };
        self.suspect_tasks().into_iter().flat_map(deaths).collect()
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

    fn death_now(&self, peer: PeerId, running_since: Duration, proof: Proof) -> Death {
        Death { peer, at: self.now(), after: self.now().saturating_sub(running_since), proof }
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
