use std::ops::ControlFlow;

use datafusion::sql::parser::Statement;
use datafusion::sql::sqlparser::ast::{Expr, Value};

use super::*;
use crate::statement::{ParsedStatement, StatementKind, parse, parse_with};
use crate::statement_tables::tables_of;
use crate::walk::visit_expressions;

fn bound(sql: &str, params: &str) -> Result<ParsedStatement> {
    let json = format!(r#"{{"sql": {}, "params": {params}}}"#, serde_json::to_string(sql).unwrap());
    let source = QuerySource { front_end: Parameters::FRONT_END.into(), bytes: json.into() };
    let (sql, parameters) = Parameters::decode(&source)?;
    parse_with(&sql, &parameters)
}

fn check(sql: &str, params: &str, same: &str) {
    let found = bound(sql, params).unwrap_or_else(|error| panic!("{sql}: {error}"));
    assert_eq!(found.statement.to_string(), parse(same).unwrap().statement.to_string());
}

#[test]
fn each_type_becomes_its_literal() {
    for (json, literal) in [
        ("null", "NULL"),
        ("true", "TRUE"),
        ("-18446744073709551617", "(-18446744073709551617)"),
        (r#"{"integer": "7"}"#, "(7)"),
        ("5e-324", "CAST('5e-324' AS DOUBLE)"),
        (r#"{"double": "NaN"}"#, "CAST('NaN' AS DOUBLE)"),
        (r#"{"decimal": "-12.50"}"#, "CAST('-12.50' AS DECIMAL(4, 2))"),
        (r#"{"bytes": "00ff"}"#, "X'00ff'"),
        (r#"{"date": "2026-01-31"}"#, "DATE '2026-01-31'"),
        (r#"{"interval": "2 days"}"#, "INTERVAL '2 days'"),
        (r#"{"timestamp": "9999-12-31T00:00:00"}"#, "CAST('9999-12-31T00:00:00' AS TIMESTAMP(6))"),
        (r#"[ [1], ["a"] ]"#, "[[(1)], ['a']]"),
        (r#"{"row": [1, "a"]}"#, "((1), 'a')"),
    ] {
        check("SELECT $1", &format!("[{json}]"), &format!("SELECT {literal}"));
    }
}

#[test]
fn a_value_fits_its_place() {
    check(
        "SELECT x IN $a, x IN ( $a ), x = ANY($a), x IN $none FROM $t WHERE y = '$a' -- $other",
        r#"{"a": ["p", "q"], "none": [], "t": "a b.csv"}"#,
        "SELECT x IN ('p', 'q'), x IN ('p', 'q'), x = ANY(['p', 'q']), x IN (SELECT NULL WHERE FALSE) \
         FROM 'a b.csv' WHERE y = '$a'",
    );
    check("FROM t WHERE x = ? AND y = ?", r#"["a", "b"]"#, "FROM t WHERE x = 'a' AND y = 'b'");
    check("DESCRIBE $1", r#"["t.csv"]"#, "DESCRIBE 't.csv'");
    let tables = StatementKind::ShowTables { below: None, like: Some("a' b".into()) };
    assert_eq!(bound("SHOW TABLES LIKE $1", r#"["a' b"]"#).unwrap().kind, tables);
}

#[test]
fn values_that_do_not_fit_are_refused() {
    let deep = format!("{}{}", "[".repeat(5000), "]".repeat(5000));
    for (sql, params, said) in [
        ("SELECT $a", r#"{"b": 1}"#, "$a, which is not in params"),
        ("SELECT $1", "[1, 2]", "no $2"),
        ("SELECT $1", "7", "neither"),
        ("SELECT $1", r#"[{"integer": "1 OR 1"}]"#, "not understood"),
        ("SELECT $1", r#"[{"bytes": "0'"}]"#, "not understood"),
        ("SELECT $1", r#"[{"date": "2026-01-31", "time": "10:00"}]"#, "not understood"),
        ("SELECT $1", &deep, "not understood"),
        (&format!("SELECT {}1", "$1, ".repeat(500)), &format!(r#"["{}"]"#, "x".repeat(10_000)), "counting each use"),
    ] {
        let error = bound(sql, params).err().expect(said).to_string();
        assert!(error.contains(said), "{error}");
    }
}

#[test]
fn tables_are_found_without_the_values() {
    let mut tables = tables_of("SELECT * FROM days, $t WHERE x IN $some LIMIT $n");
    tables.sort();
    assert_eq!(tables, ["$t", "days"]);
}

proptest::proptest! {
    #[test]
    fn any_text_is_one_literal(text in r#"['"\\$?;a1 \n*/-]{0,12}"#) {
        let params = serde_json::to_string(&[&text]).unwrap();
        let Statement::Statement(statement) = bound("SELECT $1", &params).unwrap().statement else { panic!() };
        let mut found = Vec::new();
        let _ = visit_expressions(&statement, |expr| {
            found.push(expr.clone());
            ControlFlow::<()>::Continue(())
        });
        proptest::prop_assert_eq!(found, [Expr::value(Value::SingleQuotedString(text))]);
    }
}
