//! What transactions leave in the store, also when their commit is interrupted.

use std::sync::Arc;

use arrow::array::AsArray;
use arrow::datatypes::Int64Type;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use shoal_sql::Session;
use shoal_types::Error;

use super::mesh::Mesh;

/// Returns a mesh, and a session that is about to commit changes of every kind.
async fn before_commit() -> (Arc<Mesh>, Vec<String>, Session) {
    let (mesh, mut session) = (Mesh::new(2), Session::default());
    mesh.sql("CREATE TABLE s.orders AS SELECT 1 AS id").await.unwrap();
    mesh.sql("CREATE VIEW s.latest AS SELECT 0 AS id").await.unwrap();
    let names = mesh.names();
    for sql in [
        "BEGIN",
        "CREATE TABLE s.archive AS FROM s.orders",
        "TRUNCATE s.orders",
        "INSERT INTO s.orders VALUES (2)",
        "CREATE OR REPLACE VIEW s.latest AS FROM s.orders",
    ] {
        mesh.sql_in(&mut session, sql).await.unwrap();
    }
    (mesh, names, session)
}

async fn check_committed_once(mesh: &Arc<Mesh>) {
    let sql = "FROM s.archive a, s.latest l WHERE a.id = 1 AND l.id = 2";
    assert_eq!(mesh.sql(sql).await.unwrap().rows(), 1);
    assert_eq!(mesh.sql("DESCRIBE HISTORY s.orders").await.unwrap().rows(), 2);
    assert!(mesh.names().iter().all(|name| !name.contains("_shoal-pending")), "{:?}", mesh.names());
}

#[tokio::test]
async fn a_rollback_leaves_no_file_and_nothing_to_commit() {
    let (mesh, names, session) = before_commit().await;
    mesh.sql_in(&mut session.clone(), "ROLLBACK").await.unwrap();
    assert_eq!(mesh.names(), names);
    let error = mesh.sql_in(&mut session.clone(), "COMMIT").await.err().unwrap();
    assert!(error.to_string().contains("gone"), "{error}");
}

#[tokio::test]
async fn a_commit_whose_answer_was_lost_survives_a_repeat_and_a_rollback() {
    let (mesh, _, session) = before_commit().await;
    for _ in 0..2 {
        mesh.sql_in(&mut session.clone(), "COMMIT").await.unwrap();
        check_committed_once(&mesh).await;
    }
    let error = mesh.sql_in(&mut session.clone(), "ROLLBACK").await.err().unwrap();
    assert!(error.to_string().contains("cannot be rolled back"), "{error}");
    check_committed_once(&mesh).await;
}

#[tokio::test]
async fn a_commit_that_stops_at_any_call_is_finished_by_its_repeat() {
    for calls in 0.. {
        let (mesh, _, session) = before_commit().await;
        mesh.fail_after(calls);
        let is_stopped = mesh.sql_in(&mut session.clone(), "COMMIT").await.is_err();
        let has_failed = mesh.end_failure();
        if is_stopped {
            let error = mesh.sql_in(&mut session.clone(), "ROLLBACK").await.err().unwrap();
            assert!(error.to_string().contains("COMMIT has begun"), "{calls}: {error}");
        }
        mesh.sql_in(&mut session.clone(), "COMMIT").await.unwrap();
        check_committed_once(&mesh).await;
        if !has_failed {
            break;
        }
    }
}

#[tokio::test]
async fn the_files_of_a_session_that_has_died_go_when_they_expire() {
    let (mesh, _, mut session) = before_commit().await;
    mesh.put("s/_shoal-pending/1700000000000-ab/cd/part-0.csv", "id\n1\n");
    mesh.sql_in(&mut session, "COMMIT").await.unwrap();
    check_committed_once(&mesh).await;
}

#[tokio::test]
async fn a_commit_adds_no_file_that_a_vacuum_has_deleted() {
    let (mesh, _, mut session) = before_commit().await;
    mesh.sql("VACUUM s.orders RETAIN 0 HOURS FORCE").await.unwrap();
    let error = mesh.sql_in(&mut session, "COMMIT").await.err().unwrap();
    assert!(error.to_string().contains("gone"), "{error}");
    assert_eq!(mesh.sql("FROM s.orders WHERE id = 1").await.unwrap().rows(), 1);
    assert!(mesh.names().iter().all(|name| !name.starts_with("s/archive/")));
}

/// Creates `s.a` and `s.b`, and returns the statements that add a row to both at once.
async fn two_tables(mesh: &Arc<Mesh>) -> [&'static str; 4] {
    for table in ["s.a", "s.b"] {
        mesh.sql(&format!("CREATE TABLE {table} AS SELECT 1 AS id")).await.unwrap();
    }
    ["BEGIN", "INSERT INTO s.a VALUES (2)", "INSERT INTO s.b VALUES (2)", "COMMIT"]
}

#[tokio::test]
async fn read_committed_sees_no_half_of_a_commit_beside_its_own_changes() {
    let (mesh, mut reader, mut writer) = (Mesh::new(1), Session::default(), Session::default());
    let joint = two_tables(&mesh).await;
    for sql in ["BEGIN ISOLATION LEVEL READ COMMITTED", "INSERT INTO s.a VALUES (3)"] {
        mesh.sql_in(&mut reader, sql).await.unwrap();
    }
    for sql in joint {
        mesh.sql_in(&mut writer, sql).await.unwrap();
    }
    let halves = "SELECT id FROM s.b WHERE id = 2 UNION ALL SELECT id FROM s.a WHERE id = 2";
    assert_eq!(mesh.sql_in(&mut reader, halves).await.unwrap().rows(), 2);
    mesh.sql_in(&mut reader, "COMMIT").await.unwrap();
    assert_eq!(mesh.sql(halves).await.unwrap().rows(), 2);
}

/// Three sessions move money between three tables, replace them and read them, statement by statement in a random order.
#[tokio::test]
async fn interleaved_transactions_keep_the_sum_of_a_bank_and_lose_no_update() {
    const TOTAL: &str = "SELECT (SELECT sum(n) FROM s.t0) + (SELECT sum(n) FROM s.t1) + (SELECT sum(n) FROM s.t2)";
    let value = |answer: super::mesh::Answer| answer.table().column(0).as_primitive::<Int64Type>().value(0);
    for seed in 0..2 {
        let (mesh, mut random, mut balances) = (Mesh::new(2), StdRng::seed_from_u64(seed), [100; 3]);
        for table in 0..3 {
            mesh.sql(&format!("CREATE TABLE s.t{table} AS SELECT 100 AS n")).await.unwrap();
        }
        // Each with its statements that are left, the last first, and its transfer.
        let mut sessions: [(Session, Vec<String>, [usize; 2]); 3] = Default::default();
        let mut commits = 0;
        while commits < 6 {
            let (session, statements, transfer) = &mut sessions[random.random_range(0..3)];
            let Some(sql) = statements.pop() else {
                let from = random.random_range(0..3);
                *transfer = [from, (from + random.random_range(1..3)) % 3];
                let mut change = |table: usize, by: i64| match random.random_range(0..3) {
                    0 => format!("UPDATE s.t{table} SET n = n + {by}"),
                    1 => format!("INSERT INTO s.t{table} VALUES ({by})"),
                    _ => format!("CREATE OR REPLACE TABLE s.t{table} AS SELECT sum(n) + {by} AS n FROM s.t{table}"),
                };
                let (debit, credit) = (change(transfer[0], -1), change(transfer[1], 1));
                // An UPDATE is to change one row.
                let one_row = |sql: String| match sql.split_once(" SET ") {
                    Some((table, _)) => format!("{sql} WHERE n = (SELECT max(n) FROM {})", &table["UPDATE ".len()..]),
                    None => sql,
                };
                *statements = vec!["COMMIT".into(), TOTAL.into(), one_row(credit), one_row(debit), "BEGIN".into()];
                continue;
            };
            match (mesh.sql_in(session, &sql).await, sql.as_str()) {
                (Ok(answer), TOTAL) => assert_eq!(value(answer), 300, "seed {seed}"),
                (Ok(_), "COMMIT") => {
                    balances[transfer[0]] -= 1;
                    balances[transfer[1]] += 1;
                    commits += 1;
                }
                (Ok(_), _) => {}
                (Err(Error::Conflict { .. }), _) => *statements = vec!["ROLLBACK".into()],
                (Err(error), _) => panic!("seed {seed}: {sql}: {error}"),
            }
        }
        for (table, balance) in balances.into_iter().enumerate() {
            assert_eq!(
                value(mesh.sql(&format!("SELECT sum(n) FROM s.t{table}")).await.unwrap()),
                balance,
                "seed {seed}"
            );
        }
    }
}
