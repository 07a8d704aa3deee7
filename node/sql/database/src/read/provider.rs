//! Presents a table to DataFusion, and decides how many tasks read it.

use std::sync::Arc;

use arrow::datatypes::{Schema, SchemaRef};
use datafusion::catalog::{Session, TableProvider};
use datafusion::common::stats::Precision;
use datafusion::common::{DFSchema, Result as DfResult, Statistics};
use datafusion::logical_expr::utils::conjunction;
use datafusion::logical_expr::{Expr, TableProviderFilterPushDown, TableType};
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::filter::FilterExecBuilder;
use futures::FutureExt;
use shoal_arrow::error::external;
use shoal_arrow::scan_method;

use super::column::Column;
use super::table::Estimate;
use super::{DatabaseScan, DatabaseScanExec, DatabaseTable};
use crate::Databases;

/// One statement reads about this many pages, or does as much work by an index: 16 MiB.
const RANGE_PAGES: u64 = 2048;

/// A scan that stops after so few rows has one task.
const SMALL_LIMIT: usize = 100_000;

impl TableProvider for DatabaseTable {
    fn schema(&self) -> SchemaRef {
        Arc::new(Schema::new(self.columns.iter().map(Column::field).collect::<Vec<_>>()))
    }

    fn table_type(&self) -> TableType {
        TableType::Base
    }

    fn statistics(&self) -> Option<Statistics> {
        Some(Statistics::new_unknown(&self.schema()).with_num_rows(Precision::Inexact(self.estimate.rows as usize)))
    }

    fn supports_filters_pushdown(&self, filters: &[&Expr]) -> DfResult<Vec<TableProviderFilterPushDown>> {
        use TableProviderFilterPushDown::{Exact, Unsupported};
        Ok(filters.iter().map(|filter| self.condition(filter).map_or(Unsupported, |_| Exact)).collect())
    }

    scan_method!(DatabaseTable::plan_filtered_scan);
}

impl DatabaseTable {
    async fn plan_filtered_scan(
        &self,
        session: &dyn Session,
        projection: Option<&[usize]>,
        filters: &[Expr],
        limit: Option<usize>,
    ) -> DfResult<Arc<dyn ExecutionPlan>> {
        let mut read = projection.map_or_else(|| (0..self.columns.len()).collect(), <[usize]>::to_vec);
        let conditions = filters.iter().filter_map(|filter| self.condition(filter)).collect();
        // The optimizer may have rewritten a filter since it was accepted.
        let Some(rest) = conjunction(filters.iter().filter(|filter| self.condition(filter).is_none()).cloned()) else {
            return self.plan_scan(session, &read, conditions, limit).await;
        };
        let wanted = (0..read.len()).collect();
        for (at, column) in self.columns.iter().enumerate() {
            if !read.contains(&at) && rest.column_refs().iter().any(|used| used.name == column.name) {
                read.push(at);
            }
        }
        let scan = self.plan_scan(session, &read, conditions, None).await?;
        let rest = session.create_physical_expr(rest, &DFSchema::try_from(scan.schema())?)?;
        Ok(Arc::new(FilterExecBuilder::new(rest, scan).apply_projection(Some(wanted))?.build()?))
    }

    /// Makes one task read all rows.
    #[must_use]
    pub fn in_one_task(mut self) -> Self {
        self.url.connections = 1;
        self
    }

    async fn plan_scan(
        &self,
        session: &dyn Session,
        read: &[usize],
        conditions: Vec<String>,
        limit: Option<usize>,
    ) -> DfResult<Arc<dyn ExecutionPlan>> {
        let estimate = self.estimate_with(&*Databases::of_session(session.config())?, &conditions).await?;
        let ranges = self.heap.as_ref().map_or(1, |heap| {
            let work = if conditions.is_empty() { heap.pages } else { heap.pages.min(estimate.cost) };
            work.div_ceil(RANGE_PAGES).min(heap.pages_of_largest).max(1)
        });
        let stops_early = limit.is_some_and(|limit| limit <= SMALL_LIMIT && limit as u64 <= estimate.rows / ranges);
        let tasks = if stops_early { 1 } else { ranges.min(self.url.connections) };
        let columns = read.iter().map(|at| self.columns[*at].clone()).collect();
        let table = Self { columns, estimate, ..self.clone() };
        Ok(Arc::new(DatabaseScanExec::new(DatabaseScan { table, conditions, limit, ranges, tasks })))
    }

    /// A task that plans its query by itself must cut the same ranges on any peer, so it does not ask the holder.
    async fn estimate_with(&self, databases: &Databases, conditions: &[String]) -> DfResult<Estimate> {
        let asks = !conditions.is_empty() && self.url.connections > 1;
        let Some(holder) = databases.holder_of(&self.snapshot).filter(|_| asks) else { return Ok(self.estimate) };
        let from = format!("{} t WHERE {}", self.relation, conditions.join(" AND "));
        let estimate =
            holder.run(databases, |connection, _| async move { Estimate::of(connection, &from).await }.boxed());
        estimate.await.map_err(external)
    }
}
