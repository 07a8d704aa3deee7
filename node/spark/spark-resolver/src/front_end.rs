//! The front end: what the engine calls to plan a query of Spark.

use datafusion::common::Result as DfResult;
use datafusion::execution::session_state::SessionState;
use datafusion::logical_expr::LogicalPlan;
use shoal_arrow::async_method;
use shoal_arrow::error::{external, planning_error};
use shoal_engine::{
    DatabaseWrite, FrontEnd, FrontEndFunctions, KeptId, ParsedQuery, QueryEvaluator, QueryPart, TableOptions,
    TableRequest, TargetDefinition, WriteRequest, split_deep_projections,
};
use shoal_functions::volatile;
use shoal_optimizer::analyze_without_dialect;
use shoal_spark_functions::{aggregate_functions, higher_order_functions, scalar_functions, window_functions};
use shoal_spark_plan::{Query, RelationKind, WriteTarget};
use shoal_types::{QuerySource, Result};

use crate::jdbc;
use crate::kept::{kept_id, kept_requests};
use crate::read::{OpenedTables, settle, table_requests};
use crate::resolver::Resolver;
use crate::stored_definition::{is_stored_query, settings_of_views, stored_query};
use crate::write::{change_query, replacement_query, write_request};

/// DataFusion clones, compares and drops plans recursively. Only the pages that it touches take memory.
const STACK_BYTES: usize = 64 << 20;

/// Plans the queries that [`Query::to_source`] has encoded.
#[derive(Debug, Clone, Copy)]
pub struct SparkFrontEnd;

struct SparkQuery {
    query: Query,
    tables: Vec<TableRequest>,
    write: Option<(WriteRequest, TableOptions)>,
    database_write: Option<DatabaseWrite>,
    kept_id: Option<KeptId>,
}

impl FrontEnd for SparkFrontEnd {
    fn name(&self) -> &str {
        Query::FRONT_END
    }

    fn parse(&self, bytes: &[u8]) -> Result<Box<dyn ParsedQuery>> {
        let query = Query::decode(bytes)?;
        let write = write_request(&query).map_err(planning_error)?;
        let tables = [table_requests(&query).map_err(planning_error)?, kept_requests(&query)?].concat();
        let database_write = jdbc::database_write(&query).map_err(planning_error)?;
        Ok(Box::new(SparkQuery { kept_id: kept_id(&query)?, query, tables, write, database_write }))
    }

    fn stored_query(&self, definition: &str) -> Option<Result<QuerySource>> {
        serde_json::from_str(definition).ok().as_ref().map(stored_query)
    }

    fn functions(&self) -> FrontEndFunctions {
        FrontEndFunctions {
            scalar: scalar_functions(),
            aggregate: aggregate_functions(),
            window: window_functions(),
            higher_order: higher_order_functions(),
        }
    }
}

impl ParsedQuery for SparkQuery {
    fn text(&self) -> &str {
        &self.query.title
    }

    fn tables(&self) -> &[TableRequest] {
        &self.tables
    }

    fn calls_programs(&self) -> bool {
        self.query.calls_python().unwrap_or(true)
    }

    fn write(&self) -> Option<&WriteRequest> {
        self.write.as_ref().map(|(request, _)| request)
    }

    fn table_options(&self) -> TableOptions {
        self.write.as_ref().map(|(_, options)| options.clone()).unwrap_or_default()
    }

    fn change_query(&self, part: &QueryPart, table: Option<&TargetDefinition>) -> Result<Option<QuerySource>> {
        let query = || change_query(&self.query, part, table).or_else(|| replacement_query(&self.query, part));
        stacker::grow(STACK_BYTES, || query().map(|it| it.to_source()).transpose())
    }

    fn keeps(&self) -> Option<&KeptId> {
        self.kept_id.as_ref()
    }

    fn database_write(&self) -> Option<&DatabaseWrite> {
        self.database_write.as_ref()
    }

    fn writes_by_path(&self) -> bool {
        self.query
            .write
            .as_ref()
            .is_some_and(|write| matches!(write.target, WriteTarget::Path(_)) || write.options.contains_key("path"))
    }

    async_method! {
        fn settle<'a>(
            self: &SparkQuery,
            evaluator: &'a dyn QueryEvaluator,
        ) -> Result<Option<QuerySource>> = SparkQuery::settle_with
    }

    async_method! {
        fn logical_plan<'a>(
            self: &SparkQuery,
            session: &'a SessionState,
        ) -> DfResult<LogicalPlan> = SparkQuery::build_plan
    }
}

impl SparkQuery {
    async fn settle_with(&self, evaluator: &dyn QueryEvaluator) -> Result<Option<QuerySource>> {
        settle(&self.query, evaluator).await.map_err(planning_error)?.map(|settled| settled.to_source()).transpose()
    }

    async fn build_plan(&self, session: &SessionState) -> DfResult<LogicalPlan> {
        let tables = OpenedTables::open(&self.query, session).await?;
        stacker::grow(STACK_BYTES, || {
            let settings_of_views = settings_of_views(&self.query).map_err(external)?;
            let mut resolver = Resolver::new(session, &self.query.settings, &self.query.plan);
            resolver.tables = tables;
            resolver.settings_of_views = Some(&settings_of_views);
            let plan = match (self.query.plan.inference.question.clone(), &self.query.write) {
                (Some(question), _) => resolver.answer_question(question)?,
                (None, Some(write)) => resolver.written(&self.query, write)?,
                (None, None)
                    if let RelationKind::Keep { input, id: Some(_) } = self.query.plan[self.query.root].kind =>
                {
                    resolver.rows_to_keep(input)?
                }
                (None, None) if is_stored_query(&self.query) => resolver.plainly_named(self.query.root)?,
                (None, None) => crate::answer::plan(resolver.relation(self.query.root)?)?,
            };
            analyze_without_dialect(volatile::seed_calls(plan, session)?).and_then(split_deep_projections)
        })
    }
}
