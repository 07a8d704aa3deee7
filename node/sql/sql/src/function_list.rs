//! Lists the functions that this crate rewrites, and that DataFusion so never sees.

use shoal_arrow::table_kind::TableKind;

use crate::desugar::{OTHER_NAMES, RULES, YIELDING_RULES};

const SCALAR: [(&str, &str); 7] = [
    ("columns(pattern)", "The columns whose names match."),
    ("current_schema()", "The first schema of the search path."),
    ("current_setting(name)", "The value of a setting."),
    ("getvariable(name)", "The value of a variable."),
    ("set_config(name, value, is_local)", "Changes a setting."),
    ("unnest(list)", "A row for each element."),
    ("unnest_outer(list)", "A row for each element, and one of NULL for an empty list."),
];

const TABLES: [(&str, &str); 19] = [
    ("delta_scan(folder)", "Reads a Delta table."),
    ("generate_series(start, end, step)", "A series with its end."),
    ("hop(table, time, slide, size)", "Adds overlapping windows of time."),
    ("iceberg_scan(table, …)", "Reads an Iceberg table."),
    ("late(view)", "The rows that came too late for a materialized view."),
    ("lines(files)", "A row for each line."),
    ("range(start, end, step)", "A series without its end."),
    ("read_avro(files, …)", "Reads Avro."),
    ("read_orc(files, …)", "Reads ORC."),
    ("read_csv(files, …)", "Reads CSV."),
    ("read_delta(folder)", "Reads a Delta table."),
    ("read_iceberg(table, …)", "Reads an Iceberg table."),
    ("read_json(files, …)", "Reads JSON."),
    ("read_parquet(files, …)", "Reads Parquet."),
    ("read_text(files)", "A row for each line."),
    ("read_xlsx(files, …)", "Reads a sheet of a workbook."),
    ("session(table, time, gap)", "Adds windows that a pause ends."),
    ("tumble(table, time, size)", "Adds windows of time."),
    ("words(files)", "A row for each word."),
];

/// A user's own macro may have one of these names.
const YIELDING_TABLES: [(&str, &str); 2] = [
    ("json_each(json)", "A row with key and value for each member or item."),
    ("json_each_text(json)", "The same, with strings as plain texts."),
];

/// Returns the name, the kind, the usage and a description of each.
pub fn rewritten_functions(is_aggregate: impl Fn(&str) -> bool) -> Vec<[String; 4]> {
    let row =
        |kind: &str, usage: &str, description: &str| [name_of(usage), kind, usage, description].map(str::to_owned);
    let rules = RULES.iter().chain(YIELDING_RULES).map(|(usage, meaning)| {
        row(
            if meaning.starts_with('(') || is_aggregate(name_of(meaning)) { "aggregate" } else { "scalar" },
            usage,
            &format!("Stands for {meaning}."),
        )
    });
    let scalar = SCALAR.iter().map(|(usage, description)| row("scalar", usage, description));
    let others =
        OTHER_NAMES.iter().map(|(name, known)| row("scalar", &format!("{name}(…)"), &format!("Stands for {known}.")));
    rules
        .chain(scalar)
        .chain(others)
        .chain(TABLES.iter().chain(&YIELDING_TABLES).map(|(usage, description)| row("table", usage, description)))
        .collect()
}

pub fn is_rewritten_function(name: &str) -> bool {
    TableKind::of_function(name).is_some()
        || RULES.iter().chain(&SCALAR).chain(&TABLES).any(|(usage, _)| name_of(usage) == name)
}

fn name_of(call: &str) -> &str {
    call.split('(').next().unwrap_or(call)
}
