//! The rows of `SHOW FUNCTIONS`, which reads `information_schema.functions`.

use datafusion::logical_expr::Documentation;
use shoal_sql::{MacroDefinition, MacroName, ViewBody, rewritten_functions};
use shoal_types::Result;

use super::function_manual::describe;
use crate::catalog::Catalog;
use crate::session::functions;

/// The functions that only the planner calls, besides those that begin with two underscores.
const INTERNAL: &[&str] = &[
    "as_interval",
    "at_time_zone",
    "clamped_nanoseconds",
    "comparable",
    "comparable_nan",
    "concatenate",
    "exact_microseconds",
    "float_quotient",
    "format_time",
    "like_pattern",
    "longest_interval",
    "only_value",
    "parse_date",
    "parse_timestamp",
    "pg_age",
    "pg_array_as_json",
    "pg_bytes_as_hex",
    "pg_digits",
    "pg_format",
    "pg_lookup",
    "pg_name_parts",
    "pg_text",
    "pg_time_text",
    "pg_type_oid",
    "pg_uuid",
    "quotient",
    "range_key",
    "scaled_interval",
    "shortest_interval",
    "similar_pattern",
    "timestamp_cast",
    "uuid_text",
    "whole_quotient",
];

pub(crate) async fn rows(catalog: &Catalog<'_>) -> Result<ViewBody> {
    let temporary = catalog.with_session(|session| session.settings.macros.clone()).unwrap_or_default();
    let mut macros: Vec<_> = temporary.into_iter().map(|(name, it)| (MacroName { schema: None, name }, it)).collect();
    for schema in catalog.folders("").await? {
        for (name, _) in catalog.macros_in(&schema).await? {
            macros.extend(catalog.read_macro(&name).await?.map(|encoded| (name, encoded)));
        }
    }
    let mut rows = built_in_rows();
    // One that is damaged must not hide the others.
    rows.extend(macros.into_iter().filter_map(|(name, encoded)| {
        let definition = MacroDefinition::decode(&encoded).ok()?;
        let create = definition.parse().ok()?;
        let kind = match (&create.python, create.is_table) {
            (Some(_), _) => "python",
            (None, true) => "table macro",
            (None, false) => "macro",
        };
        Some([name.to_string(), kind.into(), create.usage(), definition.statement])
    }));
    rows.sort();
    let columns = ["name", "kind", "usage", "description"].map(|name| (name.to_owned(), false)).to_vec();
    let cells = |row: [String; 4]| row.map(|text| Some(text).filter(|text| !text.is_empty())).to_vec();
    Ok(ViewBody::Rows { columns, rows: rows.into_iter().map(cells).collect() })
}

fn built_in_rows() -> Vec<[String; 4]> {
    let state = functions();
    let mut rows = rewritten_functions(|name| state.aggregate_functions().contains_key(name));
    let mut add = |name: &str, kind: &str, manual: Option<&Documentation>| {
        // A macro may only add a form to a function that the manual describes.
        let is_listed = describe(name).is_none() && rows.iter().any(|row| row[0] == name && row[1] == kind);
        if !is_listed && !name.starts_with("__") && !INTERNAL.contains(&name) {
            let first_line = |text: &str| text.trim().lines().next().unwrap_or_default().to_owned();
            let own = manual.map(|it| (first_line(&it.syntax_example), first_line(&it.description)));
            let (usage, description) = describe(name).or(own).unwrap_or_default();
            rows.push([name.into(), kind.into(), usage, description]);
        }
    };
    state.scalar_functions().iter().for_each(|(name, it)| add(name, "scalar", it.documentation()));
    state.higher_order_functions().iter().for_each(|(name, it)| add(name, "scalar", it.documentation()));
    state.aggregate_functions().iter().for_each(|(name, it)| add(name, "aggregate", it.documentation()));
    state.window_functions().iter().for_each(|(name, it)| add(name, "window", it.documentation()));
    rows
}
