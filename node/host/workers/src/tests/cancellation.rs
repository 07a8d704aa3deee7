//! Work that nobody wants any more stops.

use shoal_ports::Programs;

use super::*;

#[tokio::test]
async fn a_task_that_heeds_cancellation_keeps_its_worker_and_its_last_output() {
    let fixture = Fixture::start().await;
    let job = fixture.begin("polite", Action::AwaitCancel).await;
    let worker = fixture.attempts("polite")[0];
    let id = job.id();
    drop(job);
    wait_until(|| fixture.attempts("polite").is_empty()).await;
    tokio::time::sleep(crate::worker::CANCEL_GRACE * 3 / 2).await;
    assert!(fixture.programs.logs(id).iter().any(|log| log.text.contains("cancelled")));
    assert_eq!(fixture.act("after", Action::Return).await, Ok(worker));
}

#[tokio::test]
async fn a_task_that_ignores_cancellation_is_killed_and_its_neighbour_is_repeated() {
    let fixture = Fixture::start().await;
    let busy = fixture.begin("busy", Action::IgnoreCancel).await;
    let neighbour = fixture.begin("neighbour", Action::HangOnce).await;
    fixture.mesh.cancel(busy.id()).await.unwrap();
    wait_for_exit(fixture.attempts("busy")[0]).await;
    neighbour.await.unwrap();
    assert_eq!(["busy", "neighbour"].map(|journal| fixture.attempts(journal).len()), [1, 2]);
}

#[tokio::test]
async fn a_task_past_its_time_limit_fails_and_is_killed() {
    let fixture = Fixture::start_with("", WorkerLimits { memory_bytes: None, call_timeout_ms: Some(2_000) }).await;
    assert_mentions(&fixture.act("slow", Action::IgnoreCancel).await.unwrap_err(), &["2s", "Tasks::task_timeout"]);
    wait_for_exit(fixture.attempts("slow")[0]).await;
}

#[tokio::test]
async fn a_peer_that_stops_leaves_neither_workers_nor_executables() {
    let fixture = Fixture::start().await;
    let _job = fixture.begin("busy", Action::IgnoreCancel).await;
    let worker = fixture.attempts("busy")[0];
    let file = fixture.executables().remove(0);
    fixture.host.stop().await;
    wait_for_exit(worker).await;
    wait_until(|| !file.exists()).await;
}
