//! The threads of tasks last as long as their peer, and can wait for the mesh.

use std::sync::atomic::{AtomicU32, Ordering::SeqCst};
use std::time::Duration;

use shoal_mesh::{Function, Result, Tasks, this_mesh};

use crate::{mesh_of, peer, wait_until};

#[tokio::test]
async fn a_thread_local_value_survives_a_pause_and_is_dropped_with_its_peer() {
    const LOAD_NUMBER: Function<(), u32> = Function::new("load number");
    static LOADS: AtomicU32 = AtomicU32::new(0);
    static DROPS: AtomicU32 = AtomicU32::new(0);
    struct Model(u32);
    impl Drop for Model {
        fn drop(&mut self) {
            DROPS.fetch_add(1, SeqCst);
        }
    }
    thread_local!(static MODEL: Model = Model(LOADS.fetch_add(1, SeqCst)));

    let [mesh] = mesh_of([peer(Tasks::new().function(LOAD_NUMBER, |()| MODEL.with(|model| model.0)))]).await;
    assert_eq!(mesh.call(LOAD_NUMBER, ()).await, Ok(0));
    tokio::time::sleep(Duration::from_secs(2)).await;
    assert_eq!(mesh.call(LOAD_NUMBER, ()).await, Ok(0));
    mesh.stop().await;
    wait_until("the end of the thread", async || DROPS.load(SeqCst) == 1).await;
}

#[tokio::test]
async fn a_task_reads_an_object_even_inside_a_runtime_of_its_own() {
    const LENGTH: Function<String, usize> = Function::new("length");
    fn length(name: String) -> Result<usize> {
        let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
        runtime.block_on(async { Ok(this_mesh()?.get(&name)?.len()) })
    }
    let [mesh] = mesh_of([peer(Tasks::new().function(LENGTH, length))]).await;
    mesh.put_bytes("models/small", vec![1; 100_000]).await.unwrap();
    assert_eq!(mesh.call(LENGTH, "models/small".into()).await, Ok(100_000));
}
