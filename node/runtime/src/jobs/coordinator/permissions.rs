//! Which peers run programs: the owner of each decides, and it says so when asked.

use std::collections::BTreeMap;
use std::sync::Arc;

use ractor::ActorRef;
use shoal_job::Action;
use shoal_types::{Error, PeerId, Result};

use crate::jobs::Jobs;
use crate::jobs::coordinator::tasks::EXCLUDE_FOR;
use crate::jobs::coordinator::{CoordinatorMsg, CoordinatorState};
use crate::jobs::executors::Executor;

/// The answers of peers, each by one incarnation.
#[derive(Debug, Default)]
pub(super) struct Permissions {
    answers: BTreeMap<PeerId, (u64, Permission)>,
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
        unasked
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
    pub(super) fn are_refused(&self) -> bool {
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
            let answer = jobs.runs_programs(peer, incarnation).await;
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
    fn a_job_that_all_refuse_is_over() {
        let mut permissions = Permissions::default();
        for (peer, incarnation) in permissions.keep_allowed(&mut present(&[1, 2]), |_, _| None) {
            assert!(!permissions.are_refused());
            permissions.heard(peer, incarnation, Some(false));
        }
        assert!(permissions.are_refused());
    }
}
