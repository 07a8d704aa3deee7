//! Random pipelines give the rows of plain iterators, in the same order wherever an order is promised.
//!
//! Each pipeline applies every operator once, to random earlier datasets, which yields forks and self-joins. All of
//! its datasets are compared. Operators hold one chunk of rows in memory, so small chunks make them spill.

mod cached;
mod distributed;
mod reference;
mod step;

use shoal_mesh::{Dataset, Pipeline, Sources, Tasks};
use shoal_sim::{Random, SimulatedMesh};

use self::reference::Table;
use self::step::{OPERATORS, Row, SOURCES, Step};
use crate::seeds;

/// Takes the steps and the number of the first one to return. Each row comes with the number of its step.
const RANDOM: Pipeline<(Vec<Step>, usize), (usize, Row)> = Pipeline::new("random");

/// Larger datasets are not used as inputs, which bounds the size of joins.
const INPUT_ROWS_MAX: usize = 250;

fn build(from: &Sources, (steps, first): (Vec<Step>, usize)) -> Dataset<(usize, Row)> {
    let mut datasets = Vec::new();
    for step in steps {
        datasets.push(distributed::apply(step, from, &datasets));
    }
    let numbered = datasets.into_iter().enumerate().map(|(number, rows)| rows.map(move |row| (number, row)));
    numbered.skip(first).reduce(Dataset::union).unwrap()
}

fn generate(seed: u64) -> (Vec<Step>, Vec<Table>) {
    let mut random = Random::of(seed, &[]);
    let mut operators = OPERATORS;
    operators.sort_by_cached_key(|_| random.next_u64());
    let mut steps = Vec::new();
    let mut tables = Vec::new();
    for operator in SOURCES.into_iter().chain(operators) {
        let left = choose_input(&tables, &mut random);
        let right = if random.chance(0.25) { left } else { choose_input(&tables, &mut random) };
        let is_ordered = tables.get(left).is_none_or(|table| table.is_ordered);
        let step = Step { operator, left, right, is_ordered, salt: random.next_u64() >> 8 };
        tables.push(reference::apply(step, &tables));
        steps.push(step);
    }
    (steps, tables)
}

/// Prefers larger datasets, since many operators leave only a few rows.
fn choose_input(tables: &[Table], random: &mut Random) -> usize {
    let size = |number: &usize| tables[*number].rows.len();
    let candidates: Vec<usize> = (0..tables.len()).filter(|number| size(number) <= INPUT_ROWS_MAX).collect();
    let draws = 1 + random.below(3);
    (0..draws).filter_map(|_| random.pick(&candidates).copied()).max_by_key(size).unwrap_or(0)
}

fn mesh(seed: u64) -> SimulatedMesh {
    let chunk_bytes = if seed % 4 == 3 { 4 << 10 } else { 256 };
    SimulatedMesh::new(Tasks::new().pipeline(RANDOM, build), seed).chunk_bytes(chunk_bytes)
}

/// Runs the pipeline of a seed, and compares its datasets from the step `first` on.
fn check(mesh: &SimulatedMesh, seed: u64, first: usize) -> Vec<(usize, Row)> {
    let (steps, tables) = generate(seed);
    let run = mesh.run(RANDOM, (steps.clone(), first)).unwrap_or_else(|error| panic!("seed {seed}: {error}"));
    assert!(run.results.is_sorted_by_key(|(step, _)| step), "seed {seed}: a union is out of order");
    for (number, mut expected) in tables.into_iter().enumerate().skip(first) {
        let rows = run.results.iter().filter(|(step, _)| *step == number);
        let mut found: Vec<Row> = rows.map(|(_, row)| *row).collect();
        if !expected.is_ordered {
            found.sort();
            expected.rows.sort();
        }
        assert_eq!(found, expected.rows, "seed {seed}, the last step of {:#?}", &steps[..=number]);
    }
    run.results
}

#[test]
fn random_pipelines_agree_with_plain_iterators() {
    for seed in seeds::sample_of(2, 100..200) {
        let mesh = mesh(seed).peers(1).faults(0);
        check(&mesh, seed, 0);
        // A single dataset is returned without the final stage that a union needs.
        check(&mesh, seed, SOURCES.len() + OPERATORS.len() - 1);
    }
}

#[test]
fn deaths_and_partitions_change_neither_the_rows_nor_their_order() {
    for seed in seeds::sample(0..20) {
        let calm = check(&mesh(seed).peers(1).faults(0), seed, 0);
        let struck = check(&mesh(seed).peers(3 + seed as u32 % 3), seed, 0);
        // The text also shows which spelling of each key was kept.
        assert_eq!(format!("{struck:?}"), format!("{calm:?}"), "seed {seed}");
    }
}
