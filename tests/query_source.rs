//! A Rust pipeline reads the rows of a query, and SQL reads the files that a pipeline writes.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use shoal_mesh::{Mesh as TaskPeer, Pipeline, Tasks};
use tokio::runtime::Runtime;

use crate::mesh::{Mesh, wait};

const TYPES: Pipeline<String, Types> = Pipeline::new("types");
const NOTES: Pipeline<String, (i64, Option<String>)> = Pipeline::new("notes");

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Types {
    big: i64,
    third: f64,
    low: f64,
    exact: String,
    day: String,
    bytes: Vec<u8>,
    list: Vec<Option<u8>>,
    nested: BTreeMap<String, bool>,
}

#[test]
fn a_query_gives_a_pipeline_its_exact_rows_and_leaves_no_files() {
    let mesh = Mesh::of(1);
    let runtime = Runtime::new().unwrap();
    let engine = &mesh.peers[0];
    let tasks = Tasks::new()
        .pipeline(TYPES, |from, sql| from.sql(sql))
        .pipeline(NOTES, |from, sql| from.partitions(3).sql(sql));
    let invite = engine.ok(&["invite", "--dir", &mesh.path("peer-1")]);
    let program = TaskPeer::builder().tasks(tasks).invite(invite).temporary().guest().listen(([127, 0, 0, 1], 0));
    let program = runtime.block_on(program.start()).unwrap();

    let sql = "SELECT 9223372036854775807 AS big, 1::DOUBLE / 3 AS third, '-inf'::DOUBLE AS low, \
               '12345678901234567890.120'::DECIMAL(38, 3) AS exact, DATE '2026-01-02' AS day, 'ab'::BYTEA AS bytes, \
               [1, NULL] AS list, {a: true} AS nested; -- a comment";
    let wanted = Types {
        big: i64::MAX,
        third: 1.0 / 3.0,
        low: f64::NEG_INFINITY,
        exact: "12345678901234567890.120".into(),
        day: "2026-01-02".into(),
        bytes: b"ab".into(),
        list: vec![Some(1), None],
        nested: [("a".into(), true)].into(),
    };
    assert_eq!(runtime.block_on(program.run(TYPES, sql.to_owned())), Ok(vec![wanted]));

    let values = "VALUES (1, NULL), (2, ''), (3, '\\N'), (4, 'a;\"\n')";
    engine.ok(&["sql", &format!("CREATE TABLE shop.notes AS SELECT * FROM ({values}) t(key, value)")]);
    let notes = |sql: &str| runtime.block_on(program.run(NOTES, sql.to_owned()));
    let wanted = vec![(4, Some("a;\"\n".into())), (3, Some("\\N".into())), (2, Some(String::new())), (1, None)];
    assert_eq!(notes("FROM shop.notes ORDER BY key DESC -- newest first"), Ok(wanted));
    assert_eq!(notes("FROM shop.notes WHERE key > 9"), Ok(Vec::new()));
    assert!(notes("SELECT nope FROM shop.notes").unwrap_err().to_string().contains("no column nope"));
    assert!(notes("SELECT NULL AS a, 'x' AS b").unwrap_err().to_string().contains("column 'a': NULL"));

    let submit = || program.submit(NOTES, "FROM shop.notes".to_owned());
    let rows = |table: &str| engine.ok(&["sql", &format!("FROM {table} ORDER BY key"), "--format", "json"]);
    for submission in [submit().overwrite_csv("out/"), submit().overwrite("out/")] {
        runtime.block_on(async { submission.await?.await }).unwrap();
        assert_eq!(rows("'out/'"), rows("shop.notes"));
    }
    let temporary = || runtime.block_on(program.list("_shoal-pending/queries/")).unwrap();
    wait("the rows of the queries to be deleted", || temporary().is_empty().then_some(()));
}
