//! Gives members the tasks that guests do not finish, so that a job ends whatever guests do.
//!
//! See "Guests" in `docs/design/jobs.md`.

use std::time::Duration;

use shoal_types::{Error, ErrorClass, PeerId};

use super::{Action, Job, Place, Worker};
use crate::task::TaskState;

/// A task is reserved for members once so many of its attempts or outputs were lost with guests.
const GUEST_LOSSES_MAX: u32 = 2;

/// A guest that has failed a task gets none for so long. It might otherwise fail all of them, faster than others work.
const BENCHED_FOR: Duration = Duration::from_secs(30);

impl Job {
    /// Tells whether a peer is a guest. By default it is a member.
    pub fn set_guest(&mut self, peer: PeerId, is_guest: bool) {
        _ = if is_guest { self.guests.insert(peer) } else { self.guests.remove(&peer) };
    }

    /// Whether a peer is a guest whose work a member can do. Its losses then count against no limit.
    pub fn is_dispensable(&self, peer: PeerId) -> bool {
        self.guests.contains(&peer) && self.members().next().is_some() && !self.is_needed_as_guest(peer)
    }

    /// Notes that an attempt or an output was lost with `peer`. A stage reserves no more tasks than the members have
    /// slots: after a mass departure the remaining guests take the rest.
    pub(super) fn note_loss_with(&mut self, peer: PeerId, (at, partition): Place) {
        if !self.guests.contains(&peer) {
            return;
        }
        let slots: usize = self.members().map(|(_, worker)| worker.slots as usize).sum();
        let stage = &mut self.stages[at];
        stage.tasks[partition].guest_losses += 1;
        if stage.tasks[partition].guest_losses >= GUEST_LOSSES_MAX && stage.reserved.len() < slots {
            stage.reserve(partition);
        }
    }

    /// Whether a guest may be the cause of an attempt's failure, which then does not count.
    pub(super) fn is_excused(&self, peer: PeerId, error: &Error) -> bool {
        match error {
            Error::OutputLost { holder, .. } => self.is_dispensable(*holder) || self.is_dispensable(peer),
            Error::OutOfMemory { .. } => self.is_dispensable(peer),
            // A small peer refuses large values in these ways. A failed program is not run again unless it may be raced.
            Error::Invalid { .. } | Error::BadData { .. } => self.races && self.is_dispensable(peer),
            _ => error.class() == ErrorClass::Retry && self.is_dispensable(peer),
        }
    }

    /// Keeps an excused failure from repeating without end.
    pub(super) fn avoid_guest(&mut self, peer: PeerId, (at, partition): Place, error: &Error) {
        // That loss is noted for the producer.
        if matches!(error, Error::OutputLost { holder, .. } if self.guests.contains(holder)) {
            return;
        }
        self.stages[at].reserve(partition);
        // The death of a member says nothing of the guests that were reading from it.
        if !matches!(error, Error::OutputLost { holder, .. } if !self.workers.contains_key(holder)) {
            let until = self.time.map(|now| now + BENCHED_FOR);
            self.workers.entry(peer).and_modify(|worker| worker.slow_until = until);
            self.pardon_slow_peers();
        }
    }

    /// Starts reserved tasks on the free slots of members. Without members, any peer may take them again.
    pub(super) fn start_reserved(&mut self, at: usize, actions: &mut Vec<Action>) {
        while let Some(&partition) = self.stages[at].reserved.first() {
            let place = (at, partition);
            let is_full = |worker: &Worker| worker.running >= worker.slots;
            let best = self.members().min_by_key(|(peer, worker)| {
                let is_preferred = self.stages[at].preferred[partition].contains(peer);
                (!self.is_at_site_of(place, *peer), !worker.is_usable(), is_full(worker), !is_preferred, worker.running)
            });
            let state = match best {
                Some((_, worker)) if is_full(worker) => return,
                Some((peer, _)) => TaskState::Running { attempt: self.start(place, peer, actions), rival: None },
                None => TaskState::Pending,
            };
            self.set_state(place, state);
        }
    }

    /// The members that take tasks.
    fn members(&self) -> impl Iterator<Item = (PeerId, &Worker)> {
        let workers = self.workers.iter().map(|(peer, worker)| (*peer, worker));
        workers.filter(|(peer, worker)| worker.slots > 0 && !self.guests.contains(peer))
    }
}
