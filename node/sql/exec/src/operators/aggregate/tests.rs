//! Compares groups with those of a plain map, and results with DataFusion's.

use std::collections::HashMap;

use arrow::array::{ArrayRef, AsArray, DictionaryArray, Int64Array, StringViewArray};
use arrow::compute::{cast, concat_batches};
use arrow::datatypes::{DataType, TimeUnit, UInt8Type};
use arrow::row::{RowConverter, SortField};
use datafusion::datasource::MemTable;
use datafusion::execution::runtime_env::RuntimeEnvBuilder;
use datafusion::functions_aggregate::first_last::last_value_udaf;
use datafusion::logical_expr::{EmitTo, GroupsAccumulator};
use datafusion::physical_expr::PhysicalSortExpr;
use datafusion::physical_expr::aggregate::AggregateExprBuilder;
use datafusion::physical_plan::{collect, displayable};
use datafusion::prelude::{SessionConfig, SessionContext};
use shoal_types::PeerId;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::group_keys::{GroupKeys, KeyLookup};
use super::*;

/// Returns numbers that `shape` makes of random ones, as a slice of a longer array.
fn numbers(seed: u64, rows: usize, shape: impl Fn(u64) -> Option<i64>) -> ArrayRef {
    let numbers: Int64Array =
        (0..rows as u64 + 3).map(|row| shape(xxh3_64_with_seed(&row.to_le_bytes(), seed))).collect();
    Arc::new(numbers.slice(3, rows))
}

/// Returns a key for each number. Texts have all lengths around that of a view, and often the same start.
fn keys_of(numbers: &ArrayRef, of: &DataType) -> ArrayRef {
    let text = |number: i64| format!("{}{number}", "é-".repeat(number.rem_euclid(6) as usize)).replace('0', "\0");
    match of {
        DataType::Utf8 | DataType::Utf8View => {
            let numbers = numbers.as_any().downcast_ref::<Int64Array>().unwrap();
            cast(&numbers.iter().map(|number| number.map(text)).collect::<StringViewArray>(), of).unwrap()
        }
        _ => cast(numbers, of).unwrap(),
    }
}

/// Returns the rows of columns in a form that can be compared.
fn rows_of(columns: &[ArrayRef]) -> Vec<Vec<u8>> {
    let fields = columns.iter().map(|column| SortField::new(column.data_type().clone())).collect();
    let rows = RowConverter::new(fields).unwrap().convert_columns(columns).unwrap();
    rows.iter().map(|row| row.data().to_vec()).collect()
}

fn check_groups(batches: &[Vec<ArrayRef>]) {
    let types: Vec<_> = batches[0].iter().map(|key| key.data_type().clone()).collect();
    let [mut keys, mut distinct] =
        [KeyLookup::Groups, KeyLookup::NewKeys].map(|of| GroupKeys::new(types.clone(), of).unwrap());
    let mut expected = HashMap::new();
    for batch in batches {
        assert_eq!(keys.assign(batch).unwrap(), distinct.assign(batch).unwrap(), "{types:?}");
        for (row, group) in rows_of(batch).into_iter().zip(keys.groups_of_rows()) {
            let next = expected.len();
            assert_eq!(group, expected.entry(row).or_insert(next), "{types:?}");
        }
    }
    let stored: Vec<_> = keys.take().unwrap().flat_map(|chunk| rows_of(&chunk.unwrap())).collect();
    assert_eq!(stored.len(), expected.len(), "{types:?}");
    assert!(stored.iter().enumerate().all(|(group, key)| expected[key] == group), "{types:?}");
}

#[test]
fn groups_are_numbered_by_first_appearance_as_ranges_widen_and_nulls_appear() {
    let types = [
        DataType::Boolean,
        DataType::Int8,
        DataType::UInt16,
        DataType::Date32,
        DataType::Int64,
        DataType::UInt64,
        DataType::Timestamp(TimeUnit::Microsecond, None),
        DataType::Decimal128(30, 2),
        DataType::Utf8,
        DataType::Utf8View,
    ];
    let shapes: [fn(u64) -> Option<i64>; 8] = [
        |_| None,
        |random| Some((random % 3) as i64),
        |random| Some((random % 40) as i64 - 20),
        |random| (random % 5 > 0).then_some((random % 7) as i64),
        |random| Some((random % 900) as i64),
        |random| Some(i64::MAX - (random % 3) as i64),
        |random| Some(i64::MIN + (random % 3) as i64),
        |random| Some(random as i64 >> (random % 64)),
    ];
    for seed in 0..200_u64 {
        let pick = |salt: u64, count: usize| xxh3_64_with_seed(&salt.to_le_bytes(), seed) as usize % count;
        let batch = |at: u64| -> Vec<ArrayRef> {
            let rows = [0, 1, 50, 200][pick(10 + at, 4)];
            let column = |key: u64| {
                // Half of the runs stay within the small ranges.
                let shape = shapes[pick(100 + at * 4 + key, if seed % 2 == 0 { 5 } else { shapes.len() })];
                keys_of(&numbers(seed + at * 4 + key, rows + 1, shape), &types[pick(key, types.len())]).slice(1, rows)
            };
            (0..=seed % 3).map(column).collect()
        };
        check_groups(&(0..6).map(batch).collect::<Vec<_>>());
    }
}

#[test]
fn many_groups_stay_apart_across_chunks_indexes_and_equal_tags() {
    let batches = |count: u64, of: DataType, shape: fn(u64, u64) -> i64| -> Vec<_> {
        let batch = |at| vec![keys_of(&numbers(at % (count - 3), 7000, |random| Some(shape(at, random))), &of)];
        (0..count).map(batch).collect()
    };
    // Among 200,000 random keys some have the same 32 bits of hash.
    check_groups(&batches(32, DataType::Int64, |_, random| random as i64));
    check_groups(&batches(8, DataType::Utf8View, |_, random| (random % 30_000) as i64));
    check_groups(&batches(8, DataType::Int32, |_, random| (random % 500_000) as i64));
    check_groups(&batches(8, DataType::Int64, |at, random| (random % (10_000 << (2 * at))) as i64));
}

/// Memory decides when a table spills, and so the bits of its sums. It must not depend on what a peer has cached.
#[test]
fn coded_keys_give_the_groups_and_take_the_memory_of_plain_ones() {
    let spreads: [fn(u64) -> Option<i64>; 2] = [|random| Some(random as i64 % 9 * 6), |random| Some(random as i64)];
    for (of, spread) in [DataType::Int64, DataType::Utf8View].iter().flat_map(|of| spreads.map(|spread| (of, spread))) {
        for lookup in [KeyLookup::Groups, KeyLookup::NewKeys] {
            let [mut plain, mut coded] = [(); 2].map(|()| GroupKeys::new(vec![of.clone(); 2], lookup).unwrap());
            for row_group in 0..4 {
                let dictionaries = [0, 9].map(|column| keys_of(&numbers(row_group / 2 + column, 20, spread), of));
                for (batch, rows) in (0..).zip([3, 900, 0, 2000]) {
                    let key = |(values, column): (&ArrayRef, u64)| -> ArrayRef {
                        let code = |random| (row_group < 2 || random % 7 > 0).then_some((random % 20) as i64);
                        let codes = cast(&numbers(batch * 2 + column, rows, code), &DataType::UInt8).unwrap();
                        Arc::new(DictionaryArray::new(codes.as_primitive::<UInt8Type>().clone(), Arc::clone(values)))
                    };
                    let keys: Vec<_> = dictionaries.iter().zip(0..).map(key).collect();
                    let values: Vec<_> = keys.iter().map(|key| cast(key, of).unwrap()).collect();
                    assert_eq!(coded.assign(&keys).unwrap(), plain.assign(&values).unwrap());
                    assert!(lookup == KeyLookup::NewKeys || coded.groups_of_rows() == plain.groups_of_rows());
                    assert_eq!(coded.bytes(), plain.bytes());
                }
            }
        }
    }
}

#[test]
fn short_texts_stay_apart_as_they_outgrow_their_dictionary() {
    // Multiples of 6 have short texts.
    let texts = |seed, count: u64, step: i64| {
        let shape = |random| (random % 11 >= seed % 2).then_some((random / 11 % count) as i64 * step);
        keys_of(&numbers(seed, 1500, shape), &DataType::Utf8View)
    };
    for last in [(5000, 6), (30, 1)] {
        let batches = [(1, 6), (3, 6), (40, 6), (900, 6), (900, 6), last, (900, 6)].into_iter().zip(0..);
        let batches = batches.map(|((count, step), seed)| vec![texts(seed, count, step), texts(seed + 10, 3, 6)]);
        check_groups(&batches.collect::<Vec<_>>());
    }
}

/// Runs a query with and without hash aggregates, over rows with about this many keys.
async fn check_query(sql: &str, keys: u64, partitions: usize, memory_bytes: usize) {
    let key = numbers(1, 48_000, |random| (random % 50 > 0).then_some((random / 50 % keys) as i64));
    let value = numbers(2, 48_000, |random| (random % 9 > 0).then_some((random % 5) as i64));
    let rows = RecordBatch::try_from_iter([("t", keys_of(&key, &DataType::Utf8View)), ("k", key), ("v", value)]);
    let rows = rows.unwrap();
    let batches: Vec<_> = (0..48).map(|at| rows.slice(at * 1000, 1000)).collect();
    let parts = [batches, Vec::new()].into_iter().take(partitions).collect();
    let config = SessionConfig::new().with_target_partitions(partitions).with_batch_size(1000);
    let session = SessionContext::new_with_config(config.with_round_robin_repartition(false));
    session.register_table("rows", Arc::new(MemTable::try_new(rows.schema(), parts).unwrap())).unwrap();
    let plan = async || session.sql(sql).await.unwrap().create_physical_plan().await.unwrap();
    let sorted = |batches: Vec<RecordBatch>| {
        let Some(first) = batches.first() else { return Vec::new() };
        let mut rows = rows_of(concat_batches(first.schema_ref(), &batches).unwrap().columns());
        rows.sort();
        rows
    };
    let expected = sorted(collect(plan().await, session.task_ctx()).await.unwrap());

    let dir = tempfile::tempdir().unwrap();
    let spill_dir = Arc::new(SpillDir::new(dir.path().join("outputs"), PeerId::from_bytes([1; 32])).unwrap());
    let ours = with_hash_aggregates(plan().await, &Arc::new(TaskOutputs::new(0)), &spill_dir).unwrap();
    assert!(displayable(ours.as_ref()).indent(false).to_string().contains("HashAggregateExec"), "{sql}");
    let env = RuntimeEnvBuilder::new().with_memory_limit(memory_bytes, 1.0).build_arc().unwrap();
    let context = TaskContext::from(&session.state()).with_runtime(Arc::clone(&env));
    assert!(sorted(collect(ours, Arc::new(context)).await.unwrap()) == expected, "{sql}");
    assert_eq!(env.memory_pool.reserved(), 0);
}

const SUMS: &str =
    "SELECT t, k, count(*), sum(v), min(t), sum(8 / v) FILTER (WHERE v > 0), max(v) FILTER (WHERE v > 9) FROM rows";

#[tokio::test]
async fn results_equal_those_of_datafusion() {
    check_query(&format!("{SUMS} GROUP BY t, k"), 20, 1, usize::MAX).await;
    check_query(&format!("{SUMS} WHERE v + k < 0 GROUP BY t, k"), 20, 2, usize::MAX).await;
    check_query("SELECT k, count(DISTINCT t), bit_xor(DISTINCT v), avg(v) FROM rows GROUP BY k", 20, 2, usize::MAX)
        .await;
}

const DISTINCT: &str =
    "SELECT k, count(DISTINCT t), count(DISTINCT v), count(DISTINCT v + k) FILTER (WHERE v > 2), sum(v) FROM rows";

#[tokio::test]
async fn distinct_counts_equal_those_of_datafusion() {
    let few = "SELECT v, count(DISTINCT t), count(DISTINCT k), count(DISTINCT k) FILTER (WHERE k < 0) FROM rows";
    check_query(&format!("{few} GROUP BY v"), 9000, 2, usize::MAX).await;
    check_query(&format!("{DISTINCT} GROUP BY k"), 20, 1, usize::MAX).await;
    let coded = "SELECT v, count(DISTINCT arrow_cast(k, 'Dictionary(Int32, Int64)')), count(DISTINCT k > 9) FROM rows";
    check_query(&format!("{coded} GROUP BY v"), 20, 2, usize::MAX).await;
    check_query("SELECT DISTINCT k, v FROM rows", 100_000, 2, usize::MAX).await;
}

#[tokio::test]
async fn distinct_counts_stay_exact_when_many_sparse_integers_are_handed_over() {
    let values = "SELECT v, unnest([k, k + 1, k + 2, k + 3, k + 4, k]) AS x FROM rows";
    let sql = format!("SELECT v IS NULL, count(DISTINCT x), avg(x % 7) FROM ({values}) GROUP BY 1");
    check_query(&sql, 1 << 40, 2, usize::MAX).await;
}

#[tokio::test]
async fn distinct_counts_stay_exact_when_rows_pass_through() {
    let sql = "SELECT k, count(DISTINCT v), count(DISTINCT v + 1) FILTER (WHERE v > 2), sum(v) FROM rows GROUP BY k";
    check_query(sql, 1 << 40, 2, usize::MAX).await;
}

#[tokio::test]
async fn rows_that_pass_through_give_the_same_results() {
    check_query(&format!("{SUMS} GROUP BY t, k"), u64::MAX, 2, usize::MAX).await;
}

#[tokio::test]
async fn groups_that_outgrow_the_memory_are_spilled() {
    check_query("SELECT k, count(*), sum(v) FILTER (WHERE v > 1) FROM rows GROUP BY k", 1 << 40, 1, 1 << 20).await;
}

/// Order keys with NULLs and NaNs. They end with the value, since the order of partitions decides among ties.
const ORDERED: &str = "SELECT k % 700, \
    first_value(t ORDER BY v DESC, t), last_value(v ORDER BY t NULLS FIRST, v) FILTER (WHERE v > 0), \
    first_value(v ORDER BY CASE v WHEN 3 THEN 'NaN'::DOUBLE ELSE v END DESC) IGNORE NULLS, \
    first_value([t] ORDER BY [v, k]) FILTER (WHERE k < 300), \
    array_agg(v ORDER BY t DESC, v), array_agg(v ORDER BY t, v DESC) IGNORE NULLS, \
    string_agg(t, '; ' ORDER BY v, t) FILTER (WHERE k % 700 > 9) FROM rows GROUP BY 1";

#[tokio::test]
async fn ordered_aggregates_equal_those_of_datafusion() {
    check_query(ORDERED, 5_000, 2, usize::MAX).await;
    let distinct =
        "string_agg(DISTINCT t, '' ORDER BY t DESC), length(string_agg(DISTINCT t, ',') FILTER (WHERE v > 3))";
    check_query(&format!("SELECT k % 700, {distinct} FROM rows GROUP BY 1"), 5_000, 2, usize::MAX).await;
    let best = "SELECT k, first_value(t ORDER BY v), last_value(v ORDER BY t) IGNORE NULLS FROM rows GROUP BY k";
    check_query(best, 1 << 40, 2, usize::MAX).await;
}

#[tokio::test]
async fn of_rows_with_equal_keys_the_same_one_wins_as_in_datafusion() {
    let calls =
        "first_value(t ORDER BY v), last_value(t ORDER BY v), last_value(t), any_value(v), array_agg(t ORDER BY v)";
    check_query(&format!("SELECT k % 9, {calls} FROM rows GROUP BY 1"), 5_000, 1, usize::MAX).await;
}

#[tokio::test]
async fn ordered_aggregates_that_outgrow_the_memory_are_spilled() {
    let sql = "SELECT k, last_value(v ORDER BY v), first_value(k ORDER BY v DESC) FROM rows GROUP BY k";
    check_query(sql, 1 << 40, 1, 4 << 20).await;
}

#[test]
fn the_best_rows_take_memory_for_each_group_and_not_for_each_row() {
    let rows = RecordBatch::try_from_iter([("v", numbers(1, 1, |_| None))]).unwrap();
    let column = Arc::new(Column::new("v", 0)) as Arc<dyn PhysicalExpr>;
    let call = AggregateExprBuilder::new(last_value_udaf(), vec![Arc::clone(&column)])
        .order_by(vec![PhysicalSortExpr::new_default(column)])
        .schema(rows.schema())
        .alias("last");
    let mut best = best_row::BestRow::of(&call.build().unwrap()).unwrap().unwrap();
    for batch in 0..1_000 {
        let ascending: ArrayRef = Arc::new(Int64Array::from_iter_values(batch * 4..batch * 4 + 4));
        best.update_batch(&[Arc::clone(&ascending), ascending], &[0, 1, 0, 1], None, 2).unwrap();
        assert!(best.size() < 1_000);
    }
    assert_eq!(best.evaluate(EmitTo::All).unwrap().as_ref(), &Int64Array::from(vec![3_998, 3_999]));
}
