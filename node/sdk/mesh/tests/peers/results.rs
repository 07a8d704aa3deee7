//! What the kinds of task give, and in which order.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use shoal_mesh::{Chunk, Function, Map, MapReduce, Tasks};

use crate::{SQUARE, WORDS, counts, mesh_of, peer, tasks, wait_until};

#[tokio::test]
async fn a_function_gives_its_results_in_the_order_of_its_values_at_any_peer() {
    const REPEAT: Function<(u8, usize), Vec<u8>> = Function::new("repeat");
    let tasks = tasks().function(REPEAT, |(byte, count)| vec![byte; count]);
    let [one, two] = mesh_of([peer(tasks.clone()), peer(tasks)]).await;
    assert_eq!(one.call(SQUARE, 7).await, Ok(49));
    assert_eq!(two.run(SQUARE, (0..100).rev()).await.unwrap(), Vec::from_iter((0..100).rev().map(|n| n * n)));
    assert_eq!(one.run(SQUARE, []).await, Ok(vec![]));
    // Longer than a frame.
    let mut job = two.submit(REPEAT, [(1, 1 << 20), (2, 0), (3, 2)]).await.unwrap();
    assert!(job.next().await == Some(Ok(vec![1; 1 << 20])));
    assert_eq!(job.await, Ok(vec![vec![], vec![3, 3]]));
}

#[tokio::test]
async fn a_map_gives_its_results_in_the_order_of_the_chunks() {
    const SIZE: Map<(String, usize)> = Map::new("size");
    const LETTERS: Map<char> = Map::new("letters");
    let letters = |chunk: &Chunk| chunk.text().map(|text| text.chars().collect::<HashSet<_>>());
    let tasks = tasks().map(SIZE, |chunk| (chunk.object().to_owned(), chunk.bytes().len())).flat_map(LETTERS, letters);
    let [mesh] = mesh_of([peer(tasks)]).await;
    for (name, text) in [("b/2.txt", "zyx"), ("b/1.md", "to be to"), ("b/3.txt", ""), ("b/_hidden", "h")] {
        mesh.put_bytes(name, text).await.unwrap();
    }
    assert_eq!(
        mesh.run(SIZE, "b/").await.unwrap(),
        [("b/1.md".into(), 8), ("b/2.txt".into(), 3), ("b/3.txt".into(), 0)]
    );
    assert_eq!(mesh.run(LETTERS, ["b/*.txt", "b/_hidden"]).await.unwrap(), ['x', 'y', 'z', 'h']);
    assert_eq!(mesh.run(WORDS, "b/*.md").await.unwrap(), counts([("be", 1), ("to", 2)]));
    assert_eq!(mesh.run(WORDS, ["b/*.md", "b/1*"]).await.unwrap(), counts([("be", 1), ("to", 2)]));
    assert_eq!(mesh.run(WORDS, Vec::<String>::new()).await, Ok(vec![]));
    assert_eq!(mesh.run(WORDS, "c/").await.unwrap_err().to_string(), "'c/' names no object of the mesh");
}

#[tokio::test]
async fn a_reduce_that_is_larger_than_memory_spills_and_keeps_the_order_of_its_values() {
    const LONG: MapReduce<u8, String> = MapReduce::new("long");
    const PARTS: u8 = 80;
    const VALUE_BYTES: usize = 32 << 10;
    // 100 MiB of pairs, where each of two peers has 32 MiB for them.
    let expand =
        |chunk: &Chunk| Vec::from_iter((0..40).map(|key| (key, chunk.text().unwrap().repeat(VALUE_BYTES / 4))));
    let shorten = |text: String| if text.len() == VALUE_BYTES { text[..4].to_owned() } else { text };
    let tasks = Tasks::new().map_reduce(LONG, expand, move |earlier, later| shorten(earlier) + &shorten(later));
    let peers = mesh_of([(); 2].map(|()| peer(tasks.clone()).memory(64 << 20))).await;
    let folder = tempfile::tempdir().unwrap();
    (0..PARTS).for_each(|n| std::fs::write(folder.path().join(format!("{n:03}.txt")), format!("{n:03} ")).unwrap());
    peers[0].put("parts/", folder.path()).await.unwrap();
    let in_order: String = (0..PARTS).map(|n| format!("{n:03} ")).collect();
    assert_eq!(peers[1].run(LONG, "parts/").await.unwrap(), Vec::from_iter((0..40).map(|key| (key, in_order.clone()))));
    assert!(peers.iter().map(|peer| peer.spilled_bytes()).sum::<u64>() > 30 << 20);
}

#[tokio::test]
async fn results_are_stored_as_json_lines_in_an_empty_folder_or_in_the_place_of_what_is_there() {
    const TABLE: Function<u8, HashMap<u8, u8>> = Function::new("table");
    let [mesh] = mesh_of([peer(tasks().function(TABLE, |n| HashMap::from_iter((1..=n).map(|key| (key, n)))))]).await;
    let stored = async |names: Vec<String>| {
        assert_eq!(mesh.list("out/").await.unwrap(), names);
        let mut objects = BTreeMap::new();
        for name in names {
            objects.insert(name.clone(), String::from_utf8(mesh.get(&name).await.unwrap()).unwrap());
        }
        objects.into_values().collect::<String>()
    };
    mesh.put_bytes("b/a.txt", "to be to").await.unwrap();
    let names = mesh.submit(WORDS, "b/").store_in("out/").await.unwrap().await.unwrap();
    assert_eq!(stored(names).await, "{\"key\":\"be\",\"value\":1}\n{\"key\":\"to\",\"value\":2}\n");
    let refusal = mesh.submit(SQUARE, [2]).store_in("out").await.unwrap().await.unwrap_err();
    assert_eq!(refusal.to_string(), "there is something in 'out/' already");
    let names = mesh.submit(SQUARE, [2, 3]).overwrite("out").await.unwrap().await.unwrap();
    assert_eq!(stored(names).await, "{\"value\":4}\n{\"value\":9}\n");
    let job = mesh.submit(TABLE, [3]).overwrite("out").detached().await.unwrap();
    mesh.wait(job.id()).await.unwrap();
    assert_eq!(stored(job.await.unwrap()).await, "{\"1\":3,\"2\":3,\"3\":3}\n");
}

#[tokio::test]
async fn a_job_does_not_replace_what_a_faster_one_has_stored_under_the_same_names() {
    const SLOW: Function<u64, u64> = Function::new("slow");
    static HAS_BEGUN: AtomicBool = AtomicBool::new(false);
    static IS_RELEASED: AtomicBool = AtomicBool::new(false);
    let slow = |n| {
        HAS_BEGUN.store(true, Relaxed);
        while !IS_RELEASED.load(Relaxed) {
            std::thread::sleep(Duration::from_millis(10));
        }
        n
    };
    let [mesh] = mesh_of([peer(tasks().function(SLOW, slow)).slots(3)]).await;
    for (folder, values) in [("one", vec![2]), ("two", vec![2, 3])] {
        [&HAS_BEGUN, &IS_RELEASED].iter().for_each(|flag| flag.store(false, Relaxed));
        let slow = mesh.submit(SLOW, values.clone()).store_in(folder).await.unwrap();
        wait_until("the slow job to run", async || HAS_BEGUN.load(Relaxed)).await;
        let names = mesh.submit(SQUARE, values).store_in(folder).await.unwrap().await.unwrap();
        IS_RELEASED.store(true, Relaxed);
        let error = slow.await.unwrap_err();
        assert!(error.to_string().contains("was put while the job ran") && !error.is_unknown_outcome(), "{error}");
        assert_eq!(mesh.get(&names[0]).await.unwrap(), b"{\"value\":4}\n");
    }
}

#[tokio::test]
async fn a_request_that_is_sent_again_is_the_same_job_and_no_other_task_reads_its_results() {
    let [mesh] = mesh_of([peer(tasks())]).await;
    let submit = |value| mesh.submit(SQUARE, [value]).detached().request_id("nightly");
    let id = submit(3).await.unwrap().id();
    assert_eq!(submit(3).await.unwrap().id(), id);
    assert!(submit(4).await.is_err(), "the id was taken for other work");
    assert_eq!(mesh.follow(SQUARE, id).await, Ok(vec![9]));
    let error = mesh.follow(WORDS, id).await.unwrap_err().to_string();
    assert!(error.contains("gives the results of version 1 of the task 'square', a Function<u64, u64>"), "{error}");
}
