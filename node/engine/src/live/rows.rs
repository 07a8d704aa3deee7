//! Plans the rows of a live name.

use std::sync::Arc;

use arrow::datatypes::{DataType, Field, Fields, Schema, SchemaRef};
use datafusion::common::{DataFusionError, Result as DfResult, ScalarValue, TableReference};
use datafusion::datasource::provider_as_source;
use datafusion::execution::session_state::SessionState;
use datafusion::logical_expr::{Expr, LogicalPlan, LogicalPlanBuilder, cast, lit};
use futures::future::{BoxFuture, FutureExt};
use shoal_arrow::error::{external, planning_error};
use shoal_optimizer::with_columns;
use shoal_sql::{APPEND_COLUMN, AT_COLUMN, TableName};
use shoal_tables::table::IpcStreamFile;
use shoal_types::{Error, Result, ViewMode};

use super::WATERMARK_COLUMN;
use super::blocks::TIME;
use super::columns::{all_columns, column_named, conform, filter, project, union_all};
use super::facts::{LiveFacts, columns_of, names_and_types, stores_watermarks};
use super::keep::{FollowedInputs, KeptQuery, with_watermark};
use super::provider::{LiveRows, WATERMARK, expand};
use super::snapshot::{LiveSnapshot, RECREATE, WantedRows};
use crate::front_end::ParsedQuery;
use crate::planner::TableOpener;

/// Plans the rows that a snapshot stands for. The session has no tables before and after.
pub(crate) fn plan_rows<'a>(
    opener: &'a TableOpener<'a>,
    session: &'a mut SessionState,
    snapshot: &'a LiveSnapshot,
) -> BoxFuture<'a, Result<LiveRows>> {
    async move {
        let facts = LiveFacts::of(&snapshot.definition)?;
        let mut query = None;
        if let Some(read) = &snapshot.query {
            let parsed = facts.query(&snapshot.definition)?;
            let plan = opener.plan_apart(session, parsed.as_ref(), &read.tables, &read.live).await?;
            query = Some((plan, FollowedInputs::new(&snapshot.definition, &facts, parsed.tables(), &read.live)?));
        }
        let rows = RowsPlanner { opener, session, snapshot, facts, columns: columns_of(&snapshot.definition)? };
        let plan = rows.plan(query).and_then(expand).map_err(planning_error)?;
        let shown = plan.schema().fields().iter().filter(|field| field.name() != WATERMARK);
        let schema = Arc::new(Schema::new(shown.cloned().collect::<Fields>()));
        Ok(LiveRows { plan, schema, hidden: snapshot.hidden.clone() })
    }
    .boxed()
}

struct RowsPlanner<'a> {
    opener: &'a TableOpener<'a>,
    session: &'a SessionState,
    snapshot: &'a LiveSnapshot,
    facts: LiveFacts,
    columns: SchemaRef,
}

impl RowsPlanner<'_> {
    fn plan(&self, query: Option<(LogicalPlan, FollowedInputs)>) -> DfResult<LogicalPlan> {
        let LiveSnapshot { definition, work, ends, runs, other_runs, .. } = self.snapshot;
        let Some((plan, followed)) = query else { return self.log(None) };
        let is_closing = match (definition.mode, work) {
            (Some(ViewMode::Appended), WantedRows::Read) => return self.log(Some(plan)),
            _ if stores_watermarks(definition) => return self.output_with_watermark(plan, &followed),
            (Some(ViewMode::Merged), _) => false,
            (Some(ViewMode::Closing), _) => true,
            _ => return self.output(plan),
        };
        let kept = KeptQuery::new(plan, followed, is_closing, self.session)?.map_err(|_| self.outdated())?;
        let state = kept.state()?;
        if names_and_types(&state) != self.facts.state {
            return Err(self.outdated());
        }
        let runs = self.scan("runs", state.clone(), runs)?;
        let has_new_rows = self.snapshot.query.as_ref().is_some_and(|query| query.has_new_rows);
        match work {
            WantedRows::Read if is_closing => {
                self.log(Some(self.by_time(kept.answer(&runs, has_new_rows, *ends)?)?))
            }
            WantedRows::Read => self.output(kept.answer(&runs, has_new_rows, *ends)?),
            WantedRows::Keep => kept.new_run(),
            WantedRows::Close => self.by_time(kept.answer(&runs, false, *ends)?),
            WantedRows::Merge => kept.merged(&runs, &self.scan("other runs", state, other_runs)?, *ends),
            WantedRows::Late => kept.late_rows(),
            WantedRows::CountLate => project(kept.late_rows()?, vec![lit(true).alias("is_late")]),
        }
    }

    /// The rows of the segments, and behind them those that a view has yet to commit.
    fn log(&self, tail: Option<LogicalPlan>) -> DfResult<LogicalPlan> {
        let LiveSnapshot { segments, after, hidden, .. } = self.snapshot;
        // A segment lacks none of these, the last two, or all.
        let constants =
            [WATERMARK_COLUMN, AT_COLUMN, APPEND_COLUMN].map(|name| Arc::new(Field::new(name, DataType::Int64, true)));
        let mut rows = self.scan("log", self.columns.fields().iter().cloned().chain(constants).collect(), segments)?;
        if let Some(after) = after {
            let is_new = column_named(&rows, APPEND_COLUMN)?.gt(lit(after.cast_signed()));
            rows = filter(rows, is_new)?;
        }
        let own = all_columns(&rows).into_iter().zip(self.columns.fields());
        let mut exprs: Vec<Expr> = own.map(|(column, field)| column.alias(field.name())).collect();
        for name in hidden {
            let column = column_named(&rows, name)?;
            exprs.push(if name == AT_COLUMN { cast(column, TIME) } else { column }.alias(name));
        }
        exprs.push(column_named(&rows, WATERMARK_COLUMN)?.alias(WATERMARK));
        let mut all = vec![project(rows, exprs)?];
        if let Some(tail) = tail {
            all.push(with_columns(self.output(tail)?, vec![lit(ScalarValue::Int64(None)).alias(WATERMARK)])?);
        }
        union_all(all)
    }

    /// DataFusion takes scans of one name and schema for equal, so the name tells the files too.
    fn scan(&self, what: &str, fields: Fields, files: &[IpcStreamFile]) -> DfResult<LogicalPlan> {
        let first = files.first().map_or("", |file| &file.snapshot.key[..8]);
        let name = TableReference::bare(format!("{} {what} {first}+{}", self.snapshot.name, files.len()));
        let table = self.opener.streams(Arc::new(Schema::new(fields)), files);
        LogicalPlanBuilder::scan(name, provider_as_source(table), None)?.build()
    }

    /// Gives the rows of a view's query the columns that the view was created with.
    fn output(&self, plan: LogicalPlan) -> DfResult<LogicalPlan> {
        conform(plan, self.columns.fields()).map_err(|_| self.outdated())
    }

    /// Like [`RowsPlanner::output`], with the watermark that each row had in its input. By `_at` no row is late.
    fn output_with_watermark(&self, plan: LogicalPlan, followed: &FollowedInputs) -> DfResult<LogicalPlan> {
        let (rows, watermark) = if self.facts.clocks.iter().any(|clock| clock.is_arrival) {
            (plan, lit(ScalarValue::Int64(None)))
        } else {
            let rows = with_watermark(plan, followed)?;
            let watermark = column_named(&rows, WATERMARK)?;
            (rows, watermark)
        };
        let stored = Arc::new(Field::new(WATERMARK_COLUMN, TIME, true));
        let fields: Fields = self.columns.fields().iter().cloned().chain([stored]).collect();
        conform(with_columns(rows, vec![watermark.alias(WATERMARK_COLUMN)])?, &fields).map_err(|_| self.outdated())
    }

    /// Like [`RowsPlanner::output`], with earlier windows first.
    fn by_time(&self, plan: LogicalPlan) -> DfResult<LogicalPlan> {
        let rows = self.output(plan)?;
        let Some(time) = self.facts.time_columns.first() else { return Ok(rows) };
        let key = column_named(&rows, time)?.sort(true, false);
        LogicalPlanBuilder::from(rows).sort([key])?.build()
    }

    fn outdated(&self) -> DataFusionError {
        let view = TableName::of_folder(&self.snapshot.name);
        external(Error::invalid(
            format!("a table that the materialized view {view} reads has other columns now"),
            RECREATE,
        ))
    }
}
