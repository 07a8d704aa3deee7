//! Writes the rows that Python gives to `createDataFrame` as a query.

use std::sync::LazyLock;

use regex::Regex;

static FRAME: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(r#"createDataFrame\((?:rows|\[(?<rows>[^=]+)\]),\s+"(?<columns>[^"]+)"\)"#).unwrap());
static NAMED_ROWS: LazyLock<Regex> = LazyLock::new(|| Regex::new(r"(?m)^rows \+?= \[(?<rows>.+)\]$").unwrap());
static TOKEN: LazyLock<Regex> = LazyLock::new(|| Regex::new(r#""[^"\\]*"|[-\w.]+|\S"#).unwrap());

/// Returns a query with the rows of the one frame that some Python makes. `None` unless they are all literals.
pub(super) fn query(python: &str) -> Option<String> {
    let frame = FRAME.captures(python).filter(|_| python.matches("createDataFrame").count() == 1)?;
    let rows = match frame.name("rows") {
        Some(rows) => rows.as_str().into(),
        None => NAMED_ROWS.captures_iter(python).map(|line| line["rows"].to_owned()).collect::<Vec<_>>().join(", "),
    };
    let end_of_row = format!(") AS STRUCT<{}>)", &frame["columns"]);
    let (mut sql, mut depth) = (String::new(), 0);
    for token in TOKEN.find_iter(&rows).map(|token| token.as_str()) {
        depth += i32::from("([{".contains(token)) - i32::from(")]}".contains(token));
        sql += match token {
            "(" if depth == 1 => "CAST(struct(",
            ")" if depth == 0 => &end_of_row,
            "(" => "struct(",
            "[" => "array(",
            "{" => "map(",
            ")" | "]" | "}" => ")",
            "," | ":" => ", ",
            "None" => "NULL",
            "True" | "False" => token,
            _ if token.starts_with('"') || token.parse::<f64>().is_ok() => token,
            _ => return None,
        };
    }
    Some(format!("SELECT inline(array({sql}))"))
}
