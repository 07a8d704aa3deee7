//! A crash fails the job that has caused it, and no other.

use super::program::ACT_NESTED;
use super::*;

#[tokio::test]
async fn each_kind_of_crash_fails_its_job_with_the_cause() {
    let fixture = Fixture::start_with("", WorkerLimits { memory_bytes: Some(64 << 20), call_timeout_ms: None }).await;
    let peer = fixture.host.peer.id().short().to_string();
    for (action, cause, attempts) in [
        (Action::Overflow, "stack overflow", 1),
        (Action::Abort, "SIGABRT", 1),
        (Action::Exit, "exited with code 0", 1),
        (Action::Allocate, "more than 64 MiB", 1),
        (Action::KillItself, "SIGKILL", 2),
    ] {
        assert_mentions(&fixture.act(cause, action).await.unwrap_err(), &[cause, "task 'act'", &peer]);
        assert_eq!(fixture.attempts(cause).len(), attempts, "{cause}");
    }
    assert_mentions(&fixture.act("panic", Action::Panic).await.unwrap_err(), &["out of tea"]);
    assert_eq!(fixture.attempts("panic"), [fixture.act("after", Action::Return).await.unwrap()]);
}

#[tokio::test]
async fn the_neighbours_of_a_crash_are_repeated_alone_and_succeed() {
    let fixture = Fixture::start().await;
    let first = fixture.begin("first", Action::HangOnce).await;
    let second = fixture.begin("second", Action::HangOnce).await;
    assert_mentions(&fixture.act("guilty", Action::Abort).await.unwrap_err(), &["SIGABRT"]);
    assert_ne!(first.await.unwrap(), second.await.unwrap());
    assert_eq!(["first", "second", "guilty"].map(|journal| fixture.attempts(journal).len()), [2, 2, 2]);
    wait_for_exit(fixture.attempts("first")[1]).await;
    let nested = fixture.mesh.call(ACT_NESTED, fixture.input("nested", Action::Abort)).await;
    assert_mentions(&nested.unwrap_err(), &["task 'act'", "SIGABRT"]);
}

#[tokio::test]
async fn a_worker_that_is_killed_from_outside_is_replaced_from_the_same_file() {
    let fixture = Fixture::start().await;
    let job = fixture.begin("busy", Action::HangOnce).await;
    let files = fixture.executables();
    kill(fixture.attempts("busy")[0]);
    job.await.unwrap();
    kill(fixture.act("idle", Action::Return).await.unwrap());
    let last = fixture.act("after", Action::Return).await.unwrap();
    assert_eq!(fixture.executables(), files);
    fs::remove_file(&files[0]).unwrap();
    fixture.act("crash", Action::Abort).await.unwrap_err();
    assert_ne!(fixture.act("without a file", Action::Return).await.unwrap(), last);
}
