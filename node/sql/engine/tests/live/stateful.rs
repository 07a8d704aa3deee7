//! Interval joins, and the first row of each key.

use shoal_types::ViewMode;

use super::{rows, with_source};

/// The rows of each append: `k`, and the time in seconds.
type Appends<'a> = &'a [&'a [(i64, i64)]];

/// Checks a view that steps and merges after each append, and one that does so at the end. Returns the rows of state.
async fn check(definition: &str, appends: Appends<'_>, wanted: &[&str]) -> u64 {
    let mesh = with_source().await;
    for view in ["eager", "lazy"] {
        rows(&mesh, &format!("CREATE MATERIALIZED VIEW live.{view} {definition}")).await;
    }
    for append in appends {
        mesh.append("live/s", append.iter().map(|(k, at)| format!("{{\"k\": {k}, \"at\": {at}}}\n")).collect()).await;
        mesh.step("live/eager").await;
        mesh.merge_runs("live/eager", 0..mesh.live("live/eager").runs.len()).await;
    }
    assert_eq!(rows(&mesh, "FROM live.lazy").await, wanted, "{definition}");
    mesh.step("live/lazy").await;
    for view in ["eager", "lazy"] {
        assert_eq!(rows(&mesh, &format!("FROM live.{view} WHERE _append > 0")).await, wanted, "{view} {definition}");
    }
    mesh.live("live/eager").runs.iter().map(|run| run.rows()).sum()
}

#[tokio::test]
async fn an_interval_join_keeps_rows_only_while_a_partner_can_come() {
    // The partner of 2 comes at the last moment, and that of 3 late. 9 still waits for one.
    let appends: Appends = &[&[(1, 0), (2, 0), (3, 0)], &[(-1, 0)], &[(-4, 6)], &[(-2, 5)], &[(-3, 4)], &[(9, 100)]];
    for (kind, columns, wanted) in [
        ("INNER", "a.k, b.k AS other", &["1|-1", "2|-2"][..]),
        ("FULL", "a.k, b.k AS other", &["1|-1", "2|-2", "3|NULL", "NULL|-4"]),
        ("SEMI", "a.k", &["1", "2"]),
        ("ANTI", "a.k", &["3"]),
    ] {
        let view = format!(
            "AS SELECT {columns} FROM (FROM live.s WHERE k > 0) a {kind} JOIN (FROM live.s WHERE k < 0) b \
             ON a.k = -b.k AND b.at >= a.at AND b.at - a.at <= INTERVAL 5 SECOND EMIT ON WINDOW CLOSE"
        );
        assert_eq!(check(&view, appends, wanted).await, 1, "{kind}");
    }
}

#[tokio::test]
async fn the_bounds_of_an_inner_join_may_follow_a_join_with_a_table() {
    let view = "AS SELECT a.k FROM live.s a, live.s b, (VALUES (1), (2)) t (k) WHERE a.k = -b.k AND t.k = a.k \
                AND b.at BETWEEN a.at AND a.at + INTERVAL 5 SECOND EMIT ON WINDOW CLOSE";
    check(view, &[&[(1, 0), (2, 0), (3, 0)], &[(-1, 5), (-2, 6), (-3, 5)]], &["1"]).await;
}

fn first_by(order: &str) -> String {
    format!(
        "AS SELECT k, epoch(at)::INT AS t FROM live.s QUALIFY row_number() OVER (PARTITION BY k ORDER BY {order}) = 1"
    )
}

#[tokio::test]
async fn the_first_row_is_that_of_the_earliest_append_or_of_the_earliest_time() {
    let appends: Appends = &[&[(1, 5), (2, 5), (2, 3)], &[(1, 4), (3, 1)], &[(1, 8), (4, 9)]];
    assert_eq!(check(&first_by("_at"), appends, &["1|5", "2|5", "3|1", "4|9"]).await, 4);
    check(&format!("{} EMIT ON WINDOW CLOSE", first_by("at")), appends, &["1|4", "2|3"]).await;
}

#[tokio::test]
async fn a_key_is_forgotten_after_a_pause_as_long_as_the_retention() {
    let appends: Appends = &[&[(1, 0), (2, 0), (1, 9)], &[(2, 10)], &[(1, 18)], &[(1, 28)], &[(3, 50)]];
    let view = format!("WITH (retention = '10 seconds') {} EMIT ON WINDOW CLOSE", first_by("at"));
    assert_eq!(check(&view, appends, &["1|0", "1|28", "2|0", "2|10"]).await, 1);
}

#[tokio::test]
async fn without_emit_a_view_is_a_log_only_if_that_changes_no_row() {
    let mesh = with_source().await;
    rows(&mesh, "CREATE SOURCE live.short (k BIGINT) WITH (retention = '1 hour')").await;
    for (view, mode) in [
        (first_by("at").as_str(), ViewMode::Merged),
        ("AS SELECT k, _at FROM live.s QUALIFY row_number() OVER (ORDER BY _at) = 1", ViewMode::Merged),
        ("AS SELECT DISTINCT ON (k) * FROM live.s ORDER BY k, _at", ViewMode::Appended),
        ("AS SELECT DISTINCT ON (k) * FROM live.short ORDER BY k, _at", ViewMode::Recomputed),
        ("AS SELECT a.k FROM live.s a JOIN live.s b ON a.at = b.at", ViewMode::Recomputed),
    ] {
        rows(&mesh, &format!("CREATE OR REPLACE MATERIALIZED VIEW live.v {view}")).await;
        assert_eq!(mesh.live("live/v").definition.mode, Some(mode), "{view}");
    }
}
