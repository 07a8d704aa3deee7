//! Generates the page of SQL's functions from `SHOW FUNCTIONS`.

use serde_json::Value;

use super::reference::{escape, table};
use crate::mesh::{alone, said};

const INTRODUCTION: &str = "\
<!-- Generated from SHOW FUNCTIONS. The test in tests/docs.rs says how to renew it. -->

# SQL functions

`SHOW FUNCTIONS LIKE 'json%'` lists these too, with your own macros. [SQL](sql.md) has the rules for types, times and patterns.
Many functions and their descriptions are those of Apache DataFusion, under the Apache License 2.0.
";

pub(super) fn page() -> String {
    let (dir, args) = (tempfile::tempdir().unwrap(), ["sql", "--local", "SHOW FUNCTIONS", "--format", "jsonl"]);
    let listed = said(&args, alone(dir.path(), &args, None));
    let functions: Vec<Value> = listed.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    let text = |function: &Value, column: &str| {
        function[column].as_str().unwrap_or_else(|| panic!("{} has no {column}", function["name"])).to_owned()
    };
    let mut kinds = Vec::from_iter(functions.iter().map(|function| text(function, "kind")));
    kinds.sort();
    kinds.dedup();
    let section = |kind: &String| {
        let rows = functions.iter().filter(|function| function["kind"] == **kind).map(|function| {
            let usage = text(function, "usage").replace('|', "\\|");
            let description = escape(&without_links(&text(function, "description")));
            (format!("`{}`", text(function, "name")), format!("`{usage}` {description}"))
        });
        format!("\n## {}{} functions\n{}", kind[..1].to_uppercase(), &kind[1..], table("name", rows))
    };
    INTRODUCTION.to_owned() + &String::from_iter(kinds.iter().map(section))
}

/// Keeps the words of each link. Its target is not in this manual.
fn without_links(text: &str) -> String {
    let Some((before, rest)) = text.split_once("](") else { return text.to_owned() };
    let (start, words) = before.rsplit_once('[').unwrap_or((before, ""));
    format!("{start}{words}{}", without_links(rest.split_once(')').map_or("", |(_, after)| after)))
}
