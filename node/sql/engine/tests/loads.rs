//! A load keeps each value of a file, or is refused.

use std::sync::Arc;

use super::mesh::Mesh;

async fn refusal(mesh: &Arc<Mesh>, sql: &str) -> String {
    mesh.sql(sql).await.err().unwrap_or_else(|| panic!("{sql} has succeeded")).to_string()
}

#[tokio::test]
async fn a_value_that_would_change_is_refused_with_its_column() {
    for (of, kept, changed) in [
        ("BIGINT", "3.0", "2.55"),
        ("DECIMAL(10, 2)", "2.55", "2.555"),
        ("DECIMAL(30, 2)", "12345678901234567.25", "1.001"),
        ("DOUBLE", "9007199254740992", "9007199254740993"),
        ("REAL", "0.1", "0.123456789012"),
        ("DATE", "2026-01-31 00:00:00", "2026-01-31 08:30:00"),
        ("TIMESTAMP", "2026-01-31 08:30:00.123456", "2026-01-31 08:30:00.123456789"),
    ] {
        let mesh = Mesh::new(1);
        mesh.put("b/kept.csv", format!("id,price\n1,{kept}\n"));
        mesh.put("b/changed.csv", format!("id,price\n1,{kept}\n2,{changed}\n"));
        mesh.lines(&format!("CREATE TABLE s.t (id INT, price {of})")).await;
        for load in [
            "COPY s.t FROM FILE (HEADER)",
            "INSERT INTO s.t SELECT id, price FROM (FROM FILE) WHERE id > 0",
            "MERGE INTO s.t t USING FILE f ON t.id = f.id WHEN NOT MATCHED THEN INSERT *",
        ] {
            mesh.lines(&load.replace("FILE", "'b/kept.csv'")).await;
            let said = refusal(&mesh, &load.replace("FILE", "'b/changed.csv'")).await;
            assert!(
                said.contains("would change in the column price")
                    && said.contains(&changed[11.min(changed.len() - 3)..]),
                "{of}, {load}: {said}"
            );
        }
        mesh.lines(&format!(
            "INSERT INTO s.t SELECT id, CAST(price AS {}) FROM 'b/changed.csv'",
            of.replace("STAMP", "STAMP(6)")
        ))
        .await;
    }
}

#[tokio::test]
async fn literals_computed_values_and_columns_of_tables_are_assigned_as_by_cast() {
    let mesh = Mesh::new(1);
    mesh.put("b/t.csv", "price\n2.55\n");
    for sql in [
        "CREATE TABLE s.prices AS FROM 'b/t.csv'",
        "CREATE TABLE s.t (price INT)",
        "INSERT INTO s.t VALUES (2.55)",
        "INSERT INTO s.t SELECT price * 1 FROM 'b/t.csv'",
        "INSERT INTO s.t FROM s.prices",
    ] {
        mesh.lines(sql).await;
    }
    assert_eq!(mesh.lines("FROM s.t").await, ["3", "3", "3"]);
}

#[tokio::test]
async fn schema_evolution_widens_types_and_adds_nested_fields() {
    let merge =
        "MERGE WITH SCHEMA EVOLUTION INTO s.t t USING 'b/2.jsonl' f ON t.id = f.id WHEN NOT MATCHED THEN INSERT *";
    for load in ["INSERT WITH SCHEMA EVOLUTION INTO s.t BY NAME FROM 'b/2.jsonl'", merge] {
        let mesh = Mesh::new(1);
        mesh.put("b/1.jsonl", r#"{"id": 1, "price": 3, "day": "2026-01-30", "items": [{"n": 1}]}"#);
        mesh.put(
            "b/2.jsonl",
            r#"{"id": 2, "price": 2.55, "day": "2026-01-31 08:30", "items": [{"n": 0.5, "unit": "kg"}], "note": "x"}"#,
        );
        mesh.lines("CREATE TABLE s.t AS FROM 'b/1.jsonl'").await;
        let said = refusal(&mesh, "INSERT INTO s.t (items) SELECT items FROM 'b/2.jsonl'").await;
        assert!(said.contains("column items"), "{said}");
        mesh.lines(load).await;
        assert_eq!(
            mesh.lines("SELECT price, day, items[1].n, coalesce(items[1].unit, note, '-') FROM s.t ORDER BY id").await,
            ["3.0,2026-01-30T00:00:00,1.0,-", "2.55,2026-01-31T08:30:00,0.5,kg"]
        );
    }
}

#[tokio::test]
async fn a_column_does_not_widen_if_that_would_change_its_values() {
    let mesh = Mesh::new(1);
    mesh.put("b/t.csv", "n\n2.55\n");
    mesh.lines("CREATE TABLE s.t AS SELECT 9007199254740993 AS n").await;
    let said = refusal(&mesh, "INSERT WITH SCHEMA EVOLUTION INTO s.t FROM 'b/t.csv'").await;
    assert!(said.contains("n is exact as a DOUBLE"), "{said}");
    assert_eq!(mesh.lines("FROM s.t").await, ["9007199254740993"]);
}

#[tokio::test]
async fn a_declared_column_gets_the_text_as_it_was_written() {
    let mesh = Mesh::new(1);
    mesh.put("b/t.csv", "day;amount\n20.01.2026;123.456.789.012.345,67\n21.01.2026;NA\n");
    mesh.put("b/t.jsonl", r#"{"event": {"at": "2026-01-31T08:30:00+02:00"}}"#);
    for sql in [
        "CREATE TABLE s.t (day VARCHAR, amount DECIMAL(20, 2)) AS FROM 'b/t.csv'",
        "CREATE TABLE s.j (event STRUCT(\"at\" VARCHAR)) AS FROM 'b/t.jsonl'",
    ] {
        mesh.lines(sql).await;
    }
    assert_eq!(mesh.lines("SELECT * FROM s.t WHERE amount > 0").await, ["20.01.2026,123456789012345.67"]);
    assert_eq!(mesh.lines("SELECT event.at FROM s.j").await, ["2026-01-31T08:30:00+02:00"]);
}
