//! Results arrive while their job runs, and a search ends when it has its answer.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};
use std::time::Duration;

use shoal_mesh::{Dataset, Function, Pipeline, Result, Sources, Tasks, is_cancelled};

use crate::{mesh_of, peer};

#[tokio::test]
async fn a_slow_task_holds_back_only_the_results_that_must_follow_it() -> Result<()> {
    const WAIT: Function<u64, u64> = Function::new("wait");
    static IS_OPEN: AtomicBool = AtomicBool::new(false);
    let wait = |n| {
        while n == 1 && !IS_OPEN.load(SeqCst) && !is_cancelled() {
            std::thread::sleep(Duration::from_millis(5));
        }
        n
    };
    let [mesh] = mesh_of([peer(Tasks::new().function(WAIT, wait)).slots(3)]).await;
    let mut ordered = mesh.submit(WAIT, 0..4).await?;
    assert_eq!(ordered.next().await, Some(Ok(0)));
    let mut completed = mesh.submit(WAIT, [1, 5]).as_completed().await?;
    assert_eq!(completed.next().await, Some(Ok(5)));
    IS_OPEN.store(true, SeqCst);
    assert_eq!((ordered.await?, completed.await?), (vec![1, 2, 3], vec![1]));
    let refusal = mesh.submit(WAIT, [2]).as_completed().detached().await.unwrap_err();
    assert!(refusal.to_string().contains("as_completed"), "{refusal}");
    Ok(())
}

#[tokio::test]
async fn a_search_runs_few_trials_and_ignores_the_errors_behind_its_answer() -> Result<()> {
    const SEARCH: Pipeline<u64, u64> = Pipeline::new("search");
    static TRIALS: AtomicU64 = AtomicU64::new(0);
    fn search(from: &Sources, wanted: u64) -> Dataset<u64> {
        let counter = from.counter("trials");
        let trial = move |n: u64| {
            TRIALS.fetch_add(1, SeqCst);
            counter.increment();
            if n == 4 { Err("trial 4 has failed") } else { Ok(n) }
        };
        from.partitions(640).range(0..640).try_map(trial).find_first(move |n| *n >= wanted)
    }
    let [mesh] = mesh_of([peer(Tasks::new().pipeline(SEARCH, search))]).await;
    let (found, counters) = mesh.run_counted(SEARCH, 2).await?;
    assert_eq!((found, counters["trials"]), (vec![2], 3));
    assert!(TRIALS.load(SeqCst) <= 8, "{TRIALS:?}");
    assert!(mesh.run(SEARCH, 5).await.unwrap_err().to_string().contains("trial 4 has failed"));
    Ok(())
}
