//! Calls and recursion use the slots of all peers, and a lone call stays with its caller.

use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::time::Duration;

use futures::future::{join, try_join_all};
use shoal_mesh::{Function, Result, Tasks, is_cancelled, this_mesh};

use crate::{mesh_of, peer, wait_until};

/// Each returns the numbers of the peers that have run it.
const WHERE: Function<u64, usize> = Function::new("where");
const TREE: Function<u32, Vec<usize>> = Function::new("tree");

fn located(number: usize) -> Tasks {
    Tasks::new().function(WHERE, move |ms| {
        std::thread::sleep(Duration::from_millis(ms));
        number
    })
}

fn by_peer(numbers: &[usize]) -> [usize; 3] {
    [0, 1, 2].map(|peer| numbers.iter().filter(|number| **number == peer).count())
}

#[tokio::test]
async fn a_thousand_calls_spread_and_lone_ones_stay_with_their_caller() {
    let [caller, _second, _third] = mesh_of([0, 1, 2].map(|number| peer(located(number)))).await;
    let counts = by_peer(&try_join_all((0..1_000).map(|_| caller.call(WHERE, 20))).await.unwrap());
    assert!(counts.iter().all(|count| *count >= 50), "{counts:?}");
    for _ in 0..10 {
        assert_eq!(caller.call(WHERE, 0).await, Ok(0));
    }
}

#[tokio::test]
async fn a_caller_without_the_function_fills_more_slots_than_its_usual_limit_of_jobs() {
    const SLOTS: u32 = 40;
    static STARTED: AtomicU32 = AtomicU32::new(0);
    let tasks = Tasks::new().function(WHERE, |_| {
        STARTED.fetch_add(1, Relaxed);
        while STARTED.load(Relaxed) < 2 * SLOTS && !is_cancelled() {
            std::thread::sleep(Duration::from_millis(50));
        }
        0
    });
    let worker = || peer(tasks.clone()).slots(SLOTS);
    let [caller, _one, _two] = mesh_of([peer(Tasks::new()), worker().guest(), worker().guest()]).await;
    let calls = try_join_all((0..2 * SLOTS).map(|_| caller.call(WHERE, 0)));
    let all_run = wait_until("all calls to run at once", async || STARTED.load(Relaxed) >= 2 * SLOTS);
    join(calls, all_run).await.0.unwrap();
}

#[tokio::test]
async fn an_uneven_recursion_reaches_all_peers_and_runs_each_call_once() {
    static CALLS: AtomicU32 = AtomicU32::new(0);
    let tasks = |number| {
        Tasks::new().function(TREE, move |n| -> Result<Vec<usize>> {
            CALLS.fetch_add(1, Relaxed);
            if n < 2 {
                std::thread::sleep(Duration::from_millis(100));
                return Ok(vec![number]);
            }
            Ok(this_mesh()?.run(TREE, [n - 1, n - 2])?.concat())
        })
    };
    let [caller, _second, _third] = mesh_of([0, 1, 2].map(|number| peer(tasks(number)))).await;
    let leaves = by_peer(&caller.call(TREE, 12).await.unwrap());
    assert!(leaves.iter().all(|count| *count >= 20), "{leaves:?}");
    assert_eq!(CALLS.load(Relaxed), 465);
}
