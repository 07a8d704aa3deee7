//! Keys hold when writes race, fail or come from another engine, and their check reads little.

use std::sync::Arc;

use parquet::arrow::ArrowWriter;
use shoal_types::{Error, ErrorCode, Query};

use super::{planned, value};
use crate::mesh::Mesh;

async fn mesh_with(statements: &[&str]) -> Arc<Mesh> {
    let mesh = Mesh::new(2);
    for sql in statements {
        mesh.lines(sql).await;
    }
    mesh
}

fn data_files(mesh: &Mesh, folder: &str) -> Vec<String> {
    mesh.names().into_iter().filter(|name| name.starts_with(folder) && name.ends_with(".parquet")).collect()
}

#[tokio::test]
async fn of_concurrent_inserts_only_one_with_the_same_key_fails_and_it_leaves_no_file() {
    let mesh = mesh_with(&["CREATE TABLE s.t (id INT PRIMARY KEY)"]).await;
    let mut plans = Vec::new();
    for values in ["(1), (3)", "(2)", "(3)", "(3) ON CONFLICT DO NOTHING"] {
        plans.push(planned(&mesh, &format!("INSERT INTO s.t VALUES {values}")).await);
    }
    let run = async |at: usize| mesh.run(plans[at].clone(), Query::TASK_MEMORY_BYTES).await.err();
    assert_eq!((run(0).await, run(1).await, run(0).await), (None, None, None));
    assert!(run(2).await.unwrap().is(ErrorCode::UniqueViolation));
    // The upsert is planned again after a conflict.
    assert!(matches!(run(3).await, Some(Error::Conflict { .. })));
    assert_eq!(data_files(&mesh, "s/t/").len(), 2);
}

#[tokio::test]
async fn a_check_reads_only_the_files_that_can_hold_its_keys() {
    let mesh =
        mesh_with(&["CREATE TABLE s.t (id BIGINT PRIMARY KEY)", "CREATE TABLE s.c (id INT REFERENCES s.t)"]).await;
    let mut others = Vec::new();
    for first in [100, 300, 200] {
        others = data_files(&mesh, "s/t/");
        mesh.lines(&format!("INSERT INTO s.t FROM range({first}, {first} + 50)")).await;
    }
    assert_eq!(others.len(), 2);
    others.iter().for_each(|name| mesh.lose(name));
    mesh.lines("INSERT INTO s.t VALUES (1), (260), (999)").await;
    mesh.lines("INSERT INTO s.c VALUES (201), (999)").await;
    assert!(mesh.sql("INSERT INTO s.t VALUES (210)").await.err().unwrap().is(ErrorCode::UniqueViolation));
    assert!(matches!(mesh.sql("INSERT INTO s.t VALUES (110)").await, Err(Error::BadData { .. })));
}

#[tokio::test]
async fn a_check_reads_no_other_column() {
    let wide = "INSERT INTO s.t SELECT 2 * value, md5(value::VARCHAR) || md5((-value)::VARCHAR) FROM range(40000)";
    let mesh = mesh_with(&["CREATE TABLE s.t (id BIGINT PRIMARY KEY, text VARCHAR)", wide]).await;
    let before = mesh.bytes_read();
    mesh.lines("INSERT INTO s.t VALUES (40001, '')").await;
    let read_for_check = mesh.bytes_read() - before;
    mesh.lines("SELECT max(text || '') FROM s.t").await;
    let read_for_text = mesh.bytes_read() - before - read_for_check;
    assert!(0 < read_for_check && read_for_check < read_for_text / 2, "{read_for_check} {read_for_text}");
}

#[tokio::test]
async fn duplicates_of_another_engine_stop_only_the_writes_that_add_keys() {
    let mesh =
        mesh_with(&["CREATE TABLE s.t (id INT PRIMARY KEY, n INT)", "INSERT INTO s.t VALUES (1, 0), (2, 0), (3, 0)"])
            .await;
    let (rows, mut file) = (mesh.sql("SELECT 1::INT AS id, 1::INT AS n").await.unwrap().table(), Vec::new());
    let mut writer = ArrowWriter::try_new(&mut file, rows.schema(), None).unwrap();
    writer.write(&rows).unwrap();
    writer.close().unwrap();
    let bytes = file.len();
    mesh.put("s/t/other.parquet", file);
    let add = format!(
        r#"{{"add":{{"path":"other.parquet","size":{bytes},"partitionValues":{{}},"modificationTime":1,"dataChange":true}}}}"#
    );
    mesh.put("s/t/_delta_log/00000000000000000002.json", add);
    for sql in
        ["OPTIMIZE s.t", "DELETE FROM s.t WHERE id = 3", "UPDATE s.t SET n = n + 1", "RESTORE s.t TO VERSION AS OF 2"]
    {
        mesh.lines(sql).await;
        let refusal = mesh.sql("INSERT INTO s.t VALUES (9, 0)").await.err().unwrap();
        assert!(refusal.to_string().ends_with("(id) = (1)"), "{sql}: {refusal}");
    }
    mesh.lines("DELETE FROM s.t WHERE n = 1").await;
    mesh.lines("INSERT INTO s.t VALUES (9, 0)").await;
}

#[tokio::test]
async fn of_a_delete_and_a_concurrent_reference_the_later_fails() {
    for is_delete_first in [true, false] {
        let tables =
            ["CREATE TABLE s.p (id INT PRIMARY KEY) AS VALUES (1), (2)", "CREATE TABLE s.c (id INT REFERENCES s.p)"];
        let mesh = mesh_with(&tables).await;
        let mut plans =
            [planned(&mesh, "INSERT INTO s.c VALUES (1)").await, planned(&mesh, "DELETE FROM s.p WHERE id = 1").await];
        plans.rotate_left(usize::from(is_delete_first));
        let [first, second] = plans.map(|plan| mesh.run(plan, Query::TASK_MEMORY_BYTES));
        first.await.unwrap();
        assert!(second.await.err().unwrap().is(ErrorCode::ForeignKeyViolation));
    }
}

#[tokio::test]
async fn show_create_has_the_present_names_of_a_parent() {
    let mesh = mesh_with(&[
        "CREATE TABLE s.p (id INT PRIMARY KEY)",
        "CREATE TABLE s.c (n SERIAL UNIQUE, id INT REFERENCES s.p INITIALLY DEFERRED)",
        "ALTER TABLE s.p RENAME id TO code",
        "ALTER TABLE s.p RENAME TO q",
    ])
    .await;
    let shown = [
        "CREATE TABLE s.c (",
        "  n INTEGER NOT NULL GENERATED BY DEFAULT AS IDENTITY,",
        "  id INTEGER,",
        "  CONSTRAINT c_n_key UNIQUE (n),",
        "  CONSTRAINT c_id_fkey FOREIGN KEY (id) REFERENCES s.q (code) DEFERRABLE INITIALLY DEFERRED",
        ")",
    ];
    assert_eq!(value(&mesh, "SHOW CREATE TABLE s.c").await, shown.join("\n"));
}

async fn mesh_with_family() -> Arc<Mesh> {
    mesh_with(&[
        "CREATE TABLE s.p (id INT PRIMARY KEY) AS VALUES (1), (2)",
        "CREATE TABLE s.c (id INT REFERENCES s.p) AS VALUES (1)",
    ])
    .await
}

async fn assert_orphan(mesh: &Arc<Mesh>, sql: &str) {
    assert!(mesh.sql(sql).await.err().is_some_and(|error| error.is(ErrorCode::ForeignKeyViolation)), "{sql}");
}

#[tokio::test]
async fn nothing_references_the_copy_of_a_parent() {
    let mesh = mesh_with_family().await;
    mesh.copy_folder("s/p/", "s/copy/");
    for sql in ["DELETE FROM s.copy", "ALTER TABLE s.copy RENAME TO other", "DROP TABLE s.other CASCADE"] {
        mesh.lines(sql).await;
    }
    assert_orphan(&mesh, "INSERT INTO s.c VALUES (9)").await;
    assert_orphan(&mesh, "DELETE FROM s.p").await;
}

#[tokio::test]
async fn the_foreign_key_of_a_copied_child_is_not_enforced_until_it_is_added_again() {
    let mesh = mesh_with_family().await;
    mesh.copy_folder("s/c/", "s/copy/");
    mesh.copy_folder("s/c/", "far/c/");
    let again = "ALTER TABLE s.copy DROP CONSTRAINT c_id_fkey, ADD FOREIGN KEY (id) REFERENCES s.p";
    for name in ["s.copy", "far.c"] {
        mesh.lines(&format!("INSERT INTO {name} VALUES (9)")).await;
        assert_orphan(&mesh, again).await;
        assert!(value(&mesh, &format!("SHOW CREATE TABLE {name}")).await.contains("NOT ENFORCED"));
    }
    mesh.lines("DROP TABLE s.c").await;
    assert!(mesh.sql("ALTER TABLE s.copy RENAME TO c").await.err().unwrap().hint().contains("DROP CONSTRAINT"));
    for sql in ["DELETE FROM s.copy WHERE id = 9", again, "ALTER TABLE s.copy RENAME TO c"] {
        mesh.lines(sql).await;
    }
    assert_orphan(&mesh, "DELETE FROM s.p").await;
}

#[tokio::test]
async fn tables_that_are_copied_together_keep_their_foreign_key() {
    let mesh = mesh_with_family().await;
    mesh.copy_folder("s/", "t/");
    assert_orphan(&mesh, "INSERT INTO t.c VALUES (9)").await;
    assert_orphan(&mesh, "DELETE FROM t.p").await;
    mesh.lines("DELETE FROM t.c").await;
    mesh.lines("DELETE FROM t.p").await;
}
