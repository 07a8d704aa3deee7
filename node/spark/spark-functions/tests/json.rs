//! The parser of JSON, with and without its liberties.

use shoal_spark_functions::internals::{DEPTH_MAX, Json, JsonParser, JsonSyntax};

const PIECES: [&str; 28] = [
    "[",
    "]",
    "{",
    "}",
    ",",
    ":",
    "\"",
    "\"a\":",
    "\"é\"",
    "\"\\n\"",
    "\"\\ud83d\\ude00\"",
    "\\",
    "\\u00",
    "'",
    " ",
    "\n",
    "0",
    "12",
    "-",
    ".5",
    "e+1",
    "null",
    "true",
    "NaN",
    "/*",
    "*/",
    "//",
    "ü",
];

fn texts() -> impl Iterator<Item = String> {
    (0..50_000_u64).map(|seed| {
        let draw = |nth: u64| twox_hash::XxHash64::oneshot(seed, &nth.to_le_bytes()) as usize;
        (1..=1 + draw(0) as u64 % 6).map(|nth| PIECES[draw(nth) % PIECES.len()]).collect()
    })
}

fn only_value(text: &str, syntax: JsonSyntax) -> Option<Json<'_>> {
    let mut parser = JsonParser::new(text, syntax);
    parser.next()?.ok().filter(|_| parser.next().is_none())
}

#[test]
fn without_liberties_it_takes_what_serde_json_takes() {
    let mut valid = 0;
    for text in texts() {
        let is_valid = serde_json::from_str::<&serde_json::value::RawValue>(&text).is_ok();
        assert_eq!(only_value(&text, JsonSyntax::default()).is_some(), is_valid, "{text}");
        valid += usize::from(is_valid);
    }
    assert!(valid > 1000, "{valid}");
}

#[test]
fn what_it_takes_with_all_liberties_is_printed_as_standard_json() {
    let all = JsonSyntax {
        comments: true,
        unquoted_names: true,
        single_quotes: true,
        leading_zeros: true,
        special_doubles: true,
        any_escape: true,
        control_characters: true,
    };
    for text in texts() {
        if let Some(printed) = only_value(&text, all).map(|json| json.compact()) {
            assert_eq!(only_value(&printed, JsonSyntax::default()).map(|json| json.compact()), Some(printed), "{text}");
        }
    }
}

#[test]
fn a_text_beyond_the_greatest_depth_is_malformed() {
    let nested = |depth| "[".repeat(depth) + &"]".repeat(depth);
    assert!(only_value(&nested(DEPTH_MAX), JsonSyntax::default()).is_some());
    assert!(only_value(&nested(100 * DEPTH_MAX), JsonSyntax::default()).is_none());
}
