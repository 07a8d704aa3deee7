//! What a function does wrong fails its job, and never the peer.

use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::time::Duration;

use shoal_mesh::{Chunk, Error, Function, Map, MapReduce, is_cancelled};

use crate::{SQUARE, WORDS, mesh_of, peer, tasks, wait_until};

#[tokio::test]
async fn an_error_or_a_panic_fails_the_job_with_its_text() {
    const PARSE: Function<String, u8> = Function::new("parse");
    const LOUD: Map<()> = Map::new("loud");
    const SUM: MapReduce<(), u8> = MapReduce::new("sum");
    let tasks = tasks()
        .function(PARSE, |text| text.parse::<u8>())
        .map(LOUD, |_: &Chunk| -> Result<(), String> { std::panic::resume_unwind(Box::new("x".repeat(2 << 20))) })
        .map_reduce(SUM, |_| [((), 200), ((), 100)], |a, b| a.checked_add(b).expect("the sum fits"));
    let line = line!() - 1;
    let [submitter, worker] = mesh_of([peer(Default::default()), peer(tasks).name("attic")]).await;
    let on_worker = format!("[peer attic ({})]", worker.id().short());
    submitter.put_bytes("b/latin.txt", &b"caf\xe9"[..]).await.unwrap();
    let error = submitter.run(PARSE, ["1".to_owned(), "x".to_owned()]).await.unwrap_err().to_string();
    assert_eq!(
        error,
        format!("the task 'parse' failed on the value at index 1: invalid digit found in string {on_worker}")
    );
    let error = submitter.run(LOUD, "b/").await.unwrap_err().to_string();
    assert!(error.starts_with("the task 'loud' panicked on 'b/latin.txt': xxx") && error.len() < 5_000);
    let error = submitter.run(SUM, "b/").await.unwrap_err().to_string();
    assert_eq!(
        error,
        format!("the task 'sum' panicked in its reduce: the sum fits, at {}:{line}:78 {on_worker}", file!())
    );
    let error = submitter.run(WORDS, "b/").await.unwrap_err().to_string();
    assert!(error.contains("not UTF-8 near byte 3"), "{error}");
    assert_eq!(submitter.call(SQUARE, 3).await, Ok(9));
}

/// The runtime of this test has one thread, so a function that ran on it would stop both peers.
#[tokio::test]
async fn functions_that_block_leave_the_peers_answering_and_hear_of_a_cancel() {
    const BLOCK: Function<(), ()> = Function::new("block");
    static RUNNING: AtomicU32 = AtomicU32::new(0);
    let block = |()| {
        RUNNING.fetch_add(1, Relaxed);
        while !is_cancelled() {
            std::thread::sleep(Duration::from_millis(10));
        }
        RUNNING.fetch_sub(1, Relaxed);
    };
    let [one, two] = mesh_of([(); 2].map(|()| peer(tasks().function(BLOCK, block)))).await;
    let job = one.submit(BLOCK, [(); 6]).await.unwrap();
    wait_until("all slots to be taken", async || RUNNING.load(Relaxed) == 4).await;
    two.put_bytes("b/x", "meanwhile").await.unwrap();
    let progress = two.progress(job.id()).await.unwrap();
    assert_eq!((progress.tasks, progress.running, progress.done, progress.is_over), (6, 4, 0, false));
    two.cancel(job.id()).await.unwrap();
    assert_eq!(job.await, Err(Error::Cancelled));
    wait_until("the functions to return", async || RUNNING.load(Relaxed) == 0).await;

    let job = one.submit(BLOCK, [()]).await.unwrap();
    wait_until("a function to run", async || RUNNING.load(Relaxed) == 1).await;
    drop(job);
    wait_until("a dropped job to end", async || RUNNING.load(Relaxed) == 0).await;
    let late = one.submit(BLOCK, [()]).timeout(Duration::from_millis(200)).await.unwrap().await;
    assert!(late.unwrap_err().to_string().contains("timeout"));
}
