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

/// The one row would take hours.
#[tokio::test]
async fn a_slow_row_that_nobody_waits_for_leaves_its_thread_to_others() {
    let mesh = Mesh::with(1, |config| EngineConfig { threads: 1, ..config });
    let matches = "repeat('A', 2000000 + value), '.*[^A-Z]|[A-Z]'";
    for call in [
        format!("regexp_count({matches})"),
        format!("regexp_instr({matches}, 1, 2000000)"),
        format!("regexp_replace({matches}, '', 'g')"),
        format!("regexp_extract_all({matches})"),
        "__json_contains('[' || repeat('1,', 200000 + value) || '2]', '[' || repeat('2,', 200000) || '2]')".into(),
    ] {
        let slow = format!("SELECT {call} FROM range(1)");
        let ended = tokio::time::timeout(Duration::from_millis(500), mesh.sql(&slow)).await;
        assert!(ended.is_err(), "{call}: {:?}", ended.map(|it| it.err()));
        assert_eq!(mesh.sql("SELECT count(*) FROM range(3)").await.unwrap().rows(), 1);
    }
}

#[tokio::test]
async fn functions_over_all_matches_count_characters_and_keep_nulls() {
    let mesh = Mesh::new(1);
    for (call, expected) in [
        ("regexp_count(s, 'a')", "2"),
        ("regexp_count(s, 'a', 3, 'i')", "2"),
        ("regexp_count(s, '', 99)", "0"),
        ("regexp_instr(s, 'a', 1, 2)", "6"),
        ("regexp_instr(s, 'a(b)', 3, 1, 'i', 1)", "5"),
        ("regexp_instr(s, 'a', 1, 3)", "0"),
        ("regexp_replace(s, 'a(b)', '\\1$', 'gi')", "éb$b$a"),
        ("regexp_replace(s, 'A', '', 'i')", "ébAba"),
        ("regexp_replace(s, '', '-', 'g')", "-é-a-b-A-b-a-"),
    ] {
        let sql = format!("SELECT max({call}), count({call}) FROM (VALUES ('éabAba'), (NULL)) t(s)");
        assert_eq!(mesh.lines(&sql).await, [format!("{expected},1")], "{call}");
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

/// On a small peer, two long statements must not be planned at once. The second waits, and a short one does not.
#[tokio::test]
async fn a_long_statement_waits_until_the_planning_of_another_is_cancelled() {
    let mesh = Mesh::with(1, |config| EngineConfig { working_memory_bytes: 64 << 20, ..config });
    let padded = |sql: &str| format!("{sql} -- {}", "x".repeat(100 << 10));
    let calls = (0..480).fold("value".to_owned(), |inner, _| format!("abs({inner})"));
    let (costly, long) = (padded(&format!("SELECT {calls} FROM range(2)")), padded("SELECT 2"));
    let (mut first, mut second) = (Box::pin(mesh.sql(&costly)), Box::pin(mesh.sql(&long)));
    assert!(tokio::time::timeout(Duration::from_millis(500), &mut first).await.is_err());
    assert!(tokio::time::timeout(Duration::from_millis(500), &mut second).await.is_err());
    assert_eq!(mesh.lines("SELECT 1").await, ["1"]);
    drop(first);
    assert_eq!(second.await.unwrap().lines(), ["2"]);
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
