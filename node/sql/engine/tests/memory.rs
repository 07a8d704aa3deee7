//! Queries that need more memory than a task or a peer has.

use std::fmt::Write;
use std::sync::Arc;

use shoal_types::{Error, Query, StageInput};

use super::mesh::{Answer, Mesh};
use shoal_engine::EngineConfig;

const ROWS: usize = 40_000;

/// A mesh with tables `a` and `b`, which are shuffled into four partitions.
/// Half of their keys have partners, and some are NULL.
fn mesh(peers: usize, change: impl Fn(EngineConfig) -> EngineConfig) -> Arc<Mesh> {
    let mesh = Mesh::with(peers, |config| {
        change(EngineConfig { scan_bytes_target: 1 << 20, shuffle_bytes_target: 1 << 20, ..config })
    });
    for (name, first) in [("t/a.csv", 0), ("t/b.csv", ROWS / 4)] {
        let mut text = String::from("id,k,s\n");
        for id in 0..ROWS {
            let key = if id % 101 == 0 { String::new() } else { (first + id / 2).to_string() };
            writeln!(text, "{id},{key},the text of row {id}").unwrap();
        }
        mesh.put(name, text);
    }
    mesh
}

fn within(task_memory_bytes: u64, sql: &str) -> Query {
    Query { task_memory_bytes, ..Query::new(sql) }
}

/// Checks that a query gives the same rows with little memory, and in the same
/// order on any mesh. Returns its answer with enough memory.
async fn check_spilled(task_memory_bytes: u64, sql: &str) -> Answer {
    let roomy = mesh(1, |config| config);
    let spilling = mesh(3, |config| EngineConfig { exchange_memory_bytes: 0, ..config });
    let whole = roomy.sql(sql).await.unwrap();
    let in_parts = roomy.query(within(task_memory_bytes, sql)).await.unwrap_or_else(|error| panic!("{sql}: {error}"));
    let from_disk = spilling.query(within(task_memory_bytes, sql)).await.unwrap();
    assert_eq!(in_parts.fingerprint, whole.fingerprint, "{sql}");
    assert!(in_parts.table() == from_disk.table(), "another order: {sql}");
    assert!(in_parts.frames == from_disk.frames, "other frames: {sql}");
    assert!(in_parts.uncompressed_frames == from_disk.uncompressed_frames, "other uncompressed frames: {sql}");
    whole
}

#[tokio::test]
#[ignore = "slow: many joins that spill"]
async fn joins_larger_than_a_tasks_memory_give_the_same_rows() {
    for sql in [
        "SELECT a.s, b.s AS t FROM a FULL JOIN b ON a.k = b.k",
        "SELECT a.s, b.s AS t FROM a LEFT JOIN b ON a.k = b.k AND a.id % 3 < b.id % 2",
        "SELECT a.k, b.id FROM a FULL JOIN b ON a.s = b.s AND a.id = b.id",
        // Without random(), an aggregate would reduce `b` first, and that needs room for a whole batch.
        "SELECT a.s FROM a LEFT SEMI JOIN b ON b.k = a.k AND b.s <> a.s AND a.id + b.id + random() >= 0",
        "SELECT a.s FROM a LEFT ANTI JOIN b ON b.k = a.k AND b.s <> a.s AND a.id + b.id + random() >= 0",
        "SELECT count(*) FROM (SELECT a.s FROM a FULL JOIN b ON a.k = b.k LIMIT 5000)",
    ] {
        check_spilled(256 << 10, sql).await;
    }
    check_spilled(4 << 20, "SELECT s FROM a WHERE EXISTS (SELECT 1 FROM b WHERE b.k = a.k AND b.s <> a.s)").await;
}

#[tokio::test]
async fn a_join_of_long_texts_spills() {
    let side = |table| format!("(SELECT k, repeat(s, 200) AS s FROM {table} WHERE id % 10 = 0) AS {table}");
    let (a, b) = (side("a"), side("b"));
    for on in ["a.k = b.k", "a.s = b.s"] {
        check_spilled(2 << 20, &format!("SELECT md5(concat(a.s, b.s)) FROM {a} FULL JOIN {b} ON {on}")).await;
    }
}

#[tokio::test]
async fn a_key_with_more_rows_than_a_tasks_memory_is_joined_in_blocks() {
    let hot = |table, every| format!("(SELECT s, least(id % {every}, 1) * id AS k FROM {table}) AS {table}");
    let (many, few) = (hot("a", 2), hot("b", 15_000));
    for join in ["JOIN", "LEFT JOIN", "RIGHT JOIN", "FULL JOIN"] {
        check_spilled(256 << 10, &format!("SELECT a.s, b.s AS t FROM {many} {join} {few} ON a.k = b.k")).await;
    }
}

#[tokio::test]
async fn null_keys_are_no_hot_key() {
    let sparse = |table| format!("(SELECT s, CASE WHEN id % 10 = 0 THEN id END AS k FROM {table}) AS {table}");
    check_spilled(
        256 << 10,
        &format!("SELECT a.s, b.s AS t FROM {} FULL JOIN {} ON a.k = b.k", sparse("a"), sparse("b")),
    )
    .await;
}

#[tokio::test]
async fn a_broadcast_side_larger_than_a_tasks_memory_gives_the_same_rows() {
    for sql in [
        "SELECT a.s, b.s AS t FROM a JOIN b ON a.k = b.k",
        "SELECT a.s, b.s AS t FROM a RIGHT JOIN b ON a.k = b.k AND a.id % 3 < b.id % 2",
    ] {
        let answer = check_spilled(1 << 20, sql).await;
        let mut inputs = answer.plan.stages.iter().flat_map(|stage| &stage.inputs);
        assert!(inputs.any(|input| matches!(input, StageInput::Broadcast(_))), "nothing is broadcast: {sql}");
    }
}

#[tokio::test]
async fn joins_of_a_query_that_runs_whole_spill_in_each_round_of_a_recursion() {
    let sql = "WITH RECURSIVE r AS (SELECT k, s, 0 AS round FROM a UNION ALL \
               SELECT b.k, b.s, round + 1 FROM r JOIN b ON b.id = r.k WHERE round < 2) SELECT * FROM r";
    assert!(check_spilled(6 << 20, sql).await.is_whole());
}

/// A reader whose answer is made again goes on only if the frames are the same.
#[tokio::test]
#[ignore = "slow: large answers"]
async fn an_answer_has_the_same_frames_in_memory_and_on_disk() {
    for sql in [
        "SELECT repeat(s, 40), k % 3 = 0 FROM a ORDER BY s",
        "SELECT repeat(s, 40), k, [k, id] FROM (SELECT * FROM a WHERE id % 9 > 0 LIMIT 33333 OFFSET 8)",
        "SELECT k, k % 3 = 0, max(s) FROM a GROUP BY k",
        "SELECT nullif(k % 3, 0), named_struct('s', CASE WHEN id % 5 > 0 THEN s END, 'b', [k > 3, NULL]) FROM a",
    ] {
        check_spilled(64 << 20, sql).await;
    }
}

#[tokio::test]
async fn a_join_with_too_many_rows_of_one_key_says_so() {
    // Without random(), it would be joined in blocks.
    let sql = "SELECT max(a.s || b.s) FROM a FULL JOIN b ON a.id % 2 = b.id % 2 AND a.id + b.id + random() >= 0";
    let failed = mesh(1, |config| config).query(within(256 << 10, sql)).await.err();
    assert!(matches!(&failed, Some(Error::OutOfMemory { what }) if what.contains("join")), "{failed:?}");
}

const WIDE_GROUPS: &str =
    "SELECT sum(n), count(wide) FROM (SELECT repeat(s, 20) AS wide, sum(sqrt(id)) AS n FROM a GROUP BY wide)";

#[tokio::test]
async fn queries_that_fit_a_peer_only_one_by_one_give_the_same_bits() {
    let expected = mesh(1, |config| config).sql(WIDE_GROUPS).await.unwrap().table();
    let tight = mesh(1, |config| EngineConfig { working_memory_bytes: 24 << 20, threads: 8, ..config });
    for answer in futures::future::join_all((0..6).map(|_| tight.sql(WIDE_GROUPS))).await {
        assert_eq!(answer.unwrap().table(), expected);
    }
}

#[tokio::test]
async fn a_task_too_large_for_its_peer_names_a_limit_with_which_it_works() {
    let sql = "SELECT max(a.s || b.s) FROM (SELECT k, repeat(s, 20) AS s FROM a) a \
               FULL JOIN (SELECT k, repeat(s, 20) AS s FROM b) b ON a.k = b.k";
    let tight = mesh(1, |config| EngineConfig { working_memory_bytes: 4 << 20, ..config });
    let error = tight.sql(sql).await.err().unwrap();
    assert!(error.to_string().contains("4 MiB") && error.hint().contains("--task-memory 2MiB"), "{error:?}");
    assert_eq!(tight.query(within(2 << 20, sql)).await.unwrap().rows(), 1);
}

#[tokio::test]
async fn any_function_is_refused_that_makes_more_than_its_peer_allows() {
    let tight = mesh(1, |config| EngineConfig { working_memory_bytes: 128 << 20, ..config });
    let long = format!("'{}'", "x".repeat(30_000));
    for call in [format!("s || {long}"), format!("concat(s, {long})"), format!("array_to_string([s, s], {long})")] {
        let error = tight.sql(&format!("SELECT count(DISTINCT {call}) FROM a")).await.err().unwrap();
        assert!(error.to_string().contains("the limit is 64 MiB"), "{error}");
    }
    // The rows of this list share the text, until an operator copies them.
    let error = tight.sql(&format!("SELECT count(DISTINCT array_append([s], {long})) FROM a")).await.err().unwrap();
    assert!(error.to_string().contains("out of memory budget"), "{error}");
    // The constant is copied for some rows at a time, and the results are small.
    let sql = format!("SELECT id FROM a WHERE id < 9000 AND starts_with({long}, s)");
    assert_eq!(tight.sql(&sql).await.unwrap().rows(), 0);
}

#[tokio::test]
async fn distinct_counts_of_texts_spill() {
    let mesh =
        Mesh::with(1, |config| EngineConfig { scan_bytes_target: 1 << 30, shuffle_bytes_target: 1 << 30, ..config });
    let rows = (0..160_000).map(|id| format!("{id},{},the text of row {id}\n", id / 2));
    mesh.put("t/a.csv", std::iter::once("id,k,s\n".to_owned()).chain(rows).collect::<String>());
    let sql = "SELECT left(s, 17), id % 9000, count(DISTINCT s), count(DISTINCT k) FROM a GROUP BY 1, 2";
    // A merge of spilled groups needs room for some whole batches.
    let spilled = mesh.query(within(20 << 20, sql)).await.unwrap();
    assert_eq!(spilled.fingerprint, mesh.sql(sql).await.unwrap().fingerprint);
}

#[tokio::test]
#[ignore = "slow: encodes hundreds of megabytes"]
async fn planning_does_not_fold_a_constant_that_doubles_again_and_again() {
    let tight = mesh(1, |config| EngineConfig { working_memory_bytes: 128 << 20, ..config });
    let doubled = |times| format!("SELECT length({}'x'{})", "encode(".repeat(times), ", 'hex')".repeat(times));
    assert!(tight.sql(&doubled(10)).await.unwrap().text().contains("| 1024 "));
    let error = tight.sql(&doubled(32)).await.err().unwrap();
    assert!(error.to_string().contains("the limit is 64 MiB"), "{error}");
}

#[tokio::test]
async fn a_lambda_over_long_lists_runs_in_parts() {
    let tight = mesh(1, |config| EngineConfig { working_memory_bytes: 128 << 20, ..config });
    let lists = "(SELECT range(value) AS l FROM generate_series(4000, 4001))";
    for from in [lists, "(SELECT range(4000 + id) AS l FROM a WHERE id < 2)"] {
        let sql = format!("SELECT sum(list_sum(list_transform(l, x -> x + len(l)))) FROM {from}");
        assert!(tight.sql(&sql).await.unwrap().text().contains("| 48008001.0 "), "{sql}");
        let error = tight.sql(&format!("SELECT list_transform(l, x -> l) FROM {from}")).await.err().unwrap();
        assert!(error.to_string().contains("the limit is 64 MiB"), "{error}");
    }
}
