//! Shares the slots of a peer among jobs.

use std::cmp::Reverse;
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use shoal_types::{JobId, TaskTerms};

/// A job is small until its tasks have run so long on this peer.
const SMALL: Duration = Duration::from_millis(250);

/// The tasks that a peer runs beyond its slots, so that a small query need not wait for a long task.
pub(crate) const fn express_slots(slots: usize) -> usize {
    1 + slots / 4
}

/// Waiting tasks, and the order in which they get a slot: by priority, then the job with the
/// fewest running tasks, then in turn.
pub(super) struct Slots<T> {
    slots: usize,
    taken: usize,
    /// For each taken slot whose task waits for jobs or a store, the least priority that may use it meanwhile.
    lent: Vec<i32>,
    waiting: usize,
    turns: u64,
    jobs: BTreeMap<JobId, JobShare<T>>,
}

struct JobShare<T> {
    terms: TaskTerms,
    waiting: VecDeque<T>,
    running: usize,
    /// Slots that are kept for its next tasks, each by the turn in which it was freed.
    reserved: VecDeque<u64>,
    served: Duration,
    /// When it came, or last got a slot.
    turn: u64,
}

impl<T> Slots<T> {
    pub(super) fn new(slots: usize) -> Self {
        Self { slots, taken: 0, lent: Vec::new(), waiting: 0, turns: 0, jobs: BTreeMap::new() }
    }

    pub(super) fn push(&mut self, job: JobId, terms: TaskTerms, task: T) {
        self.turns += 1;
        let (waiting, reserved) = (VecDeque::new(), VecDeque::new());
        let new = JobShare { terms, waiting, running: 0, reserved, served: Duration::ZERO, turn: self.turns };
        let share = self.jobs.entry(job).or_insert(new);
        share.reserved.pop_front();
        share.waiting.push_back(task);
        self.waiting += 1;
    }

    /// Takes a slot for the next task, if there is one of both.
    pub(super) fn next(&mut self) -> Option<T> {
        let most = self.slots + express_slots(self.slots);
        if self.waiting == 0 || self.taken >= most + self.lent.len() {
            return None;
        }
        let reserved: Vec<i32> =
            self.jobs.values().flat_map(|share| share.reserved.iter().map(|_| share.terms.priority)).collect();
        let busy = |share: &JobShare<T>| {
            self.taken.saturating_sub(self.lent.iter().filter(|least| **least <= share.terms.priority).count())
        };
        let has_room = |share: &JobShare<T>| {
            self.slots.saturating_sub(busy(share)) > reserved.iter().filter(|it| **it > share.terms.priority).count()
        };
        let is_small = |share: &JobShare<T>| {
            share.running == 0 && share.served < SMALL && !share.terms.runs_programs && busy(share) < most
        };
        let shares =
            self.jobs.values_mut().filter(|share| !share.waiting.is_empty() && (has_room(share) || is_small(share)));
        let share = shares.min_by_key(|share| (Reverse(share.terms.priority), share.running, share.turn))?;
        self.turns += 1;
        (share.running, share.turn) = (share.running + 1, self.turns);
        (self.taken, self.waiting) = (self.taken + 1, self.waiting - 1);
        share.waiting.pop_front()
    }

    pub(super) fn set_lent(&mut self, lent: Vec<i32>) {
        self.lent = lent;
    }

    /// Frees the slot of a task that ran so long.
    pub(super) fn free(&mut self, job: JobId, ran: Duration) {
        self.taken = self.taken.saturating_sub(1);
        if let Some(share) = self.jobs.get_mut(&job) {
            share.running = share.running.saturating_sub(1);
            share.served += ran;
        }
    }

    /// Keeps a freed slot from jobs with a lower priority, if one waits: a coordinator sends its
    /// next task only once it has heard of the last. Returns the reservation, which must be ended.
    pub(super) fn reserve(&mut self, job: JobId) -> Option<u64> {
        let priority = self.jobs.get(&job).filter(|share| share.waiting.is_empty())?.terms.priority;
        self.jobs.values().find(|other| !other.waiting.is_empty() && other.terms.priority < priority)?;
        self.turns += 1;
        self.jobs.get_mut(&job)?.reserved.push_back(self.turns);
        Some(self.turns)
    }

    pub(super) fn end_reservation(&mut self, job: JobId, reservation: u64) {
        self.jobs.entry(job).and_modify(|share| share.reserved.retain(|other| *other != reservation));
    }

    /// Takes waiting tasks of a job out of the queue.
    pub(super) fn remove(&mut self, job: JobId, is_meant: impl FnMut(&T) -> bool) -> VecDeque<T> {
        let Some(share) = self.jobs.get_mut(&job) else { return VecDeque::new() };
        let removed: VecDeque<T>;
        (removed, share.waiting) = std::mem::take(&mut share.waiting).into_iter().partition(is_meant);
        self.waiting -= removed.len();
        removed
    }

    /// Drops a job with its waiting tasks. Its running tasks hold their slots until they have ended.
    pub(super) fn forget(&mut self, job: JobId) {
        self.waiting -= self.jobs.remove(&job).map_or(0, |share| share.waiting.len());
    }

    pub(super) fn waiting_of(&self, job: JobId) -> impl Iterator<Item = &T> {
        self.jobs.get(&job).into_iter().flat_map(|share| &share.waiting)
    }

    pub(super) fn taken(&self) -> usize {
        self.taken
    }

    pub(super) fn waiting(&self) -> usize {
        self.waiting
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LONG: Duration = Duration::from_secs(9);

    fn job(n: u8) -> JobId {
        JobId::from_bytes([n; 10])
    }

    /// Adds tasks that are the number of their job.
    fn push(slots: &mut Slots<u8>, n: u8, tasks: usize, priority: i32, runs_programs: bool) {
        let terms = TaskTerms { priority, runs_programs, ..TaskTerms::default() };
        (0..tasks).for_each(|_| slots.push(job(n), terms, n));
    }

    fn start_all(slots: &mut Slots<u8>) -> Vec<u8> {
        std::iter::from_fn(|| slots.next()).collect()
    }

    #[test]
    fn a_later_job_gets_half_of_the_slots_and_one_with_priority_all() {
        let mut slots = Slots::new(4);
        push(&mut slots, 1, 20, 0, true);
        assert_eq!(start_all(&mut slots), [1; 4]);
        push(&mut slots, 2, 20, 0, true);
        (0..4).for_each(|_| slots.free(job(1), LONG));
        assert_eq!(start_all(&mut slots), [1, 2, 1, 2]);
        push(&mut slots, 3, 20, 1, true);
        [1, 2, 2].into_iter().for_each(|n| slots.free(job(n), LONG));
        assert_eq!(start_all(&mut slots), [3; 3]);
    }

    #[test]
    fn a_freed_slot_waits_for_the_next_task_of_a_job_with_priority() {
        let mut slots = Slots::new(1);
        push(&mut slots, 1, 1, 0, true);
        push(&mut slots, 2, 1, 1, true);
        assert_eq!(start_all(&mut slots), [2]);
        slots.free(job(2), LONG);
        assert!(slots.reserve(job(2)).is_some() && start_all(&mut slots).is_empty());
        push(&mut slots, 2, 1, 1, true);
        assert_eq!(start_all(&mut slots), [2]);
        slots.free(job(2), LONG);
        let reservation = slots.reserve(job(2)).unwrap();
        slots.end_reservation(job(2), reservation);
        assert_eq!(start_all(&mut slots), [1]);
    }

    #[test]
    fn a_small_query_runs_beside_full_slots_until_it_has_proved_large() {
        let mut slots = Slots::new(2);
        push(&mut slots, 1, 9, 0, false);
        assert_eq!(start_all(&mut slots), [1, 1]);
        push(&mut slots, 2, 9, 0, true);
        push(&mut slots, 3, 9, 0, false);
        assert_eq!(start_all(&mut slots), [3]);
        slots.free(job(3), Duration::from_millis(1));
        assert_eq!(start_all(&mut slots), [3]);
        slots.free(job(3), LONG);
        assert!(start_all(&mut slots).is_empty());
        slots.forget(job(3));
        assert_eq!((slots.remove(job(2), |_| true).len(), slots.taken(), slots.waiting()), (9, 2, 7));
    }
}
