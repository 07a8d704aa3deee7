//! Compares the join with DataFusion's.

use arrow::array::{Array, ArrayRef, Int64Array, RecordBatch, StringViewArray};
use arrow::compute::{cast, concat_batches};
use arrow::datatypes::{DataType, Field, Schema};
use arrow::util::display::array_value_to_string;
use datafusion::datasource::memory::MemorySourceConfig;
use datafusion::execution::TaskContext;
use datafusion::execution::memory_pool::MemoryConsumer;
use datafusion::execution::runtime_env::RuntimeEnvBuilder;
use datafusion::logical_expr::Operator;
use datafusion::physical_expr::expressions::{BinaryExpr, Column, IsNullExpr, lit};
use datafusion::physical_plan::joins::{HashJoinExecBuilder, NestedLoopJoinExec, PartitionMode};
use futures::{StreamExt, TryStreamExt};
use shoal_arrow::cancellation::Cancellation;
use shoal_types::PeerId;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::*;
use crate::exchange::{SpillDir, TaskOutputs};
use crate::operators::grace_join::with_grace_joins;

const JOIN_TYPES: [JoinType; 10] = {
    use JoinType::*;
    [Inner, Left, Right, Full, LeftSemi, LeftAnti, LeftMark, RightSemi, RightAnti, RightMark]
};

/// Makes the key of each row from its number.
type KeyOf = fn(i64) -> Option<i64>;

/// Returns rows with their numbers, and with a key in each of these types, in batches of several sizes.
fn side(rows: i64, key: KeyOf, types: &[DataType]) -> Arc<dyn ExecutionPlan> {
    let keys: Int64Array = (0..rows).map(key).collect();
    let text = |key: i64| format!("{key}{}", "-".repeat(key.rem_euclid(3) as usize * 9));
    let texts: StringViewArray = keys.iter().map(|key| key.map(text)).collect();
    let column = |to: &DataType| cast(if to.is_string() { &texts as &dyn Array } else { &keys }, to).unwrap();
    let numbers: ArrayRef = Arc::new(Int64Array::from_iter_values(0..rows));
    let columns = [numbers].into_iter().chain(types.iter().map(column)).enumerate();
    let all = RecordBatch::try_from_iter_with_nullable(columns.map(|(at, it)| (format!("c{at}"), it, true))).unwrap();
    let cuts = [0, all.num_rows() / 7, all.num_rows() / 7, all.num_rows()];
    let batches = cuts.windows(2).map(|cut| all.slice(cut[0], cut[1] - cut[0])).collect();
    MemorySourceConfig::try_new_exec(&[batches], all.schema(), None).unwrap()
}

/// Passes the pairs whose build row has the greater number.
fn filter() -> JoinFilter {
    let columns = [JoinSide::Left, JoinSide::Right].map(|side| ColumnIndex { index: 0, side });
    let schema = Schema::new(["b", "p"].map(|name| Field::new(name, DataType::Int64, true)).to_vec());
    let is_greater = BinaryExpr::new(Arc::new(Column::new("b", 0)), Operator::Gt, Arc::new(Column::new("p", 1)));
    JoinFilter::new(Arc::new(is_greater), columns.to_vec(), Arc::new(schema))
}

fn planned(sides: &[Arc<dyn ExecutionPlan>; 2], join_type: JoinType, filter: Option<JoinFilter>) -> HashJoinExec {
    let column = |at: usize| Arc::new(Column::new(&format!("c{at}"), at)) as Arc<dyn PhysicalExpr>;
    let on = (1..sides[0].schema().fields().len()).map(|at| (column(at), column(at))).collect();
    let builder = HashJoinExecBuilder::new(Arc::clone(&sides[0]), Arc::clone(&sides[1]), on, join_type);
    builder.with_partition_mode(PartitionMode::CollectLeft).with_filter(filter).build().unwrap()
}

async fn own_batches(planned: &HashJoinExec) -> Vec<RecordBatch> {
    let (join, context) = (HashJoin::of(planned).unwrap(), Arc::new(TaskContext::default()));
    let rows = |side: &Arc<dyn ExecutionPlan>| side.execute(0, Arc::clone(&context)).unwrap().boxed();
    let memory = MemoryConsumer::new("a join").register(context.memory_pool());
    let table = JoinTable::build(&join, rows(planned.left()), memory).await.unwrap();
    join.probe(Arc::new(table), rows(planned.right())).try_collect().await.unwrap()
}

fn lines(schema: &SchemaRef, batches: &[RecordBatch]) -> Vec<Vec<String>> {
    let all = concat_batches(schema, batches).unwrap();
    let line = |row| all.columns().iter().map(|column| array_value_to_string(column, row).unwrap()).collect();
    (0..all.num_rows()).map(line).collect()
}

/// Checks that every type of join has DataFusion's rows, with and without a filter, and in the order of the probe side
/// where its plan promises that.
async fn check(build: (i64, KeyOf), probe: (i64, KeyOf), types: &[DataType]) {
    let sides = [side(build.0, build.1, types), side(probe.0, probe.1, types)];
    for (join_type, filter) in JOIN_TYPES.into_iter().flat_map(|it| [(it, None), (it, Some(filter()))]) {
        let planned = planned(&sides, join_type, filter);
        let expected: Vec<_> = planned.execute(0, Arc::default()).unwrap().try_collect().await.unwrap();
        let [mut own, mut expected] = [own_batches(&planned).await, expected].map(|it| lines(&planned.schema(), &it));
        if planned.maintains_input_order()[1] {
            let at = if matches!(join_type, JoinType::Inner | JoinType::Right) { 1 + types.len() } else { 0 };
            assert!(own.iter().map(|line| line[at].parse::<i64>().unwrap()).is_sorted(), "{join_type} of {types:?}");
        }
        own.sort();
        expected.sort();
        assert!(own == expected, "{join_type} of {types:?}: {} rows, not {}", own.len(), expected.len());
    }
}

fn drawn(row: i64, count: u64) -> i64 {
    (xxh3_64_with_seed(&row.to_le_bytes(), count) % count) as i64
}

#[tokio::test]
async fn keys_of_each_type_join_as_in_datafusion() {
    use DataType::*;
    let build: KeyOf = |row| (row % 9 != 0).then(|| drawn(row, 60) - 20);
    let probe: KeyOf = |row| (row % 11 != 0).then(|| drawn(row, 90) - 30);
    for types in [
        &[Int8][..],
        &[UInt32],
        &[Date32],
        &[Decimal128(30, 2)],
        &[Utf8],
        &[Utf8View],
        &[Int32, Int64],
        &[Boolean, Utf8View, Int16],
    ] {
        check((80, build), (100, probe), types).await;
    }
}

#[tokio::test]
async fn keys_of_each_spread_join_as_in_datafusion() {
    let spreads: [KeyOf; 6] = [
        Some,
        |row| Some(row * 37 % 101),
        |row| Some(row * 5 - 100),
        |row| Some(drawn(row, 50) << 40),
        |row| Some([i64::MIN, i64::MAX, 0, row][row as usize % 4]),
        |_| None,
    ];
    for key in spreads {
        check((60, key), (90, key), &[DataType::Int64]).await;
        check((60, key), (90, key), &[DataType::Int64, DataType::Int64]).await;
    }
}

#[tokio::test]
async fn an_empty_side_joins_as_in_datafusion() {
    for (build, probe) in [(0, 9), (9, 0), (0, 0)] {
        check((build, Some), (probe, Some), &[DataType::Int64]).await;
        check((build, Some), (probe, Some), &[DataType::Utf8View]).await;
    }
}

#[tokio::test]
async fn the_matches_of_one_row_may_fill_several_batches() {
    check((9_000, |_| Some(1)), (5, |row| Some(row % 2)), &[DataType::Int32]).await;
}

#[tokio::test]
async fn each_type_of_join_takes_keys_with_more_rows_than_fit_into_memory() {
    const MEMORY_BYTES: usize = 96 << 10;
    let folder = tempfile::tempdir().unwrap();
    let spill_dir = Arc::new(SpillDir::new(folder.path().into(), PeerId::from_bytes([1; 32])).unwrap());
    let outputs = Arc::new(TaskOutputs::new(1 << 30));
    let run = async |plan: Arc<dyn ExecutionPlan>, bytes| {
        let runtime = RuntimeEnvBuilder::new().with_memory_limit(bytes, 1.0).build_arc().unwrap();
        let rows = plan.execute(0, Arc::new(TaskContext::default().with_runtime(runtime))).unwrap();
        let mut lines = lines(&plan.schema(), &rows.try_collect::<Vec<_>>().await.map_err(|it| it.to_string())?);
        lines.sort();
        Ok::<_, String>(lines)
    };
    // Each side has a hot key, of which the other has one row.
    let build: KeyOf = |row| (row != 9).then_some(if row % 1_000 == 0 { row } else { 3_500 });
    let probe: KeyOf = |row| (row != 9).then_some(if row % 700 == 0 { row } else { 4_000 });
    // Floats are left to DataFusion's join.
    for key_type in [[DataType::Int64], [DataType::Float64]] {
        let sides = [side(8_000, build, &key_type), side(8_000, probe, &key_type)];
        for (join_type, filter) in JOIN_TYPES.into_iter().flat_map(|it| [(it, None), (it, Some(filter()))]) {
            let projection =
                filter.as_ref().map(|_| vec![planned(&sides, join_type, None).schema().fields().len() - 1, 0]);
            let join = || {
                planned(&sides, join_type, filter.clone())
                    .builder()
                    .with_projection(projection.clone())
                    .build_exec()
                    .unwrap()
            };
            assert!(run(join(), MEMORY_BYTES).await.is_err());
            let in_blocks = with_grace_joins(join(), |_| false, MEMORY_BYTES as u64, &outputs, &spill_dir).unwrap();
            let rows = run(in_blocks, MEMORY_BYTES).await.unwrap();
            assert!(rows == run(join(), 1 << 30).await.unwrap(), "{join_type} of {key_type:?}");
        }
    }
}

/// Joins one row that has a long text and the key 1 with 500 rows. Returns the sizes of the output's batches.
async fn batch_bytes_beside_a_long_text(key: KeyOf, join_type: JoinType) -> Vec<usize> {
    let text: ArrayRef = Arc::new(StringViewArray::from(vec!["long ".repeat(100_000)]));
    let row = RecordBatch::try_from_iter([("c0", text), ("c1", Arc::new(Int64Array::from(vec![1])) as _)]).unwrap();
    let build = MemorySourceConfig::try_new_exec(&[vec![row.clone()]], row.schema(), None).unwrap();
    let batches = own_batches(&planned(&[build, side(500, key, &[DataType::Int64])], join_type, None)).await;
    assert_eq!(batches.iter().map(RecordBatch::num_rows).sum::<usize>(), 500);
    batches.iter().map(crate::exchange::row_bytes).collect()
}

#[tokio::test]
async fn a_long_text_with_many_matches_makes_no_large_batch() {
    assert!(batch_bytes_beside_a_long_text(|_| Some(1), JoinType::Inner).await.iter().all(|bytes| *bytes < 5 << 20));
}

#[tokio::test]
async fn rows_without_a_match_carry_no_text() {
    assert!(batch_bytes_beside_a_long_text(Some, JoinType::Right).await.iter().sum::<usize>() < 600_000);
}

/// Builds a filter from terms such as `b1 <= p2`, which compares column 1 of the build side with column 2 of the probe side.
/// A NULL passes in a column with a question mark.
fn comparison_filter(condition: &str, sides: &[Arc<dyn ExecutionPlan>; 2]) -> JoinFilter {
    let columns = [JoinSide::Left, JoinSide::Right].map(|side| [0, 1, 2].map(|index| ColumnIndex { index, side }));
    let fields: Vec<_> = sides.iter().flat_map(|side| side.schema().fields().to_vec()).collect();
    let column = |name: &str| {
        let at = name[1..].parse::<usize>().unwrap() + if name.starts_with('p') { 3 } else { 0 };
        Arc::new(Column::new(name, at)) as Arc<dyn PhysicalExpr>
    };
    let join = |left, operator, right| Arc::new(BinaryExpr::new(left, operator, right)) as Arc<dyn PhysicalExpr>;
    let term = |text: &str| {
        let words: Vec<_> = text.split(' ').collect();
        let operators = [Operator::Eq, Operator::NotEq, Operator::Lt, Operator::LtEq, Operator::Gt, Operator::GtEq];
        let [left, right] = [words[0], words[2]].map(|name| column(name.trim_end_matches('?')));
        let compared = join(left, operators.into_iter().find(|it| it.to_string() == words[1]).unwrap(), right);
        match words.iter().find_map(|name| name.strip_suffix('?')) {
            Some(name) => join(Arc::new(IsNullExpr::new(column(name))), Operator::Or, compared),
            None => compared,
        }
    };
    let all =
        |text: &str| text.split(" and ").map(term).reduce(|left, right| join(left, Operator::And, right)).unwrap();
    let any = condition.split(" or ").map(all).reduce(|left, right| join(left, Operator::Or, right)).unwrap();
    JoinFilter::new(any, columns.concat(), Arc::new(Schema::new(fields)))
}

/// Returns rows with their numbers, and two values of one type with NULLs and ties. Floats also have NaN and infinity.
fn side_of_pairs(rows: i64, seed: u64, of: &DataType) -> Arc<dyn ExecutionPlan> {
    let values = |column: u64| {
        let random = |row: i64| xxh3_64_with_seed(&row.to_le_bytes(), seed * 2 + column) % 45;
        let text = |row| match random(row) {
            0..3 => None,
            3 if of.is_floating() => Some("NaN".to_owned()),
            4 if of.is_floating() => Some("-inf".to_owned()),
            number => Some((number as i64 - if of.is_unsigned_integer() { 0 } else { 20 }).to_string()),
        };
        let texts: StringViewArray = (0..rows).map(text).collect();
        cast(&cast(&texts, if of.is_temporal() { &DataType::Int32 } else { of }).unwrap(), of).unwrap()
    };
    let numbers: ArrayRef = Arc::new(Int64Array::from_iter_values(0..rows));
    let columns = [("c0", numbers, true), ("c1", values(0), true), ("c2", values(1), true)];
    let all = RecordBatch::try_from_iter_with_nullable(columns).unwrap();
    let batches =
        vec![all.slice(0, all.num_rows() / 3), all.slice(all.num_rows() / 3, all.num_rows() - all.num_rows() / 3)];
    MemorySourceConfig::try_new_exec(&[batches], all.schema(), None).unwrap()
}

async fn check_search(sides: &[Arc<dyn ExecutionPlan>; 2], condition: &str, join_type: JoinType, memory_bytes: u64) {
    let planned = || {
        let [build, probe] = sides.clone();
        Arc::new(
            NestedLoopJoinExec::try_new(build, probe, Some(comparison_filter(condition, sides)), &join_type, None)
                .unwrap(),
        )
    };
    let run = async |plan: Arc<dyn ExecutionPlan>| {
        let batches: Vec<_> = plan.execute(0, Arc::default()).unwrap().try_collect().await.unwrap();
        let mut lines = lines(&plan.schema(), &batches);
        lines.sort();
        lines
    };
    let own = with_search_joins(planned(), memory_bytes, &Cancellation::default()).unwrap();
    assert_eq!(own.name(), "SearchJoinExec", "{condition}");
    assert!(run(own).await == run(planned()).await, "{join_type} on {condition}: {:?}", sides[0].schema());
}

#[tokio::test]
async fn joins_without_an_equality_have_the_rows_of_a_nested_loop() {
    use DataType::*;
    let conditions = [
        "b1 <= p1 and b2 >= p1",
        "b1 > p1 and p2 > b1",
        "b1 < p1 and b2 < p2 and b0 != p0",
        "p1 >= b2",
        "b1 <= p1 and p2 < b2?",
        "b1 >= p1 and b2 < p2?",
        "b1? < p1 and b2? >= p1",
        "b1 = p1 or p2 = b2",
        "b1 = p2 and b0 < p0 or b2 < p1 and b1 > p1 or b0 = p0",
    ];
    let types = [Int16, UInt64, Float64, Utf8, Decimal128(30, 2), Date32, Utf8View];
    let cases = conditions.iter().flat_map(|condition| JOIN_TYPES.map(|join_type| (condition, join_type)));
    for (seed, (condition, join_type)) in cases.enumerate() {
        let (of, [build, probe]) = (&types[seed % types.len()], if seed % 3 == 0 { [300, 9] } else { [40, 25] });
        let sides = [side_of_pairs(build, seed as u64, of), side_of_pairs(probe, 1_000 + seed as u64, of)];
        check_search(&sides, condition, join_type, 1 << 30).await;
    }
}

#[tokio::test]
async fn a_search_takes_empty_sides_many_matches_and_too_many_rows() {
    for (build, probe, memory_bytes) in [(0, 9, 1 << 30), (9, 0, 1 << 30), (50, 9, 100)] {
        let sides = [build, probe].map(|rows| side_of_pairs(rows, 1, &DataType::Int64));
        for join_type in JOIN_TYPES {
            check_search(&sides, "b1 <= p1 and b2 >= p2", join_type, memory_bytes).await;
        }
    }
    check_search(
        &[9_000, 2].map(|rows| side_of_pairs(rows, 1, &DataType::Int64)),
        "b0 >= p0",
        JoinType::Right,
        1 << 30,
    )
    .await;
}

#[tokio::test]
async fn an_interval_within_a_key_has_the_rows_of_a_filter_in_their_order() {
    let conditions = ["b1 <= p1 and p1 < b2?", "b1 >= p1 and b2 < p2? and b0 != p0", "b1 < p2 and b2 > p1"];
    let types = [DataType::Int64, DataType::Float64, DataType::Utf8, DataType::Decimal128(30, 2)];
    for (seed, (condition, join_type)) in conditions.iter().flat_map(|it| JOIN_TYPES.map(|of| (it, of))).enumerate() {
        let of = &types[seed % types.len()];
        let sides = [side_of_pairs(200, seed as u64, of), side_of_pairs(30, 100 + seed as u64, of)];
        let key = |count: i64| Arc::new(BinaryExpr::new(Arc::new(Column::new("c0", 0)), Operator::Modulo, lit(count)));
        let [build, probe] = sides.clone();
        let builder = HashJoinExecBuilder::new(build, probe, vec![(key(3), key(4))], join_type);
        let builder = builder.with_partition_mode(PartitionMode::CollectLeft);
        let planned = builder.with_filter(Some(comparison_filter(condition, &sides))).build().unwrap();
        let searching = HashJoin::of(&planned).unwrap();
        let filtering = HashJoin { searched: None, ..Arc::into_inner(HashJoin::of(&planned).unwrap()).unwrap() };
        let mut rows = Vec::new();
        for join in [searching, Arc::new(filtering)] {
            let [build, probe] = sides.each_ref().map(|side| side.execute(0, Arc::default()).unwrap().boxed());
            let memory = MemoryConsumer::new("a join").register(TaskContext::default().memory_pool());
            let table = JoinTable::build(&join, build, memory).await.unwrap();
            assert_eq!(table.search.is_some(), rows.is_empty());
            let batches: Vec<_> = join.probe(Arc::new(table), probe).try_collect().await.unwrap();
            rows.push(lines(&planned.schema(), &batches));
        }
        assert!(rows[0] == rows[1], "{join_type} on {condition}, seed {seed}");
    }
}
