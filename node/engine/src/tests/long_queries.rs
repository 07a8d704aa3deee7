//! Queries as programs generate them: long and deep.

use super::mesh::Mesh;

fn joined(count: usize, separator: &str, each: impl Fn(usize) -> String) -> String {
    (0..count).map(each).collect::<Vec<_>>().join(separator)
}

/// Checks the one value that a query over the numbers 0 to 9 gives.
async fn check(sql: &str, expected: i64) {
    let mesh = Mesh::new(1);
    mesh.put("b/t.csv", format!("x\n{}\n", joined(10, "\n", |x| x.to_string())));
    let answer = mesh.sql(sql).await.unwrap_or_else(|error| panic!("{}: {error}", &sql[..60]));
    let value = arrow::util::display::array_value_to_string(answer.table().column(0), 0).unwrap();
    assert_eq!(value, expected.to_string(), "{}", &sql[..60]);
}

#[tokio::test]
async fn thousands_of_conditions_are_answered() {
    let count = |condition: String| format!("SELECT count(*) FROM t WHERE {condition}");
    check(&count(joined(2_000, " OR ", |at| format!("x = {}", at * 2))), 5).await;
    check(&count(joined(1_000, " AND ", |at| format!("x <> {}", at * 3))), 6).await;
    check(&count(joined(300, " OR ", |at| format!("x > {at} AND x * 2 < {}", at + 5))), 3).await;
}

#[tokio::test]
async fn a_long_list_keeps_its_meaning() {
    let even = joined(500, ", ", |at| (at * 2).to_string());
    check(&format!("SELECT count(*) FROM t WHERE nullif(x, 2) IN ({even}) AND x > 0"), 3).await;
    check(&format!("SELECT count(*) FROM t WHERE x IN ({even}, NULL)"), 5).await;
    check(&format!("SELECT count(*) FROM t WHERE x NOT IN ({even}, NULL)"), 0).await;
    let pairs = joined(100, ", ", |at| format!("({at}, {})", at * at));
    check(&format!("SELECT count(*) FROM t WHERE (x, x * 3) IN ({pairs})"), 2).await;
    check(&format!("SELECT count(*) FROM t WHERE (x, x * 3) NOT IN ({pairs})"), 8).await;
}

#[tokio::test]
async fn thousands_of_unions_are_answered() {
    let constant = joined(2_000, " UNION ALL ", |at| format!("SELECT {at} AS n"));
    check(&format!("SELECT sum(n) FROM ({constant})"), 1_999_000).await;
    let mixed = joined(99, " UNION ALL ", |at| format!("SELECT {} AS n", ["1", "NULL", "0.5"][at / 33]));
    check(&format!("SELECT CAST(sum(n) * 2 AS INT) FROM ({mixed})"), 99).await;
    let distinct = joined(40, " UNION ", |at| format!("SELECT x + {at} FROM t"));
    check(&format!("SELECT count(*) FROM ({distinct} EXCEPT SELECT x FROM t)"), 39).await;
}

#[tokio::test]
async fn nesting_below_the_limits_is_answered() {
    check(&format!("SELECT {} FROM t WHERE x = 2", joined(400, " + ", |_| "x".into())), 800).await;
    let ctes = joined(200, ", ", |at| format!("c{} AS (SELECT x + 1 AS x FROM c{at})", at + 1));
    check(&format!("WITH c0 AS (FROM t), {ctes} SELECT max(x) FROM c200"), 209).await;
}

#[tokio::test]
async fn aliases_that_double_are_refused() {
    let doubling = joined(40, ", ", |at| format!("a{at} + a{at} AS a{}", at + 1));
    let error = Mesh::new(1).sql(&format!("SELECT 1 AS a0, {doubling}")).await.err().unwrap();
    assert!(error.to_string().contains("expressions"), "{error}");
}
