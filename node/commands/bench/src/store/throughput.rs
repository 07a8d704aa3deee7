//! Measures the throughput and latency of an operation that several jobs repeat concurrently.

use std::time::{Duration, Instant};

use serde::Serialize;
use shoal_cli::failure::Failure;
use tokio::task::JoinSet;

use crate::statistics::percentile;

/// How long a refused operation is still retried after the measuring time is over.
const OVERTIME_MAX: Duration = Duration::from_secs(60);

/// A worker that repeats an operation sequentially.
pub(super) trait Job: Send + 'static {
    /// Tries the operation once.
    fn attempt(&mut self) -> impl Future<Output = Result<Attempt, Failure>> + Send;
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Attempt {
    Done,
    /// Another job won. The operation is retried, and its clock keeps running.
    Refused,
}

/// The throughput and latency of completed operations.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub(super) struct Throughput {
    pub(super) operations: u64,
    pub(super) per_second: f64,
    /// The median and 99th percentile latency, from the first attempt to completion.
    pub(super) p50_ms: f64,
    pub(super) p99_ms: f64,
    /// Refused attempts per completed operation.
    pub(super) refused_per_operation: f64,
    /// Operations that were abandoned after repeated refusals.
    pub(super) unfinished: u64,
}

/// The raw outcomes of attempts.
#[derive(Debug, Default)]
pub(super) struct Counts {
    /// The latency of each completed operation.
    pub(super) times: Vec<Duration>,
    pub(super) refused: u64,
    pub(super) unfinished: u64,
}

impl Counts {
    pub(super) fn add(&mut self, other: Self) {
        self.times.extend(other.times);
        self.refused += other.refused;
        self.unfinished += other.unfinished;
    }
}

impl Throughput {
    /// Summarises `counts` over `elapsed`. `None` if no operation completed.
    pub(super) fn of(counts: Counts, elapsed: Duration) -> Option<Self> {
        let Counts { mut times, refused, unfinished } = counts;
        times.sort_unstable();
        let ms = |time: Duration| time.as_secs_f64() * 1e3;
        Some(Self {
            operations: times.len() as u64,
            per_second: times.len() as f64 / elapsed.as_secs_f64(),
            p50_ms: ms(percentile(&times, 50)?),
            p99_ms: ms(percentile(&times, 99)?),
            refused_per_operation: refused as f64 / times.len() as f64,
            unfinished,
        })
    }
}

/// Runs each job's operation repeatedly for `time`, and at least once. Returns the jobs too.
///
/// Operations in flight at the end finish and count. Otherwise only the lucky ones of a contended
/// operation would be reported. One job's error fails all.
pub(super) async fn repeat<J: Job>(jobs: Vec<J>, time: Duration) -> Result<(Option<Throughput>, Vec<J>), Failure> {
    let (counts, elapsed, jobs) = repeat_and_count(jobs, time).await?;
    Ok((Throughput::of(counts, elapsed), jobs))
}

/// Like [`repeat`], but returns the raw counts and the elapsed time.
pub(super) async fn repeat_and_count<J: Job>(
    jobs: Vec<J>,
    time: Duration,
) -> Result<(Counts, Duration, Vec<J>), Failure> {
    let started = Instant::now();
    // Dropping the set aborts all jobs, on any return path.
    let mut running: JoinSet<_> = jobs.into_iter().map(|job| work(job, started, time)).collect();
    let (mut jobs, mut sum) = (Vec::new(), Counts::default());
    while let Some(ended) = running.join_next().await {
        let (job, counts) = ended.map_err(|error| Failure::request(error, ""))??;
        jobs.push(job);
        sum.add(counts);
    }
    Ok((sum, started.elapsed(), jobs))
}

async fn work<J: Job>(mut job: J, started: Instant, time: Duration) -> Result<(J, Counts), Failure> {
    let mut counts = Counts::default();
    loop {
        let begun = Instant::now();
        while job.attempt().await? == Attempt::Refused {
            counts.refused += 1;
            if started.elapsed() >= time + OVERTIME_MAX {
                counts.unfinished += 1;
                return Ok((job, counts));
            }
        }
        counts.times.push(begun.elapsed());
        if started.elapsed() >= time {
            return Ok((job, counts));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ms(count: u64) -> Vec<Duration> {
        (1..=count).rev().map(Duration::from_millis).collect()
    }

    #[test]
    fn a_percentile_is_a_time_that_occurred() {
        let at = |count, percent| {
            let mut times = ms(count);
            times.sort_unstable();
            percentile(&times, percent).map(|time| time.as_millis())
        };
        assert_eq!([at(1, 50), at(1, 99)], [Some(1), Some(1)]);
        assert_eq!([at(2, 50), at(2, 99)], [Some(1), Some(2)]);
        assert_eq!([at(100, 50), at(100, 99), at(100, 100)], [Some(50), Some(99), Some(100)]);
        assert_eq!([at(1_000, 50), at(1_000, 99)], [Some(500), Some(990)]);
        assert_eq!(at(0, 50), None);
    }

    #[test]
    fn a_pace_is_of_all_operations_in_whatever_order_they_ended() {
        let pace =
            Throughput::of(Counts { times: ms(100), refused: 25, unfinished: 2 }, Duration::from_secs(4)).unwrap();
        assert_eq!((pace.operations, pace.per_second), (100, 25.0));
        assert_eq!((pace.p50_ms, pace.p99_ms), (50.0, 99.0));
        assert_eq!((pace.refused_per_operation, pace.unfinished), (0.25, 2));
        assert_eq!(Throughput::of(Counts { refused: 3, ..Counts::default() }, Duration::from_secs(1)), None);
    }

    /// Succeeds on every second attempt.
    struct EveryOther(u64);

    impl Job for EveryOther {
        async fn attempt(&mut self) -> Result<Attempt, Failure> {
            tokio::task::yield_now().await;
            self.0 += 1;
            Ok(if self.0.is_multiple_of(2) { Attempt::Done } else { Attempt::Refused })
        }
    }

    #[tokio::test]
    async fn however_short_the_time_each_job_ends_what_it_began() {
        let (pace, jobs) = repeat(vec![EveryOther(0), EveryOther(1)], Duration::ZERO).await.unwrap();
        let pace = pace.unwrap();
        assert_eq!((pace.operations, pace.refused_per_operation, pace.unfinished), (2, 0.5, 0));
        assert!(jobs.iter().all(|job| job.0 == 2));
    }

    struct Broken;

    impl Job for Broken {
        async fn attempt(&mut self) -> Result<Attempt, Failure> {
            Err(Failure::request("broken", ""))
        }
    }

    #[tokio::test]
    async fn an_error_of_one_job_is_that_of_all() {
        assert!(repeat(vec![Broken, Broken], Duration::ZERO).await.is_err());
    }
}
