//! A key that a query has made stops being one when its rows are repeated.

use super::mesh::Mesh;

/// Queries with the columns `k`, which is unique, and `first`.
const KEYED: [&str; 3] = [
    "SELECT k, min(m) AS first FROM 'b/o.csv' GROUP BY k",
    "SELECT k, k * 2 AS first FROM (SELECT DISTINCT k FROM 'b/o.csv')",
    "SELECT row_number() OVER (ORDER BY k, m) AS k, m AS first FROM 'b/o.csv'",
];

/// Each repeats `k`, and groups the rows again.
const REGROUPED: [&str; 4] = [
    "SELECT k, first, m, sum(v) AS v FROM keyed JOIN 'b/o.csv' USING (k) GROUP BY 1, 2, 3",
    "SELECT keyed.k, max(first) AS first, m + 0 AS m, sum(v) AS v FROM 'b/o.csv' o LEFT JOIN keyed ON o.k = keyed.k \
     GROUP BY 1, 3",
    "SELECT k, first, m, count(*) AS v FROM (SELECT k, first, unnest([1, 2, 2]) AS m FROM keyed) GROUP BY 1, 2, 3",
    "SELECT DISTINCT k, first, m, v FROM keyed JOIN 'b/o.csv' USING (k)",
];

/// One query for each part of DataFusion that reads functional dependencies.
const CONSUMERS: [&str; 7] = [
    "SELECT DISTINCT k FROM t ORDER BY 1",
    "SELECT k, m FROM t ORDER BY k, m DESC LIMIT 2",
    "SELECT count(*) FROM 'b/o.csv' o JOIN t ON o.k = t.k",
    "SELECT count(*) FROM 'b/o.csv' o LEFT JOIN t ON o.k = t.k",
    "SELECT count(*) FROM (SELECT k, m FROM t GROUP BY k, m)",
    "SELECT k, sum(v), count(m) FROM t GROUP BY k ORDER BY 1",
    "SELECT k, count(*) OVER (ORDER BY k) FROM t ORDER BY 1, 2",
];

fn mesh() -> std::sync::Arc<Mesh> {
    let mesh = Mesh::new(1);
    mesh.put("b/o.csv", "k,m,v\n1,1,10\n1,2,20\n1,3,5\n2,2,7\n2,3,9\n3,3,1\n");
    mesh
}

async fn text(mesh: &std::sync::Arc<Mesh>, sql: &str) -> String {
    mesh.sql(sql).await.unwrap_or_else(|error| panic!("{sql}: {error}")).text()
}

#[tokio::test]
async fn regrouped_rows_answer_as_their_stored_copy() {
    let mesh = mesh();
    let queries = KEYED.iter().flat_map(|keyed| REGROUPED.map(|query| format!("WITH keyed AS ({keyed}) {query}")));
    for (number, query) in queries.enumerate() {
        text(&mesh, &format!("COPY ({query}) TO 'b/{number}.parquet'")).await;
        for consumer in CONSUMERS {
            let sql = format!("WITH t AS ({query}) {consumer}");
            let stored = format!("WITH t AS (FROM 'b/{number}.parquet') {consumer}");
            assert_eq!(text(&mesh, &sql).await, text(&mesh, &stored).await, "{sql}");
        }
    }
}

#[tokio::test]
async fn a_repeated_group_key_changes_nothing() {
    let mesh = mesh();
    for (value, keys) in [("0", "k, m, k"), ("0", "m, m, m, k"), ("sum(v)", "k, k, m"), ("sum(v)", "m, m, k, k")] {
        let regrouped = |keys| {
            let keyed = KEYED[0];
            format!("WITH t AS (SELECT k, m, {value} AS v FROM ({keyed}) JOIN 'b/o.csv' USING (k) GROUP BY {keys})")
        };
        for consumer in CONSUMERS {
            let sql = format!("{} {consumer}", regrouped(keys));
            assert_eq!(
                text(&mesh, &sql).await,
                text(&mesh, &format!("{} {consumer}", regrouped("k, m"))).await,
                "{sql}"
            );
        }
    }
}

#[tokio::test]
async fn an_ungrouped_column_can_be_selected_only_if_the_group_key_determines_it() {
    let mesh = mesh();
    let tables = format!("WITH keyed AS ({}), t AS ({})", KEYED[0], REGROUPED[0]);
    let with_keys = |keys: &str| format!("{tables} SELECT k, first, sum(v) AS v FROM t GROUP BY {keys} ORDER BY 1");
    assert_eq!(text(&mesh, &with_keys("k")).await, text(&mesh, &with_keys("k, first")).await);
    assert!(mesh.sql(&format!("{tables} SELECT k, m FROM t GROUP BY k")).await.is_err());
}

#[tokio::test]
async fn rows_that_grouping_sets_repeat_are_peers_in_a_window() {
    let mesh = mesh();
    for (window, named) in [("(ORDER BY k)", ""), ("w", "WINDOW w AS (ORDER BY k)")] {
        let counts =
            format!("SELECT count(*) OVER {window} AS n FROM ({}) GROUP BY ROLLUP (k, first) {named}", KEYED[0]);
        let found = text(&mesh, &format!("SELECT array_to_string(array_agg(n ORDER BY n), ' ') FROM ({counts})")).await;
        assert!(found.contains("2 2 4 4 6 6 7"), "{found}");
    }
}
