//! A Rust program reads the rows of queries and writes tables, and SQL reads what it writes.

use std::collections::BTreeMap;
use std::sync::{Barrier, Once};

use chrono::{DateTime, NaiveDate, Utc};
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

fn join(mesh: &Mesh, runtime: &Runtime, tasks: Tasks) -> TaskPeer {
    let invite = mesh.peers[0].ok(&["invite", "--dir", &mesh.path("peer-1")]);
    let program = TaskPeer::builder().tasks(tasks).invite(invite).temporary().guest().listen(([127, 0, 0, 1], 0));
    runtime.block_on(program.start()).unwrap()
}

#[test]
fn a_query_gives_a_pipeline_its_exact_rows_and_leaves_no_files() {
    let mesh = Mesh::of(1);
    let runtime = Runtime::new().unwrap();
    let engine = &mesh.peers[0];
    let tasks = Tasks::new()
        .pipeline(TYPES, |from, sql| from.sql(sql))
        .pipeline(NOTES, |from, sql| from.partitions(3).sql(sql));
    let program = join(&mesh, &runtime, tasks);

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
    assert!(notes("SELECT NULL AS a, 'x' AS b").unwrap_err().to_string().contains("column 'a': it is NULL"));

    let submit = || program.submit(NOTES, "FROM shop.notes".to_owned());
    let rows = |table: &str| engine.ok(&["sql", &format!("FROM {table} ORDER BY key"), "--format", "json"]);
    for submission in [submit().overwrite_csv("out/"), submit().overwrite("out/")] {
        runtime.block_on(async { submission.await?.await }).unwrap();
        assert_eq!(rows("'out/'"), rows("shop.notes"));
    }
    let temporary = || runtime.block_on(program.list("_shoal-pending/queries/")).unwrap();
    wait("the rows of the queries to be deleted", || temporary().is_empty().then_some(()));
}

#[test]
fn a_scan_is_read_in_place_from_one_snapshot_while_its_engine_dies() {
    const HASHES: Pipeline<String, (i64, String)> = Pipeline::new("hashes");
    const ROWS: i64 = 60_000;
    // The first task tells the test that the job runs, and waits for it.
    static STARTED: Barrier = Barrier::new(2);
    static FIRST_ROW: Once = Once::new();
    let tasks = Tasks::new().pipeline(HASHES, |from, sql| {
        from.sql(sql).map(|row| {
            FIRST_ROW.call_once(|| _ = (STARTED.wait(), STARTED.wait()));
            row
        })
    });
    let (mut mesh, runtime) = (Mesh::of(3), Runtime::new().unwrap());
    let program = join(&mesh, &runtime, tasks);
    let rows = format!("SELECT n, md5(n::TEXT) AS hash, [n] AS unused FROM range({ROWS}) t(n)");
    mesh.peers[0].ok(&["sql", &format!("CREATE TABLE shop.hashes AS {rows}")]);
    let query = "SELECT n, hash FROM shop.hashes WHERE n % 3 > 0";
    let expected: Vec<(i64, String)> = runtime.block_on(program.sql(query, ())).unwrap();
    assert_eq!(expected.len() as i64, ROWS / 3 * 2);

    let job = runtime.block_on(program.submit(HASHES, query.to_owned()).into_future()).unwrap();
    STARTED.wait();
    assert_eq!(runtime.block_on(program.list("_shoal-pending/queries/")), Ok(Vec::new()));
    mesh.peers[0].ok(&["sql", "DELETE FROM shop.hashes WHERE n > 5"]);
    // The first partition is scanned by the peer with the least id.
    let id_of = |at: &usize| {
        let status = mesh.peers[*at].status().unwrap();
        let own = status["members"].as_array().unwrap().iter().find(|member| member["self"] == true).unwrap();
        own["id"].as_str().unwrap().parse::<shoal_types::PeerId>().unwrap()
    };
    let scanning = (0..3).min_by_key(id_of).unwrap();
    mesh.peers[scanning].kill();
    STARTED.wait();
    assert!(runtime.block_on(job.into_future()).unwrap() == expected);
}

#[derive(Debug, Serialize, Deserialize)]
struct Order {
    id: u64,
    total: i128,
    at: DateTime<Utc>,
    share: f64,
    hash: Vec<u8>,
    shipment: Option<(NaiveDate, Vec<Option<f32>>)>,
    tags: BTreeMap<String, Vec<u8>>,
}

fn order(id: u64) -> Order {
    Order {
        id,
        total: -(10_i128.pow(37)) + i128::from(id),
        at: DateTime::from_timestamp_micros(1_700_000_000_000_001 + id as i64).unwrap(),
        share: [f64::NAN, f64::NEG_INFINITY, 0.1][id as usize % 3],
        hash: vec![0, 255, id as u8],
        shipment: id.is_multiple_of(2).then(|| (NaiveDate::default(), vec![None, Some(f32::NAN)])),
        tags: (0..id % 3).map(|tag| (format!("é{tag}"), vec![tag as u8])).collect(),
    }
}

#[test]
fn typed_rows_survive_a_table_and_a_write_is_whole_or_absent() {
    const ORDERS: Pipeline<(u64, u64), Order> = Pipeline::new("orders");
    const READ: Pipeline<(String, u64), Order> = Pipeline::new("read");
    let orders = |from: &shoal_mesh::Sources, (start, end)| {
        let made = from.counter("orders made");
        from.partitions(3).range(start..end).try_map(move |id| {
            made.increment();
            if id == 666 { Err("no such order") } else { Ok(order(id)) }
        })
    };
    let tasks = Tasks::new()
        .pipeline(ORDERS, orders)
        .pipeline(READ, |from, (table, id)| from.sql_with(format!("FROM {table} WHERE id >= $1 ORDER BY id"), (id,)));
    let (mesh, runtime) = (Mesh::of(1), Runtime::new().unwrap());
    let (engine, program) = (&mesh.peers[0], join(&mesh, &runtime, tasks));
    runtime.block_on(async {
        let submit = |start, end| program.submit(ORDERS, (start, end));
        // NaN is not equal to itself, and its text is.
        let holds = async |table: &str, start, end| {
            let expected = format!("{:?}", Vec::from_iter((start..end).map(order)));
            let rows: Vec<Order> = program.sql(&format!("FROM {table} ORDER BY id"), ()).await.unwrap();
            assert_eq!(format!("{rows:?}"), expected);
            assert_eq!(format!("{:?}", program.run(READ, (table.to_owned(), 0)).await.unwrap()), expected);
        };
        let written = submit(0, 7).append_table("shop.orders").await.unwrap();
        assert_eq!((written.rows, written.counters["orders made"]), (7, 7));
        let shown = engine.ok(&["job", "show", &written.job.to_string()]);
        assert!(shown.contains("orders made") && shown.contains("query_source.rs:"), "{shown}");
        let types: Vec<(String, String)> =
            program.sql("SELECT typeof(total), typeof(hash) FROM shop.orders", ()).await.unwrap();
        assert_eq!(types[0], ("DECIMAL(38,0)".into(), "BYTEA".into()));
        for _ in 0..2 {
            submit(7, 9).request_id("again").append_table("shop.orders").await.unwrap();
        }
        let failure = submit(660, 670).overwrite_table("shop.orders").await.unwrap_err();
        assert!(failure.to_string().contains("no such order"), "{failure}");
        holds("shop.orders", 0, 9).await;

        let changes = program.execute("DELETE FROM shop.orders WHERE at < $1", (order(2).at,)).await.unwrap();
        assert_eq!(changes.deleted, 2);
        holds("shop.orders", 2, 9).await;
        submit(20, 22).overwrite_table("shop.orders").await.unwrap();
        holds("shop.orders", 20, 22).await;
        submit(0, 0).replace_table("shop.orders").await.unwrap();
        holds("shop.orders", 0, 0).await;

        submit(0, 4).store_parquet("files/orders/").await.unwrap();
        assert!(submit(0, 4).store_parquet("files/orders/").await.is_err());
        submit(3, 8).overwrite_parquet("files/orders/").await.unwrap();
        holds("'files/orders/'", 3, 8).await;

        let columns = "id BIGINT, total DECIMAL(38, 0), at DATE, share DOUBLE, hash BYTEA";
        let nested = "shipment STRUCT(column_1 DATE, column_2 REAL[]), tags MAP(VARCHAR, BYTEA)";
        program.execute(&format!("CREATE TABLE shop.days ({columns}, {nested})"), ()).await.unwrap();
        let refusal = submit(0, 1).append_table("shop.days").await.unwrap_err();
        assert!(refusal.to_string().contains("would change in the column at"), "{refusal}");

        program.execute("CREATE TABLE shop.ids (id BIGINT)", ()).await.unwrap();
        let refusal = submit(660, 670).append_table("shop.ids").await.unwrap_err();
        assert!(refusal.to_string().contains("total"), "{refusal}");
    });
    let temporary = || runtime.block_on(program.list("_shoal-pending/queries/")).unwrap();
    wait("the staged rows to be deleted", || temporary().is_empty().then_some(()));
}
