//! Statements that a job's next coordinator plans again.

use std::sync::Arc;

use bytes::Bytes;
use futures::future::BoxFuture;
use shoal_ports::{CommitSearch, Compute, Planning, TableFile, TableStore};
use shoal_types::{ChunkId, JobId, JobPlan, Query, QuerySource, Result};

use super::mesh::{Answer, Asker, Mesh};

/// What a coordinator of one job answers to its planner.
struct Coordinator {
    asker: Asker,
    job: u8,
    is_repeated: bool,
}

impl Planning for Coordinator {
    fn resolve(&self, table: String) -> BoxFuture<'static, Result<Vec<TableFile>>> {
        self.asker.resolve(table)
    }

    fn read_chunk(&self, chunk: ChunkId, range: Option<(u32, u32)>) -> BoxFuture<'static, Result<Bytes>> {
        self.asker.read_chunk(chunk, range)
    }

    fn evaluate(&self, plan: JobPlan) -> BoxFuture<'static, Result<Vec<Bytes>>> {
        self.asker.evaluate(plan)
    }

    fn table_store(&self) -> Option<Arc<dyn TableStore>> {
        self.asker.table_store()
    }

    fn job(&self) -> Option<JobId> {
        Some(JobId::from_bytes([self.job; 10]))
    }

    fn is_repeated(&self) -> bool {
        self.is_repeated
    }
}

/// Runs a statement as the first coordinator of a job, or as its successor on another engine.
async fn run(mesh: &Arc<Mesh>, job: u8, is_repeated: bool, sql: &str) -> Result<Answer> {
    let planning = Arc::new(Coordinator { asker: Asker(Arc::clone(mesh)), job, is_repeated });
    let plan = mesh.engines[usize::from(is_repeated)].plan(Query::new(sql), planning).await?;
    mesh.run(plan, Query::TASK_MEMORY_BYTES).await
}

#[tokio::test]
async fn a_statement_that_is_planned_again_has_one_effect_and_one_answer() {
    let mesh = Mesh::new(2);
    let statements = [
        "CREATE SCHEMA shop",
        "CREATE TABLE shop.t (n INT)",
        "INSERT INTO shop.t VALUES (1), (2)",
        "ALTER TABLE shop.t ADD COLUMN m INT",
        "COMMENT ON TABLE shop.t IS 'numbers'",
        "WITH one AS (SELECT 1 AS n) DELETE FROM shop.t WHERE n IN (SELECT n FROM one)",
        "CREATE VIEW shop.v AS FROM shop.t",
        "COMMENT ON VIEW shop.v IS 'all of them'",
        "VACUUM shop.t",
        "DROP VIEW shop.v",
        "CREATE OR REPLACE TABLE shop.t (k INT)",
        "CREATE SCHEMA other",
        "DROP SCHEMA other",
        "CREATE TABLE more.a CLONE shop.t VERSION AS OF 1",
        "ALTER TABLE more.a RENAME n TO k",
        "ALTER TABLE more.a RENAME TO b",
        "CREATE VIEW more.v AS FROM more.b",
        "ALTER VIEW more.v RENAME TO w",
        "DROP SCHEMA more CASCADE",
    ];
    let mut answers = Vec::new();
    for (job, sql) in (1..).zip(statements) {
        assert!(mesh.engines[0].is_write(&QuerySource::sql(sql)), "{sql}");
        let first = run(&mesh, job, false, sql).await.unwrap().text();
        let names = mesh.names();
        assert_eq!(run(&mesh, job, true, sql).await.unwrap().text(), first, "{sql}");
        assert_eq!(mesh.names(), names, "{sql}");
        answers.push(first);
    }
    // Others have written since.
    for (job, (sql, first)) in (1..=6).zip(statements.into_iter().zip(answers)) {
        assert_eq!(run(&mesh, job, true, sql).await.unwrap().text(), first, "{sql}");
    }
    assert_eq!(mesh.sql("DESCRIBE HISTORY shop.t").await.unwrap().rows(), 6);

    run(&mesh, 99, false, "DROP TABLE shop.t").await.unwrap();
    let again = run(&mesh, 99, true, "DROP TABLE shop.t").await.unwrap().table();
    assert_eq!(again.column_by_name("deleted").unwrap().null_count(), 1);
    for (job, sql) in [(100, "UNDROP TABLE shop.t"), (101, "RESTORE TABLE shop.t TO VERSION AS OF 1")] {
        let first = run(&mesh, job, false, sql).await.unwrap().text();
        assert_eq!(run(&mesh, job, true, sql).await.unwrap().text(), first, "{sql}");
    }
}

#[tokio::test]
async fn a_successor_makes_what_was_not_made_and_fails_on_what_another_job_has_made() {
    let mesh = Mesh::new(2);
    let statements = [
        "CREATE SCHEMA shop",
        "CREATE TABLE shop.t (n INT)",
        "ALTER TABLE shop.t ADD COLUMN m INT",
        "CREATE VIEW shop.v AS SELECT m FROM shop.t",
    ];
    for (job, sql) in (1..).zip(statements) {
        run(&mesh, job, true, sql).await.unwrap();
        let error = run(&mesh, job + 100, true, sql).await.err().unwrap().to_string();
        assert!(error.contains("already"), "{sql}: {error}");
    }
    assert!(run(&mesh, 99, true, "DROP VIEW shop.t").await.is_err());
    assert_eq!(mesh.sql("FROM shop.v").await.unwrap().rows(), 0);
    assert!(!mesh.engines[0].is_write(&QuerySource::sql("FROM shop.v")));
}

#[tokio::test]
async fn the_log_tells_whether_a_job_has_committed_and_gives_its_answer() {
    let mesh = Mesh::new(2);
    let search = async |job, sql| {
        let planning = Arc::new(Coordinator { asker: Asker(Arc::clone(&mesh)), job, is_repeated: true });
        mesh.engines[1].find_commit(QuerySource::sql(sql), 0, planning).await.unwrap()
    };
    for (job, sql) in (1..).zip(["CREATE TABLE shop.t AS SELECT 1 AS n", "INSERT INTO shop.t VALUES (2), (3)"]) {
        assert_eq!(search(job, sql).await, CommitSearch::Absent, "{sql}");
        let answer = run(&mesh, job, false, sql).await.unwrap().text();
        let CommitSearch::Found(plan) = search(job, sql).await else { panic!("{sql} is not found") };
        assert_eq!(mesh.run(plan, Query::TASK_MEMORY_BYTES).await.unwrap().text(), answer);
    }
    for sql in ["DROP TABLE shop.t", "COPY (FROM shop.t) TO 'out/a.csv'"] {
        assert_eq!(search(3, sql).await, CommitSearch::Untraceable, "{sql}");
    }
}
