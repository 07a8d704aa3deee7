//! Replicated rows as JSON.

use proptest::collection::vec;
use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use serde_json::{Value, json};
use shoal_database::internals::{Conversion, JsonField, JsonRow};

fn print(element: &Option<String>) -> String {
    match element.as_deref() {
        None => "NULL".into(),
        Some(text) if !matches!(text, "" | "NULL") && text.chars().all(char::is_alphabetic) => text.into(),
        Some(text) => format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\"")),
    }
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn an_array_keeps_its_elements(list in vec(proptest::option::of(r#"NULL|[aé{},"\\ \n]{0,4}"#), 0..5)) {
        let field = JsonField { name: "a".into(), dimensions: 1, conversion: Conversion::None };
        let mut row = JsonRow::upsert();
        row.push(&field, Some(&format!("{{{}}}", Vec::from_iter(list.iter().map(print)).join(","))));
        prop_assert_eq!(serde_json::from_slice::<Value>(&row.finish())?, json!({"_deleted": false, "a": list}));
    }
}
