//! A job outlives the peer that has submitted it, but does not end its peer for ever.

use std::sync::atomic::{AtomicBool, AtomicU32, Ordering::Relaxed};
use std::time::Duration;

use shoal_mesh::{Function, Mesh, Tasks, is_cancelled};

use crate::{PATIENCE, mesh_of, peer, wait_until};

const HELD: Function<u32, u32> = Function::new("held");

#[tokio::test]
async fn a_job_goes_on_when_its_submitter_is_killed_and_any_peer_has_its_results() {
    static STARTED: AtomicU32 = AtomicU32::new(0);
    static IS_RELEASED: AtomicBool = AtomicBool::new(false);
    let tasks = Tasks::new().function(HELD, |n| {
        STARTED.fetch_add(1, Relaxed);
        while !IS_RELEASED.load(Relaxed) {
            std::thread::sleep(Duration::from_millis(10));
        }
        n + 1
    });
    let [one, two] = mesh_of([peer(tasks.clone()), peer(tasks.clone())]).await;
    // Ending its runtime closes the submitter's sockets without a goodbye, as a kill does.
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
    let submitter = peer(tasks).invite(one.invite().unwrap());
    let submitted = runtime.spawn(async move {
        let mesh = submitter.start().await.unwrap();
        mesh.wait_for_peers(3).await.unwrap();
        (mesh.submit(HELD, 0..20).detached().await.unwrap().id(), mesh)
    });
    let (id, submitter) = submitted.await.unwrap();
    wait_until("all three to run tasks", async || STARTED.load(Relaxed) == 6).await;
    runtime.shutdown_background();
    drop(submitter);
    // Nobody asks for the job meanwhile: a standby takes it over by itself.
    wait_until("the others to miss it", async || one.peers().await.unwrap().len() == 2).await;
    IS_RELEASED.store(true, Relaxed);
    wait_until("all values to be computed", async || STARTED.load(Relaxed) >= 22).await;
    assert_eq!(two.follow(HELD, id).await.unwrap(), Vec::from_iter(1..=20));
    assert_eq!(one.follow(HELD, id).await.unwrap(), Vec::from_iter(1..=20));
}

#[tokio::test]
async fn a_job_fails_once_its_only_peer_has_ended_under_it_three_times() {
    static STARTED: AtomicU32 = AtomicU32::new(0);
    let tasks = Tasks::new().function(HELD, |n| {
        STARTED.fetch_add(1, Relaxed);
        while !is_cancelled() {
            std::thread::sleep(Duration::from_millis(10));
        }
        n
    });
    let dir = tempfile::tempdir().unwrap();
    let start = || Mesh::builder().tasks(tasks.clone()).dir(dir.path()).listen(([127, 0, 0, 1], 0)).start();
    let mut mesh = start().await.unwrap();
    let id = mesh.submit(HELD, [0]).detached().await.unwrap().id();
    for life in 1..=3 {
        wait_until("the function to run", async || STARTED.load(Relaxed) == life).await;
        mesh.stop().await;
        mesh = start().await.unwrap();
    }
    let error = tokio::time::timeout(PATIENCE, mesh.wait(id)).await.unwrap().unwrap_err();
    assert!(error.to_string().contains("has ended 3 times"), "{error}");
    assert_eq!(STARTED.load(Relaxed), 3);
}
