//! Tables and Parquet files in which 0.6.0 has stored dates and numbers as text with a format.

use std::path::Path;
use std::process::Command;
use std::sync::Arc;

use shoal_sql::Session;

use super::mesh::Mesh;

const ARCHIVE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../tests/released/formats-0.6.0.tar.gz");

const SUMMARY: &str = "SELECT min(day), sum(kg), max(n), arg_max(id, sent), count(DISTINCT day) FROM T WHERE id < 4";
const SUMMED: [&str; 1] = ["2025-12-01,1253.0,100,2,2"];

fn released() -> Arc<Mesh> {
    let (mesh, dir) = (Mesh::new(2), tempfile::tempdir().unwrap());
    let listed = Command::new("tar").arg("-xvzf").arg(ARCHIVE).arg("-C").arg(dir.path()).output().unwrap();
    for name in String::from_utf8(listed.stdout).unwrap().lines().filter(|name| !name.ends_with('/')) {
        mesh.put(name, std::fs::read(Path::new(dir.path()).join(name)).unwrap());
    }
    mesh
}

async fn declaration(mesh: &Arc<Mesh>, table: &str) -> String {
    mesh.lines(&format!("SHOW CREATE TABLE {table}")).await.concat().replace('"', "")
}

#[tokio::test]
async fn a_stored_format_is_read_as_its_type() {
    let mesh = released();
    for table in ["s.orders", "'s/orders.parquet'"] {
        assert_eq!(mesh.lines(&SUMMARY.replace(" T ", &format!(" {table} "))).await, SUMMED);
        for (refused, cause) in [("left(day, 2)", "read as DATE"), ("max(either)", "which number is the day")] {
            let error = mesh.sql(&format!("SELECT {refused} FROM {table}")).await.err().unwrap();
            assert!(error.to_string().contains(cause), "{refused}: {error}");
        }
    }
}

#[tokio::test]
async fn the_first_write_converts_a_table_and_old_versions_stay_readable() {
    let merge = "MERGE INTO s.orders t USING (VALUES (4, 2.375)) v(id, kg) ON t.id = v.id \
                 WHEN NOT MATCHED THEN INSERT (id, kg) VALUES (v.id, v.kg)";
    for (write, total) in [
        ("INSERT INTO s.orders (id, day, kg) VALUES (4, '2026-02-03', 2.375)", "1255.375"),
        ("UPDATE s.orders SET either = 'x' WHERE id = 2", "1253.0"),
        (merge, "1255.375"),
        ("DELETE FROM s.orders WHERE false", "1253.0"),
        ("OPTIMIZE s.orders", "1253.0"),
        ("ALTER TABLE s.orders RENAME COLUMN either TO other", "1253.0"),
    ] {
        let mesh = released();
        mesh.lines(write).await;
        let declared = declaration(&mesh, "s.orders").await;
        assert!(["day DATE", "kg DOUBLE", "n BIGINT"].iter().all(|it| declared.contains(it)), "{write}: {declared}");
        for version in ["s.orders", "s.orders VERSION AS OF 0", "s.orders VERSION AS OF 1"] {
            assert_eq!(mesh.lines(&SUMMARY.replace(" T ", &format!(" {version} "))).await, SUMMED, "{write}");
        }
        assert_eq!(mesh.lines("SELECT sum(kg) FROM s.orders").await, [total], "{write}");
        let error = mesh.sql("SELECT left(kg, 1) FROM s.orders").await.err().unwrap();
        assert!(error.to_string().contains("read as DOUBLE"), "{write}: {error}");
    }
}

#[tokio::test]
async fn a_write_in_a_transaction_converts_the_table_too() {
    for level in ["READ COMMITTED", "REPEATABLE READ"] {
        let (mesh, mut session, begin) = (released(), Session::default(), format!("BEGIN ISOLATION LEVEL {level}"));
        for sql in [&begin, "FROM s.orders", "INSERT INTO s.orders (id, kg) VALUES (4, 2.375)", "COMMIT"] {
            mesh.sql_in(&mut session, sql).await.unwrap();
        }
        assert_eq!(mesh.lines("SELECT sum(kg) FROM s.orders").await, ["1255.375"], "{level}");
    }
}

#[tokio::test]
async fn a_column_with_a_value_that_does_not_fit_stays_text() {
    let mesh = released();
    for write in ["SELECT 1", "INSERT INTO s.misfit (id, kg) VALUES (5, 1.5)"] {
        mesh.lines(write).await;
        let rows = mesh.lines("SELECT day, n FROM s.misfit WHERE id < 5 ORDER BY id").await;
        assert_eq!([&rows[0], &rows[3]], ["01/20/2026,9.0", "open,2.5"], "{write}");
        let error = mesh.sql("SELECT max(day) FROM s.misfit").await.err().unwrap();
        assert!(error.to_string().contains("so the column is text"), "{write}: {error}");
    }
    let declared = declaration(&mesh, "s.misfit").await;
    assert!(declared.contains("day VARCHAR") && declared.contains("kg DOUBLE"), "{declared}");
    mesh.lines("ALTER TABLE s.misfit ALTER COLUMN day TYPE DATE USING try_cast(day AS DATE)").await;
    assert_eq!(mesh.lines("SELECT max(day), count(day) FROM s.misfit").await, ["2026-01-20,3"]);
}
