//! Writes that race, or whose tasks run twice.

mod keys;

use std::sync::Arc;

use shoal_ports::Compute;
use shoal_types::{Error, JobPlan, Query};

use super::mesh::{Asker, Mesh};

async fn planned(mesh: &Arc<Mesh>, sql: &str) -> JobPlan {
    mesh.engines[0].plan(Query::new(sql), Arc::new(Asker(Arc::clone(mesh)))).await.unwrap()
}

async fn value(mesh: &Arc<Mesh>, sql: &str) -> String {
    arrow::util::display::array_value_to_string(mesh.sql(sql).await.unwrap().table().column(0), 0).unwrap()
}

#[tokio::test]
async fn a_job_that_runs_twice_commits_once() {
    let mesh = Mesh::new(2);
    for sql in ["CREATE TABLE shop.t AS SELECT 1 AS n", "INSERT INTO shop.t VALUES (2)", "UPDATE shop.t SET n = n * 10"]
    {
        let plan = planned(&mesh, sql).await;
        let first = mesh.run(plan.clone(), Query::TASK_MEMORY_BYTES).await.unwrap();
        assert_eq!(mesh.run(plan, Query::TASK_MEMORY_BYTES).await.unwrap().text(), first.text(), "{sql}");
    }
    assert_eq!(value(&mesh, "SELECT sum(n) FROM shop.t").await, "30");
    assert_eq!(value(&mesh, "DESCRIBE HISTORY shop.t").await, "2");
}

#[tokio::test]
async fn of_two_updates_from_one_version_the_second_conflicts_and_leaves_no_file() {
    let mesh = Mesh::new(2);
    mesh.sql("CREATE TABLE shop.t AS SELECT 1 AS n").await.unwrap();
    let (update, insert) = ("UPDATE shop.t SET n = n + 1", "INSERT INTO shop.t VALUES (100)");
    let plans = [planned(&mesh, update).await, planned(&mesh, insert).await, planned(&mesh, update).await];
    let [first, insert, second] = plans.map(|plan| mesh.run(plan, Query::TASK_MEMORY_BYTES));
    first.await.unwrap();
    insert.await.unwrap();
    let names = mesh.names();
    assert!(matches!(second.await, Err(Error::Conflict { .. })));
    assert_eq!(mesh.names(), names);
    assert_eq!(value(&mesh, "SELECT sum(n) FROM shop.t").await, "102");
}

#[tokio::test]
async fn many_tasks_with_few_rows_make_one_file_and_each_partition_value_gets_one() {
    let mesh = Mesh::new(2);
    let rows: String = (0..20_000).map(|id| format!("{id},{}\n", id % 50)).collect();
    mesh.put("raw/rows.csv", format!("id,k\n{rows}"));
    let files_in = |folder: &str| {
        mesh.names().iter().filter(|name| name.starts_with(folder) && name.ends_with(".parquet")).count()
    };

    let plain = mesh.sql("CREATE TABLE shop.plain AS FROM 'raw/rows.csv'").await.unwrap();
    assert!(plain.plan.stages[0].partitions > 1, "{:?}", plain.plan.stages[0].title);
    assert_eq!(files_in("shop/plain/"), 1);
    assert_eq!(value(&mesh, "SELECT id FROM shop.plain LIMIT 1").await, "0");

    let parts = mesh.sql("CREATE TABLE shop.parts PARTITIONED BY (k) AS FROM 'raw/rows.csv'").await.unwrap();
    assert!(parts.plan.stages.len() == 3 && parts.plan.stages[1].partitions > 1);
    assert_eq!(files_in("shop/parts/"), 50);
    assert_eq!(value(&mesh, "SELECT count(*) FROM shop.parts WHERE id % 50 = k").await, "20000");
}

#[tokio::test]
async fn a_value_that_a_late_task_cannot_store_leaves_nothing() {
    let mesh = Mesh::new(2);
    let rows: String = (0..20_000).map(|id| format!("{id}\n")).collect();
    mesh.put("raw/rows.csv", format!("id\n{rows}99999999999\n"));
    mesh.sql("CREATE TABLE shop.t (id INT, k INT) PARTITIONED BY (k)").await.unwrap();
    let names = mesh.names();
    let error = mesh.sql("INSERT INTO shop.t SELECT id, 1 FROM 'raw/rows.csv'").await.err().unwrap().to_string();
    assert!(error.contains("'99999999999'") && error.contains("column id"), "{error}");
    assert_eq!(mesh.names(), names);
}

/// Whether `late` conflicts if `first` commits between its planning and its commit.
async fn conflicts(late: &str, first: &str) -> bool {
    let mesh = Mesh::new(1);
    mesh.sql("CREATE TABLE shop.t PARTITIONED BY (p) AS FROM (VALUES (1, 1), (2, 2)) AS v (n, p)").await.unwrap();
    mesh.sql("CREATE VIEW shop.v AS FROM shop.t").await.unwrap();
    let plan = planned(&mesh, late).await;
    mesh.sql(first).await.unwrap();
    match mesh.run(plan, Query::TASK_MEMORY_BYTES).await {
        Ok(_) => false,
        Err(Error::Conflict { .. }) => true,
        Err(error) => panic!("{late}: {error}"),
    }
}

#[tokio::test]
async fn writers_conflict_only_in_the_partitions_that_they_read() {
    let merge = |p: u32, matched: &str| {
        format!(
            "MERGE INTO shop.t t USING (SELECT 9 AS n, {p} AS p) s ON t.n = s.n AND t.p = {p} \
             {matched} WHEN NOT MATCHED THEN INSERT *"
        )
    };
    let upsert = |p| merge(p, "WHEN MATCHED THEN UPDATE SET *");
    let (update, delete) = ("UPDATE shop.t SET n = 0 WHERE p = 1", "DELETE FROM shop.t WHERE p = 2");
    let cases = [
        (update, delete, false),
        (delete, update, false),
        ("UPDATE shop.t SET n = 0 WHERE abs(p) IN (1, 7) AND n > 0", delete, false),
        ("INSERT INTO shop.t SELECT n, 3 FROM shop.v WHERE p = 1", delete, false),
        (&upsert(3), &upsert(4), false),
        (&merge(3, ""), &upsert(4), false),
        (&upsert(3), &upsert(3), true),
        (&merge(3, ""), &upsert(3), true),
        (update, "UPDATE shop.t SET p = 1 WHERE p = 2", true),
        ("UPDATE shop.t SET n = 0 WHERE n = 1", delete, true),
        ("UPDATE shop.t SET n = 0 WHERE p = 1 OR n = 7", delete, true),
        ("UPDATE shop.t SET n = (SELECT max(n) FROM shop.t) WHERE p = 1", delete, true),
        (&merge(1, "WHEN NOT MATCHED BY SOURCE THEN DELETE"), &upsert(3), true),
        ("INSERT OVERWRITE shop.t FROM shop.t WHERE p = 1", &upsert(3), true),
    ];
    for (late, first, expected) in cases {
        assert_eq!(conflicts(late, first).await, expected, "{late}, after {first}");
    }
}

#[tokio::test]
async fn an_insert_that_reads_its_table_by_any_name_is_no_blind_append() {
    for (source, expected) in [
        ("shop.t", true),
        ("'shop/t/'", true),
        ("shop.v", true),
        ("'shop/t/*/*.parquet'", true),
        ("(SELECT 1 AS n)", false),
    ] {
        let insert = format!("INSERT INTO shop.t SELECT max(n) + 1, 1 FROM {source}");
        assert_eq!(conflicts(&insert, "DELETE FROM shop.t WHERE p = 2").await, expected, "{source}");
    }
}

#[tokio::test]
async fn a_change_of_some_partitions_conflicts_only_there_and_one_of_columns_everywhere() {
    let merge = "MERGE INTO shop.t USING (SELECT 9 AS n) s ON t.n = s.n AND p = 1 \
                 WHEN NOT MATCHED BY SOURCE AND p = 1 THEN DELETE";
    for late in ["INSERT OVERWRITE shop.t PARTITION (p = 1) SELECT 9", merge] {
        assert!(!conflicts(late, "DELETE FROM shop.t WHERE p = 2").await, "{late}");
        assert!(conflicts(late, "UPDATE shop.t SET p = 1 WHERE p = 2").await, "{late}");
    }
    let (insert, alter) = ("INSERT INTO shop.t VALUES (3, 3)", "ALTER TABLE shop.t RENAME n TO m");
    assert!(conflicts(alter, insert).await && conflicts(insert, alter).await);
    assert!(conflicts(insert, "ALTER TABLE shop.t RENAME TO u").await);
}

#[tokio::test]
async fn a_commit_that_stops_within_a_rename_is_finished_by_its_repeat() {
    let stop_after = async |calls: usize| {
        let (mesh, mut session) = (Mesh::new(1), shoal_sql::Session::default());
        mesh.sql("CREATE TABLE s.a AS SELECT 1 AS n").await.unwrap();
        let change = calls.is_multiple_of(2).then_some("ALTER TABLE s.b ADD m INT");
        for sql in ["BEGIN", "ALTER TABLE s.a RENAME TO b"].into_iter().chain(change) {
            mesh.sql_in(&mut session, sql).await.unwrap();
        }
        mesh.fail_after(calls);
        let is_stopped = mesh.sql_in(&mut session.clone(), "COMMIT").await.is_err();
        mesh.fail_after(1 << 30);
        mesh.sql_in(&mut session, "COMMIT").await.unwrap();
        assert_eq!(value(&mesh, "SELECT n FROM s.b VERSION AS OF 0").await, "1");
        assert_eq!(mesh.sql("DESCRIBE s.b").await.unwrap().rows(), 1 + change.iter().len());
        assert!(mesh.names().iter().all(|name| name.starts_with("s/b/")), "{calls}: {:?}", mesh.names());
        is_stopped
    };
    // All at once, since each waits for the rename that it has interrupted.
    let stopped = futures::future::join_all((0..230).step_by(7).map(|calls| Box::pin(stop_after(calls)))).await;
    assert!(stopped.contains(&true) && stopped.last() == Some(&false));
}

#[tokio::test]
async fn a_merge_of_few_rows_is_split_unless_its_source_draws_values() {
    for (amount, is_split) in [("-1", true), ("CAST(floor(random()) AS BIGINT) - 1", false)] {
        let mesh = Mesh::new(2);
        mesh.sql("CREATE TABLE shop.t AS SELECT value AS id, value * 7 AS amount FROM range(20000)").await.unwrap();
        let merge = format!(
            "MERGE INTO shop.t t USING (SELECT id, {amount} AS amount FROM (VALUES (3), (4), (-5), (NULL)) v (id)) s \
             ON t.id = s.id WHEN MATCHED AND t.id = 4 THEN DELETE WHEN MATCHED THEN UPDATE SET * \
             WHEN NOT MATCHED THEN INSERT * WHEN NOT MATCHED BY SOURCE AND t.id = 9 THEN DELETE"
        );
        let plan = mesh.sql(&merge).await.unwrap().plan;
        assert_eq!(plan.stages.iter().any(|stage| stage.title.contains("union")), is_split, "{amount}");
        assert_eq!(value(&mesh, "SELECT count(*) FROM shop.t").await, "20000");
        assert_eq!(value(&mesh, "SELECT count(*) FROM shop.t WHERE amount = id * 7").await, "19997");
        let changed = "SELECT list(coalesce(id, 0) ORDER BY id) FROM shop.t WHERE amount = -1";
        assert_eq!(value(&mesh, changed).await, "[-5, 3, 0]");
    }
}

#[tokio::test]
async fn texts_are_stored_alike_before_and_after_a_task_has_too_many_to_hand_over() {
    let mesh = Mesh::new(1);
    let text = "CASE WHEN value % 9 > 0 THEN arrow_cast(lpad(value::VARCHAR, 100, '0'), 'Utf8View') END";
    let rows = format!("SELECT value AS id, {text} AS text FROM range(60000)");
    mesh.sql(&format!("CREATE TABLE shop.t AS {rows}")).await.unwrap();
    let stored = mesh.sql("SELECT id, text FROM shop.t").await.unwrap();
    assert_eq!(stored.fingerprint, mesh.sql(&rows).await.unwrap().fingerprint);
    assert_eq!(value(&mesh, "SELECT id FROM shop.t WHERE text = lpad('59999', 100, '0')").await, "59999");
}
