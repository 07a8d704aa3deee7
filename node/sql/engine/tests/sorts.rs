//! Sorts of whole tables, which are dealt by ranges where they are large.

use std::fmt::Write;

use arrow::array::{Array, AsArray};
use arrow::datatypes::{DataType, Int64Type};
use shoal_types::{Error, Query};

use super::mesh::{Answer, Mesh};
use shoal_engine::EngineConfig;

const ROWS: i64 = 20_000;

/// Rows with a key in no order, a few words, numbers with gaps, and doubles.
fn table() -> String {
    let mut text = "id,word,gap,x\n".to_owned();
    for id in 0..ROWS {
        let key = id * 7_919 % ROWS;
        let gap = if key % 5 == 0 { String::new() } else { (key % 1_000).to_string() };
        let x = ["nan", "-0.0", "0.0", "inf", "1.5"].get(key as usize % 50).map_or(key.to_string(), |x| (*x).into());
        writeln!(text, "{key},{},{gap},{x}", ["eel", "cod", "Ray"][key as usize % 3]).unwrap();
    }
    text
}

fn ids(answer: &Answer) -> Vec<i64> {
    answer.table().column(0).as_primitive::<Int64Type>().values().to_vec()
}

fn last_tasks(answer: &Answer) -> u32 {
    answer.plan.stages.last().unwrap().partitions
}

#[tokio::test]
async fn a_large_sort_is_dealt_by_ranges() {
    let mesh = Mesh::new(3);
    mesh.put("b/t.csv", table());
    let answer = mesh.sql("SELECT id, word FROM 'b/t.csv' ORDER BY id").await.unwrap();
    assert!(last_tasks(&answer) > 4, "{:?}", answer.plan);
    assert_eq!(ids(&answer), (0..ROWS).collect::<Vec<_>>());

    let answer = mesh.sql("SELECT id + 1 FROM 'b/t.csv' WHERE id % 2 = 0 ORDER BY -id DESC").await.unwrap();
    assert!(last_tasks(&answer) > 4);
    assert_eq!(ids(&answer), (0..ROWS).step_by(2).map(|id| id + 1).collect::<Vec<_>>());
}

/// The oracle is a sort that is merged, as it is under a limit.
#[tokio::test]
async fn ranges_follow_directions_nulls_and_several_keys() {
    let mesh = Mesh::new(2);
    mesh.put("b/t.csv", table());
    for order in [
        "gap, id",
        "gap DESC NULLS LAST, id DESC",
        "gap NULLS FIRST, word DESC, id",
        "word, id",
        "x, id",
        "x DESC, id",
        "upper(word) || gap, id",
    ] {
        let ranged = mesh.sql(&format!("SELECT id, gap, x FROM 'b/t.csv' ORDER BY {order}")).await.unwrap();
        let merged =
            mesh.sql(&format!("SELECT id, gap, x FROM 'b/t.csv' ORDER BY {order} LIMIT {ROWS}")).await.unwrap();
        assert!(last_tasks(&ranged) > 2 && last_tasks(&merged) == 1, "{order}");
        assert_eq!(ids(&ranged), ids(&merged), "{order}");
    }
}

#[tokio::test]
async fn a_key_with_few_values_is_merged() {
    let mesh = Mesh::new(2);
    mesh.put("b/t.csv", table());
    let answer = mesh.sql("SELECT word, id FROM 'b/t.csv' ORDER BY word").await.unwrap();
    assert_eq!(last_tasks(&answer), 1);
    let words = answer.table();
    let words = arrow::compute::cast(words.column(0), &DataType::Utf8).unwrap();
    assert!(words.as_string::<i32>().iter().is_sorted());
    assert_eq!(words.len(), ROWS as usize);
}

#[tokio::test]
async fn sorts_that_do_not_fit_into_memory_spill() {
    let lines: String =
        (0..120_000_u64).map(|at| format!("{:020} {:.<60}\n", at.wrapping_mul(0x9E37_79B9_7F4A_7C15), "")).collect();
    let mut sorted: Vec<&str> = lines.lines().collect();
    sorted.sort_unstable();
    let mesh = Mesh::with(2, |config| EngineConfig { scan_bytes_target: 1 << 20, ..config });
    mesh.put("t/lines.txt", lines.clone());
    let query = Query::new("SELECT line FROM 't/lines.txt' ORDER BY line");
    let answer = mesh.query(Query { task_memory_bytes: 2 << 20, ..query }).await.unwrap();
    let column = arrow::compute::cast(answer.table().column(0), &DataType::Utf8).unwrap();
    assert!(column.as_string::<i32>().iter().flatten().eq(sorted));
}

#[tokio::test]
async fn a_sort_has_more_ranges_where_tasks_have_less_memory() {
    let mesh = Mesh::with(1, |config| EngineConfig { scan_bytes_target: 1 << 20, ..config });
    mesh.put("t/lines.txt", (0..1_000).map(|n| format!("{n:03}\n")).collect::<String>().repeat(3_000));
    let ranges = async |task_memory_bytes| {
        let query = Query::new("EXPLAIN SELECT line FROM 't/lines.txt' ORDER BY line");
        let plan = mesh.query(Query { task_memory_bytes, ..query }).await.unwrap().text();
        let (_, buckets) = plan.split_once("dealt into ").unwrap_or_else(|| panic!("{plan}"));
        buckets.split(' ').next().unwrap().parse::<usize>().unwrap()
    };
    let (roomy, tight) = (ranges(1 << 30).await, ranges(20 << 20).await);
    // Three million rows take 156 MB while they are sorted, and a sort has half of 20 MiB.
    assert!(roomy < 15 && (15..30).contains(&tight), "{roomy} and {tight}");
}

/// The ids of [`table`] in the order of a key, and those of one key as the file has them.
fn stably<K: Ord>(key: impl Fn(i64) -> K) -> Vec<i64> {
    let mut ids: Vec<i64> = (0..ROWS).map(|id| id * 7_919 % ROWS).collect();
    ids.sort_by_key(|id| key(*id));
    ids
}

#[tokio::test]
async fn equal_rows_stay_in_their_order_however_much_is_spilled() {
    let word = |id: i64| ["eel", "cod", "Ray"][id as usize % 3];
    let orders = [
        ("word", stably(word)),
        ("id % 7 DESC, word", stably(|id| (-(id % 7), word(id)))),
        ("repeat('a long beginning ', 3) || (id % 100)", stably(|id| (id % 100).to_string())),
        ("id % 2, id % 3, id % 5, id % 11", stably(|id| [2, 3, 5, 11].map(|by| id % by))),
    ];
    for (peers, exchange_memory_bytes, task_memory_bytes) in [(1, 1 << 30, 1 << 30), (3, 0, 128 << 10), (1, 0, 1)] {
        let mesh = Mesh::with(peers, |config| EngineConfig { exchange_memory_bytes, ..config });
        mesh.put("b/t.csv", table());
        for (order, expected) in &orders {
            // All rows come to one task, which needs no memory but for its sort.
            let sql = format!("SELECT id FROM (SELECT * FROM 'b/t.csv' LIMIT {ROWS}) ORDER BY {order}");
            let answer = mesh.query(Query { task_memory_bytes, ..Query::new(sql) }).await.unwrap();
            assert!(ids(&answer) == *expected, "{order} in {task_memory_bytes} bytes");
        }
    }
}

#[tokio::test]
async fn a_sort_that_would_spill_more_than_it_may_says_so() {
    let mesh = Mesh::with(1, |config| EngineConfig { task_spill_bytes_max: 64 << 10, ..config });
    mesh.put("b/t.csv", table());
    let query = Query::new(format!("SELECT * FROM (SELECT * FROM 'b/t.csv' LIMIT {ROWS}) ORDER BY x"));
    assert_eq!(mesh.query(query.clone()).await.unwrap().rows(), ROWS as usize);
    let failed = mesh.query(Query { task_memory_bytes: 128 << 10, ..query }).await.err();
    assert!(matches!(&failed, Some(Error::OutOfMemory { what }) if what.contains("may spill")), "{failed:?}");
}

#[tokio::test]
async fn so_many_first_rows_that_they_may_not_fit_are_sorted_with_the_others() {
    let mesh = Mesh::new(1);
    mesh.put("b/t.csv", table());
    for (limit, spills) in [(10, false), (5_000_000, true)] {
        let sql = format!("EXPLAIN SELECT * FROM 'b/t.csv' ORDER BY id LIMIT {limit}");
        let text = mesh.sql(&sql).await.unwrap().text();
        assert_eq!(text.contains("TopK"), !spills, "{text}");
        assert_eq!(text.contains("LocalLimitExec: fetch=5000000"), spills, "{text}");
    }
}

/// The sample held whole keys, and outgrew what a job may return to the planner.
#[tokio::test]
async fn long_texts_are_split_by_their_beginnings() {
    const LINES: i64 = 400;
    let mesh = Mesh::new(2);
    let line = |at: i64| {
        let key = at * 7_919 % LINES;
        format!("{key},é{:02}{}{key:03}\n", key / 10, "x".repeat(5_000))
    };
    mesh.put("b/t.csv", format!("id,line\n{}", (0..LINES).map(line).collect::<String>()));
    let answer = mesh.sql("SELECT id FROM 'b/t.csv' ORDER BY line").await.unwrap();
    assert_eq!(ids(&answer), (0..LINES).collect::<Vec<_>>());
    assert!(last_tasks(&answer) > 8);
    let split_bytes = answer.plan.stages[0].fragment.len() / last_tasks(&answer) as usize;
    assert!(split_bytes < 2_000, "{split_bytes}");

    let answer = mesh.sql("SELECT id FROM 'b/t.csv' ORDER BY id / 7 DESC, [line] DESC").await.unwrap();
    assert_eq!(ids(&answer), (0..LINES).rev().collect::<Vec<_>>());
    assert!(last_tasks(&answer) > 8, "a list is not sampled, the key before it is");
}
