//! Tables that keep themselves: compaction, vacuum and the cleanup of the log before writes.

use std::sync::Arc;

use arrow::util::display::array_value_to_string;
use shoal_ports::{Compute, TableDelivery};
use shoal_types::Query;
use tempfile::TempDir;

use super::mesh::{Asker, Mesh, peer, small_config};
use shoal_engine::Engine;

const DAY_MS: i64 = 86_400_000;

async fn value(mesh: &Arc<Mesh>, sql: &str) -> String {
    let answer = mesh.sql(sql).await.unwrap_or_else(|error| panic!("{sql}: {error}"));
    array_value_to_string(answer.table().column(0), 0).unwrap()
}

fn count(mesh: &Mesh, is_counted: impl Fn(&str) -> bool) -> usize {
    mesh.names().iter().filter(|name| is_counted(name)).count()
}

/// Delivers the source `b.s` to the table `b.t`, from its beginning unless the table knows better.
async fn deliver(mesh: &Arc<Mesh>, planner: &Engine) {
    let until = mesh.live("b/s").log.end.append;
    let delivery = TableDelivery { table: "b/t".into(), sink: "sink".into(), input: "b/s".into(), after: 0, until };
    let plan = planner.plan_delivery(delivery, Arc::new(Asker(Arc::clone(mesh)))).await.unwrap();
    mesh.run(plan, Query::TASK_MEMORY_BYTES).await.unwrap();
}

/// A table's life, in days.
struct Life {
    days: usize,
    appends_a_day: usize,
    checkpoint_interval: usize,
    rows_kept: usize,
    files_kept: usize,
    log_kept: usize,
}

/// Each day a sink appends, a statement inserts, and another deletes the oldest day's rows.
async fn levels_off(life: Life) {
    let Life { days, appends_a_day, checkpoint_interval, rows_kept, files_kept, log_kept } = life;
    let (mesh, dir) = (Mesh::new(1), TempDir::new().unwrap());
    value(&mesh, "CREATE SOURCE b.s (day BIGINT)").await;
    let properties = format!(
        "delta.checkpointInterval = {checkpoint_interval}, delta.logRetentionDuration = '{log_kept} days', \
         delta.deletedFileRetentionDuration = '{files_kept} days'"
    );
    value(&mesh, &format!("CREATE TABLE b.t (day BIGINT) TBLPROPERTIES ({properties})")).await;
    let (mut bytes, mut yesterday) = (Vec::new(), None);
    for day in 0..days {
        let planner = Engine::with_front_ends(small_config(&dir), peer(9), Vec::new()).unwrap();
        for _ in 0..appends_a_day {
            mesh.append("b/s", format!("{{\"day\": {day}}}")).await;
            deliver(&mesh, &planner).await;
        }
        // As the source's keeper would, or its log would be full after three weeks.
        mesh.join_segments("b/s", day..day + appends_a_day).await;
        value(&mesh, &format!("INSERT INTO b.t VALUES ({day})")).await;
        value(&mesh, &format!("DELETE FROM b.t WHERE day + {rows_kept} <= {day}")).await;
        let kept_days = (day + 1).saturating_sub(rows_kept)..=day;
        let sum = (kept_days.map(|day| day + 1).sum::<usize>() * (appends_a_day + 1)).to_string();
        assert_eq!(value(&mesh, "SELECT sum(day + 1) FROM b.t").await, sum, "on day {day}");
        if let Some((version, sum)) = yesterday.replace((value(&mesh, "DESCRIBE HISTORY b.t LIMIT 1").await, sum)) {
            assert_eq!(value(&mesh, &format!("SELECT sum(day + 1) FROM b.t VERSION AS OF {version}")).await, sum);
        }

        let (files, entries) = (count(&mesh, |it| it.contains("/part-")), count(&mesh, |it| it.ends_with(".json")));
        println!("day {day}: {files} files, {entries} log entries, {} bytes", mesh.stored_bytes());
        let commits_a_day = appends_a_day + 3 + appends_a_day / 50;
        assert!(files <= 60 + (files_kept + 1) * commits_a_day, "{files} files on day {day}");
        assert!(entries <= (log_kept + 1) * commits_a_day + 10 * checkpoint_interval, "{entries} entries on day {day}");
        bytes.push(mesh.stored_bytes());
        mesh.age_tables(DAY_MS);
    }
    let peak = |days: &[u64]| days.iter().copied().max().unwrap();
    assert!(peak(&bytes[days / 2..]) < peak(&bytes[..days / 2]) * 4 / 3, "{bytes:?}");
}

#[tokio::test]
async fn a_table_that_a_sink_writes_levels_off() {
    levels_off(Life { days: 10, appends_a_day: 14, checkpoint_interval: 3, rows_kept: 4, files_kept: 1, log_kept: 1 })
        .await;
}

#[tokio::test]
#[ignore = "slow: ten weeks of commits"]
async fn a_table_that_a_sink_writes_levels_off_after_a_month() {
    levels_off(Life {
        days: 70,
        appends_a_day: 48,
        checkpoint_interval: 10,
        rows_kept: 10,
        files_kept: 7,
        log_kept: 30,
    })
    .await;
}

#[tokio::test]
async fn statements_keep_a_table_only_if_it_says_so_and_a_view_reads_on_through_a_compaction() {
    let mesh = Mesh::new(1);
    value(&mesh, "CREATE TABLE b.t (n BIGINT) TBLPROPERTIES (delta.checkpointInterval = 10)").await;
    value(&mesh, "CREATE MATERIALIZED VIEW b.v AS SELECT sum(n) AS n FROM b.t").await;
    for n in 1..=52 {
        value(&mesh, &format!("INSERT INTO b.t VALUES ({n})")).await;
    }
    assert_eq!(value(&mesh, "DESCRIBE HISTORY b.t LIMIT 1").await, "52");
    value(&mesh, "ALTER TABLE b.t SET TBLPROPERTIES ('delta.autoOptimize.autoCompact' = 'true')").await;
    mesh.step("b/v").await;
    value(&mesh, "INSERT INTO b.t VALUES (22)").await;
    assert_eq!(value(&mesh, "DESCRIBE HISTORY b.t LIMIT 1").await, "55");
    mesh.step("b/v").await;
    assert_eq!((value(&mesh, "FROM b.v").await.as_str(), mesh.live("b/v").runs.len()), ("1400", 2));
    assert_eq!(count(&mesh, |it| it.contains("/part-")), 54);

    let at_once = "shoal.autoVacuum = true, delta.deletedFileRetentionDuration = '0 days', \
                   delta.logRetentionDuration = '0 days'";
    value(&mesh, &format!("ALTER TABLE b.t SET TBLPROPERTIES ({at_once})")).await;
    value(&mesh, "INSERT INTO b.t VALUES (100)").await;
    assert_eq!((count(&mesh, |it| it.contains("/part-")), count(&mesh, |it| it.ends_with(".json"))), (3, 8));
    value(&mesh, "ALTER TABLE b.t UNSET TBLPROPERTIES (shoal.autoVacuum)").await;
    assert!(mesh.sql("ALTER TABLE b.t UNSET TBLPROPERTIES (shoal.autoVacuum)").await.is_err());
    value(&mesh, "DROP TABLE b.t").await;
    value(&mesh, "UNDROP TABLE b.t").await;
    assert_eq!(value(&mesh, "SELECT sum(n) FROM b.t").await, "1500");
}

#[tokio::test]
async fn the_catalogue_and_the_guard_do_not_go_through_a_large_table() {
    let mesh = Mesh::new(1);
    value(&mesh, "CREATE TABLE b.t AS SELECT 1 AS n").await;
    value(&mesh, "FROM b.t").await;
    for n in 0..5_000 {
        mesh.put(&format!("b/t/_delta_log/{n:020}.crc"), "");
        mesh.put(&format!("b/t/replaced-{n}.csv"), "n\n1\n");
    }
    for name in ["b/a.csv", "b/t.csv", "b/u/1.csv", "b/u/v/2.csv", "b/u/_hidden/3.csv"] {
        mesh.put(name, "n\n1\n");
    }
    mesh.take_listed();
    let tables = mesh.sql("SHOW TABLES").await.unwrap().table();
    let cell = |column, row| array_value_to_string(tables.column(column), row).unwrap();
    let listed: Vec<_> = (0..tables.num_rows()).map(|row| format!("{} {}", cell(0, row), cell(2, row))).collect();
    assert_eq!(listed, ["b.t 1", "b/a.csv 1", "b/t.csv 1", "b/u/ 2"]);
    for place in ["b/t/more/", "b/"] {
        let refusal = mesh.sql(&format!("COPY (SELECT 1) TO 'shoal://{place}' (OVERWRITE)")).await.err().unwrap();
        assert!(place == "b/" || refusal.to_string().contains("table"), "{refusal}");
    }
    let listed = mesh.take_listed();
    assert!(listed < 5_000, "{listed}");
}
