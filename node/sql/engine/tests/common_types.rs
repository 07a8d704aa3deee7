//! Common types and `error()` in statements that store something. `sql/common_types.slt` has the queries.

use arrow::datatypes::DataType;
use shoal_types::{ErrorClass, ErrorCode, PlannerVersion};

use super::mesh::Mesh;

#[tokio::test]
async fn a_view_of_an_earlier_release_keeps_its_types_and_its_state() {
    let mesh = Mesh::new(1);
    mesh.lines("CREATE SOURCE live.s (n BIGINT, price DECIMAL(10, 2), weight DOUBLE)").await;
    let query =
        "SELECT max(CASE WHEN n > 0 THEN n ELSE '0' END) AS most, min(coalesce(price, weight)) AS least FROM live.s";
    let earlier_types = "SELECT max(arrow_cast(n, 'Utf8')) AS most, min(weight::DECIMAL(30, 15)) AS least FROM live.s";
    for (view, query) in [("old", query), ("new", query), ("typed", earlier_types)] {
        mesh.lines(&format!("CREATE MATERIALIZED VIEW live.{view} AS {query}")).await;
    }
    let typed = mesh.live("live/typed").definition.clone();
    mesh.change("live/old", |view| {
        view.definition.planner_version = PlannerVersion::FractionalRanks;
        (view.definition.schema, view.definition.columns) = (typed.schema, typed.columns);
        // It has the types of the state.
        view.definition.engine = typed.engine;
    });

    mesh.append("live/s", r#"{"n": 9, "price": 1.5}"#.into()).await;
    for view in ["live/old", "live/new"] {
        mesh.step(view).await;
    }
    mesh.append("live/s", r#"{"n": 100, "weight": 0.25}"#.into()).await;
    let shown = "SELECT most || ' ' || least";
    assert_eq!(mesh.lines(&format!("{shown} FROM live.old")).await, ["9 0.250000000000000"]);
    assert_eq!(mesh.lines(&format!("{shown} FROM live.new")).await, ["100 0.25"]);
}

#[tokio::test]
async fn arithmetic_on_ranks_is_stored_as_integers_and_doubles() {
    let sql = "SELECT n - 1, n / 2, (n - 1) / 4, nullif(n, 9) / 2, n / i
               FROM (SELECT i, row_number() OVER () AS n FROM range(1, 3) r (i))";
    let table = Mesh::new(1).sql(sql).await.unwrap().table();
    let types: Vec<_> = table.columns().iter().map(|column| column.data_type().clone()).collect();
    assert_eq!(types, [DataType::Int64, DataType::Int64, DataType::Int64, DataType::Int64, DataType::Float64]);
}

#[tokio::test]
async fn the_rules_of_a_table_compute_as_queries_do() {
    let mesh = Mesh::new(1);
    mesh.lines(
        "CREATE TABLE s.t (price DECIMAL(10, 2), weight DOUBLE,
             either DOUBLE GENERATED ALWAYS AS (coalesce(price, weight)), CHECK (coalesce(price, weight) > 0))",
    )
    .await;
    mesh.lines("INSERT INTO s.t (weight) VALUES (1e-20)").await;
    assert_eq!(mesh.lines("SELECT either = weight FROM s.t").await, ["true"]);
}

#[tokio::test]
async fn an_inserted_value_is_converted_by_its_column_alone() {
    let mesh = Mesh::new(1);
    mesh.lines("CREATE TABLE s.t (total DECIMAL(22, 2), opens TIME, pause INTERVAL)").await;
    mesh.lines("INSERT INTO s.t (total) VALUES ('1234567890123456789.01'::DECIMAL(22, 2)), ('0.5'::DOUBLE)").await;
    assert_eq!(mesh.lines("SELECT sum(total) FROM s.t").await, ["1234567890123456789.51"]);
    mesh.lines("INSERT INTO s.t (pause) VALUES ('90'), ('01:30:00')").await;
    assert_eq!(mesh.lines("SELECT sum(epoch(pause))::BIGINT FROM s.t").await, ["5490"]);
    let refusal = mesh.sql("INSERT INTO s.t (opens) VALUES ('90')").await.err().unwrap();
    assert_eq!(refusal.code(), Some(ErrorCode::InvalidText));
}

#[tokio::test]
async fn error_fails_a_write_with_its_message_and_is_not_retried() {
    let mesh = Mesh::new(2);
    mesh.lines("CREATE TABLE s.t AS SELECT i FROM range(3) r (i)").await;
    for sql in [
        "INSERT INTO s.t SELECT if(i = 2, error('bad ' || i), i) FROM s.t",
        "UPDATE s.t SET i = if(i = 2, error('bad ' || i), 7)",
        "DELETE FROM s.t WHERE i < 2 OR error('bad ' || i)",
    ] {
        let error = mesh.sql(sql).await.err().unwrap_or_else(|| panic!("{sql}"));
        assert_eq!(error.code(), Some(ErrorCode::Raised), "{sql}: {error}");
        assert!(error.to_string().starts_with("bad 2") && error.class() != ErrorClass::Retry, "{sql}: {error}");
    }
    mesh.lines("UPDATE s.t SET i = if(i = 2, error('unchanged row'), i + 10) WHERE i < 2").await;
    assert_eq!(mesh.lines("SELECT sum(i) FROM s.t").await, ["23"]);
}
