mod builds;
mod scheduling;
mod shipping;
mod stored_keys;

mod counters;
mod files;
mod handles;

use std::collections::{BTreeMap, HashMap};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use shoal_tasks::{Chunk, Function, Map, MapReduce};

use super::*;

const WORDS: MapReduce<String, u64> = MapReduce::new("words");

fn count_words(chunk: &Chunk) -> Result<HashMap<String, u64>> {
    let mut counts = HashMap::new();
    chunk.text()?.split_whitespace().for_each(|word| *counts.entry(word.to_owned()).or_default() += 1);
    Ok(counts)
}

/// Some ten chunks.
fn text() -> String {
    (0..3_000u64).map(|n| format!("word{} w{}\n", n * n % 97, n % 1_000)).collect()
}

#[test]
fn counts_are_right_whoever_dies_and_wherever_the_text_is_cut() {
    let mut expected = BTreeMap::<String, u64>::new();
    text().split_whitespace().for_each(|word| *expected.entry(word.into()).or_default() += 2);
    let (mut deaths, mut partitions) = (0, 0);
    for seed in crate::seeds::sample_of(2, 0..12) {
        let mesh = SimulatedMesh::new(Tasks::new().map_reduce(WORDS, count_words, |a, b| a + b), seed);
        let run = mesh.put("texts/a.txt", text()).put("texts/b", text()).run(WORDS, "texts/").unwrap();
        assert_eq!(run.results, Vec::from_iter(expected.clone()), "seed {seed}\n{}", run.story);
        (deaths, partitions) = (deaths + run.deaths, partitions + run.partitions);
    }
    assert!(deaths > 0 && partitions > 0, "{deaths} deaths, {partitions} partitions");
}

#[test]
fn a_task_that_returns_hash_maps_may_run_again_and_the_same_seed_is_the_same_run() {
    const BY_LETTER: MapReduce<char, HashMap<String, u64>> = MapReduce::new("by letter");
    static CALLS: AtomicU64 = AtomicU64::new(0);
    let map = |chunk: &Chunk| {
        CALLS.fetch_add(1, Relaxed);
        let mut groups = HashMap::<char, HashMap<String, u64>>::new();
        for (word, count) in count_words(chunk)? {
            groups.entry(word.chars().last().unwrap()).or_default().insert(word, count);
        }
        Result::<_>::Ok(groups)
    };
    let unite = |mut all: HashMap<String, u64>, more: HashMap<String, u64>| {
        more.into_iter().for_each(|(word, count)| *all.entry(word).or_default() += count);
        all
    };
    let tasks = Tasks::new().map_reduce(BY_LETTER, map, unite);
    // Not every seed strikes a task that has run.
    let has_run_again = (1..=5).any(|seed| {
        let mesh = SimulatedMesh::new(tasks.clone(), seed).put("texts/a.txt", text());
        CALLS.store(0, Relaxed);
        let calm = mesh.clone().faults(0).run(BY_LETTER, "texts/").unwrap();
        let calm_calls = CALLS.swap(0, Relaxed);
        let struck = mesh.run(BY_LETTER, "texts/").unwrap();
        let struck_calls = CALLS.load(Relaxed);
        assert_eq!(struck.results, calm.results);
        assert_eq!(mesh.run(BY_LETTER, "texts/").unwrap().trace, struck.trace);
        struck_calls > calm_calls
    });
    assert!(has_run_again, "no task ran again");
}

#[test]
fn sums_of_floats_have_the_same_bits_on_any_mesh() {
    const SUM: MapReduce<u8, f64> = MapReduce::new("sum");
    let terms = |chunk: &Chunk| chunk.bytes().iter().map(|byte| (byte % 4, 1.0 / f64::from(*byte))).collect::<Vec<_>>();
    let mesh =
        |seed| SimulatedMesh::new(Tasks::new().map_reduce(SUM, terms, |a, b| a + b), seed).put("b/t.txt", text());
    let alone = mesh(0).peers(1).faults(0).run(SUM, "b/").unwrap().results;
    assert_eq!(alone.len(), 4);
    assert_eq!(mesh(2).peers(4).run(SUM, "b/").unwrap().results, alone);
}

#[test]
fn a_task_that_gives_other_values_each_time_is_found_out() {
    const IMPURE: MapReduce<u64, u64> = MapReduce::new("impure");
    static NEXT: AtomicU64 = AtomicU64::new(0);
    let tasks = Tasks::new().map_reduce(IMPURE, |_| [(NEXT.fetch_add(1, Relaxed), 1)], |a, b| a + b);
    let run = |seed| SimulatedMesh::new(tasks.clone(), seed).put("b/t.txt", text()).run(IMPURE, "b/");
    let error = (0..20).find_map(|seed| run(seed).err()).unwrap();
    assert!(error.hint().contains("the same values for the same input"), "{error}");
}

#[test]
fn a_panic_fails_its_job_with_its_text_and_is_no_bug_of_the_mesh() {
    const HALF: Function<u32, u32> = Function::new("half");
    const SIZE: Map<usize> = Map::new("size");
    let line = line!() + 1;
    let half = |n: u32| if n.is_multiple_of(2) { n / 2 } else { panic!("{n} is odd") };
    let mesh = SimulatedMesh::new(Tasks::new().function(HALF, half), 3).peers(3).faults(0).put("b/x", "x");
    assert_eq!(mesh.run(HALF, [8, 2, 4]).unwrap().results, [4, 1, 2]);
    let error = mesh.run(HALF, [8, 7]).unwrap_err();
    let Error::Invalid { what, hint, .. } = error else { panic!("{error:?}") };
    let expected = format!("the task 'half' panicked on the value at index 1: 7 is odd, at {}:{line}:", file!());
    assert!(what.starts_with(&expected) && what.contains(" [peer ") && hint.is_empty(), "{what}");
    let error = mesh.run(SIZE, "b/").unwrap_err().to_string();
    assert_eq!(error, "no peer has version 1 of the task 'size'; the live peers have 'half' (version 1)");
}
