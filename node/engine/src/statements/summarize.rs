//! `SUMMARIZE`: statistics for each column of a query.

use std::sync::Arc;

use arrow::datatypes::{DataType, SchemaRef};
use shoal_arrow::type_names::sql_type_name;
use shoal_ports::Planning;
use shoal_sql::Parameters;
use shoal_types::{JobPlan, Result};

use super::describe::schema_of_query;
use crate::planner::{Planner, PreparedQuery, title_of};

/// Quartiles are exact for tables up to this size. Exact quartiles hold all values in memory.
const EXACT_BYTES_MAX: u64 = 32 << 20;

/// Plans a query that computes the statistics. `subquery` is the text of `query` without the keyword.
pub(super) async fn plan(
    planner: &Planner,
    query: &PreparedQuery,
    subquery: &str,
    task_memory_bytes: u64,
    planning: &Arc<dyn Planning>,
) -> Result<JobPlan> {
    let schema = schema_of_query(planner, query, planning).await?;
    let bytes: u64 = query.snapshots().map(|snapshot| snapshot.bytes).sum();
    let quantile = if bytes <= EXACT_BYTES_MAX { "percentile_cont" } else { "approx_percentile_cont" };
    let figures = Parameters::with_text(&query.source, &summary(subquery, &schema, quantile))?;
    planner.corrections.share(&query.source, &figures);
    let job = Box::pin(planner.plan_source(figures, task_memory_bytes, planning)).await?;
    Ok(JobPlan { title: title_of(query.parsed.text()), ..job })
}

/// Writes the SQL that summarizes the query `of` in one pass. It computes one row of aggregates, and unnests it into
/// a row for each column.
fn summary(of: &str, schema: &SchemaRef, quantile: &str) -> String {
    let mut aggregates = vec!["count(*) AS n".to_owned()];
    let mut rows = Vec::new();
    for (at, field) in schema.fields().iter().enumerate() {
        let column = format!("\"{}\"", field.name().replace('"', "\"\""));
        let figures = ColumnAggregates::of(&column, field.data_type(), quantile);
        let named = [
            ("min", &figures.min),
            ("max", &figures.max),
            ("approx_unique", &figures.unique),
            ("avg", &figures.average),
            ("std", &figures.deviation),
            ("q25", &figures.quartiles[0]),
            ("q50", &figures.quartiles[1]),
            ("q75", &figures.quartiles[2]),
        ];
        let text = |text: &str| format!("'{}'", text.replace('\'', "''"));
        let mut row = format!(
            "named_struct('column_name', {}, 'column_type', {}",
            text(field.name()),
            text(&sql_type_name(field.data_type()))
        );
        for (name, figure) in named {
            let kind = if name == "approx_unique" { "BIGINT" } else { "VARCHAR" };
            match figure {
                Some(figure) => {
                    aggregates.push(format!("{figure} AS {name}_{at}"));
                    row += &format!(", '{name}', CAST({name}_{at} AS {kind})");
                }
                None => row += &format!(", '{name}', CAST(NULL AS {kind})"),
            }
        }
        aggregates.push(format!("count({column}) AS count_{at}"));
        row += &format!(
            ", 'count', n, 'null_percentage', CASE WHEN n = 0 THEN NULL ELSE round(100.0 * (n - count_{at}) / n, 2) END)"
        );
        rows.push(row);
    }
    let names = [
        "column_name",
        "column_type",
        "min",
        "max",
        "approx_unique",
        "avg",
        "std",
        "q25",
        "q50",
        "q75",
        "count",
        "null_percentage",
    ];
    let outputs: Vec<String> = names.iter().map(|name| format!("figures['{name}'] AS {name}")).collect();
    // The line break ends a trailing comment in the inner query.
    format!(
        "SELECT {} FROM (SELECT unnest(make_array({})) AS figures FROM (SELECT {} FROM ({of}\n) AS source) AS sums) AS rows",
        outputs.join(", "),
        rows.join(", "),
        aggregates.join(", "),
    )
}

/// The aggregates that describe a column, where its type has them.
#[derive(Default)]
struct ColumnAggregates {
    min: Option<String>,
    max: Option<String>,
    unique: Option<String>,
    average: Option<String>,
    deviation: Option<String>,
    quartiles: [Option<String>; 3],
}

impl ColumnAggregates {
    fn of(column: &str, data_type: &DataType, quantile: &str) -> Self {
        let extremes = Self {
            min: Some(format!("min({column})")),
            max: Some(format!("max({column})")),
            unique: Some(format!("approx_distinct({column})")),
            ..Self::default()
        };
        let quartiles = |value: &str, back: &dyn Fn(String) -> String| {
            ["0.25", "0.5", "0.75"].map(|part| Some(back(format!("{quantile}({value}, {part})"))))
        };
        match data_type {
            data_type if data_type.is_numeric() => {
                let value = format!("CAST({column} AS DOUBLE)");
                // `approx_distinct` does not take floats, so it counts their text.
                let unique = match data_type.is_floating() {
                    true => format!("approx_distinct(CAST({column} AS VARCHAR))"),
                    false => format!("approx_distinct({column})"),
                };
                Self {
                    unique: Some(unique),
                    average: Some(format!("avg({value})")),
                    deviation: Some(format!("stddev({value})")),
                    quartiles: quartiles(&value, &|figure| figure),
                    ..extremes
                }
            }
            // The cast keeps the order of texts, also where they spell dates.
            data_type if data_type.is_string() => Self {
                min: Some(format!("min(CAST({column} AS VARCHAR))")),
                max: Some(format!("max(CAST({column} AS VARCHAR))")),
                ..extremes
            },
            DataType::Date32 | DataType::Timestamp(_, _) => {
                let whole = if *data_type == DataType::Date32 { "Int32" } else { "Int64" };
                let value = format!("CAST(arrow_cast({column}, '{whole}') AS DOUBLE)");
                let back = |figure| format!("arrow_cast(arrow_cast(round({figure}), '{whole}'), '{data_type}')");
                Self { quartiles: quartiles(&value, &back), ..extremes }
            }
            data_type if data_type.is_nested() => Self::default(),
            DataType::Null => Self::default(),
            _ => extremes,
        }
    }
}

#[cfg(test)]
mod tests {
    use arrow::datatypes::Field;

    use super::*;

    #[test]
    fn the_figures_of_odd_names_are_a_query() {
        let fields = vec![
            Field::new("it's \"odd\"", DataType::Int64, true),
            Field::new("x", DataType::Date32, true),
            Field::new("l", DataType::new_list(DataType::Int64, true), true),
        ];
        let schema = Arc::new(arrow::datatypes::Schema::new(fields));
        let sql = summary("FROM t -- a comment", &schema, "percentile_cont");
        assert!(shoal_sql::parse(&sql).is_ok(), "{sql}");
    }
}
