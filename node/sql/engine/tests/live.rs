//! Sources and materialized views.

mod random_batches;
mod random_changes;
mod stateful;

use std::sync::Arc;

use arrow::util::display::array_value_to_string;
use shoal_types::ViewMode;

use super::mesh::Mesh;

/// Returns the rows of a query, sorted, with `|` between their values.
async fn rows(mesh: &Arc<Mesh>, sql: &str) -> Vec<String> {
    let table = mesh.sql(sql).await.unwrap_or_else(|error| panic!("{sql}: {error}")).table();
    let cell = |column: usize, row: usize| match table.column(column).is_null(row) {
        true => "NULL".to_owned(),
        false => array_value_to_string(table.column(column), row).unwrap(),
    };
    let row = |row: usize| (0..table.num_columns()).map(|column| cell(column, row)).collect::<Vec<_>>().join("|");
    let mut rows: Vec<String> = (0..table.num_rows()).map(row).collect();
    rows.sort();
    rows
}

async fn with_source() -> Arc<Mesh> {
    let mesh = Mesh::new(1);
    rows(&mesh, "CREATE SOURCE live.s (k BIGINT, at TIMESTAMP, WATERMARK FOR at AS at - INTERVAL '1 second')").await;
    mesh
}

#[tokio::test]
async fn a_window_closes_once_and_its_late_rows_can_be_read() {
    let mesh = with_source().await;
    let view = "SELECT epoch(window_end)::INT AS e, count(*) AS n FROM TUMBLE(live.s, at, INTERVAL 10 SECOND) GROUP BY window_end";
    rows(&mesh, &format!("CREATE MATERIALIZED VIEW 'live/final' AS {view} EMIT ON WINDOW CLOSE;")).await;
    rows(&mesh, &format!("CREATE MATERIALIZED VIEW live.recent WITH (retention = '5 seconds') AS {view}")).await;
    mesh.append("live/s", "{\"k\": 1, \"at\": 0} {\"k\": 2, \"at\": 10.5}".into()).await;
    assert_eq!(rows(&mesh, "FROM live.final").await, [""; 0]);
    assert_eq!(rows(&mesh, "INSERT INTO live.s (at) VALUES ('1970-01-01 00:00:11')").await, ["live.s|2|1|0|0"]);
    mesh.append("live/s", "{\"k\": 4, \"at\": 9}".into()).await;
    assert_eq!(rows(&mesh, "FROM live.final").await, ["10|1"]);
    assert_eq!(rows(&mesh, "FROM live.recent").await, ["10|2", "20|2"]);
    assert_eq!(rows(&mesh, "SELECT k FROM late('live.final')").await, ["4"]);
    assert_eq!(
        rows(&mesh, "SELECT *, _append FROM live.s WHERE _append > 1 AND _append < 3").await,
        ["NULL|1970-01-01T00:00:11|2"]
    );

    mesh.append("live/s", "{\"k\": 5, \"at\": 21}".into()).await;
    for view in ["live/final", "live/recent"] {
        mesh.step(view).await;
        mesh.merge_runs(view, 0..1).await;
    }
    assert_eq!(rows(&mesh, "SELECT _append, * FROM live.final").await, ["1|10|1", "1|20|2"]);
    assert_eq!(rows(&mesh, "FROM live.recent").await, ["20|2", "30|1"]);
    let (closing, recent) = (mesh.live("live/final"), mesh.live("live/recent"));
    assert_eq!((closing.late_rows, closing.runs[0].rows(), recent.runs[0].rows()), (1, 1, 2));
}

#[tokio::test]
async fn windows_over_a_view_do_not_depend_on_its_steps() {
    let mesh = with_source().await;
    let count = |over: &str| {
        format!("SELECT epoch(window_end)::INT, count(*) FROM TUMBLE({over}) GROUP BY window_end EMIT ON WINDOW CLOSE")
    };
    let tens = "SELECT window_start, count(*) n FROM TUMBLE(live.s, at, '10 s') GROUP BY ALL EMIT ON WINDOW CLOSE";
    let views = ["rows", "again", "counts", "tens", "starts"];
    for pace in ["eager", "lazy"] {
        let queries = [
            "FROM live.s WHERE k > 0".to_owned(),
            format!("SELECT at, unnest([k]) AS k FROM {pace}.rows"),
            count(&format!("{pace}.again, at, '10 s'")),
            tens.to_owned(),
            count(&format!("{pace}.tens, window_start, '15 s'")),
        ];
        for (view, query) in views.iter().zip(queries) {
            rows(&mesh, &format!("CREATE MATERIALIZED VIEW {pace}.{view} AS {query}")).await;
        }
    }
    for (k, at) in [(1, 0), (2, 17), (3, 8), (4, 21)] {
        mesh.append("live/s", format!("{{\"k\": {k}, \"at\": {at}}}")).await;
        for view in views {
            mesh.step(&format!("eager/{view}")).await;
        }
    }
    assert_eq!(rows(&mesh, "FROM lazy.counts").await, ["10|1", "20|1"]);
    assert_eq!(rows(&mesh, "SELECT k FROM late('lazy/counts')").await, ["3"]);
    assert_eq!(rows(&mesh, "FROM lazy.starts").await, ["15|2"]);
    for view in views {
        mesh.step(&format!("lazy/{view}")).await;
    }
    mesh.join_segments("eager/again", 1..3).await;
    for pace in ["eager", "lazy"] {
        assert_eq!(rows(&mesh, &format!("FROM {pace}.counts")).await, ["10|1", "20|1"], "{pace}");
        assert_eq!(rows(&mesh, &format!("SELECT k FROM late('{pace}/counts')")).await, ["3"], "{pace}");
        assert_eq!(rows(&mesh, &format!("FROM {pace}.starts")).await, ["15|2"], "{pace}");
    }
}

#[tokio::test]
async fn a_view_follows_a_delta_table_and_starts_anew_after_a_delete() {
    let mesh = Mesh::new(1);
    let query = "SELECT k, sum(n) AS n FROM shop.t GROUP BY k";
    rows(&mesh, "CREATE TABLE shop.t AS SELECT 1 AS k, 10 AS n").await;
    rows(&mesh, &format!("CREATE MATERIALIZED VIEW shop.v AS {query}")).await;
    for (change, runs) in [
        ("INSERT INTO shop.t VALUES (1, 1), (2, 2)", 1),
        ("INSERT INTO shop.t VALUES (1, 100)", 2),
        ("DELETE FROM shop.t WHERE n = 1", 1),
        ("CREATE OR REPLACE TABLE shop.t AS SELECT 7 AS k, 7 AS n", 1),
    ] {
        rows(&mesh, change).await;
        let wanted = rows(&mesh, query).await;
        assert_eq!(rows(&mesh, "FROM shop.v").await, wanted, "{change}");
        mesh.step("shop/v").await;
        mesh.step("shop/v").await;
        assert_eq!((rows(&mesh, "FROM shop.v").await, mesh.live("shop/v").runs.len()), (wanted, runs), "{change}");
    }
}

#[tokio::test]
async fn what_cannot_be_kept_says_so_and_what_would_be_wrong_is_refused() {
    let mesh = with_source().await;
    rows(&mesh, "CREATE MATERIALIZED VIEW live.middle AS SELECT median(k) AS m FROM live.s").await;
    rows(&mesh, "CREATE MATERIALIZED VIEW live.counts AS SELECT count(*) AS n FROM live.s GROUP BY k").await;
    assert_eq!(mesh.live("live/middle").definition.mode, Some(ViewMode::Recomputed));
    let plan = rows(&mesh, "EXPLAIN FROM live.middle").await.join("\n");
    assert!(plan.contains("runs whole at each read, because its aggregate"), "{plan}");
    let closing = |query: &str| {
        let query = query.replace('W', "TUMBLE(live.s, at, '1 s')");
        format!("CREATE MATERIALIZED VIEW live.v AS {query} EMIT ON WINDOW CLOSE")
    };
    let hops = "SELECT window_start, window_end, count(*) n FROM HOP(live.s, at, '1 s', '2 s') GROUP BY ALL";
    rows(&mesh, &format!("CREATE MATERIALIZED VIEW live.hops AS {hops} EMIT ON WINDOW CLOSE")).await;
    let over = |table: &str| {
        closing(&format!("SELECT count(*) FROM TUMBLE({table}, window_start, '4 s') GROUP BY window_end"))
    };
    for (sql, why) in [
        (closing("FROM live.s"), "in no window"),
        (over("live.hops"), "the window_start of HOP and SESSION has none"),
        (over(&format!("({hops})")), "a materialized view of their own"),
        (closing("SELECT k, count(*) FROM W GROUP BY k"), "lacks the window_end"),
        (closing("SELECT max(n) FROM (SELECT count(*) n FROM W GROUP BY window_end)"), "lacks the window_end"),
        (closing("SELECT a.k FROM W a JOIN W b ON a.k = b.k"), "a join in it"),
        (closing("SELECT window_end, rank() OVER (ORDER BY k) FROM W"), "not partitioned"),
        (closing("SELECT a.k FROM live.s a JOIN live.s b ON a.at < b.at"), "a bounded time apart"),
        (closing("FROM live.s QUALIFY row_number() OVER (ORDER BY at DESC) = 1"), "ascending order"),
        (closing("SELECT count(*) FROM live.s GROUP BY TUMBLE(at, INTERVAL 1 HOUR)"), "stands in FROM"),
        (closing("FROM W LIMIT 3"), "LIMIT"),
        ("CREATE MATERIALIZED VIEW live.v AS SELECT k FROM live.s WHERE at < now()".into(), "now()"),
        ("CREATE MATERIALIZED VIEW live.v AS SELECT k, random() FROM live.s".into(), "random()"),
        ("CREATE MATERIALIZED VIEW live.v AS SELECT k, _at FROM live.s".into(), "hidden column _at"),
        ("CREATE MATERIALIZED VIEW live.v WITH (retention = '1 day') AS SELECT max(k) FROM live.s".into(), "no effect"),
        ("CREATE OR REPLACE MATERIALIZED VIEW live.middle AS FROM live.middle".into(), "read itself"),
        ("CREATE SOURCE live.v (k INT) WITH (retension = '1 day')".into(), "no option retension"),
        ("CREATE SOURCE live.v (k INT, WATERMARK FOR k AS k)".into(), "which is INTEGER"),
        ("CREATE SOURCE live.s (k INT)".into(), "exists already"),
        ("CREATE TABLE live.s (k INT)".into(), "the source live.s exists"),
        ("CREATE SINK live.v FROM live.counts WITH (connector = 'http')".into(), "no known key"),
        ("DELETE FROM live.s".into(), "is no table"),
        ("DROP TABLE live.s".into(), "is no table"),
        ("DROP SINK live.v".into(), "there is no sink"),
        ("INSERT INTO live.s (k) VALUES (1)".into(), "no value for the column at"),
        ("FROM late('live/middle')".into(), "no view with EMIT"),
    ] {
        let error = mesh.sql(&sql).await.err().unwrap_or_else(|| panic!("taken: {sql}")).to_string();
        assert!(error.contains(why), "{sql}: {error}");
    }
    rows(&mesh, "CREATE SOURCE IF NOT EXISTS live.s (other INT)").await;
    rows(&mesh, "DROP MATERIALIZED VIEW live.middle").await;
    assert_eq!(rows(&mesh, "DESCRIBE 'live/s'").await, ["at|TIMESTAMP|NO", "k|BIGINT|YES"]);
}

#[tokio::test]
async fn windows_over_a_table_have_the_bounds_of_the_calendar() {
    let mesh = Mesh::new(1);
    let times = ["1969-12-31 23:59:57", "1970-01-01 00:00:00", "1970-01-01 00:00:02", "1970-01-01 00:00:06", ""];
    let lines: String = times.iter().zip([1, 1, 2, 1, 1]).map(|(time, k)| format!("{k},{time}\n")).collect();
    mesh.put("raw/t.csv", format!("k,At\n{lines}"));
    for (window, wanted) in [
        ("TUMBLE('raw/t.csv', at, '5 s')", &["-5|0|1", "0|5|2", "5|10|1"][..]),
        ("HOP('raw/t.csv', at, '4 s', '6 s')", &["-4|2|2", "-8|-2|1", "0|6|2", "4|10|1"]),
        ("TUMBLE('raw/t.csv', at, '5 s', '1 s')", &["-4|1|2", "1|6|1", "6|11|1"]),
        ("HOP('raw/t.csv', at, '4 s', '6 s', -INTERVAL 1 SECOND)", &["-1|5|2", "-5|1|2", "3|9|1"]),
        ("SESSION(read_csv('raw/t.csv'), at, '4 s')", &["-3|6|3", "6|10|1"]),
        ("SESSION('raw/t.csv', at, '4 s', k)", &["-3|4|2", "2|6|1", "6|10|1"]),
        ("TUMBLE((SELECT * FROM TUMBLE('raw/t.csv', at, '5 s')), window_end, '10 s')", &["0|10|3", "10|20|1"]),
    ] {
        let sql =
            format!("SELECT epoch(window_start)::INT, epoch(window_end)::INT, count(*) FROM {window} GROUP BY ALL");
        assert_eq!(rows(&mesh, &sql).await, wanted, "{window}");
    }
}
