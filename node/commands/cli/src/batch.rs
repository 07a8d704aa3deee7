//! Applies one operation to many objects concurrently, and counts the outcomes.

use std::sync::{Arc, OnceLock};
use std::time::Instant;

use futures::stream::{Stream, StreamExt};
use indicatif::ProgressBar;

use crate::failure::Failure;
use crate::units;

/// After this many consecutive mesh errors, the mesh is taken for gone and the batch stops.
const MESH_FAILURES_MAX: u32 = 8;

/// The counts of a batch so far.
#[derive(Debug)]
pub(crate) struct BatchTotals {
    /// The number of items that succeeded, and their bytes.
    pub(crate) done: u64,
    pub(crate) bytes: u64,
    pub(crate) failed: u64,
    /// The number of successful items that were already up to date and were skipped.
    skipped: u64,
    /// Bytes of the processed items that the mesh already had.
    there_bytes: u64,
    /// The total number of items, once it is known.
    expected: Arc<OnceLock<u64>>,
    started: Instant,
}

/// The outcome of an item that succeeded.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ItemOutcome {
    /// The item was processed. Of its `bytes`, the mesh already had `there_bytes`.
    Processed { bytes: u64, there_bytes: u64 },
    /// The item was already up to date.
    Skipped { bytes: u64 },
}

impl From<u64> for ItemOutcome {
    fn from(bytes: u64) -> Self {
        Self::Processed { bytes, there_bytes: 0 }
    }
}

impl BatchTotals {
    pub(crate) fn new() -> Self {
        let expected = Arc::new(OnceLock::new());
        Self { done: 0, bytes: 0, failed: 0, skipped: 0, there_bytes: 0, expected, started: Instant::now() }
    }

    /// A cell in which the caller sets the total number of items once it is known.
    pub(crate) fn expected(&self) -> Arc<OnceLock<u64>> {
        self.expected.clone()
    }

    /// Runs `each` on every item, `jobs` at a time, and shows the count in `progress`.
    ///
    /// A failed item is reported and the others continue.
    ///
    /// # Errors
    /// Fails if the stream of items fails, stdout is closed, or the mesh no longer answers. Items
    /// in flight are dropped.
    pub(crate) async fn run<T, D: Into<ItemOutcome>>(
        &mut self,
        items: impl Stream<Item = Result<T, Failure>>,
        jobs: usize,
        progress: &ProgressBar,
        each: impl AsyncFn(T) -> Result<D, Failure>,
    ) -> Result<(), Failure> {
        let each = &each;
        let done = items.map(|item| async move { Ok::<_, Failure>(each(item?).await) }).buffer_unordered(jobs);
        let mut done = std::pin::pin!(done);
        let mut mesh_failures = 0;
        while let Some(outcome) = done.next().await {
            match outcome? {
                Ok(done) => {
                    self.add(done);
                    mesh_failures = 0;
                }
                Err(failure @ Failure::Silent(_)) => return Err(failure),
                Err(failure) => {
                    mesh_failures = if failure.is_mesh_error() { mesh_failures + 1 } else { 0 };
                    if mesh_failures >= MESH_FAILURES_MAX {
                        return Err(failure);
                    }
                    self.report_failure(&failure, progress);
                }
            }
            progress.set_message(self.progress_message());
        }
        Ok(())
    }

    /// Formats `12 of 300 objects`. Failed items count among the 12.
    fn progress_message(&self) -> String {
        let done = self.done + self.failed;
        match self.expected.get() {
            Some(expected) => format!("{} of {}", units::count(done), count(*expected)),
            None => count(done),
        }
    }

    /// Counts an item that succeeded.
    pub(crate) fn add(&mut self, done: impl Into<ItemOutcome>) {
        self.done += 1;
        match done.into() {
            ItemOutcome::Processed { bytes, there_bytes } => {
                self.bytes += bytes;
                self.there_bytes += there_bytes;
            }
            ItemOutcome::Skipped { bytes } => {
                self.skipped += 1;
                self.bytes += bytes;
            }
        }
    }

    /// Describes the objects and bytes that needed no transfer. Empty if there are none.
    pub(crate) fn savings_note(&self) -> String {
        let mut spared = String::new();
        if self.skipped > 0 {
            spared += &format!("; {} there already", count(self.skipped));
        }
        if self.there_bytes > 0 {
            spared += &format!("; {} of it in the mesh already", units::bytes(self.there_bytes));
        }
        spared
    }

    /// Counts and reports an item that failed.
    pub(crate) fn report_failure(&mut self, failure: &Failure, progress: &ProgressBar) {
        self.failed += 1;
        // The exit code comes from the batch as a whole.
        let _ = progress.suspend(|| failure.report());
    }

    /// Formats the number of objects, their bytes and the elapsed time.
    pub(crate) fn summary(&self) -> String {
        format!("{}, {} in {}", count(self.done), units::bytes(self.bytes), units::duration(self.elapsed_ms()))
    }

    /// Formats the summary with the transfer rate.
    pub(crate) fn summary_with_speed(&self) -> String {
        let per_second = u128::from(self.bytes) * 1000 / u128::from(self.elapsed_ms().max(1));
        let per_second = u64::try_from(per_second).unwrap_or(u64::MAX);
        format!("{}, {}/s", self.summary(), units::bytes(per_second))
    }

    /// The counts for `--json`. Skipped items count in `files` and `bytes` too.
    pub(crate) fn to_json(&self) -> serde_json::Value {
        let Self { done, skipped, failed, bytes, .. } = self;
        let elapsed_ms = self.elapsed_ms();
        serde_json::json!({ "files": done, "skipped": skipped, "failed": failed, "bytes": bytes, "elapsed_ms": elapsed_ms })
    }

    /// Fails if any item failed. Each failure has been reported already.
    pub(crate) fn outcome(&self) -> Result<(), Failure> {
        match self.failed {
            0 => Ok(()),
            failed => Err(Failure::request(format!("{failed} of {} failed", count(self.done + failed)), "")),
        }
    }

    fn elapsed_ms(&self) -> u64 {
        u64::try_from(self.started.elapsed().as_millis()).unwrap_or(u64::MAX)
    }
}

/// `1 object`, `300 objects`.
pub(crate) fn count(objects: u64) -> String {
    if objects == 1 { "1 object".into() } else { format!("{objects} objects") }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::stream;

    async fn tally(items: Vec<Result<u64, Failure>>, jobs: usize) -> (BatchTotals, Result<(), Failure>) {
        let mut tally = BatchTotals::new();
        let items = stream::iter(items).map(Ok);
        let ended = tally.run(items, jobs, &ProgressBar::hidden(), async |item| item).await;
        (tally, ended)
    }

    #[tokio::test]
    async fn one_that_fails_does_not_keep_the_others() {
        let (tally, ended) = tally(vec![Ok(5), Err(Failure::request("bad", "")), Ok(7)], 2).await;
        assert_eq!((ended, tally.done, tally.bytes, tally.failed), (Ok(()), 2, 12, 1));
        assert_eq!(tally.outcome(), Err(Failure::request("1 of 3 objects failed", "")));
        assert!(tally.summary().starts_with("2 objects, 12 B in "), "{}", tally.summary());
    }

    #[test]
    fn it_is_told_how_far_it_is_and_what_was_spared() {
        let mut tally = BatchTotals::new();
        tally.add(5);
        assert_eq!((tally.progress_message().as_str(), tally.savings_note().as_str()), ("1 object", ""));
        tally.expected().set(1_200).unwrap();
        tally.add(ItemOutcome::Skipped { bytes: 7 });
        tally.add(ItemOutcome::Processed { bytes: 2_048, there_bytes: 1_024 });
        assert_eq!(tally.progress_message(), "3 of 1200 objects");
        assert_eq!(tally.savings_note(), "; 1 object there already; 1.0 KiB of it in the mesh already");
        assert_eq!((tally.done, tally.bytes), (3, 2_060));
    }

    #[tokio::test]
    async fn a_mesh_that_is_gone_is_not_asked_a_million_times() {
        let gone = || Err(Failure::mesh("nobody answers", ""));
        let (tally, ended) = tally((0..1000).map(|_| gone()).collect(), 1).await;
        assert_eq!((ended, tally.failed), (gone().map(|_: u64| ()), u64::from(MESH_FAILURES_MAX) - 1));
        let mixed = (0..1000).map(|n| if n % 2 == 0 { gone() } else { Ok(1) }).collect();
        let (tally, ended) = super::tests::tally(mixed, 1).await;
        assert_eq!((ended, tally.done, tally.failed), (Ok(()), 500, 500));
    }

    #[tokio::test]
    async fn a_listing_that_breaks_off_is_no_end() {
        let mut tally = BatchTotals::new();
        let items = stream::iter([Ok(1), Err(Failure::mesh("broken", ""))]);
        let ended = tally.run(items, 1, &ProgressBar::hidden(), async |bytes| Ok(bytes)).await;
        assert_eq!((ended, tally.done), (Err(Failure::mesh("broken", "")), 1));
    }
}
