//! Jobs keep to their labels, GPUs and limits of concurrency.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::time::Duration;

use shoal_mesh::{Dataset, Function, Pipeline, Result, Sources, Tasks, gpus};
use tokio::sync::Barrier;

use crate::{mesh_of, peer};

#[tokio::test]
async fn tasks_run_on_the_labelled_peer_with_their_gpus_and_within_their_limit() -> Result<()> {
    const PROBE: Function<(), (u8, Vec<usize>, usize)> = Function::new("probe");
    static RUNNING: AtomicUsize = AtomicUsize::new(0);
    let probe = |number| {
        Tasks::new().function(PROBE, move |()| {
            let running = RUNNING.fetch_add(1, SeqCst) + 1;
            std::thread::sleep(Duration::from_millis(20));
            RUNNING.fetch_sub(1, SeqCst);
            (number, gpus(), running)
        })
    };
    let [mesh, _labelled] = mesh_of([peer(probe(0)), peer(probe(1)).label("disk", "ssd").gpus(1)]).await;
    let submit = || mesh.submit(PROBE, [(); 6]);
    assert!(submit().label("disk", "ssd").await?.await?.iter().all(|(peer, gpus, _)| *peer == 1 && gpus.is_empty()));
    assert_eq!(submit().gpus(1).await?.await?, vec![(1, vec![0], 1); 6]);
    assert!(submit().concurrency(1).await?.await?.iter().all(|(.., running)| *running == 1));
    for (submission, cause) in [(submit().label("disk", "tape"), "disk=tape"), (submit().gpus(2), "GPUs")] {
        let error = async { submission.await?.await }.await.unwrap_err();
        assert!(format!("{error} {}", error.hint()).contains(cause), "{error:?}");
    }
    Ok(())
}

#[tokio::test]
async fn async_closures_use_tokio_overlap_up_to_their_limit_and_keep_the_order() -> Result<()> {
    const WAIT: Pipeline<(), (u64, usize)> = Pipeline::new("wait");
    fn wait(from: &Sources, (): ()) -> Dataset<(u64, usize)> {
        let shared = Arc::new((Barrier::new(4), AtomicUsize::new(0)));
        from.partitions(1).range(0..12).map_async(4, async move |n| {
            let running = shared.1.fetch_add(1, SeqCst) + 1;
            shared.0.wait().await;
            tokio::time::sleep(Duration::from_millis(12 - n)).await;
            shared.1.fetch_sub(1, SeqCst);
            (n, running)
        })
    }
    let [mesh] = mesh_of([peer(Tasks::new().pipeline(WAIT, wait))]).await;
    let (numbers, running): (Vec<_>, Vec<_>) = mesh.run(WAIT, ()).await?.into_iter().unzip();
    assert_eq!((numbers, running.into_iter().max()), (Vec::from_iter(0..12), Some(4)));
    Ok(())
}
