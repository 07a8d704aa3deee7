//! Makes long work yield about once a millisecond, so that a small query need not wait for it.
//!
//! Operators yield when their task has used its budget, which is 128 batches and may last tens of milliseconds. So a
//! part of it is spent before each poll. The rest follows from the time of the last poll, and grows again after a
//! short one: a chain of operators that needs more gets it.

use std::future::{Future, poll_fn};
use std::pin::pin;
use std::task::ready;
use std::time::{Duration, Instant};

use tokio::task::coop::poll_proceed;

/// How long a poll should last. A yield costs some microseconds.
const SLICE: Duration = Duration::from_millis(1);

/// The budget that tokio gives a poll, the part that the first one may use, and the least for any.
const BUDGET: u32 = 128;
const FIRST_BUDGET: u32 = 16;
const BUDGET_MIN: u32 = 4;

/// Runs `work` in polls of about [`SLICE`].
pub async fn in_time_slices<F: Future>(work: F) -> F::Output {
    let (mut work, mut budget) = (pin!(work), FIRST_BUDGET);
    poll_fn(|cx| {
        for _ in budget..BUDGET {
            ready!(poll_proceed(cx)).made_progress();
        }
        let start = Instant::now();
        let polled = work.as_mut().poll(cx);
        let took = start.elapsed();
        budget = next_budget(budget, took);
        if polled.is_pending() && took >= SLICE / 2 {
            // The threads of the network and the gateway may wait for this core.
            std::thread::yield_now();
        }
        polled
    })
    .await
}

/// Scales a budget to [`SLICE`], and at most doubles it.
pub fn next_budget(budget: u32, took: Duration) -> u32 {
    let fitting = (SLICE * budget).as_nanos() / took.as_nanos().max(1);
    u32::try_from(fitting).unwrap_or(u32::MAX).min(2 * budget).clamp(BUDGET_MIN, BUDGET)
}
