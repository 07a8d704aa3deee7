//! Which peers run programs: the owner of each decides, and it says so when asked.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ractor::ActorRef;
use shoal_job::Action;
use shoal_types::{Error, PeerId, Result};

use crate::capabilities::executors::Executor;
use crate::jobs::Jobs;
use crate::jobs::coordinator::tasks::EXCLUDE_FOR;
use crate::jobs::coordinator::{CoordinatorMsg, CoordinatorState};

/// How long a job with a client waits after the last peer that runs programs has gone.
pub(super) const RUNNER_WAIT: Duration = Duration::from_secs(60);

/// The answers of peers, each by one incarnation.
#[derive(Debug, Default)]
pub(super) struct Permissions {
    answers: BTreeMap<PeerId, (u64, Permission)>,
    /// Whether any peer has run programs during this job.
    had_runner: bool,
    /// When the job fails, unless such a peer returns.
    waits_until: Option<Duration>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Permission {
    Asked,
    Runs,
    Refuses,
}

impl Permissions {
    /// Leaves only peers that run programs; returns those that are to be asked.
    /// `known` gives what a peer has answered an earlier job.
    pub(super) fn keep_allowed(
        &mut self,
        present: &mut BTreeMap<PeerId, Executor>,
        known: impl Fn(PeerId, u64) -> Option<bool>,
    ) -> Vec<(PeerId, u64)> {
        self.answers.retain(|peer, (incarnation, _)| {
            present.get(peer).is_some_and(|executor| executor.incarnation == *incarnation)
        });
        let mut unasked = Vec::new();
        for (peer, incarnation) in present.iter().map(|(peer, executor)| (*peer, executor.incarnation)) {
            self.answers.entry(peer).or_insert_with(|| {
                let answer = match known(peer, incarnation) {
                    Some(true) => Permission::Runs,
                    Some(false) => Permission::Refuses,
                    None => {
                        unasked.push((peer, incarnation));
                        Permission::Asked
                    }
                };
                (incarnation, answer)
            });
        }
        present.retain(|peer, _| matches!(self.answers.get(peer), Some((_, Permission::Runs))));
        if !present.is_empty() {
            (self.had_runner, self.waits_until) = (true, None);
        }
        unasked
    }

    /// Fails if no peer runs programs. If one did, the job waits for it, and a detached job without limit.
    pub(super) fn require_runner(&mut self, now: Duration, is_detached: bool) -> Result<()> {
        match (self.are_refused(), self.had_runner) {
            (true, false) => Err(refused()),
            (true, true) if !is_detached && now >= *self.waits_until.get_or_insert(now + RUNNER_WAIT) => {
                let hint = "start one again, or another with --allow-exec; with --detach a job waits for them";
                Err(Error::invalid("all peers that run programs have been away for a minute", hint))
            }
            _ => Ok(()),
        }
    }

    /// Whether a peer has yet to answer.
    pub(super) fn are_awaited(&self) -> bool {
        self.answers.values().any(|(_, answer)| *answer == Permission::Asked)
    }

    /// Takes the answer of a peer. One that could not be asked is asked again.
    fn heard(&mut self, peer: PeerId, incarnation: u64, runs: Option<bool>) {
        if !matches!(self.answers.get(&peer), Some((asked, Permission::Asked)) if *asked == incarnation) {
            return;
        }
        match runs {
            Some(true) => self.answers.insert(peer, (incarnation, Permission::Runs)),
            Some(false) => self.answers.insert(peer, (incarnation, Permission::Refuses)),
            None => self.answers.remove(&peer),
        };
    }

    /// Whether all have answered, and none runs programs.
    fn are_refused(&self) -> bool {
        !self.answers.is_empty() && self.answers.values().all(|(_, answer)| *answer == Permission::Refuses)
    }
}

/// The error of a job that nobody runs.
pub(super) fn refused() -> Error {
    Error::invalid(
        "no peer of this mesh runs programs: their owners decide",
        "start some of them with: shoal up --allow-exec (to try it: shoal dev --allow-exec)",
    )
}

impl CoordinatorState {
    /// Ends a job that has waited too long for a peer that runs programs.
    pub(super) fn give_up_on_runners(&mut self) -> Vec<Action> {
        let until = self.permissions.as_ref().and_then(|permissions| permissions.waits_until);
        if until.is_some_and(|until| until <= self.jobs.ports.clock.now()) { self.members(None) } else { Vec::new() }
    }

    pub(super) fn permission(&mut self, peer: PeerId, incarnation: u64, answer: Result<bool>) -> Vec<Action> {
        let Some(permissions) = &mut self.permissions else { return vec![] };
        if answer.is_err() {
            self.excluded.insert(peer, (self.jobs.ports.clock.now() + EXCLUDE_FOR, incarnation));
        }
        permissions.heard(peer, incarnation, answer.ok());
        self.members(None)
    }
}

impl Jobs {
    /// Asks a peer whether it runs programs; the coordinator hears the answer.
    pub(super) fn ask_for_permission(self: &Arc<Self>, peer: PeerId, incarnation: u64, job: &ActorRef<CoordinatorMsg>) {
        let (jobs, job) = (self.clone(), job.clone());
        self.spawn("permission", async move {
            let answer = jobs.capabilities.runs_programs(peer, incarnation).await;
            let _ = job.cast(CoordinatorMsg::RunsPrograms { peer, incarnation, answer });
        });
    }
}

#[cfg(test)]
mod tests {
    use shoal_mocks::info;

    use super::*;

    fn present(peers: &[u8]) -> BTreeMap<PeerId, Executor> {
        peers.iter().map(|n| (info(*n).id, Executor::of(&info(*n)))).collect()
    }

    #[test]
    fn only_those_who_say_so_get_programs_and_each_is_asked_once() {
        let mut permissions = Permissions::default();
        let mut peers = present(&[1, 2, 3]);
        let asked = permissions.keep_allowed(&mut peers, |_, _| None);
        assert_eq!((asked.len(), peers.len(), permissions.are_refused()), (3, 0, false));
        let (peer, incarnation) = asked[0];
        permissions.heard(peer, incarnation, Some(true));
        permissions.heard(asked[1].0, asked[1].1, Some(false));
        permissions.heard(asked[2].0, asked[2].1, None);
        let mut peers = present(&[1, 2, 3]);
        assert_eq!(permissions.keep_allowed(&mut peers, |_, _| None), [asked[2]]);
        assert_eq!(peers.into_keys().collect::<Vec<_>>(), [peer]);
    }

    #[test]
    fn those_who_have_answered_an_earlier_job_are_there_at_once() {
        let mut peers = present(&[1, 2, 3]);
        let [runs, refuses, unknown] = [1, 2, 3].map(|n| info(n).id);
        let known = |peer, _| (peer != unknown).then_some(peer == runs);
        let asked = Permissions::default().keep_allowed(&mut peers, known);
        assert_eq!(asked.into_iter().map(|(peer, _)| peer).collect::<Vec<_>>(), [unknown]);
        assert!(peers.contains_key(&runs) && !peers.contains_key(&refuses));
    }

    #[test]
    fn a_job_waits_a_minute_for_the_last_peer_that_ran_programs_and_a_detached_one_for_ever() {
        for is_detached in [false, true] {
            let mut permissions = Permissions::default();
            let steps: [(u64, &[u8]); 7] =
                [(0, &[1]), (1, &[1, 2]), (2, &[1]), (50, &[1, 2]), (51, &[1]), (110, &[1]), (111, &[1])];
            let goes_on = steps.map(|(second, peers)| {
                permissions.keep_allowed(&mut present(peers), |peer, _| Some(peer == info(2).id));
                permissions.require_runner(Duration::from_secs(second), is_detached).is_ok()
            });
            assert_eq!(goes_on, [false, true, true, true, true, true, is_detached]);
        }
    }

    #[test]
    fn a_job_that_all_refuse_is_over() {
        let mut permissions = Permissions::default();
        for (peer, incarnation) in permissions.keep_allowed(&mut present(&[1, 2]), |_, _| None) {
            assert!(!permissions.are_refused());
            permissions.heard(peer, incarnation, Some(false));
        }
        assert!(permissions.are_refused());
    }
}
