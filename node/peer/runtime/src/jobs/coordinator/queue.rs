//! Admits jobs at a coordinator: a bounded number run, and the others wait by priority.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use shoal_types::JobId;

/// The most jobs that wait at one peer; more are refused as busy. Each costs its request in memory.
pub(crate) const QUEUED_JOBS_MAX: usize = 4_096;

#[derive(Default)]
pub(crate) struct JobQueue {
    admitted: BTreeSet<JobId>,
    /// The highest priority first, then in the order of arrival.
    waiting: BTreeMap<(Reverse<i32>, u64), JobId>,
    arrivals: u64,
    highest_limit: usize,
}

impl JobQueue {
    /// Admits a job if fewer than `limit` run; returns whether it did.
    pub(crate) fn try_admit(&mut self, job: JobId, limit: usize) -> bool {
        self.highest_limit = self.highest_limit.max(limit);
        self.admitted.len() < limit && self.admitted.insert(job)
    }

    pub(crate) fn enqueue(&mut self, job: JobId, priority: i32) {
        self.arrivals += 1;
        self.waiting.insert((Reverse(priority), self.arrivals), job);
    }

    /// Removes a job. Returns the one that is admitted in its place.
    pub(crate) fn leave(&mut self, job: JobId) -> Option<JobId> {
        if !self.admitted.remove(&job) {
            self.waiting.retain(|_, other| *other != job);
            return None;
        }
        let (_, next) = self.waiting.pop_first()?;
        self.admitted.insert(next);
        Some(next)
    }

    /// How many waiting jobs come before this one.
    pub(crate) fn ahead_of(&self, job: JobId) -> usize {
        self.waiting.values().take_while(|other| **other != job).count()
    }

    /// The bound of [`JobQueue::admitted`]. A limit falls when peers leave, but admitted jobs stay.
    pub(crate) fn highest_limit(&self) -> usize {
        self.highest_limit
    }

    pub(crate) fn admitted(&self) -> usize {
        self.admitted.len()
    }

    pub(crate) fn waiting(&self) -> usize {
        self.waiting.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn waiting_jobs_are_admitted_by_priority_and_then_in_order() {
        let job = |n| JobId::from_bytes([n; 10]);
        let mut queue = JobQueue::default();
        assert!(queue.try_admit(job(1), 1) && !queue.try_admit(job(2), 1));
        for (n, priority) in [(2, 0), (3, 0), (4, 5), (5, 0)] {
            queue.enqueue(job(n), priority);
        }
        assert_eq!((queue.ahead_of(job(4)), queue.ahead_of(job(5))), (0, 3));
        assert_eq!(queue.leave(job(3)), None);
        assert_eq!([1, 4, 2, 5].map(|n| queue.leave(job(n))), [Some(job(4)), Some(job(2)), Some(job(5)), None]);
    }
}
