//! Windows on several peers: their answers, and that their plans are cut.

use std::fmt::Write;
use std::num::NonZeroUsize;
use std::sync::Arc;

use arrow::array::{AsArray, RecordBatch};
use arrow::compute::{cast, concat_batches};
use arrow::datatypes::DataType;
use shoal_types::{Error, Query};

use super::mesh::Mesh;
use shoal_engine::{CutLimits, EngineConfig, plain_session};

const ROWS: u64 = 600;

/// Rows with keys in no order, ties and gaps. Their floats add up exactly.
fn table() -> String {
    let mut text = "id,k,n,x,word\n".to_owned();
    for at in 0..ROWS {
        let random = *blake3::hash(&at.to_le_bytes()).as_bytes();
        let or_null = |byte: usize, value: String| if random[byte].is_multiple_of(6) { String::new() } else { value };
        let (k, n) = (or_null(0, (random[1] % 9).to_string()), or_null(2, (random[3] as i8 / 8).to_string()));
        let x = or_null(4, format!("{:?}", f64::from(random[5] as i8 / 16) * [0.25, -0.25][at as usize % 2]));
        let word = or_null(6, format!("{}{}", ["a long beginning ", "é"][at as usize % 2], random[7] % 20));
        writeln!(text, "{},{k},{n},{x},{word}", at * 7_919 % ROWS).unwrap();
    }
    text
}

/// Returns three peers that scan the table in a dozen tasks.
fn mesh() -> Arc<Mesh> {
    let mesh = Mesh::with(3, |config| EngineConfig { scan_bytes_target: 1200, shuffle_bytes_target: 4000, ..config });
    mesh.put_cut("b/t.csv", table(), CutLimits { target_bytes: 600, max_bytes: 1 << 20, min_bytes: 256 });
    mesh
}

fn sorted_rows(batch: &RecordBatch) -> Vec<Vec<Option<String>>> {
    let columns: Vec<_> = batch.columns().iter().map(|column| cast(column, &DataType::Utf8).unwrap()).collect();
    let mut rows = vec![Vec::new(); batch.num_rows()];
    for column in &columns {
        rows.iter_mut().zip(column.as_string::<i32>()).for_each(|(row, value)| row.push(value.map(str::to_owned)));
    }
    rows.sort();
    rows
}

/// Checks that windows are spread over tasks and give plain DataFusion's rows. Returns the plan.
async fn check(calls: &str) -> String {
    let (mesh, dir) = (mesh(), tempfile::tempdir().unwrap());
    let path = dir.path().join("t.csv");
    std::fs::write(&path, table()).unwrap();
    let oracle = plain_session(NonZeroUsize::MIN);
    let expected = oracle.sql(&format!("SELECT id, {calls} FROM '{}'", path.display())).await.unwrap();
    let expected = expected.collect().await.unwrap();
    let expected = concat_batches(&expected[0].schema(), &expected).unwrap();
    let sql = format!("SELECT id, {calls} FROM 'b/t.csv'");
    let answer = mesh.sql(&sql).await.unwrap();
    let plan = mesh.sql(&format!("EXPLAIN {sql}")).await.unwrap().text();
    assert!(answer.plan.stages.iter().filter(|stage| stage.partitions > 1).count() > 1, "{plan}");
    for (ours, expected) in sorted_rows(&answer.table()).iter().zip(sorted_rows(&expected)) {
        assert_eq!(*ours, expected, "{calls}");
    }
    assert_eq!(answer.rows(), ROWS as usize);
    plan
}

#[tokio::test]
async fn windows_that_leave_out_rows_run_on_all_peers() {
    for calls in [
        "sum(n) FILTER (WHERE x > 0) OVER (PARTITION BY k ORDER BY id), count(*) FILTER (WHERE n > 3) OVER (PARTITION BY k)",
        // Texts and frames of values are left to DataFusion's operator.
        "max(word) FILTER (WHERE n > 0) OVER (PARTITION BY k ORDER BY id ROWS 5 PRECEDING), \
         count(*) FILTER (WHERE n > 0) OVER (PARTITION BY k ORDER BY id RANGE 40 PRECEDING)",
        "count(DISTINCT word) OVER (PARTITION BY k), sum(DISTINCT n) OVER (PARTITION BY k ORDER BY id), \
         count(DISTINCT n) FILTER (WHERE x > 0) OVER (PARTITION BY k ORDER BY id ROWS 20 PRECEDING)",
        "lag(n) IGNORE NULLS OVER (PARTITION BY k ORDER BY id), last_value(word) IGNORE NULLS OVER (PARTITION BY k ORDER BY id)",
        "lead(n, 2) IGNORE NULLS OVER (PARTITION BY k ORDER BY id), nth_value(n, 2) IGNORE NULLS OVER (PARTITION BY k ORDER BY id)",
    ] {
        check(calls).await;
    }
}

/// DataFusion sorts once for both directions, and reverses the calls of one.
#[tokio::test]
async fn reversed_calls_keep_their_meaning() {
    let calls = ["lag(n)", "lead(n) IGNORE NULLS", "first_value(n)", "sum(n) FILTER (WHERE x > 0)"];
    let over = |order| calls.map(|call| format!("{call} OVER (PARTITION BY k ORDER BY {order})")).join(", ");
    let plan = check(&format!("{}, {}", over("id NULLS LAST"), over("id DESC NULLS FIRST"))).await;
    assert_eq!(plan.matches("SortExec").count(), 1, "{plan}");
}

#[tokio::test]
async fn a_window_without_partitions_sorts_by_ranges() {
    check("sum(n) OVER (ORDER BY id ROWS 9 PRECEDING), lag(word) OVER (ORDER BY id)").await;
    check("rank() OVER (ORDER BY n DESC NULLS FIRST, word NULLS LAST)").await;
}

/// The oracle hides its bound from the planner, and so ranks all rows.
#[tokio::test]
async fn the_first_rows_of_groups_are_the_same_when_others_are_dropped_early() {
    let mesh = mesh();
    let series = "(SELECT value AS id, value * 7919 % 40009 AS n FROM range(40000))";
    for (from, call, bound, task_memory_bytes) in [
        ("'b/t.csv'", "row_number() OVER (PARTITION BY k ORDER BY n DESC)", "<= 2", 1 << 30),
        ("'b/t.csv'", "row_number() OVER (PARTITION BY x > 0 ORDER BY word, n)", "= 7", 1 << 30),
        ("'b/t.csv'", "rank() OVER (PARTITION BY word, k % 2 ORDER BY x NULLS FIRST)", "< 4", 1 << 30),
        ("'b/t.csv'", "dense_rank() OVER (PARTITION BY k ORDER BY x DESC NULLS LAST)", "<= 9", 1 << 30),
        ("'b/t.csv'", "dense_rank() OVER (ORDER BY word DESC, k)", "<= 3", 1 << 30),
        // The operator lets rows go before the end, and then has no room for its groups.
        (series, "row_number() OVER (PARTITION BY id % 5 ORDER BY n)", "<= 3", 4 << 20),
        (series, "rank() OVER (PARTITION BY id / 300 ORDER BY n % 2, n)", "= 290", 2 << 20),
    ] {
        let sql = |place| format!("SELECT * FROM (SELECT id, {call} AS place FROM {from} AS t) WHERE {place} {bound}");
        let mut answers = Vec::new();
        for (sql, drops_rows) in [(sql("place"), true), (sql("abs(place)"), false)] {
            let answer = mesh.query(Query { task_memory_bytes, ..Query::new(&sql) }).await.unwrap();
            assert_eq!(answer.plan.stages.iter().any(|stage| stage.title.contains("top rows")), drops_rows, "{sql}");
            answers.push(sorted_rows(&answer.table()));
        }
        assert!(!answers[0].is_empty());
        assert_eq!(answers[0], answers[1], "{call} {bound}");
    }
}

#[tokio::test]
async fn rows_that_wait_for_the_end_of_their_partition_spill() {
    let sql = "SELECT count(*), min(total), sum(length(wide)) FROM (SELECT wide, sum(value) OVER () AS total \
               FROM (SELECT value, repeat('ab', 100 + value % 2) AS wide FROM range(40000)))";
    let query = Query { task_memory_bytes: 8 << 20, ..Query::new(sql) };
    let answer = Mesh::new(1).query(query.clone()).await.unwrap();
    assert_eq!(sorted_rows(&answer.table()), [["40000", "799980000", "8040000"].map(|text| Some(text.to_owned()))]);
    let no_disk = Mesh::with(1, |config| EngineConfig { task_spill_bytes_max: 1 << 20, ..config });
    let failed = no_disk.query(query).await.err();
    assert!(matches!(&failed, Some(Error::OutOfMemory { what }) if what.contains("may spill")), "{failed:?}");
}
