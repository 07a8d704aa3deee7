//! Runs each task again on another machine, and accepts it only if both agree.
//! See `docs/guides/programs/verification.md`.
//!
//! The scheduler sees one attempt, which runs until its [`Ballot`] is decided. The runs follow each other, so a job
//! has no more of them at once than without verification, and a task that kills its peer kills no second one.

mod ballot;
mod findings;
mod voters;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use shoal_job::{Action, Event};
use shoal_types::{Error, ErrorClass, OutputId, PeerId, ProgramReport, Result, Salvage, TaskSpec};

use self::ballot::{Ballot, Verdict, Vote};
use self::voters::NextVoter;
use super::CoordinatorState;
use super::tasks::EXCLUDE_FOR;
use crate::capabilities::executors::Executor;
use crate::jobs::record::epoch::is_superseded;
use crate::jobs::worker::TaskResult;

/// How long a task waits for a peer that can repeat it, and how long one of a detached job waits for its second run.
const VOTER_WAIT: Duration = Duration::from_secs(10);
const DETACHED_VOTER_WAIT: Duration = Duration::from_secs(600);

/// An attempt fails once so many of its repetitions have.
const FAILURES_MAX: u32 = 8;

/// What a coordinator knows of the verification of its job.
#[derive(Default)]
pub(super) struct Verification {
    /// The attempts that are to be verified, during their first run.
    first_runs: BTreeMap<OutputId, TaskSpec>,
    ballots: BTreeMap<OutputId, Ballot>,
    /// The peers whose result two others have contradicted.
    outvoted: BTreeSet<PeerId>,
    /// What the user is told, besides the counts of tasks.
    pub(super) report: ProgramReport,
}

impl Verification {
    /// Gives no tasks to outvoted peers. If no other is left they get them, so that the job fails and does not hang.
    pub(super) fn spare_outvoted(&self, workers: &mut BTreeMap<PeerId, Executor>) {
        if workers.iter().any(|(peer, worker)| worker.slots > 0 && !self.outvoted.contains(peer)) {
            for peer in &self.outvoted {
                workers.entry(*peer).and_modify(|worker| worker.slots = 0);
            }
        }
    }

    /// Whether the first run of this attempt has ended, and its result is not yet accepted.
    pub(super) fn is_voting_on(&self, output: OutputId) -> bool {
        self.ballots.contains_key(&output)
    }
}

impl CoordinatorState {
    /// Fails if the job has tasks to verify, and this peer is alone. A job that was taken over waits for others.
    pub(super) fn begin_verification(&mut self) -> Result<()> {
        if !self.record.terms.verifies {
            return Ok(());
        }
        // The record of an ended job has no terms, so this counter tells that it was verified.
        self.verification.report.count(ProgramReport::VERIFIED, "tasks", 0);
        self.inherit_outvoted();
        let has_tasks = self.stage_traits.iter().any(|stage| stage.is_verifiable);
        if has_tasks && self.record.epoch == 0 && self.jobs.capabilities.same_build().len() < 2 {
            let hint = "ask a mesh with two or more live peers of one release; or do without verify";
            return Err(Error::invalid("verify needs a second peer, and there is none", hint));
        }
        Ok(())
    }

    /// A worker cannot tell a successor whether another peer has agreed with it.
    pub(super) fn may_adopt(&self, salvage: &Salvage) -> bool {
        match salvage {
            Salvage::Running(output) | Salvage::Finished { output, .. } => !self.verifies(*output),
            Salvage::Note(_) => true,
        }
    }

    fn verifies(&self, output: OutputId) -> bool {
        self.record.terms.verifies
            && self.stage_traits.get(output.task.stage.0 as usize).is_some_and(|stage| stage.is_verifiable)
    }

    /// Keeps the order of an attempt that is to be repeated.
    pub(super) fn first_run_begins(&mut self, task: &TaskSpec) {
        if self.verifies(task.output) {
            self.verification.first_runs.insert(task.output, task.clone());
        }
    }

    /// Opens the ballot of an attempt, or accepts one that needs none.
    pub(super) fn first_run_finished(&mut self, output: OutputId, peer: PeerId, result: TaskResult) -> Vec<Action> {
        if !self.record.terms.verifies {
            return self.accept(output, peer, result);
        }
        if !self.verifies(output) {
            return self.accept(output, peer, counted(result, "tasks run once"));
        }
        let Some(task) = self.verification.first_runs.remove(&output) else { return Vec::new() };
        self.verification.ballots.insert(output, Ballot::new(task, peer, result));
        self.advance_ballot(output)
    }

    /// Takes the result of a repetition.
    pub(super) fn voted(&mut self, output: OutputId, peer: PeerId, result: Result<TaskResult>) -> Vec<Action> {
        let is_guest = self.workers.get(&peer).is_some_and(|worker| worker.is_guest);
        let Some(ballot) = self.verification.ballots.get_mut(&output).filter(|it| it.asked == Some(peer)) else {
            return Vec::new();
        };
        self.running.remove(&output);
        ballot.asked = None;
        match result {
            Ok(result) => ballot.votes.push((peer, Vote::of(&result))),
            Err(error) if is_superseded(&error) => return vec![Action::Failed(error)],
            Err(error) => {
                ballot.failures += u32::from(!matches!(error, Error::Busy { .. }));
                if ballot.failures >= FAILURES_MAX || !is_of_peer(&error, is_guest) {
                    let holder = ballot.holder;
                    self.verification.ballots.remove(&output);
                    self.warn_of_failure(output, peer, Some(holder), &error);
                    return self.report(Event::Failed { output, peer: holder, error });
                }
                ballot.resting.insert(peer, self.jobs.ports.clock.now() + EXCLUDE_FOR);
            }
        }
        self.advance_ballot(output)
    }

    /// Goes on with the ballots that wait for a peer, and forgets attempts that were given up.
    pub(super) fn advance_ballots(&mut self) -> Vec<Action> {
        self.verification.first_runs.retain(|output, _| self.running.contains_key(output));
        let open: Vec<OutputId> = self.verification.ballots.keys().copied().collect();
        open.into_iter().flat_map(|output| self.advance_ballot(output)).collect()
    }

    fn advance_ballot(&mut self, output: OutputId) -> Vec<Action> {
        let Some(mut ballot) = self.verification.ballots.remove(&output) else { return Vec::new() };
        if !self.job.as_ref().is_some_and(|job| job.runs(output, ballot.holder)) {
            return Vec::new();
        }
        if ballot.asked.is_some_and(|peer| self.workers.contains_key(&peer)) {
            self.verification.ballots.insert(output, ballot);
            return Vec::new();
        }
        if ballot.asked.take().is_some() {
            let lost = self.running.remove(&output);
            self.cancel_attempts(lost);
        }
        if self.verification.outvoted.contains(&ballot.holder) {
            return self.conclude(ballot);
        }
        ballot.votes.retain(|(peer, _)| !self.verification.outvoted.contains(peer));
        match ballot.verdict() {
            Verdict::Open => self.ask_next_voter(ballot).err().map(Action::Failed).into_iter().collect(),
            Verdict::Agreed => self.conclude(ballot),
            Verdict::Outvoted(peer) => {
                let mut actions = self.outvote(peer, &ballot);
                actions.extend(self.conclude(ballot));
                actions
            }
            Verdict::AllDiffer => vec![Action::Failed(self.undecided(&ballot))],
        }
    }

    fn ask_next_voter(&mut self, mut ballot: Ballot) -> Result<()> {
        let (output, now) = (ballot.task.output, self.jobs.ports.clock.now());
        let is_tied = ballot.votes.len() > 1;
        match self.next_voter(&ballot) {
            NextVoter::Peer(peer) => {
                // Shared pins are those of the stage's latest task. Their rows are the same in each attempt.
                self.start_at(ballot.task.clone(), peer)?;
                (ballot.asked, ballot.waits_since) = (Some(peer), None);
            }
            NextVoter::Soon => ballot.waits_since = None,
            NextVoter::Nobody => {
                let wait = if self.record.options.is_detached && !is_tied { DETACHED_VOTER_WAIT } else { VOTER_WAIT };
                let is_hopeless = is_tied && self.jobs.capabilities.same_build().len() < 3;
                if is_hopeless || now >= *ballot.waits_since.get_or_insert(now) + wait {
                    return Err(self.undecided(&ballot));
                }
            }
        }
        self.verification.ballots.insert(output, ballot);
        Ok(())
    }

    /// Accepts an attempt, unless its holder is outvoted: then the task runs again elsewhere.
    fn conclude(&mut self, ballot: Ballot) -> Vec<Action> {
        let (output, peer) = (ballot.task.output, ballot.holder);
        if self.verification.outvoted.contains(&peer) {
            let error = Error::NotReady { peer, why: "two other peers have contradicted a result of it".into() };
            return self.report(Event::Failed { output, peer, error });
        }
        if self.is_one_machine() {
            self.verification.report.warn("verify: all peers are on one machine, whose faults they may share");
        }
        self.accept(output, peer, counted(ballot.result, "tasks"))
    }
}

/// Whether another peer may succeed where a repetition has failed. Otherwise the failure is the attempt's.
fn is_of_peer(error: &Error, is_guest: bool) -> bool {
    match error {
        Error::OutputLost { .. } | Error::ChunkLost { .. } | Error::WrongGuess { .. } => false,
        Error::Cancelled => true,
        _ => is_guest || error.class() == ErrorClass::Retry,
    }
}

/// Counts a task in its own report, so that it counts once if it runs again.
fn counted(mut result: TaskResult, counter: &str) -> TaskResult {
    result.programs.get_or_insert_default().count(ProgramReport::VERIFIED, counter, 1);
    result
}
