//! Keyed operators give the same rows whether they shuffle a cached dataset or read it in place.

use std::collections::BTreeMap;
use std::hash::{Hash, Hasher};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use serde::{Deserialize, Serialize};
use shoal_mesh::{Cached, Dataset, Mesh, Pipeline, Result, Sources, Tasks};
use shoal_sim::{Random, SimulatedMesh};

use super::distributed;
use super::reference::{self, Table};
use super::step::Operator::{self, *};
use super::step::{FOR_CACHING, Row, Step};
use crate::seeds;

/// The steps so far, and the rows of those that are cached.
type Program = (Vec<Step>, BTreeMap<usize, Cached<Row>>);

const LAST_STEP: Pipeline<Program, Row> = Pipeline::new("last-step");

const JOINS: [Operator; 4] = [Join, LeftJoin, RightJoin, FullJoin];

fn last_step(from: &Sources, (steps, cached): Program) -> Dataset<Row> {
    let mut datasets = Vec::new();
    for (number, step) in steps.into_iter().enumerate() {
        let compute = || distributed::apply(step, from, &datasets);
        datasets.push(cached.get(&number).map_or_else(compute, |rows| from.cached(rows)));
    }
    datasets.pop().unwrap()
}

struct Driver<'a> {
    mesh: &'a Mesh,
    random: Random,
    program: Program,
    tables: Vec<Table>,
    results: Vec<Row>,
}

impl Driver<'_> {
    /// Adds a step that each later job computes again, and returns its number.
    fn add(&mut self, operator: Operator, [left, right]: [usize; 2]) -> usize {
        let is_ordered = self.tables.get(left).is_none_or(|table| table.is_ordered);
        let step = Step { operator, left, right, is_ordered, salt: self.random.next_u64() >> 8 };
        self.tables.push(reference::apply(step, &self.tables));
        self.program.0.push(step);
        self.tables.len() - 1
    }

    /// Adds a step, caches its rows, and compares them with those of plain iterators.
    async fn cache(&mut self, operator: Operator, inputs: [usize; 2]) -> Result<usize> {
        let number = self.add(operator, inputs);
        let cached = self.mesh.cache(LAST_STEP, self.program.clone()).await?;
        let mut found = self.mesh.collect(&cached).await?;
        let mut expected = self.tables[number].rows.clone();
        self.results.extend(&found);
        found.sort();
        expected.sort();
        assert_eq!(found, expected, "the last step of {:#?}", self.program.0);
        self.program.1.insert(number, cached);
        Ok(number)
    }
}

async fn run_steps(mesh: &Mesh, seed: u64) -> Result<Vec<Row>> {
    let random = Random::of(seed, &[]);
    let mut driver = Driver { mesh, random, program: Program::default(), tables: Vec::new(), results: Vec::new() };
    let uniform = driver.add(Uniform, [0; 2]);
    // The planner underestimates the source, so this has too few partitions for a later job.
    let coarse = driver.cache(ReduceByKey, [uniform; 2]).await?;
    let skewed = driver.cache(Skewed, [0; 2]).await?;
    let keyed = driver.cache(PartitionByKey, [skewed; 2]).await?;
    let filtered = driver.cache(Filter, [keyed; 2]).await?;
    let scrambled = driver.add(MapValues, [keyed; 2]);
    let rekeyed = driver.cache(Map, [filtered; 2]).await?;
    let lazily_rekeyed = driver.add(Map, [filtered; 2]);
    let united = driver.add(Union, [filtered, coarse]);
    for operator in [ReduceByKey, GroupByKey, MapGroups].into_iter().chain(FOR_CACHING) {
        driver.cache(operator, [scrambled; 2]).await?;
    }
    let pairs = [
        [scrambled, filtered],
        [filtered, keyed],
        [keyed, uniform],
        [coarse, keyed],
        [rekeyed, keyed],
        [keyed, lazily_rekeyed],
        [united, filtered],
    ];
    for (inputs, join) in pairs.into_iter().zip(JOINS.into_iter().cycle().skip(seed as usize)) {
        driver.cache(join, inputs).await?;
    }
    Ok(driver.results)
}

fn check(seed: u64, configure: fn(SimulatedMesh) -> SimulatedMesh) -> Vec<Row> {
    let mesh = SimulatedMesh::new(Tasks::new().pipeline(LAST_STEP, last_step), seed).chunk_bytes(256);
    configure(mesh).drive(async |mesh| run_steps(mesh, seed).await).unwrap().value
}

#[test]
fn operators_on_cached_datasets_agree_with_plain_iterators() {
    for seed in seeds::sample(0..12) {
        check(seed, |mesh| mesh.peers(1).faults(0));
    }
}

#[test]
#[ignore = "slow: many jobs under faults"]
fn faults_change_neither_the_rows_of_cached_datasets_nor_their_order() {
    for seed in seeds::sample(0..4) {
        let calm = check(seed, |mesh| mesh.peers(1).faults(0));
        let struck = check(seed, |mesh| mesh.peers(3));
        assert_eq!(format!("{struck:?}"), format!("{calm:?}"), "seed {seed}");
    }
}

/// Stands for the version of a program's `Hash`.
static HASH_VERSION: AtomicU64 = AtomicU64::new(0);

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Versioned(u64);

impl Hash for Versioned {
    fn hash<H: Hasher>(&self, state: &mut H) {
        (self.0, HASH_VERSION.load(Relaxed)).hash(state);
    }
}

/// Only rows that are read in place can be refused, so this also shows which inputs are not shuffled.
#[test]
fn keys_whose_hash_has_changed_are_refused_unless_they_are_shuffled_again() {
    type Pair = (Versioned, u64);
    const PAIRS: Pipeline<(), Pair> = Pipeline::new("pairs");
    const COUNT: Pipeline<(Cached<Pair>, Operator), u64> = Pipeline::new("count");
    fn pairs(from: &Sources, partitions: u32) -> Dataset<Pair> {
        from.partitions(partitions).range(0..20).map(|number| (Versioned(number), number))
    }
    fn count(from: &Sources, (cached, operator): (Cached<Pair>, Operator)) -> Dataset<u64> {
        let kept = from.cached(&cached).filter(|_| true).map_values(|value| value + 1);
        match operator {
            Join => kept.join(pairs(from, 1)).count(),
            RightJoin => pairs(from, 1).right_join(kept).count(),
            ReduceByKey => kept.reduce_by_key(u64::max).count(),
            GroupByKey => kept.group_by_key().count(),
            // The other side needs more partitions than the cached one has.
            FullJoin => kept.full_join(pairs(from, 5)).count(),
            _ => from.partitions(2).cached(&cached).join(pairs(from, 1)).count(),
        }
    }
    let tasks = Tasks::new().pipeline(PAIRS, |from, ()| pairs(from, 2).partition_by_key()).pipeline(COUNT, count);
    let program = async |mesh: &Mesh| {
        let cached = mesh.cache(PAIRS, ()).await?;
        HASH_VERSION.fetch_add(1, Relaxed);
        for operator in [Join, RightJoin, ReduceByKey, GroupByKey] {
            let error = mesh.run(COUNT, (cached.clone(), operator)).await.unwrap_err();
            assert!(error.to_string().contains("hash differently"), "{operator:?}: {error}");
        }
        for operator in [FullJoin, Repartition] {
            assert_eq!(mesh.run(COUNT, (cached.clone(), operator)).await?, [20]);
        }
        Ok(())
    };
    SimulatedMesh::new(tasks, 0).peers(1).faults(0).chunk_bytes(1 << 20).drive(program).unwrap();
}
