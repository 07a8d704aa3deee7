//! Counts of what a peer has done since it started.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use shoal_types::{JobState, JobSummary};

/// A histogram of durations.
#[derive(Debug, Default)]
pub struct Durations {
    /// One for each of [`Durations::BOUNDS`], and one for what took longer.
    counts: [AtomicU64; Self::BOUNDS.len() + 1],
    total_us: AtomicU64,
}

impl Durations {
    /// The longest duration of each bucket, in seconds: from a read out of
    /// memory to a long query.
    pub const BOUNDS: [f64; 10] = [0.001, 0.005, 0.025, 0.1, 0.5, 2.0, 10.0, 60.0, 300.0, 1800.0];

    pub fn add(&self, took: Duration) {
        let seconds = took.as_secs_f64();
        let bucket = Self::BOUNDS.iter().position(|bound| seconds <= *bound).unwrap_or(Self::BOUNDS.len());
        self.counts[bucket].fetch_add(1, Ordering::Relaxed);
        self.total_us.fetch_add(u64::try_from(took.as_micros()).unwrap_or(u64::MAX), Ordering::Relaxed);
    }

    /// How many there were in each bucket, the longer ones last.
    pub fn counts(&self) -> [u64; Self::BOUNDS.len() + 1] {
        std::array::from_fn(|bucket| self.counts[bucket].load(Ordering::Relaxed))
    }

    /// Their sum, in seconds.
    pub fn total(&self) -> f64 {
        self.total_us.load(Ordering::Relaxed) as f64 / 1e6
    }

    fn cells(&self) -> Vec<&AtomicU64> {
        self.counts.iter().chain([&self.total_us]).collect()
    }
}

/// A count that only grows.
#[derive(Debug, Default)]
pub struct Counter(AtomicU64);

impl Counter {
    pub fn add(&self, more: u64) {
        self.0.fetch_add(more, Ordering::Relaxed);
    }

    pub fn value(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

/// What a peer has done since it started.
#[derive(Debug, Default)]
pub struct Meters {
    /// Reads of chunks that were on this peer's disk, and of those that were not.
    pub local_reads: Durations,
    pub remote_reads: Durations,
    /// Replicas that this peer has restored at their owners.
    pub restored_replicas: Counter,
    pub restored_bytes: Counter,
    /// Jobs that this peer coordinated, by how they ended.
    pub jobs_done: Durations,
    pub jobs_failed: Durations,
    pub jobs_cancelled: Durations,
    /// Of these jobs: tasks done, attempts beyond each task's first, and bytes
    /// read where they lay, read from other peers, and exchanged between tasks.
    pub tasks: Counter,
    pub task_reruns: Counter,
    pub scanned_local_bytes: Counter,
    pub scanned_remote_bytes: Counter,
    pub exchanged_bytes: Counter,
}

impl Meters {
    pub fn job_ended(&self, job: &JobSummary) {
        let durations = match job.state {
            JobState::Done => &self.jobs_done,
            JobState::Cancelled => &self.jobs_cancelled,
            JobState::Failed(_) | JobState::Planning | JobState::Running => &self.jobs_failed,
        };
        durations.add(Duration::from_millis(job.elapsed_ms));
        for stage in &job.stages {
            self.tasks.add(stage.done.into());
            self.task_reruns.add(stage.reruns.into());
        }
        self.scanned_local_bytes.add(job.scanned_local_bytes);
        self.scanned_remote_bytes.add(job.scanned_remote_bytes);
        self.exchanged_bytes.add(job.fetched_bytes);
    }

    /// Returns all values by name, for another peer.
    pub fn snapshot(&self) -> BTreeMap<String, Vec<u64>> {
        let read = |cells: Vec<&AtomicU64>| cells.iter().map(|cell| cell.load(Ordering::Relaxed)).collect();
        self.cells().into_iter().map(|(name, cells)| (name.to_owned(), read(cells))).collect()
    }

    /// Restores a [snapshot](Self::snapshot). Meters that it lacks are zero.
    pub fn from_snapshot(snapshot: &BTreeMap<String, Vec<u64>>) -> Self {
        let meters = Self::default();
        for (name, cells) in meters.cells() {
            for (cell, value) in cells.iter().zip(snapshot.get(name).into_iter().flatten()) {
                cell.store(*value, Ordering::Relaxed);
            }
        }
        meters
    }

    fn cells(&self) -> Vec<(&'static str, Vec<&AtomicU64>)> {
        vec![
            ("local_reads", self.local_reads.cells()),
            ("remote_reads", self.remote_reads.cells()),
            ("jobs_done", self.jobs_done.cells()),
            ("jobs_failed", self.jobs_failed.cells()),
            ("jobs_cancelled", self.jobs_cancelled.cells()),
            ("restored_replicas", vec![&self.restored_replicas.0]),
            ("restored_bytes", vec![&self.restored_bytes.0]),
            ("tasks", vec![&self.tasks.0]),
            ("task_reruns", vec![&self.task_reruns.0]),
            ("scanned_local_bytes", vec![&self.scanned_local_bytes.0]),
            ("scanned_remote_bytes", vec![&self.scanned_remote_bytes.0]),
            ("exchanged_bytes", vec![&self.exchanged_bytes.0]),
        ]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_duration_counts_in_the_first_bucket_that_holds_it() {
        let durations = Durations::default();
        for ms in [0, 1, 2, 400, 10_000, 10_001, 4_000_000] {
            durations.add(Duration::from_millis(ms));
        }
        assert_eq!(durations.counts(), [2, 1, 0, 0, 1, 0, 1, 1, 0, 0, 1]);
        assert!((durations.total() - 4_020.404).abs() < 1e-6, "{}", durations.total());
    }
}
