//! The table that stands for a live name in a logical plan.
//!
//! A query sees the name as a plain table, so that it is bound and analyzed as any other. [`expand`] then puts the
//! plan of the rows in the place of each scan.

use std::sync::Arc;

use arrow::datatypes::{Field, FieldRef, Fields, Schema, SchemaRef};
use datafusion::catalog::{Session, TableProvider};
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::common::{Result as DfResult, internal_err};
use datafusion::datasource::{TableType, source_as_provider};
use datafusion::logical_expr::{Expr, LogicalPlan, LogicalPlanBuilder, TableScan, lit};
use datafusion::physical_plan::ExecutionPlan;
use shoal_arrow::scan_method;
use shoal_arrow::walk::WalkPlan;
use shoal_optimizer::{expand_time_windows, with_columns};
use shoal_sql::HIDDEN_KEY;

use super::columns::conform;

/// The last column in the plan of a log: the watermark before a row's append, in µs since the epoch.
pub(crate) const WATERMARK: &str = "__watermark";

/// The column in the plan of a source with the number of a row's append, if the query names `_at`.
pub(crate) const APPEND: &str = "__append";

/// The column in the plan of signed rows that has 1 for a row that has come, and -1 for one that has gone.
pub(crate) const WEIGHT: &str = "__weight";

/// The table that stands for a live name until [`expand`].
#[derive(Debug)]
pub(crate) struct LiveRows {
    /// It has the columns of `schema`, and that of a log also [`WATERMARK`] or [`WEIGHT`].
    pub(crate) plan: LogicalPlan,
    pub(crate) schema: SchemaRef,
    pub(crate) hidden: Vec<String>,
}

impl LiveRows {
    /// Stands for a plain view in the same way, where a front end cannot inline its text.
    pub(crate) fn of_view(plan: LogicalPlan) -> DfResult<Self> {
        let plan = expand(plan)?;
        Ok(Self { schema: Arc::clone(plan.schema().inner()), plan, hidden: Vec::new() })
    }

    /// The columns for the binder, which leaves the hidden ones out of `*`.
    pub(crate) fn marked_schema(&self) -> SchemaRef {
        let mark = |field: &FieldRef| match self.hidden.contains(field.name()) {
            true => Field::clone(field).with_metadata([(HIDDEN_KEY, "")]),
            false => Field::clone(field),
        };
        Arc::new(Schema::new(self.schema.fields().iter().map(mark).collect::<Fields>()))
    }

    /// The rows of a scan of a log, with [`WATERMARK`] or [`WEIGHT`].
    pub(crate) fn with_carried(scan: &TableScan, columns: &[&str]) -> DfResult<LogicalPlan> {
        let Some(mut rows) = source_as_provider(&scan.source)?.downcast_ref::<Self>().map(|rows| rows.plan.clone())
        else {
            return internal_err!("{} is no log", scan.table_name);
        };
        if columns.contains(&WEIGHT) && !rows.schema().has_column_with_unqualified_name(WEIGHT) {
            rows = with_columns(rows, vec![lit(1_i64).alias(WEIGHT)])?;
        }
        LogicalPlanBuilder::from(rows).alias(scan.table_name.clone())?.build()
    }

    async fn refuse_scan(
        &self,
        _: &dyn Session,
        _: Option<&[usize]>,
        _: &[Expr],
        _: Option<usize>,
    ) -> DfResult<Arc<dyn ExecutionPlan>> {
        internal_err!("a live name was not expanded")
    }
}

impl TableProvider for LiveRows {
    fn schema(&self) -> SchemaRef {
        Arc::clone(&self.schema)
    }

    fn table_type(&self) -> TableType {
        TableType::View
    }

    scan_method!(LiveRows::refuse_scan);
}

/// Replaces the scans of live names by their plans, and the marks of time windows by operators.
pub(crate) fn expand(plan: LogicalPlan) -> DfResult<LogicalPlan> {
    let replace = |node: LogicalPlan| {
        let LogicalPlan::TableScan(scan) = &node else { return Ok(Transformed::no(node)) };
        let Ok(table) = source_as_provider(&scan.source) else { return Ok(Transformed::no(node)) };
        let Some(rows) = table.downcast_ref::<LiveRows>() else { return Ok(Transformed::no(node)) };
        let shown = conform(rows.plan.clone(), scan.projected_schema.fields())?;
        LogicalPlanBuilder::from(shown).alias(scan.table_name.clone())?.build().map(Transformed::yes)
    };
    expand_time_windows(plan.dyn_transform_up_with_subqueries(replace).data()?)
}
