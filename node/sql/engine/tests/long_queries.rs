//! Queries as programs generate them: long and deep.

mod growth;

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
#[ignore = "slow: the deepest queries there are"]
async fn nesting_below_the_limits_is_answered() {
    check(&format!("SELECT {} FROM t WHERE x = 2", joined(400, " + ", |_| "x".into())), 800).await;
    let coalesced = (0..30).fold("nullif(x, 2)".to_owned(), |inner, _| format!("coalesce({inner}, 7) + 1"));
    check(&format!("SELECT sum({coalesced}) FROM t"), 350).await;
    let ctes = joined(200, ", ", |at| format!("c{} AS (SELECT x + 1 AS x FROM c{at})", at + 1));
    check(&format!("WITH c0 AS (FROM t), {ctes} SELECT max(x) FROM c200"), 209).await;
}

/// A filter above such a chain would triple with each step, if the columns' expressions were copied into it.
#[tokio::test]
async fn chains_that_use_a_column_three_times_are_answered() {
    const STEPS: usize = 24;
    let last = |start: i64| (0..STEPS as i64).fold(start, |x, at| if x > at { x - 1 } else { x + 2 });
    let expected = (0..10).map(last).filter(|x| *x > 23).sum();
    assert!((0..10).map(last).any(|x| x <= 23) && expected > 0);
    let chain = |source: &str, step: &str| {
        let step = |at| {
            let x = format!("CASE WHEN x > {at} THEN x - 1 ELSE x + 2 END");
            format!("c{} AS ({})", at + 1, step.replace("{x}", &x).replace("{c}", &format!("c{at}")))
        };
        format!("WITH c0 AS ({source}), {}, c AS (FROM c{STEPS})", joined(STEPS, ", ", step))
    };
    let plain = chain("FROM t", "SELECT {x} AS x FROM {c}");
    let outer_join = "SELECT b.x FROM t a LEFT JOIN t b ON a.x = b.x";
    let groups = "SELECT {x} AS x, sum(n) AS n FROM {c} GROUP BY 1";
    for sql in [
        format!("{plain} SELECT sum(x) FROM c WHERE x > 23"),
        format!("{plain} SELECT sum(x) FROM c JOIN (SELECT x + 24 AS x FROM t) USING (x) WHERE x > 23"),
        format!("{plain} SELECT sum(x) FROM (FROM c WHERE x > 23 ORDER BY x LIMIT 10)"),
        format!("{plain} SELECT sum(s) FROM (SELECT x, sum(x) AS s FROM c GROUP BY x) WHERE x > 23"),
        format!("{} SELECT sum(x) FROM c WHERE x > 23", chain(outer_join, "SELECT {x} AS x FROM {c} WHERE x >= 0")),
        format!("{} SELECT sum(x * n) FROM c WHERE x > 23", chain("SELECT x, 1 AS n FROM t", groups)),
    ] {
        check(&sql, expected).await;
    }
}

#[tokio::test]
async fn a_long_chain_keeps_its_rows_and_their_order() {
    // The first five steps drop the rows that began as 0 to 4.
    let step =
        |at: usize| format!("c{} AS (SELECT x + x - x + 1 AS x FROM c{at} WHERE x <> {})", at + 1, at.min(4) * 2);
    let chain = |source: &str| format!("WITH c0 AS ({source}), {}", joined(40, ", ", step));
    let sum = format!("{} SELECT sum(x) FROM c40", chain("FROM t"));
    check(&sum, (45..50).sum()).await;
    let sorted = chain("FROM t ORDER BY x DESC LIMIT 9");
    check(&format!("{sorted} FROM c40"), 49).await;
}

#[tokio::test]
async fn aliases_that_double_are_refused() {
    let doubling = joined(40, ", ", |at| format!("a{at} + a{at} AS a{}", at + 1));
    let error = Mesh::new(1).sql(&format!("SELECT 1 AS a0, {doubling}")).await.err().unwrap();
    assert!(error.to_string().contains("expressions"), "{error}");
}
