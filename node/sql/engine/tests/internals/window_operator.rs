//! Compares Shoal's window operator with DataFusion's, on seeded rows in small batches.

use std::sync::Arc;

use arrow::array::{ArrayRef, Float64Array, Int64Array, RecordBatch, StringViewArray};
use arrow::compute::{cast, concat_batches};
use arrow::datatypes::DataType;
use datafusion::datasource::MemTable;
use datafusion::physical_plan::{ExecutionPlan, collect, displayable};
use datafusion::prelude::SessionContext;
use shoal_engine::internals::{running_state, with_own_windows};
use shoal_exec::exchange::{SpillDir, TaskOutputs};
use shoal_optimizer::with_explicit_window_calls;
use shoal_types::PeerId;

const ROWS: usize = 100;

/// Partitions of all sizes, with and without peers.
const KEYS: [&str; 4] = [
    "PARTITION BY few ORDER BY n",
    "ORDER BY text DESC, few",
    "PARTITION BY text, few ORDER BY x NULLS FIRST",
    "PARTITION BY n % 2 ORDER BY few DESC",
];

/// Returns rows whose floats add up exactly, in whatever order.
fn rows(seed: u64) -> RecordBatch {
    let numbers = |column: u8, count: u8| -> Int64Array {
        let mut bytes = [0; ROWS];
        blake3::Hasher::new().update(&seed.to_le_bytes()).update(&[column]).finalize_xof().fill(&mut bytes);
        bytes.iter().map(|byte| (byte % 4 > 0).then_some(i64::from(byte / 4 % count) - 2)).collect()
    };
    let float = |n: i64| [f64::INFINITY, f64::NAN].get(n as usize).copied().unwrap_or(n as f64 / 4.0);
    let text = |n: i64| format!("{n}{}", "é".repeat(n.unsigned_abs() as usize));
    let columns: [(&str, ArrayRef); 6] = [
        ("few", Arc::new(numbers(0, 3))),
        ("n", Arc::new(numbers(1, 30))),
        ("x", Arc::new(numbers(2, 60).iter().map(|n| n.map(float)).collect::<Float64Array>())),
        ("text", Arc::new(numbers(3, 12).iter().map(|n| n.map(text)).collect::<StringViewArray>())),
        ("price", cast(&numbers(4, 60), &DataType::Decimal128(9, 2)).unwrap()),
        ("day", cast(&cast(&numbers(5, 60), &DataType::Int32).unwrap(), &DataType::Date32).unwrap()),
    ];
    RecordBatch::try_from_iter_with_nullable(columns.map(|(name, values)| (name, values, true))).unwrap()
}

/// Runs the calls over one window with both operators. They get the same rows in the same order.
async fn check(calls: &[&str], keys: &str, frame: &str, seed: usize) {
    let count = if seed % 10 == 9 { 0 } else { ROWS };
    let mut state = running_state(Arc::default());
    *state.config_mut() = state.config().clone().with_batch_size([1, 7, 32][seed % 3]);
    let (session, rows) = (SessionContext::new_with_state(state.clone()), rows(seed as u64));
    let batches = vec![rows.slice(0, count / 3), rows.slice(count / 3, count - count / 3)];
    session.register_table("t", Arc::new(MemTable::try_new(rows.schema(), vec![batches]).unwrap())).unwrap();
    let sql = format!("SELECT {} OVER w FROM t WINDOW w AS ({keys} {frame})", calls.join(" OVER w, "));
    let logical = session.sql(&sql).await.unwrap().into_optimized_plan().unwrap();
    let plan = async |logical| state.query_planner().create_physical_plan(&logical, &state).await.unwrap();
    let run = async |plan: Arc<dyn ExecutionPlan>| {
        concat_batches(&plan.schema(), &collect(plan, session.task_ctx()).await.unwrap()).unwrap()
    };
    let expected = run(plan(logical.clone()).await).await;

    let dir = tempfile::tempdir().unwrap();
    let spill_dir = Arc::new(SpillDir::new(dir.path().join("outputs"), PeerId::from_bytes([1; 32])).unwrap());
    let ours = plan(with_explicit_window_calls(logical).unwrap()).await;
    let ours = with_own_windows(ours, &session.task_ctx(), &Arc::new(TaskOutputs::new(0)), &spill_dir).unwrap();
    let text = displayable(ours.as_ref()).indent(false).to_string();
    assert!(text.contains("WindowExec") && !text.contains("WindowAggExec"), "{text}");
    let ours = run(ours).await;
    assert_eq!(ours.num_rows(), count);
    // As text, all NaNs are equal.
    let texts = |column: &ArrayRef| cast(column, &DataType::Utf8).unwrap();
    for (call, (ours, expected)) in calls.iter().zip(ours.columns().iter().zip(expected.columns())) {
        assert_eq!(&texts(ours), &texts(expected), "{call} OVER ({keys} {frame}) with seed {seed}");
    }
}

#[tokio::test]
async fn ranks_and_offsets_are_those_of_datafusion() {
    let streaming = [
        "row_number()",
        "rank()",
        "dense_rank()",
        "lag(n)",
        "lag(text, 9, 'none')",
        "lag(x, -2)",
        "lag(n, 0)",
        "lead(price)",
        "lead(n, 40, 7)",
        "lag(x) IGNORE NULLS",
    ];
    let waiting = ["percent_rank()", "cume_dist()", "ntile(3)", "ntile(1000)", "lead(text, 2)"];
    for (seed, keys) in KEYS.iter().enumerate() {
        check(&streaming, keys, "", seed).await;
        check(&waiting, keys, "", seed + 1).await;
    }
}

#[tokio::test]
async fn aggregates_and_values_of_frames_are_those_of_datafusion() {
    let calls = [
        "count(*)",
        "count(text) FILTER (WHERE n > 9)",
        "sum(n)",
        "sum(x) FILTER (WHERE few < 0)",
        "sum(price)",
        "avg(x)",
        "avg(price)",
        "min(x)",
        "max(x)",
        "min(price)",
        "max(day)",
        "min(text)",
        "max(text) FILTER (WHERE n > 3)",
        "bool_or(n > 20)",
        "first_value(text)",
        "last_value(n)",
        "first_value(x) IGNORE NULLS",
        "last_value(text) IGNORE NULLS",
    ];
    let frames = [
        "",
        "ROWS UNBOUNDED PRECEDING",
        "ROWS 3 PRECEDING",
        "ROWS BETWEEN 2 PRECEDING AND 9 FOLLOWING",
        "ROWS BETWEEN 9 PRECEDING AND 8 PRECEDING",
        "ROWS BETWEEN 2 FOLLOWING AND 4 FOLLOWING",
        "ROWS BETWEEN UNBOUNDED PRECEDING AND 2 PRECEDING",
        "ROWS BETWEEN 1 FOLLOWING AND UNBOUNDED FOLLOWING",
        "ROWS BETWEEN UNBOUNDED PRECEDING AND UNBOUNDED FOLLOWING",
        "RANGE BETWEEN CURRENT ROW AND CURRENT ROW",
        "GROUPS BETWEEN CURRENT ROW AND UNBOUNDED FOLLOWING",
    ];
    for (seed, frame) in frames.iter().chain(&frames).enumerate() {
        check(&calls, KEYS[seed % KEYS.len()], frame, seed).await;
    }
}

#[tokio::test]
async fn range_frames_with_offsets_are_those_of_datafusion() {
    let calls = ["count(*)", "sum(price)", "max(x)", "first_value(text)", "last_value(n) IGNORE NULLS"];
    let frames = [
        "3 PRECEDING AND CURRENT ROW",
        "2 PRECEDING AND 4 FOLLOWING",
        "9 PRECEDING AND 7 PRECEDING",
        "0 FOLLOWING AND 5 FOLLOWING",
        "UNBOUNDED PRECEDING AND 2 PRECEDING",
        "1 FOLLOWING AND UNBOUNDED FOLLOWING",
    ];
    let keys =
        ["PARTITION BY few ORDER BY n", "ORDER BY n DESC", "ORDER BY n NULLS FIRST", "ORDER BY day DESC NULLS LAST"];
    for (seed, (keys, frame)) in keys.iter().flat_map(|keys| frames.map(|frame| (keys, frame))).enumerate() {
        let in_days = |word: &str| word.parse::<u8>().map_or(word.to_owned(), |days| format!("INTERVAL '{days} days'"));
        let words = frame.split(' ').map(|word| if keys.contains("day") { in_days(word) } else { word.to_owned() });
        check(&calls, keys, &format!("RANGE BETWEEN {}", words.collect::<Vec<_>>().join(" ")), seed).await;
    }
}

#[tokio::test]
async fn frames_of_groups_are_those_of_datafusion() {
    let calls = ["count(*)", "sum(price)", "max(text)", "first_value(n)", "median(n::DOUBLE)"];
    let frames = ["2 PRECEDING AND CURRENT ROW", "3 PRECEDING AND 1 PRECEDING", "UNBOUNDED PRECEDING AND 2 FOLLOWING"];
    for (seed, (keys, frame)) in KEYS.iter().flat_map(|keys| frames.map(|frame| (keys, frame))).enumerate() {
        check(&calls, keys, &format!("GROUPS BETWEEN {frame}"), seed).await;
    }
}

#[tokio::test]
async fn variances_of_sliding_frames_are_those_of_the_row_by_row_accumulator() {
    for (seed, keys) in KEYS.iter().enumerate() {
        check(
            &["var(x)", "stddev_pop(n)", "corr(x, n)", "regr_slope(n, x)", "regr_count(n, x)"],
            keys,
            "ROWS BETWEEN 1 PRECEDING AND CURRENT ROW",
            seed,
        )
        .await;
    }
}
