//! Nobody sees a name that a transaction creates before its commit is decided, wherever that commit stops.

use std::sync::Arc;

use shoal_sql::Session;
use shoal_types::Error;

use super::mesh::Mesh;
use super::seeds;

const NEW_TABLE: &str = "CREATE TABLE s.new AS SELECT 1 AS id";

/// Each creates `s.new` with one row, and has another step that decides. The query then gives no rows.
const TRANSACTIONS: [(&[&str], &str); 8] = [
    (&[NEW_TABLE, "DELETE FROM s.a"], "FROM s.a"),
    (&[NEW_TABLE, "CREATE OR REPLACE TABLE s.a (id BIGINT)"], "FROM s.a"),
    (&[NEW_TABLE, "DROP TABLE s.a"], "FROM information_schema.tables WHERE table_name = 'a'"),
    (&[NEW_TABLE, "UPDATE s.a SET id = 0", "TRUNCATE s.b"], "FROM s.b"),
    (&[NEW_TABLE, "CREATE TABLE s.z (id BIGINT)"], "FROM s.z"),
    (&[NEW_TABLE, "CREATE VIEW s.z AS FROM s.a WHERE false"], "FROM s.z"),
    (&["CREATE VIEW s.new AS SELECT 1 AS id", "DELETE FROM s.a"], "FROM s.a"),
    (&["ALTER TABLE s.b RENAME TO new", "DELETE FROM s.a"], "FROM s.a"),
];

/// By default a commit is stopped at one of so many calls to the store.
const STRIDE: usize = 19;

async fn before_commit(statements: &[&str]) -> (Arc<Mesh>, Session) {
    let (mesh, mut session) = (Mesh::new(1), Session::default());
    for table in ["s.a", "s.b"] {
        mesh.lines(&format!("CREATE TABLE {table} AS SELECT 1 AS id")).await;
    }
    for sql in ["BEGIN"].iter().chain(statements) {
        mesh.sql_in(&mut session, sql).await.unwrap_or_else(|error| panic!("{sql}: {error}"));
    }
    (mesh, session)
}

/// Stops a commit, lets another session use what it sees, and repeats the commit. Returns whether it was stopped, and
/// whether the new name was hidden.
async fn check_stop((statements, decided): (&[&str], &str), calls: usize) -> (bool, bool) {
    let (mesh, session) = before_commit(statements).await;
    let case = format!("{statements:?} after {calls} calls");
    mesh.fail_after(calls);
    let _ = mesh.sql_in(&mut session.clone(), "COMMIT").await;
    let was_stopped = mesh.end_failure();
    let seen = mesh.sql("FROM s.new").await;
    let is_hidden = matches!(&seen, Err(Error::Invalid { .. }));
    if seen.is_ok() {
        assert_eq!(mesh.lines(decided).await, [""; 0], "{case}");
    }
    let is_written = mesh.sql("INSERT INTO s.new VALUES (7)").await.is_ok();
    assert!(seen.is_ok() || !is_written, "{case}");
    // These rule the transaction out, unless it is decided.
    for rival in ["CREATE OR REPLACE TABLE s.a AS SELECT 2 AS id", "CREATE TABLE s.z (other INT)"] {
        let _ = mesh.sql(rival).await;
    }
    let outcome = mesh.sql_in(&mut session.clone(), "COMMIT").await.map(drop);
    match (&outcome, mesh.sql("SELECT id FROM s.new ORDER BY id").await) {
        (Ok(()), Ok(rows)) => assert_eq!(rows.lines(), ["1", "7"][..1 + usize::from(is_written)], "{case}"),
        (Err(_), Err(Error::NotFound { .. })) => assert!(seen.is_err(), "{case}: {outcome:?}"),
        (_, rows) => panic!("{case}: {outcome:?}, {:?}", rows.map(|rows| rows.lines())),
    }
    assert!(mesh.names().iter().all(|name| !name.contains("undecided")), "{case}: {:?}", mesh.names());
    (was_stopped, is_hidden)
}

#[tokio::test]
async fn a_name_that_anybody_has_seen_stays_with_their_rows() {
    let mut hidden = 0;
    for (number, transaction) in TRANSACTIONS.into_iter().enumerate() {
        for offset in seeds::sample(0..STRIDE) {
            for calls in ((number + offset) % STRIDE..).step_by(STRIDE) {
                let (was_stopped, is_hidden) = check_stop(transaction, calls).await;
                hidden += usize::from(is_hidden);
                if !was_stopped {
                    break;
                }
            }
        }
    }
    assert!(hidden > 0);
}

#[tokio::test]
async fn the_name_of_an_abandoned_commit_can_be_dropped() {
    for calls in 0.. {
        let (mesh, session) = before_commit(TRANSACTIONS[0].0).await;
        mesh.fail_after(calls);
        assert!(mesh.sql_in(&mut session.clone(), "COMMIT").await.is_err(), "no stop has left the name hidden");
        mesh.end_failure();
        if mesh.names().iter().any(|name| name.starts_with("s/new/_delta_log/")) {
            let error = mesh.sql(NEW_TABLE).await.err().unwrap();
            assert!(error.to_string().contains("COMMIT has not ended"), "{error}");
            // The files of this store are as old as the epoch.
            mesh.lines("DROP TABLE s.new").await;
            mesh.lines(NEW_TABLE).await;
            return;
        }
    }
}

#[tokio::test]
async fn a_retained_table_comes_back_although_its_transaction_has_created_the_name_again() {
    let own_retention = "ALTER TABLE s.a SET TBLPROPERTIES ('shoal.droppedTableRetentionDuration' = '90 days')";
    for (setup, drop) in [("SELECT 1", "DROP TABLE s.a RETAIN 90 DAYS"), (own_retention, "DROP TABLE s.a")] {
        let (mesh, mut session) = (Mesh::new(1), Session::default());
        for sql in
            ["CREATE TABLE s.a AS SELECT 1 AS id", setup, "BEGIN", drop, "CREATE TABLE s.a AS SELECT 'new' AS word"]
        {
            mesh.sql_in(&mut session, sql).await.unwrap_or_else(|error| panic!("{sql}: {error}"));
        }
        for _ in 0..2 {
            mesh.sql_in(&mut session.clone(), "COMMIT").await.unwrap();
        }
        assert_eq!(mesh.lines("SHOW DROPPED TABLES").await.len(), 1);
        for sql in ["VACUUM s.a RETAIN 0 HOURS FORCE", "ALTER TABLE s.a RENAME TO newer", "UNDROP TABLE s.a"] {
            mesh.lines(sql).await;
        }
        assert_eq!(mesh.lines("FROM s.a, s.newer").await, ["1,new"]);
    }
}
