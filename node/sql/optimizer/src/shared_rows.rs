//! Builds a materialized CTE, for rules that read the rows of a plan more than once.

use std::sync::Arc;

use datafusion::common::Result as DfResult;
use datafusion::logical_expr::{
    LogicalPlan, MaterializedCte, MaterializedCteId, MaterializedCtePlan, MaterializedCteScan,
};

/// Rows that are computed once and read several times.
pub struct SharedRows {
    id: MaterializedCteId,
    rows: Arc<LogicalPlan>,
}

impl SharedRows {
    const NAME: &str = "shared";

    pub fn new(rows: LogicalPlan) -> Self {
        Self { id: MaterializedCteId::next(), rows: Arc::new(rows) }
    }

    pub fn scan(&self) -> LogicalPlan {
        let scan = MaterializedCteScan::new(self.id, Self::NAME, Arc::clone(self.rows.schema()));
        LogicalPlan::MaterializedCte(MaterializedCtePlan::Scan(scan))
    }

    /// Computes the rows for a plan that scans them.
    pub fn around(self, reader: LogicalPlan) -> DfResult<LogicalPlan> {
        let cte = MaterializedCte::try_new(self.id, Self::NAME, self.rows, Arc::new(reader))?;
        Ok(LogicalPlan::MaterializedCte(MaterializedCtePlan::Cte(cte)))
    }
}
