//! Writes PostgreSQL's texts of values as the JSON that a source takes. Numbers stay texts, and so stay exact.

use bytes::Bytes;

use super::spec::DeclaredColumn;
use super::table::CatalogColumn;

/// How the values of one column are written.
pub struct JsonField {
    pub name: String,
    /// Those of a list that takes an array, and else 0.
    pub dimensions: usize,
    pub conversion: Conversion,
}

#[derive(Clone, Copy)]
pub enum Conversion {
    None,
    /// `char(n)` loses its padding, as in a query.
    Unpad,
    /// JSON's `null` is NULL in a struct, map or list.
    JsonNull,
    /// `infinity` is the last value of the year 9999, and `-infinity` the first of the year 1.
    Clamp {
        first: &'static str,
        last: &'static str,
    },
}

/// A change as a JSON object that is still open.
pub struct JsonRow(Vec<u8>);

impl JsonField {
    /// `None` if the declared type is of another kind than the stored one.
    pub(super) fn new(declared: &DeclaredColumn, stored: &CatalogColumn, clamps_infinity: bool) -> Option<Self> {
        let is_list = stored.is_array && declared.sql_type.ends_with("[]");
        let element = if is_list { declared.sql_type.trim_end_matches("[]") } else { &declared.sql_type };
        let word = if element.ends_with("[]") { "LIST" } else { element.split([' ', '(']).next()? };
        let output = if stored.is_array == is_list { stored.output.as_str() } else { "array_out" };
        let kinds: &[&str] = match output {
            "int2out" | "int4out" | "int8out" | "oidout" | "numeric_out" | "float4out" | "float8out" => {
                &["TINYINT", "SMALLINT", "INTEGER", "BIGINT", "DECIMAL", "FLOAT", "DOUBLE"]
            }
            "boolout" => &["BOOLEAN"],
            "byteaout" => &["BYTEA"],
            "date_out" => &["DATE", "TIMESTAMP"],
            "interval_out" => &["INTERVAL"],
            "time_out" => &["TIME"],
            "timestamp_out" | "timestamptz_out" => &["TIMESTAMP"],
            "json_out" | "jsonb_out" => &["LIST", "STRUCT", "MAP"],
            _ => &[],
        };
        let fits = word == "VARCHAR" || kinds.contains(&word);
        let clamps = clamps_infinity && !declared.is_key;
        let conversion = match (output, word) {
            ("bpcharout", _) => Conversion::Unpad,
            (_, "LIST" | "STRUCT" | "MAP") => Conversion::JsonNull,
            ("date_out", "DATE" | "TIMESTAMP") if clamps => {
                Conversion::Clamp { first: "0001-01-01", last: "9999-12-31" }
            }
            (_, "TIMESTAMP") if clamps => {
                Conversion::Clamp { first: "0001-01-01 00:00:00", last: "9999-12-31 23:59:59.999999" }
            }
            _ => Conversion::None,
        };
        let dimensions = (declared.sql_type.len() - element.len()) / "[]".len();
        fits.then(|| Self { name: declared.name.clone(), dimensions, conversion })
    }

    fn write_text(&self, json: &mut Vec<u8>, text: &str) {
        match (self.conversion, text) {
            (Conversion::Unpad, _) => write_string(json, text.trim_end_matches(' ')),
            (Conversion::JsonNull, "null") => json.extend(b"null"),
            (Conversion::Clamp { first, .. }, "-infinity") => write_string(json, first),
            (Conversion::Clamp { last, .. }, "infinity") => write_string(json, last),
            _ => write_string(json, text),
        }
    }

    /// Rewrites `[0:1]={"a b",NULL}` as `["a b",null]`.
    fn write_list(&self, json: &mut Vec<u8>, text: &str) {
        let mut chars = text.chars().skip_while(|c| *c != '{').peekable();
        if chars.clone().take_while(|c| *c == '{').count() > self.dimensions {
            // The source sets this aside. It would take inner lists for texts.
            return write_string(json, text);
        }
        while let Some(first) = chars.next() {
            match first {
                '{' => json.push(b'['),
                '}' => json.push(b']'),
                ',' => json.push(b','),
                '"' => {
                    let mut element = String::new();
                    while let Some(c) = chars.next().filter(|c| *c != '"') {
                        element.extend(if c == '\\' { chars.next() } else { Some(c) });
                    }
                    self.write_text(json, &element);
                }
                _ => {
                    let mut element = String::from(first);
                    element.extend(std::iter::from_fn(|| chars.next_if(|c| !matches!(c, ',' | '}'))));
                    if element == "NULL" { json.extend(b"null") } else { self.write_text(json, &element) }
                }
            }
        }
    }
}

impl JsonRow {
    pub fn upsert() -> Self {
        Self(br#"{"_deleted":false"#.to_vec())
    }

    pub(super) fn deletion() -> Self {
        Self(br#"{"_deleted":true"#.to_vec())
    }

    pub fn push(&mut self, field: &JsonField, text: Option<&str>) {
        self.0.push(b',');
        write_string(&mut self.0, &field.name);
        self.0.push(b':');
        match text {
            None => self.0.extend(b"null"),
            Some(text) if field.dimensions > 0 => field.write_list(&mut self.0, text),
            Some(text) => field.write_text(&mut self.0, text),
        }
    }

    pub(super) fn bytes(&self) -> usize {
        self.0.len()
    }

    pub fn finish(mut self) -> Bytes {
        self.0.push(b'}');
        self.0.into_boxed_slice().into()
    }
}

fn write_string(json: &mut Vec<u8>, text: &str) {
    // Writing a string to memory cannot fail.
    _ = serde_json::to_writer(json, text);
}
