//! What nobody waits for any more ends.

use std::time::Duration;

use super::mesh::Mesh;
use shoal_engine::EngineConfig;

/// The joins went on, and took the engine's threads from all later queries.
#[tokio::test]
async fn a_join_or_a_window_that_nobody_waits_for_leaves_its_thread_to_others() {
    let mesh = Mesh::with(1, |config| EngineConfig { threads: 1, scan_bytes_target: 1 << 30, ..config });
    let numbers: String = (0..300_000).map(|number| format!("{number}\n")).collect();
    mesh.put("b/n.csv", format!("x\n{numbers}"));
    mesh.put("b/same.csv", format!("x\n{}", "7\n".repeat(300_000)));
    for pairs in [
        // None of them fits.
        "SELECT count(*) FROM 'b/n.csv' a JOIN 'b/n.csv' b ON a.x + b.x < 0",
        "SELECT max(a.x * b.x) FROM 'b/n.csv' a, 'b/n.csv' b",
        "SELECT max(a.x + b.x) FROM 'b/same.csv' a JOIN 'b/same.csv' b USING (x)",
        "SELECT max(m) FROM (SELECT mode(x) OVER (ROWS BETWEEN CURRENT ROW AND UNBOUNDED FOLLOWING) AS m FROM 'b/n.csv')",
    ] {
        // Long enough for it to be under way; whether it is makes no difference to what follows.
        let ended = tokio::time::timeout(Duration::from_secs(3), mesh.sql(pairs)).await;
        assert!(ended.is_err(), "{pairs}: there are billions of pairs");
        assert_eq!(mesh.sql("SELECT 1 AS x").await.unwrap().rows(), 1);
    }
}

/// Each row takes a moment, and their one batch would take hours.
#[tokio::test]
async fn a_slow_function_that_nobody_waits_for_leaves_its_thread_to_others() {
    let mesh = Mesh::with(1, |config| EngineConfig { threads: 1, ..config });
    for call in [
        "levenshtein(repeat('a', 2000) || value, repeat('b', 2000))",
        "damerau_levenshtein(repeat('a', 990) || value, repeat('b', 990))",
        "array_has_any(range(value, value + 1000), range(-3000, 0))",
        "'a' LIKE repeat('_%', 1000) || value",
        "regexp_like('a', '(\\w+\\s){20}' || value)",
    ] {
        let slow = format!("SELECT max({call}) FROM range(80000)");
        let ended = tokio::time::timeout(Duration::from_millis(500), mesh.sql(&slow)).await;
        assert!(ended.is_err(), "{call}: {:?}", ended.map(|it| it.err()));
        assert_eq!(mesh.sql("SELECT count(*) FROM range(3)").await.unwrap().rows(), 1);
    }
}

#[tokio::test]
async fn a_row_that_alone_would_take_too_long_is_refused() {
    let mesh = Mesh::new(1);
    for call in [
        "levenshtein(repeat('a', 300000), repeat('b', 300000))",
        "array_has_all(range(100000), range(100000))",
        "trim(repeat('a', 300000), repeat('b', 300000) || 'a')",
        "strpos(repeat('a', 3000000), repeat('a', 300000) || value)",
        "repeat('a', 100000) LIKE repeat('%a', 100000)",
        "repeat('a', 100000) ~ repeat('.*a', 100000)",
        "regexp_replace(repeat('a', 100000), repeat('.*a', 100000), '')",
    ] {
        let error = mesh.sql(&format!("SELECT {call} FROM range(1)")).await.err().unwrap();
        assert!(error.to_string().contains("their product may be at most"), "{call}: {error}");
    }
}

#[tokio::test]
async fn a_batch_in_parts_gives_the_same_rows() {
    let mesh = Mesh::new(1);
    let of_rows = |value: &str| format!("SELECT sum(({value})::INT), count({value}) FROM range(600)");
    let pattern = "CASE WHEN value > 0 THEN repeat('x', 40) || value % 7 || '%' END";
    for (test, expected) in [("LIKE", "86,599"), ("NOT LIKE", "513,599"), ("ILIKE", "86,599"), ("NOT ILIKE", "513,599")]
    {
        assert_eq!(mesh.lines(&of_rows(&format!("repeat('x', 40) || '3y' {test} {pattern}"))).await, [expected]);
    }
    for (test, expected) in [("~", "0,599"), ("!~", "599,599"), ("~*", "86,599"), ("!~*", "513,599")] {
        assert_eq!(mesh.lines(&of_rows(&format!("(repeat('X', 40) || '3%') {test} ({pattern})"))).await, [expected]);
    }
}

/// Planning ran on the threads of tasks, and held them until it ended.
#[tokio::test]
async fn planning_holds_up_no_other_query() {
    let mesh = Mesh::with(1, |config| EngineConfig { threads: 1, ..config });
    let calls = (0..200).fold("value".to_owned(), |inner, _| format!("abs({inner})"));
    let costly = format!("SELECT {calls} FROM range(2)");
    tokio::select! {
        biased;
        _ = futures::future::join_all([(); 3].map(|()| mesh.sql(&costly))) => panic!("the costly queries ended first"),
        answer = mesh.sql("SELECT count(*) FROM range(3)") => assert_eq!(answer.unwrap().lines(), ["3"]),
    }
}
