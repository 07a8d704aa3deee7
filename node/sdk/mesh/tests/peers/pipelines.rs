//! Pipelines on real peers: arguments, operators, and their failures.

use std::collections::HashMap;
use std::hash::{Hash, Hasher};
use std::num::ParseIntError;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use serde::{Deserialize, Serialize};
use shoal_mesh::{Dataset, Pipeline, Sources, Tasks};

use crate::{mesh_of, peer};

const DIGITS: Pipeline<u64, (u64, (String, Option<u64>))> = Pipeline::new("digits");
const NUMBERS: Pipeline<String, u64> = Pipeline::new("numbers");

/// Uses a fork, a reduction that is not commutative, an outer join and a sampled sort.
fn digits(from: &Sources, modulus: u64) -> Dataset<(u64, (String, Option<u64>))> {
    let pairs = from.partitions(4).range(0..10).map(move |n| (n % modulus, n));
    let texts = pairs.clone().map_values(|n| n.to_string()).reduce_by_key(|a, b| a + &b);
    let sums = pairs.filter(|(key, _)| *key > 0).map_groups(|key, values| (key, values.sum::<u64>()));
    texts.left_join(sums).sort()
}

/// A key whose hash is never the same, like one that hashes an address.
#[derive(PartialEq, Eq, Serialize, Deserialize)]
struct Unstable(u64);

impl Hash for Unstable {
    fn hash<H: Hasher>(&self, state: &mut H) {
        static HASHES: AtomicU64 = AtomicU64::new(0);
        HASHES.fetch_add(1, Relaxed).hash(state);
    }
}

fn numbers(from: &Sources, case: String) -> Result<Dataset<u64>, ParseIntError> {
    static CALLS: AtomicU64 = AtomicU64::new(0);
    let from = from.partitions(2);
    let parsed = from.values(["1", "x"].map(String::from)).try_map(|text| text.parse::<u64>());
    let table = || (0..50).map(|n| (n, n)).collect::<HashMap<u64, u64>>();
    Ok(match case.as_str() {
        "error" => parsed,
        "error before a panic" => parsed.map_partitions(|mut rows| [rows.next().unwrap()]),
        "panic" => from.range(0..2).map(|n| 1 / n),
        "impure" => from.range(0..CALLS.fetch_add(1, Relaxed)),
        "unstable key" => from.range(0..200).map(|n| (Unstable(n % 2), n)).map_groups(|key, _| key.0),
        "no partitions" => from.range(0..2).repartition(0),
        "too long" => (0..100_000).fold(from.range(0..2), |rows, _| rows.map(|n| n)),
        "too wide" => (0..64).fold(from.range(0..2), |rows, _| rows.clone().union(rows)),
        "long" => (0..990).fold(from.range(0..2), |rows, _| rows.map(|n| n + 1)),
        "hash tables" => {
            from.values(table().into_keys()).union(from.range(0..1).flat_map(move |_| table().into_values()))
        }
        "no files" => from.allow_empty().csv("absent/"),
        "sample" => from.range(0..100_000).sample(0.1, 7).count().map(|count| count.abs_diff(10_000) / 400),
        "endless" => from.range(5..u64::MAX).take(2),
        count => from.range(0..count.parse()?).count(),
    })
}

fn tasks() -> Tasks {
    Tasks::new().pipeline(DIGITS, digits).pipeline(NUMBERS, numbers)
}

#[tokio::test]
async fn any_peer_submits_a_pipeline_with_arguments_even_without_its_function() {
    let peers = mesh_of([peer(tasks()), peer(tasks()), peer(Tasks::new())]).await;
    let expected = [(0, ("0369".into(), None)), (1, ("147".into(), Some(12))), (2, ("258".into(), Some(15)))];
    for mesh in &peers {
        assert_eq!(mesh.run(DIGITS, 3).await.unwrap(), expected);
        assert_eq!(mesh.run(DIGITS, 1).await.unwrap(), [(0, ("0123456789".into(), None))]);
    }
    let detached = peers[0].submit(DIGITS, 3).detached().await.unwrap();
    assert_eq!(peers[2].follow(DIGITS, detached.id()).await.unwrap(), expected);
}

#[tokio::test]
async fn a_faulty_pipeline_fails_with_its_cause_and_the_peer_runs_the_next() {
    let [mesh] = mesh_of([peer(tasks())]).await;
    for (case, cause) in [
        ("error", "failed in partition 1 of the stage 'values, try_map': invalid digit"),
        ("error before a panic", "invalid digit"),
        ("panic", "pipelines.rs:"),
        ("impure", "built different datasets from the same arguments"),
        ("unstable key", "Unstable have different hashes"),
        ("no partitions", "a shuffle has 1 to 4096 partitions, not 0"),
        ("too long", "chains at most 1000 operators"),
        ("too wide", "a union has at most 900 datasets"),
        ("not a number", "failed while building its datasets: invalid digit"),
    ] {
        let error = mesh.run(NUMBERS, case.to_owned()).await.unwrap_err().to_string();
        assert!(error.contains(cause), "{case}: {error}");
    }
    for (case, expected) in [
        ("0", vec![0]),
        ("long", vec![990, 991]),
        ("endless", vec![5, 6]),
        ("no files", vec![]),
        ("sample", vec![0]),
        ("hash tables", (0..50).chain(0..50).collect()),
    ] {
        assert_eq!(mesh.run(NUMBERS, case.to_owned()).await.unwrap(), expected, "{case}");
    }
}

#[tokio::test]
async fn a_key_beyond_memory_is_streamed_and_the_attempt_to_collect_it_is_refused() {
    const LENGTHS: Pipeline<bool, usize> = Pipeline::new("lengths");
    fn lengths(from: &Sources, streams: bool) -> Dataset<usize> {
        let pairs = from.partitions(2).range(0..66).map(|_| (7, "x".repeat(1 << 20)));
        match streams {
            true => pairs.map_groups(|_, values| values.count()),
            false => pairs.group_by_key().map(|(_, values)| values.len()),
        }
    }
    let [mesh] = mesh_of([peer(Tasks::new().pipeline(LENGTHS, lengths)).memory(256 << 20)]).await;
    assert_eq!(mesh.run(LENGTHS, true).await.unwrap(), [66]);
    assert!(mesh.spilled_bytes() > 0);
    let error = mesh.run(LENGTHS, false).await.unwrap_err().to_string();
    assert!(error.contains("found a key whose values exceed 64 MiB"), "{error}");
}
