//! Chooses the peer that repeats a task.

use std::collections::BTreeMap;

use shoal_types::{Health, PeerId};

use super::ballot::Ballot;
use crate::jobs::coordinator::CoordinatorState;

pub(super) enum NextVoter {
    Peer(PeerId),
    /// A peer is preparing for the stage, or will be asked again.
    Soon,
    Nobody,
}

impl CoordinatorState {
    /// Finds the peer with the fewest repetitions for its slots. Where there are several machines each has one vote:
    /// two peers of a faulty one must not outvote a sound one.
    pub(super) fn next_voter(&self, ballot: &Ballot) -> NextVoter {
        let (task, now) = (ballot.task.output.task, self.jobs.ports.clock.now());
        let is_one_machine = self.is_one_machine();
        let machines: Vec<_> = ballot.voters().map(|peer| self.machine_of(peer)).collect();
        let has_voted = |peer| match is_one_machine {
            true => ballot.voters().any(|voter| voter == peer),
            false => machines.contains(&self.machine_of(peer)),
        };
        let (mut ready, mut otherwise) = (Vec::new(), NextVoter::Nobody);
        for (&peer, worker) in &self.workers {
            if worker.slots == 0 || self.verification.outvoted.contains(&peer) || has_voted(peer) {
                continue;
            }
            if self.is_fit(peer, task.stage) && ballot.resting.get(&peer).is_none_or(|until| *until <= now) {
                ready.push((peer, worker.slots));
            } else if !self.is_unfit(peer, task.stage) {
                otherwise = NextVoter::Soon;
            }
        }
        let mut loads: BTreeMap<PeerId, u32> = BTreeMap::new();
        for peer in self.verification.ballots.values().filter_map(|other| other.asked) {
            *loads.entry(peer).or_default() += 1;
        }
        // Equally busy peers take turns.
        let turn = (task.stage.0 as usize + task.partition as usize) % ready.len().max(1);
        ready.rotate_left(turn);
        let rank = |(peer, slots): &(PeerId, u32)| {
            (ballot.resting.contains_key(peer), loads.get(peer).map_or(0, |load| load * 100 / slots))
        };
        ready.into_iter().min_by_key(rank).map_or(otherwise, |(peer, _)| NextVoter::Peer(peer))
    }

    /// Whether the whole mesh is on this machine. A member that is down counts.
    pub(super) fn is_one_machine(&self) -> bool {
        let here = self.jobs.info().machine;
        self.jobs.members.look(|table| {
            (table.entries.values())
                .filter(|entry| entry.is_live() || !entry.is_guest() && entry.health != Health::Leaving)
                .all(|entry| entry.info.as_ref().is_none_or(|info| info.machine == here))
        })
    }

    fn machine_of(&self, peer: PeerId) -> Option<u64> {
        match peer == self.jobs.me {
            true => Some(self.jobs.info().machine),
            false => self.jobs.members.look(|table| table.machine(peer)),
        }
    }

    /// A peer's name and id, as `shoal status` lists them.
    pub(crate) fn name_of(&self, peer: PeerId) -> String {
        self.jobs.capabilities.describe_peer(peer)
    }

    pub(super) fn names_of(&self, peers: impl Iterator<Item = PeerId>) -> String {
        peers.map(|peer| self.name_of(peer)).collect::<Vec<_>>().join(" and ")
    }
}
