//! The plans of subqueries. Their answers are in `sql/subqueries.slt` and `sql/correlated.slt`.

use super::mesh::Mesh;

async fn plan_of(condition: &str) -> String {
    let mesh = Mesh::new(1);
    mesh.put("b/o.csv", "k,x\n1,10\n2,\n");
    mesh.put("b/r.csv", "k,x\n1,5\n1,\n");
    mesh.sql(&format!("EXPLAIN SELECT x FROM 'b/o.csv' o WHERE {condition}")).await.unwrap().text()
}

#[tokio::test]
async fn only_a_correlation_other_than_equality_reads_the_outer_rows_again() {
    for (op, needs_domain) in [("=", false), ("<", true)] {
        let plan = plan_of(&format!("x > (SELECT count(*) FROM 'b/r.csv' r WHERE r.k {op} o.k)")).await;
        assert_eq!(plan.contains("__outer"), needs_domain, "{plan}");
    }
}

#[tokio::test]
async fn a_semi_join_searches_distinct_keys_or_their_extremes() {
    for (condition, wanted) in [
        ("k IN (SELECT k FROM 'b/r.csv')", "aggr=[]"),
        ("x = 1 OR k IN (SELECT k FROM 'b/r.csv')", "aggr=[]"),
        ("EXISTS (SELECT 1 FROM 'b/r.csv' r WHERE r.k = o.k AND r.x < o.x)", "aggr=[min("),
        ("x >= ALL (SELECT k FROM 'b/r.csv')", "aggr=[max("),
    ] {
        let plan = plan_of(condition).await;
        assert!(plan.contains(wanted), "{condition}\n{plan}");
    }
}

#[tokio::test]
async fn conditions_that_mind_nulls_are_keys_of_a_hash_join() {
    for condition in [
        "(k, x) NOT IN (SELECT k, x FROM 'b/r.csv')",
        "EXISTS (SELECT 1 FROM 'b/r.csv' r WHERE r.k = o.k AND r.x IS NOT DISTINCT FROM o.x)",
    ] {
        let plan = plan_of(condition).await;
        assert!(plan.contains("HashJoinExec") && !plan.contains("filter="), "{condition}\n{plan}");
    }
}
