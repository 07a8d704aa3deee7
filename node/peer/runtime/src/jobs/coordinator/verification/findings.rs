//! Tells the user what verification has found: warnings, errors, and what a ballot waits for.

use shoal_job::Action;
use shoal_types::{Error, ErrorClass, JobWait, OutputId, PeerId, ProgramReport};

use super::Verification;
use super::ballot::Ballot;
use crate::jobs::coordinator::CoordinatorState;

impl CoordinatorState {
    /// Names the peer on which a task has failed for good. `holder` has run it to its end before.
    pub(in crate::jobs::coordinator) fn warn_of_failure(
        &mut self,
        output: OutputId,
        peer: PeerId,
        holder: Option<PeerId>,
        error: &Error,
    ) {
        let is_final =
            error.class() == ErrorClass::User && !matches!(error, Error::WrongGuess { .. } | Error::Cancelled);
        if !is_final || !self.verifies(output) {
            return;
        }
        let others = match holder {
            Some(holder) => format!("but not on {}", self.name_of(holder)),
            None if self.runs_programs() => "in its first run".to_owned(),
            None => return,
        };
        let warning = format!("verify: task {} failed on {}, {others}", output.task, self.name_of(peer));
        self.verification.report.warn(&warning);
    }

    /// Corrects the waits of the scheduler, for which an attempt still runs on the peer of its first run.
    pub(in crate::jobs::coordinator) fn with_ballots(&self, mut waits: Vec<JobWait>) -> Vec<JobWait> {
        for wait in &mut waits {
            let JobWait::Task { task, peer, .. } = wait else { continue };
            let mut ballots = self.verification.ballots.values();
            let Some(ballot) = ballots.find(|it| it.task.output.task == *task && it.holder == *peer) else { continue };
            if let Some(asked) = ballot.asked {
                *peer = asked;
            } else if ballot.waits_since.is_some() {
                *wait = JobWait::Retry { task: Some(*task), error: self.undecided(ballot) };
            }
        }
        waits
    }

    /// Takes over the peers that subqueries have outvoted: they must not store this job's rows.
    pub(super) fn inherit_outvoted(&mut self) {
        for peer in self.jobs.capabilities.same_build().into_keys() {
            let counter = (ProgramReport::VERIFIED.to_owned(), outvoted_counter(&self.name_of(peer)));
            if self.planning_report.counters.contains_key(&counter) {
                self.verification.outvoted.insert(peer);
            }
        }
    }

    pub(super) fn outvote(&mut self, peer: PeerId, ballot: &Ballot) -> Vec<Action> {
        let (name, task) = (self.name_of(peer), ballot.task.output.task);
        let others = self.names_of(ballot.voters().filter(|voter| *voter != peer));
        tracing::warn!(job = %task.job, %task, peer = %name, "a peer gave another result than two others");
        let advice = match ballot.has_fewest_failures(peer) {
            true => "Programs failed on the others and not there, so check those",
            false => "Check its memory and what is installed there",
        };
        let Verification { report, outvoted, .. } = &mut self.verification;
        report.warn(&format!(
            "verify: peer {name} differs from {others} in task {task}; the job went on without it. {advice}"
        ));
        report.count(ProgramReport::VERIFIED, &outvoted_counter(&name), 1);
        outvoted.insert(peer);
        self.members(None)
    }

    /// The error of a job in which no two peers agree on a task.
    pub(super) fn undecided(&self, ballot: &Ballot) -> Error {
        let (task, names) = (ballot.task.output.task, self.names_of(ballot.voters()));
        let (mut what, hint) = match ballot.votes.len() {
            1 => (
                format!("verify: task {task} ran on {names}, and no other machine can repeat it"),
                "start a peer on another machine; for programs with --allow-exec, and with what they need",
            ),
            2 => (
                format!("verify: peers {names} differ in task {task}, and no third machine can decide"),
                "add a third machine to learn which is wrong; a program must give the same output for the same input",
            ),
            _ => (
                format!("verify: peers {names} all differ in task {task}"),
                "a program must give the same output for the same input: no times, host names or unseeded random values",
            ),
        };
        if !self.verification.outvoted.is_empty() {
            what = format!("{what}; outvoted before: {}", self.names_of(self.verification.outvoted.iter().copied()));
        }
        Error::invalid(what, hint)
    }
}

fn outvoted_counter(name: &str) -> String {
    format!("outvoted {name}")
}
