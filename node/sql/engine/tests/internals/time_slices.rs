//! Long work yields to other tasks.

use std::future::poll_fn;
use std::task::{Poll, ready};
use std::time::Duration;

use shoal_engine::internals::{in_time_slices, next_budget};
use tokio::task::coop::poll_proceed;

#[test]
fn a_budget_shrinks_at_once_and_grows_by_steps() {
    let next = |budget, us| next_budget(budget, Duration::from_micros(us));
    assert_eq!([next(128, 16_000), next(8, 1_000), next(8, 9_000_000)], [8, 8, 4]);
    assert_eq!([next(4, 0), next(8, 10), next(128, 10)], [8, 16, 128]);
}

#[tokio::test(flavor = "multi_thread")]
async fn work_that_needs_most_of_a_budget_at_once_gets_it() {
    let chain = poll_fn(|cx| {
        for _ in 0..100 {
            ready!(poll_proceed(cx)).made_progress();
        }
        Poll::Ready(())
    });
    tokio::spawn(in_time_slices(chain)).await.unwrap();
}
