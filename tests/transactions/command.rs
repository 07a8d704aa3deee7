//! Sessions in `shoal sql`, on a mesh and on local files.

use std::path::Path;
use std::process::Output;

use super::{CREATE, ROWS};
use crate::mesh::{Mesh, alone, complained, run, said};

/// Scripts that run in this order, and the last line that each prints.
const SCRIPTS: &[(&str, &str)] = &[
    ("BEGIN; DELETE FROM shop.t; ROLLBACK; FROM shop.t", "1"),
    ("BEGIN; UPDATE shop.t SET n = 2; SAVEPOINT a; DELETE FROM shop.t; ROLLBACK TO a; COMMIT; FROM shop.t", "2"),
    (
        "CREATE TEMP TABLE x (n INT DEFAULT 10); INSERT INTO x VALUES (1); BEGIN; UPDATE shop.t SET n = 3;
         INSERT INTO x FROM shop.t; SAVEPOINT a; DELETE FROM x; ROLLBACK TO a; INSERT INTO x VALUES (DEFAULT); COMMIT;
         BEGIN; DELETE FROM x; DROP TABLE x; CREATE VIEW x AS SELECT 0 AS n; ROLLBACK; SELECT sum(n) FROM x",
        "14",
    ),
    (
        "CREATE TEMP TABLE x AS SELECT 10 AS n; CREATE VIEW v AS SELECT 100 AS n; USE shop; CREATE TABLE u AS FROM t;
         INSERT INTO x FROM t; INSERT INTO u FROM x; INSERT INTO u FROM v; DROP TABLE x; SELECT sum(n) FROM shop.u",
        "116",
    ),
    ("USE shop; DROP TABLE u; SELECT count(*) FROM information_schema.tables WHERE table_schema = 'shop'", "1"),
    ("USE shop; SELECT a + b FROM stdin", "9"),
    (
        "CREATE TEMP TABLE x AS SELECT 4 AS n; CREATE VIEW v AS FROM x; SET VARIABLE most = (SELECT max(n) FROM v);
         CREATE TEMP MACRO twice(a) AS 2 * a; SELECT twice(getvariable('most'))",
        "8",
    ),
];

fn check(file: &Path, shoal: impl Fn(&[&str], Option<&[u8]>) -> Output) {
    let sql = |sql: &str| shoal(&["sql", sql, "--format", "csv"], sql.contains("stdin").then_some(b"a,b\n4,5\n"));
    said(&[CREATE], sql(CREATE));
    for (script, last) in SCRIPTS {
        assert_eq!(said(&[script], sql(script)).lines().last(), Some(*last), "{script}");
    }
    for script in ["BEGIN; DELETE FROM shop.t", "BEGIN; DELETE FROM shop.t; SELECT nothing; COMMIT"] {
        assert!(complained(1, &[script], sql(script)).contains("rolled back"));
    }
    let reading = format!("BEGIN; {ROWS}; COMMIT");
    assert_eq!(said(&[&reading], sql(&reading)), "n\n3\n");
    said(&[&reading], shoal(&["sql", &reading, "-o", file.to_str().unwrap()], None));
    assert!(!String::from_utf8_lossy(&std::fs::read(file).unwrap()).contains("shoal.session"));
}

#[test]
fn a_script_has_one_session_on_a_mesh() {
    let mesh = Mesh::of(1);
    check(mesh.path("rows.arrow").as_ref(), |args, input| run(&mesh.peers[0].gateway, args, input));
}

#[test]
fn a_script_has_one_session_on_local_files() {
    let dir = tempfile::tempdir().unwrap();
    check(&dir.path().join("rows.arrow"), |args, input| alone(dir.path(), args, input));
}
