//! Asks peers whether they meet the needs of each stage, and limits the stage to those that do.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use shoal_job::{Action, StageLimit};
use shoal_types::{Error, Fitness, JobWait, PeerId, ProgramNeeds, Result, StageId, StageTraits};

use super::permissions::{Permissions, RUNNER_WAIT};
use super::{CoordinatorMsg, CoordinatorState};
use crate::capabilities::executors::Executor;
use crate::capabilities::fitness::{ENDING_WAIT, held_by_actors};

/// How long the first tasks wait for all answers. The quickest peer would otherwise get them all.
const ANSWERS_WAIT: Duration = Duration::from_millis(300);

/// The pause before a peer is asked again: one that installs packages or was not reached, and one that is unfit.
const PREPARING_PAUSE: Duration = Duration::from_millis(200);
const UNFIT_PAUSE: Duration = Duration::from_secs(30);

/// The same for a peer with the GPUs or memory: actors take them, and give them back.
const ROOM_PAUSE: Duration = Duration::from_secs(1);

/// The most peers that `job why` names for a stage, and the most reasons in an error.
const PEERS_NAMED_MAX: usize = 8;
const REASONS_MAX: usize = 3;

/// What the peers have said of a job's needs.
#[derive(Default)]
pub(super) struct FitPeers {
    peers: BTreeMap<PeerId, PeerAnswers>,
    first_asked: Option<Duration>,
    /// For the needs of a stage, when a peer last met them or none had to.
    last_met: BTreeMap<BTreeSet<ProgramNeeds>, Duration>,
}

struct PeerAnswers {
    incarnation: u64,
    by_needs: BTreeMap<ProgramNeeds, Answer>,
}

struct Answer {
    fitness: Option<Fitness>,
    /// `None` while a question is open, and once the answer cannot change.
    ask_at: Option<Duration>,
}

/// The reply to one question; no `fitness` if the peer was not reached.
pub(crate) struct FitnessReply {
    peer: PeerId,
    incarnation: u64,
    needs: ProgramNeeds,
    fitness: Option<Fitness>,
}

impl PeerAnswers {
    /// The worst answer for the programs of a stage; `None` while one is missing.
    fn fitness(&self, stage: &StageTraits) -> Option<Fitness> {
        let (mut least, mut is_preparing) = (None::<u32>, false);
        for needs in needs_of(stage) {
            match self.by_needs.get(needs)?.fitness.as_ref()? {
                Fitness::Ready { processes } => least = least.into_iter().chain(*processes).min(),
                unfit @ Fitness::Unfit(_) => return Some(unfit.clone()),
                _ => is_preparing = true,
            }
        }
        Some(if is_preparing { Fitness::Preparing } else { Fitness::Ready { processes: least } })
    }
}

impl CoordinatorState {
    /// Takes note of the peers that run programs. Call it before the scheduler hears of them.
    pub(super) fn match_needs(&mut self, present: &BTreeMap<PeerId, Executor>) {
        if !self.has_needs() {
            return;
        }
        let peers = &mut self.fit_peers.peers;
        peers.retain(|peer, known| present.get(peer).is_some_and(|it| it.incarnation == known.incarnation));
        for (peer, it) in present {
            peers.entry(*peer).or_insert(PeerAnswers { incarnation: it.incarnation, by_needs: BTreeMap::new() });
        }
        self.ask_for_fitness();
        self.limit_stages();
    }

    pub(super) fn fitness_heard(&mut self, mut reply: FitnessReply) -> Vec<Action> {
        let known = self.fit_peers.peers.get_mut(&reply.peer).filter(|it| it.incarnation == reply.incarnation);
        let Some(answer) = known.and_then(|it| it.by_needs.get_mut(&reply.needs)) else { return Vec::new() };
        let now = self.jobs.ports.clock.now();
        answer.ask_at = match reply.fitness {
            Some(Fitness::Ready { processes }) => processes.map(|_| now + ROOM_PAUSE),
            Some(Fitness::Unfit(_)) => Some(now + UNFIT_PAUSE),
            _ => Some(now + PREPARING_PAUSE),
        };
        if reply.fitness == Some(Fitness::Ready { processes: Some(0) }) {
            let is_new = answer.fitness.is_none() && now < self.started + ENDING_WAIT;
            reply.fitness = (!is_new).then(|| Fitness::Unfit(held_by_actors()));
        }
        if reply.fitness.is_none() || reply.fitness == answer.fitness {
            return Vec::new();
        }
        answer.fitness = reply.fitness;
        let mut actions = self.review_needs();
        actions.extend(self.job.iter_mut().flat_map(|job| job.tick()));
        actions
    }

    /// Asks the questions that are due, and fails a job whose needs no peer meets.
    pub(super) fn review_needs(&mut self) -> Vec<Action> {
        if !self.has_needs() {
            return Vec::new();
        }
        self.ask_for_fitness();
        self.limit_stages();
        self.require_fit_peers().err().map(Action::Failed).into_iter().collect()
    }

    /// Whether a peer is ready for the programs of a stage.
    pub(super) fn is_fit(&self, peer: PeerId, stage: StageId) -> bool {
        self.stage_traits.get(stage.0 as usize).is_none_or(|traits| {
            let fitness = self.fit_peers.peers.get(&peer).and_then(|it| it.fitness(traits));
            needs_of(traits).next().is_none() || matches!(fitness, Some(Fitness::Ready { .. }))
        })
    }

    /// Whether a peer has said that it cannot run them.
    pub(super) fn is_unfit(&self, peer: PeerId, stage: StageId) -> bool {
        let asked = self.fit_peers.peers.get(&peer).zip(self.stage_traits.get(stage.0 as usize));
        matches!(asked.and_then(|(answers, traits)| answers.fitness(traits)), Some(Fitness::Unfit(_)))
    }

    /// Adds the peers whose answers hold tasks back.
    pub(super) fn with_unmet_needs(&self, mut waits: Vec<JobWait>) -> Vec<JobWait> {
        let Some(job) = &self.job else { return waits };
        for (stage, traits) in stages_with_needs(&self.stage_traits).filter(|(stage, _)| job.has_ready_tasks(*stage)) {
            let unmet = self.fit_peers.peers.iter().filter_map(|(&peer, answers)| {
                let (fitness, slots) = (answers.fitness(traits)?, self.workers.get(&peer)?.slots);
                let running = job.running_on(peer).iter().filter(|it| it.task.stage == stage).count() as u32;
                let holds_back = match fitness {
                    Fitness::Ready { processes } => processes.is_some_and(|most| most < slots && most <= running),
                    _ => true,
                };
                holds_back.then_some(JobWait::Needs { stage, peer, fitness })
            });
            let unmet: Vec<_> = unmet.collect();
            if !unmet.is_empty() && unmet.len() == self.workers.len() {
                waits.retain(|wait| !matches!(wait, JobWait::Slots { stage: its, .. } if *its == stage));
            }
            waits.extend(unmet.into_iter().take(PEERS_NAMED_MAX));
        }
        waits
    }

    fn has_needs(&self) -> bool {
        self.job.is_some() && stages_with_needs(&self.stage_traits).next().is_some()
    }

    fn ask_for_fitness(&mut self) {
        let now = self.jobs.ports.clock.now();
        let all: BTreeSet<&ProgramNeeds> = self.stage_traits.iter().flat_map(needs_of).collect();
        for (&peer, known) in &mut self.fit_peers.peers {
            for &needs in &all {
                let answer = known.by_needs.entry(needs.clone()).or_insert(Answer { fitness: None, ask_at: Some(now) });
                if answer.ask_at.take_if(|at| *at <= now).is_none() {
                    continue;
                }
                self.fit_peers.first_asked.get_or_insert(now);
                let (jobs, myself) = (self.jobs.clone(), self.myself.clone());
                let (needs, incarnation) = (needs.clone(), known.incarnation);
                self.jobs.spawn("fitness", async move {
                    let fitness = jobs.capabilities.ask_fitness(peer, needs.clone()).await;
                    let reply = FitnessReply { peer, incarnation, needs, fitness };
                    let _ = myself.cast(CoordinatorMsg::Fitness(Box::new(reply)));
                });
            }
        }
    }

    /// Gives the scheduler the limits that follow from the answers so far.
    fn limit_stages(&mut self) {
        let (Some(job), FitPeers { peers, first_asked, .. }) = (&mut self.job, &self.fit_peers) else { return };
        let is_early = first_asked.is_none_or(|at| self.jobs.ports.clock.now() < at + ANSWERS_WAIT);
        let lacks_peers = self.permissions.as_ref().is_some_and(Permissions::are_awaited);
        for (stage, traits) in stages_with_needs(&self.stage_traits) {
            let is_held = is_early && (lacks_peers || peers.values().any(|it| it.fitness(traits).is_none()));
            let ready = peers.iter().filter_map(|(peer, answers)| match answers.fitness(traits)? {
                Fitness::Ready { processes } if !is_held => Some((*peer, processes.unwrap_or(u32::MAX))),
                _ => None,
            });
            let by_peer: BTreeMap<PeerId, u32> = ready.collect();
            let in_all = needs_of(traits).filter_map(|needs| needs.concurrency).min().unwrap_or(u32::MAX);
            let is_unbounded = |peer: &PeerId| by_peer.get(peer) == Some(&u32::MAX);
            let is_free = in_all == u32::MAX && peers.keys().chain(self.workers.keys()).all(is_unbounded);
            job.limit_stage(stage, (!is_free).then_some(StageLimit { by_peer, in_all }));
        }
    }

    /// Fails if all peers are unfit for a stage. If one was fit, the job waits for it, and a detached job always.
    fn require_fit_peers(&mut self) -> Result<()> {
        let Some(job) = self.job.as_ref().filter(|_| !self.record.options.is_detached) else { return Ok(()) };
        let (now, FitPeers { peers, last_met, .. }) = (self.jobs.ports.clock.now(), &mut self.fit_peers);
        let lacks_peers = peers.is_empty() || self.permissions.as_ref().is_some_and(Permissions::are_awaited);
        for (stage, traits) in stages_with_needs(&self.stage_traits) {
            let (mut reasons, mut is_met) = (Vec::new(), false);
            for (peer, answers) in peers.iter() {
                match answers.fitness(traits) {
                    Some(Fitness::Unfit(error)) => reasons.push((*peer, error)),
                    fitness => is_met |= matches!(fitness, Some(Fitness::Ready { .. })),
                }
            }
            let met = last_met.get(&traits.programs).copied().or((self.record.epoch > 0).then_some(self.started));
            if is_met || met.is_some() && !job.has_ready_tasks(stage) {
                last_met.insert(traits.programs.clone(), now);
            } else if !lacks_peers && reasons.len() == peers.len() && met.is_none_or(|at| now >= at + RUNNER_WAIT) {
                return Err(self.unmet(&reasons));
            }
        }
        Ok(())
    }

    /// The error for needs that no peer meets. It gives each reason once.
    fn unmet(&self, reasons: &[(PeerId, Error)]) -> Error {
        let mut by_text: BTreeMap<String, (PeerId, usize, String)> = BTreeMap::new();
        for (peer, error) in reasons {
            by_text.entry(error.to_string()).and_modify(|it| it.1 += 1).or_insert((*peer, 0, error.hint()));
        }
        let (mut lines, mut hints) = (Vec::new(), Vec::new());
        for (text, (peer, others, hint)) in by_text.into_iter().take(REASONS_MAX) {
            let name = match peer == self.jobs.me {
                true => Some(self.jobs.info().name.clone()),
                false => self.jobs.members.look(|table| Some(table.entries.get(&peer)?.info.as_ref()?.name.clone())),
            };
            let others = if others > 0 { format!(" and {others} more") } else { String::new() };
            lines.push(format!("{}{others}: {text}", name.unwrap_or_else(|| peer.to_string())));
            if !hint.is_empty() && !hints.contains(&hint) {
                hints.push(hint);
            }
        }
        Error::invalid(format!("no peer has what the job needs; {}", lines.join("; ")), hints.join("; "))
    }
}

fn needs_of(stage: &StageTraits) -> impl Iterator<Item = &ProgramNeeds> {
    stage.programs.iter().filter(|needs| !needs.is_empty())
}

fn stages_with_needs(stages: &[StageTraits]) -> impl Iterator<Item = (StageId, &StageTraits)> {
    (0..).map(StageId).zip(stages).filter(|(_, traits)| needs_of(traits).next().is_some())
}
