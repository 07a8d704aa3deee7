//! What transactions leave in the store, also when their commit is interrupted.

use std::sync::Arc;

use shoal_sql::Session;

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
