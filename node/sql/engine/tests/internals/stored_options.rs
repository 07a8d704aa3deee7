//! The options for reading that are stored with an object.

use shoal_engine::internals::check_reading;
use shoal_engine::lines_above_rows;
use shoal_types::{Error, Format};

#[test]
fn options_are_those_of_the_function_for_the_format() {
    assert!(check_reading("b/x.csv", Format::Csv, "delim => ';', types => {'zip': 'VARCHAR'}").is_ok());
    assert!(check_reading("b/x.csv.gz", Format::Gzip, "header = false").is_ok());
    assert!(check_reading("b/x.jsonl", Format::Json, "encoding => 'latin-1'").is_ok());
    for (name, format, text) in [
        ("b/x.csv", Format::Csv, "delimm => ';'"),
        ("b/x.csv", Format::Csv, "';'"),
        ("b/x.csv", Format::Csv, ""),
        ("b/x.csv", Format::Csv, "skip => 1) OR (1"),
        ("b/x.txt", Format::Text, "delim => ';'"),
        ("b/x.parquet", Format::Parquet, "header => true"),
    ] {
        assert!(matches!(check_reading(name, format, text), Err(Error::Invalid { .. })), "{name} {text}");
    }
    assert!(check_reading("b/x.csv", Format::Csv, &format!("nullstr => '{}'", "x".repeat(1000))).is_err());
    assert_eq!(lines_above_rows("header => false, skip => 2").unwrap(), (Some(false), 2));
}
