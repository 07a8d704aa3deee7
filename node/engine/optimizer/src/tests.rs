//! The answers of queries at the ends of a type, with Shoal's functions and analyzer rules.

use arrow::util::display::array_value_to_string;
use datafusion::common::Result as DfResult;
use datafusion::execution::session_state::SessionStateBuilder;
use datafusion::prelude::SessionContext;

/// Returns the values of a query's first column, between spaces.
async fn answer(sql: &str) -> DfResult<String> {
    let mut state = SessionStateBuilder::new().with_default_features().build();
    crate::register(&mut state);
    let plan = crate::analyze(state.create_logical_plan(sql).await?)?;
    let batches = SessionContext::new_with_state(state).execute_logical_plan(plan).await?.collect().await?;
    let values =
        batches.iter().flat_map(|batch| (0..batch.num_rows()).map(|row| array_value_to_string(batch.column(0), row)));
    Ok(values.collect::<Result<Vec<_>, _>>()?.join(" "))
}

#[tokio::test]
async fn a_median_lies_between_its_neighbours_however_far_apart_they_are() {
    for (of, low, high, expected) in [
        ("DOUBLE", "-1.7e308", "1.7e308", "0.0"),
        ("DOUBLE", "-inf", "1", "-inf"),
        ("DOUBLE", "1", "inf", "inf"),
        ("REAL", "-inf", "1", "-inf"),
        ("BIGINT", "1", "2", "1.5"),
        ("DECIMAL(38, 0)", "12345678901234567890121", "12345678901234567890123", "12345678901234567890122"),
    ] {
        let rows =
            format!("(SELECT g, n, cast(x AS {of}) AS x FROM (VALUES (0, 1, '{low}'), (0, 2, '{high}')) v(g, n, x))");
        for query in [
            "SELECT median(x) FROM ROWS",
            "SELECT median(x) FROM ROWS GROUP BY g",
            "SELECT median(DISTINCT x), count(x) FROM ROWS",
            "SELECT median(x) OVER (ORDER BY n) FROM ROWS ORDER BY n DESC LIMIT 1",
            "SELECT median(x) OVER (ORDER BY n ROWS 1 PRECEDING) FROM ROWS ORDER BY n DESC LIMIT 1",
        ] {
            let query = query.replace("FROM ROWS", &format!("FROM {rows}"));
            assert_eq!(answer(&query).await.unwrap(), expected, "{query}");
        }
    }
}
