//! A task in a worker can do all that a task in its peer can.

use shoal_ports::Programs;

use super::program::{ADD, ADDRESS, COUNT, FIBONACCI, GET, LINES, WORDS};
use super::*;

#[tokio::test]
async fn tasks_read_shuffle_and_store_and_a_cached_dataset_outlives_its_worker() {
    let fixture = Fixture::start().await;
    let mesh = &fixture.mesh;
    let long_word = "b".repeat(999);
    mesh.put_bytes("texts/1.txt", format!("a\n{long_word}\n").repeat(100)).await.unwrap();
    mesh.put_bytes("texts/2.txt", "a\n").await.unwrap();
    let expected = [("a".to_owned(), 101), (long_word, 100)];
    assert_eq!(mesh.run(WORDS, "texts/").await.unwrap(), expected);
    let cached = mesh.cache(LINES, ()).await.unwrap();
    kill(fixture.act("worker", Action::Return).await.unwrap());
    let mut counts = mesh.run(COUNT, cached.clone()).await.unwrap();
    counts.sort();
    assert_eq!(counts, expected);
    for stored in [mesh.submit(WORDS, "texts/").store_in("out/a"), mesh.submit(COUNT, cached).store_in("out/b")] {
        let names = stored.await.unwrap().await.unwrap();
        assert_eq!(mesh.run(GET, names).await.unwrap().concat().lines().count(), 2);
    }
}

#[tokio::test]
async fn large_values_pass_in_both_directions_and_a_broadcast_is_decoded_once() {
    let fixture = Fixture::start().await;
    let mesh = &fixture.mesh;
    let text = "0123456".repeat(500_000);
    mesh.put_bytes("data/large.bin", text.clone()).await.unwrap();
    assert!(mesh.call(GET, "data/large.bin".into()).await.unwrap() == text);
    assert_mentions(&mesh.call(GET, "data/absent".into()).await.unwrap_err(), &["data/absent"]);
    let broadcast = mesh.broadcast(&text[..50_000].to_owned()).await.unwrap();
    let mut seen = mesh.run(ADDRESS, vec![broadcast; 8]).await.unwrap();
    seen.dedup();
    assert!(matches!(seen[..], [(50_000, _)]), "{seen:?}");
}

#[tokio::test]
async fn tasks_recurse_beyond_the_slots() {
    let fixture = Fixture::start().await;
    assert_eq!(fixture.mesh.call(FIBONACCI, 7).await, Ok(13));
}

#[tokio::test]
async fn a_task_calls_an_actor_whose_crash_keeps_its_state() {
    let fixture = Fixture::start().await;
    assert_eq!(fixture.mesh.call(ADD, Some(2)).await, Ok(2));
    assert_mentions(&fixture.mesh.call(ADD, None).await.unwrap_err(), &["counters/a", "SIGABRT"]);
    assert_eq!(fixture.mesh.call(ADD, Some(3)).await, Ok(5));
}

#[tokio::test]
async fn output_reaches_the_log_of_its_job_and_never_the_socket() {
    let fixture = Fixture::start_with("echo before ship", WorkerLimits::default()).await;
    let printed = "to stdout\nto stderr\nsockets of a child: 0\nunfinished";
    for (action, expected) in [(Action::Print, printed), (Action::Return, ""), (Action::Print, printed)] {
        let job = fixture.begin("prints", action).await;
        let id = job.id();
        job.await.unwrap();
        assert_eq!(fixture.programs.logs(id).into_iter().map(|log| log.text).collect::<String>(), expected);
    }
}
