use arrow::datatypes::Field;
use datafusion::sql::sqlparser::parser::Parser;

use super::*;
use crate::ShoalDialect;

fn columns() -> Schema {
    let columns =
        [("n", DataType::Int32), ("s", DataType::Utf8), ("A b", DataType::Float64), ("day", DataType::Date32)];
    Schema::new(columns.map(|(name, of)| Field::new(name, of, true)).to_vec())
}

fn stored(condition: &str) -> Result<String> {
    let expr = Parser::new(&ShoalDialect).try_with_sql(condition).unwrap().parse_expr().unwrap();
    Ok(RuleExpression::declared(&expr, RuleUse::Check, &columns())?.to_stored())
}

#[test]
fn a_declared_condition_is_stored_in_the_dialect_of_spark() {
    for (declared, expected) in [
        ("N > - -1_000", "n > -(-1000)"),
        ("\"A b\" / 2 < n::DOUBLE PRECISION", "`A b` / 2 < CAST(n AS DOUBLE)"),
        (r"s ~ '^\d\.' OR starts_with(s, 'it''s')", r"regexp_like(s, '^[0-9]\\.') OR startswith(s, 'it\'s')"),
        ("day < TIMESTAMP '2026-01-01'", "day < CAST('2026-01-01' AS TIMESTAMP_NTZ)"),
    ] {
        let text = stored(declared).unwrap();
        assert_eq!(text, format!("({expected}) IS NOT FALSE"));
        assert_eq!(stored(&shown_check(&text, &columns())).unwrap(), text);
    }
}

#[test]
fn a_stored_condition_keeps_the_meaning_that_it_has_in_spark() {
    for (text, expected) in [
        ("n / 2 > 1L", "CAST(n AS DOUBLE) / 2 > 1"),
        (r#"concat ( s , "n" ) <=> 'a\'b'"#, "(s || 'n') IS NOT DISTINCT FROM 'a''b'"),
        ("\"A b\" == `a B`", "\"A b\" = \"A b\""),
    ] {
        assert_eq!(shown_check(text, &columns()), format!("({expected}) IS TRUE"));
    }
}

#[test]
fn what_the_dialects_read_differently_is_refused() {
    for text in
        ["n ^ 2 > 1", "s > 1", "dayofweek(day) = 1", "CAST(`A b` AS INT) = 1", "substr(s, -1) = 'a'", "1 % n = 0"]
    {
        assert!(RuleExpression::stored(text, RuleUse::Check, &columns()).is_err(), "{text}");
        assert!(stored(text).is_err(), "{text}");
    }
    assert!(stored("n / 2 > 1").is_err() && stored("concat(s, 'a') = 'a'").is_err());
    assert!(RuleExpression::stored("s = 'a''b'", RuleUse::Check, &columns()).is_err());
}

proptest::proptest! {
    #![proptest_config(proptest::test_runner::Config {
        rng_seed: proptest::test_runner::RngSeed::Fixed(1),
        ..Default::default()
    })]

    #[test]
    fn any_name_and_text_come_back_from_the_log(name in "[a'\"`\\\\ -]{1,5}", text in "[n'\"`\\\\%\n-]{0,6}") {
        let columns = Schema::new(vec![Field::new(&name, DataType::Utf8, true)]);
        let expr = tree::binary(Expr::Identifier(tree::quoted(&name)), ast::BinaryOperator::Eq, tree::text(&text));
        let rule = RuleExpression::declared(&expr, RuleUse::Check, &columns).unwrap();
        proptest::prop_assert!(rule_names_column(&rule.to_stored(), &name, &columns));
        proptest::prop_assert_eq!(RuleExpression::stored(&rule.to_stored(), RuleUse::Check, &columns), Ok(rule));
    }
}
