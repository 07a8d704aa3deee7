//! Views over rows that change, and the logs of their own changes, beside their queries.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde_json::json;
use shoal_types::ViewMode::{self, Merged, Recomputed};

use super::random_batches::Dice;
use super::rows;
use crate::mesh::Mesh;
use shoal_engine::internals;

/// How a view is kept, the places of its key, whether a step compares only the keys that it touches, and its query.
const CASES: [(ViewMode, &[usize], bool, &str); 9] = [
    (Merged, &[0], true, "SELECT k, count(*), count(x), sum(x), avg(x), sum(x / 4.0) FROM live.c GROUP BY k"),
    (
        Merged,
        &[1],
        true,
        "SELECT max(x), k, count(DISTINCT x) FILTER (WHERE id > 3) FROM live.c GROUP BY k HAVING count(*) > 1",
    ),
    (Merged, &[], false, "SELECT count(*), min(k), avg(x::DECIMAL(9, 2)) FROM live.c"),
    (Merged, &[0], true, "SELECT DISTINCT x FROM (SELECT x FROM live.c UNION ALL SELECT id FROM live.seen)"),
    (Merged, &[0], false, "SELECT k, count(*) AS n FROM live.c GROUP BY k ORDER BY n DESC, k LIMIT 2"),
    (Merged, &[0], true, "FROM live.seen QUALIFY row_number() OVER (PARTITION BY id ORDER BY round DESC) = 1"),
    (Recomputed, &[1], true, "SELECT [x] AS list, id FROM live.c WHERE x > 0"),
    (Recomputed, &[0], false, "SELECT a.id, b.k FROM live.c a LEFT JOIN live.c b ON a.x = b.id"),
    (Recomputed, &[0], false, "SELECT k, upper(k) FROM live.v0"),
];

async fn with_view(query: &str) -> Arc<Mesh> {
    let mesh = Mesh::new(1);
    rows(&mesh, "CREATE SOURCE live.c (id BIGINT PRIMARY KEY, x DOUBLE)").await;
    rows(&mesh, &format!("CREATE MATERIALIZED VIEW live.v AS {query}")).await;
    mesh
}

#[tokio::test]
async fn views_and_their_logs_follow_inserts_updates_and_deletes() {
    let (mesh, mut dice, mut table) = (Mesh::new(1), Dice(1), BTreeMap::new());
    rows(&mesh, "CREATE SOURCE live.c (id BIGINT PRIMARY KEY, k VARCHAR, x BIGINT)").await;
    rows(&mesh, "CREATE SOURCE live.seen (id BIGINT, round BIGINT)").await;
    for (at, (mode, key, is_narrowed, query)) in CASES.into_iter().enumerate() {
        rows(&mesh, &format!("CREATE MATERIALIZED VIEW live.v{at} AS {query}")).await;
        let view = &mesh.live(&format!("live/v{at}")).definition;
        let found = (view.mode, view.primary_key(), internals::is_narrowed(view).unwrap());
        assert_eq!(found, (Some(mode), Some(key.to_vec()), is_narrowed), "{query}");
    }
    for round in crate::seeds::sample_of(5, 0..8) {
        let change = |_| {
            let (id, is_deleted, x) = (dice.below(10), dice.below(4) == 0, dice.value());
            table.insert(id, (!is_deleted).then(|| format!("{id}|{}", x.map_or("NULL".into(), |x| x.to_string()))));
            json!({ "id": id, "k": dice.value().map(|k| format!("k{}", k % 2)), "x": x, "_deleted": is_deleted })
                .to_string()
        };
        mesh.append("live/c", (0..6).map(change).collect()).await;
        mesh.append("live/seen", json!({ "id": dice.below(3), "round": round }).to_string()).await;
        if let Some(segments) = dice.neighbours(mesh.live("live/c").log.segments.len()).filter(|_| round % 3 == 0) {
            mesh.join_segments("live/c", segments).await;
        }
        let present: Vec<String> = table.values().flatten().cloned().collect();
        assert_eq!(rows(&mesh, "SELECT id, x FROM live.c").await, present);
        for (at, (.., query)) in CASES.into_iter().enumerate() {
            let (view, wanted) = (format!("live/v{at}"), rows(&mesh, query).await);
            assert_eq!(rows(&mesh, &format!("FROM '{view}'")).await, wanted, "round {round}: {query}");
            if round == 1 {
                rows(&mesh, &format!("CREATE SINK live.s{at} FROM '{view}' WITH (connector = 'http')")).await;
            }
            mesh.step(&view).await;
            if round == 4 {
                mesh.clean(&view).await;
                if let Some(runs) = dice.neighbours(mesh.live(&view).runs.len()) {
                    mesh.merge_runs(&view, runs).await;
                }
            }
            if round >= 1 {
                let logged = format!("SELECT * EXCLUDE (_deleted) FROM changes('{view}') WHERE NOT _deleted");
                assert_eq!(rows(&mesh, &logged).await, wanted, "the log in round {round}: {query}");
            }
        }
        if round == 4 {
            mesh.clean("live/c").await;
            let stored: u64 = mesh.live("live/c").log.segments.iter().map(|segment| segment.block.rows).sum();
            assert_eq!(stored, present.len() as u64);
        }
    }
}

#[tokio::test]
async fn a_float_that_is_taken_back_leaves_no_trace() {
    let mesh = with_view("SELECT sum(x) FROM live.c").await;
    rows(&mesh, "INSERT INTO live.c VALUES (1, 0.1)").await;
    for value in ["1.7e308", "NaN", "-inf", "5e-324", "255.99999999999997", "0.3", "0"] {
        rows(&mesh, &format!("INSERT INTO live.c VALUES (2, '{value}'::DOUBLE)")).await;
        mesh.step("live/v").await;
        assert_eq!(rows(&mesh, "FROM live.v").await, rows(&mesh, "SELECT sum(x) FROM live.c").await, "{value}");
    }
    assert_eq!(rows(&mesh, "FROM live.v").await, ["0.1"]);
}

#[tokio::test]
async fn only_rows_that_differ_are_logged() {
    let mesh = with_view("SELECT x, count(*) FROM live.c GROUP BY x").await;
    rows(&mesh, "CREATE SINK live.out FROM live.v WITH (connector = 'http')").await;
    for values in ["(1, 1), (2, 2), (3, 3)", "(1, 2), (2, 1)", "(3, 2)"] {
        rows(&mesh, &format!("INSERT INTO live.c VALUES {values}")).await;
        mesh.step("live/v").await;
    }
    assert_eq!(rows(&mesh, "FROM changes(live.v, 1)").await, ["false|2.0|2", "true|3.0|1"]);
    assert_eq!(rows(&mesh, "SELECT id FROM changes(live.c, 1, 2)").await, ["1", "2"]);
    assert_eq!(rows(&mesh, "SELECT id FROM live.c WHERE _append = 1").await, [""; 0]);
}

#[tokio::test]
#[ignore = "slow: large inputs"]
async fn a_step_of_a_join_looks_up_the_rows_that_changes_touch() {
    let (mesh, mut dice) = (Mesh::new(1), Dice(2));
    rows(&mesh, "CREATE SOURCE live.o (id BIGINT PRIMARY KEY, k INTEGER, x BIGINT)").await;
    rows(&mesh, "CREATE SOURCE live.c (id BIGINT PRIMARY KEY, k INTEGER, x BIGINT)").await;
    let cases = [
        (2, "SELECT o.id, c.x FROM live.c c, live.o o WHERE o.k = c.id"),
        (3, "SELECT o.id, b.k, c.x FROM live.o o LEFT JOIN live.c b ON o.k = b.id LEFT JOIN live.c c ON b.k = c.id"),
        (2, "SELECT c.k, sum(o.x) FROM live.c c LEFT JOIN live.o o ON o.k = c.id GROUP BY c.k"),
        (0, "SELECT id FROM live.o WHERE x NOT IN (SELECT x FROM live.c)"),
    ];
    for (at, (lookups, query)) in cases.into_iter().enumerate() {
        rows(&mesh, &format!("CREATE MATERIALIZED VIEW live.v{at} AS {query}")).await;
        rows(&mesh, &format!("CREATE SINK live.s{at} FROM live.v{at} WITH (connector = 'http')")).await;
        let found = internals::count_lookups(&mesh.live(&format!("live/v{at}")).definition).unwrap();
        assert_eq!(found, lookups, "{query}");
    }
    for (round, source) in ["live/o", "live/c"].repeat(5).into_iter().enumerate() {
        let change = |_| {
            json!({ "id": dice.below(6), "k": dice.value(), "x": dice.value(), "_deleted": dice.below(5) == 0 })
                .to_string()
        };
        mesh.append(source, (0..if round < 2 { 12 } else { 2 }).map(change).collect()).await;
        if round == 5 {
            mesh.join_segments(source, 1..3).await;
        }
        for (at, (_, query)) in cases.into_iter().enumerate() {
            mesh.step(&format!("live/v{at}")).await;
            let logged = format!("SELECT * EXCLUDE (_deleted) FROM changes(live.v{at}) WHERE NOT _deleted");
            assert_eq!(rows(&mesh, &logged).await, rows(&mesh, query).await, "round {round}: {query}");
        }
    }
}
