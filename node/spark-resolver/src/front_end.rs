//! The front end: what the engine calls to plan a query of Spark.

use async_trait::async_trait;
use datafusion::common::Result as DfResult;
use datafusion::execution::session_state::SessionState;
use datafusion::logical_expr::LogicalPlan;
use shoal_engine::{FrontEnd, FrontEndFunctions, ParsedQuery, TableRequest};
use shoal_optimizer::{analyze_without_dialect, volatile};
use shoal_spark_functions::{aggregate_functions, higher_order_functions, scalar_functions, window_functions};
use shoal_spark_plan::Query;
use shoal_types::Result;

use crate::resolver::Resolver;

/// DataFusion clones, compares and drops plans recursively. Only the pages that it touches take memory.
const STACK_BYTES: usize = 64 << 20;

/// Plans the queries that [`Query::to_source`] has encoded.
#[derive(Debug, Clone, Copy)]
pub struct SparkFrontEnd;

struct SparkQuery {
    query: Query,
    tables: Vec<TableRequest>,
}

impl FrontEnd for SparkFrontEnd {
    fn name(&self) -> &str {
        Query::FRONT_END
    }

    fn parse(&self, bytes: &[u8]) -> Result<Box<dyn ParsedQuery>> {
        Ok(Box::new(SparkQuery { query: Query::decode(bytes)?, tables: Vec::new() }))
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

#[async_trait]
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

    async fn logical_plan(&self, session: &SessionState) -> DfResult<LogicalPlan> {
        stacker::grow(STACK_BYTES, || {
            let mut resolver = Resolver::new(session, &self.query.settings, &self.query.plan);
            let rows = resolver.relation(self.query.root)?;
            let plan = crate::answer::plan(rows)?;
            analyze_without_dialect(volatile::seed_calls(plan, session)?)
        })
    }
}
