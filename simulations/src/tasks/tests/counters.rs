//! Counters count each row once, whichever tasks are repeated.

use shoal_tasks::{Counters, Dataset, Pipeline, Sources, Tasks};

use crate::tasks::SimulatedMesh;

const SORTED: Pipeline<(), (u64, u64)> = Pipeline::new("sorted");
const SEARCH: Pipeline<(), u64> = Pipeline::new("search");

/// Counts below a sort that samples, and after each of two shuffles.
fn sorted(from: &Sources, (): ()) -> Dataset<(u64, u64)> {
    let count = |name| {
        let counter = from.counter(name);
        move |row| {
            counter.increment();
            row
        }
    };
    let rows = from.partitions(6).divert_errors("rejects/").csv::<(u64, u64)>("in/");
    rows.map(count("read")).sort().map(count("sorted")).reduce_by_key(|a, b| a + b).map(count("keys"))
}

fn search(from: &Sources, (): ()) -> Dataset<u64> {
    let trials = from.counter("trials");
    from.partitions(50).range(0..500).find_first(move |n| {
        trials.increment();
        n % 100 == 73
    })
}

fn counters<const N: usize>(sums: [(&str, u64); N]) -> Counters {
    sums.map(|(name, sum)| (name.to_owned(), sum)).into()
}

#[test]
fn counters_and_diverted_records_are_exact_under_faults() {
    let line = |n| if n % 100 == 99 { "7,none\n".to_owned() } else { format!("{},{n}\n", n % 7) };
    let csv = format!("key,value\n{}", String::from_iter((0..600).map(line)));
    let tasks = Tasks::new().pipeline(SORTED, sorted).pipeline(SEARCH, search);
    let mut faults = 0;
    for seed in 1..=3 {
        let mesh = SimulatedMesh::new(tasks.clone(), seed).chunk_bytes(1_000).put("in/a.csv", csv.clone());
        let run = mesh.drive(async |mesh| {
            let (_, sums) = mesh.run_counted(SORTED, ()).await?;
            let mut rejects = 0;
            for name in mesh.list("rejects/").await? {
                rejects += mesh.get(&name).await?.iter().filter(|byte| **byte == b'\n').count();
            }
            Ok((sums, rejects, mesh.run_counted(SEARCH, ()).await?))
        });
        let run = run.unwrap();
        let sums = counters([("read", 594), ("sorted", 594), ("keys", 7), ("diverted to rejects/", 6)]);
        assert_eq!(run.value, (sums, 6, (vec![73], counters([("trials", 74)]))), "seed {seed}:\n{}", run.story);
        faults += run.deaths + run.partitions;
    }
    assert!(faults > 0);
}
