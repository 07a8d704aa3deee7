//! `PIVOT … ON`, whose columns come from its rows.

use super::csv::{check, refusal};

const SALES: (&str, &[u8]) =
    ("b/t.csv", b"city,kind,day,n\nOslo,b,1,1\nOslo,a,1,2\nRome,b,2,4\nRome,,2,8\nOslo,b,2,16\n");

#[tokio::test]
async fn each_value_becomes_a_column() {
    for (sql, wanted) in [
        ("PIVOT 'b/t.csv' ON kind USING sum(n) GROUP BY city ORDER BY city", &["Oslo,2,17", "Rome,,4"][..]),
        ("WITH t AS (SELECT kind FROM 'b/t.csv') PIVOT t ON kind", &["1,3"]),
        (
            "WITH p AS (PIVOT 'b/t.csv' ON day USING max(n) AS top GROUP BY city) \
             SELECT \"16\" FROM (PIVOT (SELECT \"2_top\" AS top FROM p) ON top)",
            &["1"],
        ),
    ] {
        check(&[SALES], sql, wanted).await;
    }
}

#[tokio::test]
async fn too_many_values_are_refused() {
    let error = refusal(&[SALES], "PIVOT range(1001) ON value").await;
    assert!(error.to_string().contains("more than 1000 values"), "{error}");
}
