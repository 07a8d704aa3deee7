//! Jobs whose plans do not come from SQL text.

use std::sync::Arc;

use async_trait::async_trait;
use datafusion::common::Result as DfResult;
use datafusion::datasource::provider_as_source;
use datafusion::execution::session_state::SessionState;
use datafusion::functions_aggregate::expr_fn::max;
use datafusion::logical_expr::{LogicalPlan, LogicalPlanBuilder, col};
use serde::{Deserialize, Serialize};
use shoal_ports::Compute;
use shoal_types::{Error, Query, QuerySource, Result, wire};

use super::mesh::{Answer, Asker, Mesh};
use shoal_engine::{FrontEnd, ParsedQuery, TableRequest};

/// A language of two queries over `b/t.csv`, sent as postcard bytes.
#[derive(Clone, Copy, Serialize, Deserialize)]
enum Largest {
    ByKey,
    /// A recursive query, which runs in one task.
    OfKeyOne,
}

struct LargestFrontEnd;

impl FrontEnd for LargestFrontEnd {
    fn name(&self) -> &str {
        "largest"
    }

    fn parse(&self, bytes: &[u8]) -> Result<Box<dyn ParsedQuery>> {
        Ok(Box::new(LargestQuery(wire::decode(bytes)?, [TableRequest::new("t", vec!["b/t.csv".into()])])))
    }
}

struct LargestQuery(Largest, [TableRequest; 1]);

#[async_trait]
impl ParsedQuery for LargestQuery {
    fn text(&self) -> &str {
        "the largest x"
    }

    fn tables(&self) -> &[TableRequest] {
        &self.1
    }

    async fn logical_plan(&self, session: &SessionState) -> DfResult<LogicalPlan> {
        let table = session.schema_for_ref("t")?.table("t").await?.unwrap();
        let scan = LogicalPlanBuilder::scan("t", provider_as_source(table), None)?;
        match self.0 {
            Largest::ByKey => scan.aggregate([col("k")], [max(col("x")).alias("m")])?.sort_by([col("k")])?.build(),
            Largest::OfKeyOne => {
                let sql = "WITH RECURSIVE r AS (SELECT max(x) AS m FROM t WHERE k = 1 \
                           UNION ALL SELECT m FROM r WHERE m < 0) SELECT m FROM r";
                session.create_logical_plan(sql).await
            }
        }
    }
}

/// A mesh whose column `x` looks like whole numbers until its last row.
fn mesh() -> Arc<Mesh> {
    let mesh = Mesh::with_front_ends(2, |config| config, &[Arc::new(LargestFrontEnd)]);
    let rows: String = (0..200_000).map(|n| format!("{},{n}\n", n % 3)).collect();
    mesh.put("b/t.csv", format!("k,x\n{rows}1,300000.5\n"));
    mesh
}

async fn answer(mesh: &Arc<Mesh>, source: &QuerySource) -> Result<Answer> {
    let engine = &mesh.engines[0];
    loop {
        let plan = engine.plan_source(source.clone(), Query::TASK_MEMORY_BYTES, Arc::new(Asker(Arc::clone(mesh))));
        match mesh.run(plan.await?, Query::TASK_MEMORY_BYTES).await {
            Err(error) if engine.learn_source(source, &error) => {}
            outcome => return outcome,
        }
    }
}

fn source(query: Largest) -> QuerySource {
    QuerySource { front_end: "largest".into(), bytes: wire::encode(&query).unwrap() }
}

#[tokio::test]
async fn a_plan_of_another_front_end_is_cut_into_stages_and_answers_as_sql_does() {
    let mesh = mesh();
    let ours = answer(&mesh, &source(Largest::ByKey)).await.unwrap();
    assert!(ours.plan.stages.len() > 1);
    assert_eq!(ours.plan.title, "the largest x");
    let sql = mesh.sql("SELECT k, max(x) AS m FROM 'b/t.csv' GROUP BY k ORDER BY k").await.unwrap();
    assert!(sql.text().contains("300000.5"), "{}", sql.text());
    assert_eq!(ours.text(), sql.text());
}

#[tokio::test]
async fn a_plan_of_another_front_end_that_cannot_be_cut_travels_as_its_source() {
    let ours = answer(&mesh(), &source(Largest::OfKeyOne)).await.unwrap();
    assert!(ours.is_whole());
    assert!(ours.text().contains("300000.5"), "{}", ours.text());
}

#[tokio::test]
async fn an_unknown_front_end_is_refused_with_those_that_there_are() {
    let failed = answer(&Mesh::new(1), &source(Largest::ByKey)).await.err();
    assert!(matches!(&failed, Some(Error::Invalid { hint, .. }) if hint.contains("it has: sql")), "{failed:?}");
}

#[tokio::test]
async fn every_statement_finds_a_table_with_capitals() {
    let mesh = Mesh::new(1);
    mesh.put("b/Rides.csv", "fare\n7\n");
    for keyword in ["FROM", "DESCRIBE", "SUMMARIZE", "EXPLAIN FROM"] {
        assert!(mesh.sql(&format!("{keyword} Rides")).await.unwrap().text().contains("fare"), "{keyword}");
    }
}

#[tokio::test]
async fn a_summary_takes_any_names_and_runs_in_one_task_too() {
    let mesh = Mesh::new(2);
    let odd = r#"SUMMARIZE WITH RECURSIVE r AS (SELECT 1 AS n UNION ALL SELECT n + 2 FROM r WHERE n < 5)
        SELECT n AS "it\'s", DATE '2026-01-01' + n AS "a.b", [n] AS figures FROM r -- a comment"#;
    let answer = mesh.sql(odd).await.unwrap();
    let text = answer.text();
    assert!(answer.is_whole() && answer.rows() == 3, "{text}");
    assert!(text.contains(r"| it\'s") && text.contains("| 3.0") && text.contains("| 2026-01-04"), "{text}");
}
