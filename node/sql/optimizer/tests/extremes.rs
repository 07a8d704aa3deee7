//! The answers of queries at the ends of a type, with Shoal's functions and analyzer rules.

use arrow::util::display::array_value_to_string;
use datafusion::common::Result as DfResult;
use datafusion::execution::session_state::SessionStateBuilder;
use datafusion::prelude::SessionContext;

/// Returns the values of a query's first column, between spaces.
async fn answer(sql: &str) -> DfResult<String> {
    let mut state = SessionStateBuilder::new().with_default_features().build();
    shoal_optimizer::register(&mut state);
    let plan = shoal_optimizer::analyze(state.create_logical_plan(sql).await?)?;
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

/// Counts the rows in the frame of each of two keys and of NULL, in that order.
async fn frame_sizes(of: &str, [low, high]: [&str; 2], window: &str) -> DfResult<String> {
    let rows = format!("SELECT n, cast(k AS {of}) AS k FROM (VALUES (1, '{low}'), (2, '{high}'), (3, NULL)) v(n, k)");
    // The other call has the same order, and keeps its key.
    let calls = format!("count(*) OVER (ORDER BY k {window}), rank() OVER (ORDER BY k)");
    answer(&format!("SELECT {calls} FROM ({rows}) ORDER BY n")).await
}

#[tokio::test]
async fn a_range_past_the_end_of_its_type_has_no_null_keys() {
    let (int_max, int_min) = (["1", "2147483646"], ["-2147483647", "1"]);
    for (of, keys, window, expected) in [
        ("INT", int_max, "RANGE BETWEEN CURRENT ROW AND 5 FOLLOWING", "1 1 1"),
        ("INT", int_max, "RANGE BETWEEN UNBOUNDED PRECEDING AND 5 FOLLOWING", "1 2 3"),
        ("INT", int_max, "RANGE BETWEEN 3 FOLLOWING AND 5 FOLLOWING", "0 0 1"),
        ("INT", int_max, "DESC NULLS FIRST RANGE 5 PRECEDING", "1 1 1"),
        ("INT", int_min, "NULLS FIRST RANGE 5 PRECEDING", "1 1 1"),
        ("TINYINT", ["1", "120"], "RANGE BETWEEN CURRENT ROW AND 500 FOLLOWING", "2 1 1"),
        ("BIGINT UNSIGNED", ["1", "18446744073709551614"], "RANGE BETWEEN CURRENT ROW AND 5 FOLLOWING", "1 1 1"),
        ("BIGINT UNSIGNED", ["0", "1"], "RANGE BETWEEN 5 PRECEDING AND 2 PRECEDING", "0 0 1"),
        ("BIGINT", ["-9223372036854775807", "1"], "RANGE 5 PRECEDING", "1 1 1"),
        ("DATE", ["2026-01-01", "2026-01-03"], "RANGE BETWEEN CURRENT ROW AND 2 FOLLOWING", "2 1 1"),
    ] {
        assert_eq!(frame_sizes(of, keys, window).await.unwrap(), expected, "{of} {window}");
    }
}

#[tokio::test]
async fn a_range_that_overflows_the_widest_type_towards_the_nulls_is_refused() {
    for (of, keys, window) in [
        ("BIGINT", ["1", "9223372036854775806"], "RANGE BETWEEN CURRENT ROW AND 5 FOLLOWING"),
        ("BIGINT", ["-9223372036854775807", "1"], "DESC NULLS LAST RANGE BETWEEN CURRENT ROW AND 5 FOLLOWING"),
        ("DATE", ["2026-01-01", "2026-01-03"], "NULLS FIRST RANGE 2000000000 PRECEDING"),
    ] {
        let error = frame_sizes(of, keys, window).await.unwrap_err().to_string();
        assert!(error.contains("a bound of a RANGE frame does not fit"), "{of} {window}: {error}");
    }
}
