//! Types nest up to one limit everywhere, and a deeper one is the user's mistake.

use shoal_types::limits::TYPE_DEPTH_MAX;
use shoal_types::{ErrorClass, Result};

use super::mesh::{Answer, Mesh};

/// The opening and the closing of one level of a value, and the levels of a type that they make.
const WRAPPERS: [(&str, &str, usize); 3] = [("[", "]", 1), ("{'a': ", "}", 1), ("MAP {'k': ", "}", 2)];

fn nested(opening: &str, inner: &str, closing: &str, times: usize) -> String {
    format!("{}{inner}{}", opening.repeat(times), closing.repeat(times))
}

fn check_refusal(outcome: Result<Answer>, what: &str) {
    let error = outcome.err().unwrap_or_else(|| panic!("taken: {what:.100}"));
    assert!(error.class() == ErrorClass::User && error.to_string().contains("levels deep"), "{what:.100}: {error}");
}

/// Returns a Parquet file without rows, whose column nests `levels` structs.
fn deep_parquet(levels: usize) -> Vec<u8> {
    let mut footer = b"\x15\x02\x19\xfc".to_vec();
    prost::encoding::encode_varint(levels as u64 + 2, &mut footer);
    footer.extend(b"\x48\x01r\x15\x02\x00");
    footer.extend(b"\x35\x00\x18\x01a\x15\x02\x00".repeat(levels));
    footer.extend(b"\x15\x04\x25\x00\x18\x01a\x00\x16\x00\x19\x0c\x00");
    [b"PAR1", &footer[..], &(footer.len() as u32).to_le_bytes(), b"PAR1"].concat()
}

#[tokio::test]
async fn the_deepest_column_is_stored_changed_and_read_back() {
    let mesh = Mesh::new(1);
    for (at, (opening, closing, levels)) in WRAPPERS.into_iter().enumerate() {
        let rows = format!(
            "SELECT value, {} AS deep FROM range(2)",
            nested(opening, "value", closing, TYPE_DEPTH_MAX / levels)
        );
        mesh.lines(&format!("CREATE TABLE s.t{at} AS {rows}")).await;
        mesh.lines(&format!("UPDATE s.t{at} SET value = 1 WHERE value = 1")).await;
        let stored = mesh.sql(&format!("FROM s.t{at} ORDER BY value")).await.unwrap();
        assert_eq!(stored.text(), mesh.sql(&rows).await.unwrap().text());
    }
}

#[tokio::test]
async fn the_deepest_column_passes_through_a_source() {
    let mesh = Mesh::new(1);
    mesh.lines(&format!("CREATE SOURCE live.s (a INT{})", "[]".repeat(TYPE_DEPTH_MAX))).await;
    let value = nested("[", "1", "]", TYPE_DEPTH_MAX);
    mesh.append("live/s", format!("{{\"a\": {value}}}\n")).await;
    assert!(mesh.sql("SELECT a FROM live.s").await.unwrap().text().contains(&value));
}

#[tokio::test]
async fn a_deeper_column_is_refused_in_each_statement() {
    let mesh = Mesh::new(1);
    mesh.lines("CREATE TABLE s.flat (n INT)").await;
    mesh.lines("CREATE SOURCE live.flat (n INT)").await;
    let list = format!("INT{}", "[]".repeat(TYPE_DEPTH_MAX + 1));
    let mut statements = vec![
        format!("CREATE TABLE s.t (a {list})"),
        format!("CREATE TABLE s.t (a STRUCT(b INT){})", "[]".repeat(TYPE_DEPTH_MAX)),
        format!("CREATE SOURCE live.s (a {list})"),
        format!("ALTER TABLE s.flat ADD COLUMN a {list}"),
        format!("ALTER SOURCE live.flat ADD COLUMN a {list}"),
        format!("CREATE MATERIALIZED VIEW live.v AS SELECT CAST(NULL AS {list}) AS a FROM live.flat"),
    ];
    for (opening, closing, levels) in WRAPPERS {
        let rows =
            format!("SELECT {} AS a FROM range(2)", nested(opening, "value", closing, TYPE_DEPTH_MAX / levels + 1));
        statements.extend([format!("CREATE TABLE s.t AS {rows}"), rows]);
    }
    for sql in statements {
        check_refusal(mesh.sql(&sql).await, &sql);
    }
}

#[tokio::test]
async fn a_deep_type_is_refused_in_each_kind_of_string() {
    let mesh = Mesh::new(1);
    let deepest = nested("List(", "Decimal128(9, 2)", ")", TYPE_DEPTH_MAX);
    mesh.sql(&format!("SELECT arrow_cast(NULL, '{deepest}')")).await.unwrap();
    let (lists, structs) = ("List(".repeat(50_000), r#"Struct(")": "#.repeat(50_000));
    for function in ["arrow_cast", "arrow_try_cast"] {
        for literal in [format!("'{structs}'"), format!("E'{lists}'"), format!("$${lists}$$"), format!("('{lists}')")] {
            let sql = format!("SELECT {function}(1, {literal})");
            check_refusal(mesh.sql(&sql).await, &sql);
        }
    }
}

#[tokio::test]
async fn a_deep_regular_expression_is_refused_with_its_cause() {
    let (mesh, pattern) = (Mesh::new(1), nested("(", "a", ")", 300));
    for call in ["s ~ ?", "regexp_extract(s, ?)", "regexp_extract_all(s, ?)", "regexp_replace(s, ?, '')"] {
        let sql = format!("SELECT {} FROM (VALUES ('a'), ('b')) t(s)", call.replace('?', &format!("'{pattern}'")));
        let error = mesh.sql(&sql).await.err().unwrap();
        assert!(error.class() == ErrorClass::User && error.to_string().contains("nested"), "{call}: {error}");
    }
}

#[tokio::test]
async fn a_deep_parquet_schema_is_refused_before_it_is_decoded() {
    let mesh = Mesh::new(1);
    mesh.put("b/deepest.parquet", deep_parquet(TYPE_DEPTH_MAX));
    assert_eq!(mesh.sql("FROM 'b/deepest.parquet'").await.unwrap().rows(), 0);
    for levels in [TYPE_DEPTH_MAX + 1, 400_000] {
        // Without an extension it is stored as plain bytes.
        mesh.put("b/deep", deep_parquet(levels));
        check_refusal(mesh.sql("FROM read_parquet('b/deep')").await, "a scan");
    }
    let mut cutter = shoal_engine::cutter("b/deep.parquet", shoal_types::Format::Parquet, super::mesh::CUTS);
    cutter.push(deep_parquet(400_000).into()).unwrap();
    assert!(cutter.finish().unwrap_err().to_string().contains("levels deep"));
}
