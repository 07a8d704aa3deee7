//! Plans the rows of a live name.

use std::sync::Arc;

use arrow::datatypes::{DataType, Field, FieldRef, Fields, Schema, SchemaRef};
use datafusion::common::{DataFusionError, Result as DfResult, ScalarValue, TableReference, internal_err};
use datafusion::datasource::provider_as_source;
use datafusion::execution::session_state::SessionState;
use datafusion::logical_expr::{Expr, LogicalPlan, LogicalPlanBuilder, cast, lit, when};
use futures::future::{BoxFuture, FutureExt};
use shoal_arrow::error::{external, planning_error};
use shoal_arrow::type_names::sql_type_name;
use shoal_sql::{APPEND_COLUMN, AT_COLUMN, TableName};
use shoal_tables::table::IpcStreamFile;
use shoal_types::{Error, Result, ViewMode};

use super::blocks::TIME;
use super::change_log::ChangeLog;
use super::clocks::{raise_uncommitted, raise_watermark};
use super::facts::{LiveFacts, columns_of, logged_columns, names_and_types, stores_watermarks};
use super::keep::{FollowedInputs, KeptQuery, StatefulQuery, with_watermark};
use super::snapshot::{LiveSnapshot, RECREATE, WantedRows};
use super::{HIDDEN_COLUMNS, WATERMARK_COLUMN};
use crate::catalog::dependent_views::keeps_spellings;
use crate::front_end::ParsedQuery;
use crate::planner::TableOpener;
use crate::relations::columns::{all_columns, column_named, conform, filter, project, stored_fields, union_all};
use crate::relations::live_rows::{APPEND, LiveRows, WATERMARK, WEIGHT, expand};
use crate::session::values::lossless::is_lossless;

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
            let mut with_texts = None;
            if keeps_spellings(&snapshot.definition) && !read.tables.is_empty() {
                let mut tables = read.tables.clone();
                tables.iter_mut().for_each(|table| table.reference.options.keeps_spellings = true);
                // It fails if the query computes with such a column, which then needs its type.
                with_texts = opener.plan_apart(session, parsed.as_ref(), &tables, &read.live).await.ok();
            }
            let plan = match with_texts {
                Some(plan) => plan,
                None => opener.plan_apart(session, parsed.as_ref(), &read.tables, &read.live).await?,
            };
            query = Some((plan, FollowedInputs::new(&snapshot.definition, &facts, parsed.tables(), &read.live)?));
        }
        let rows = RowsPlanner { opener, session, snapshot, facts, columns: columns_of(&snapshot.definition)? };
        let plan = rows.plan(query).and_then(expand).map_err(planning_error)?;
        let shown =
            plan.schema().fields().iter().filter(|field| ![WATERMARK, WEIGHT, APPEND].contains(&field.name().as_str()));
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
        let Some((plan, followed)) = query else {
            return if definition.has_primary_key() { self.changing_rows() } else { self.log(None) };
        };
        if self.changes_values(&plan) {
            return Err(self.outdated());
        }
        let is_closing = match (definition.mode, work) {
            _ if self.facts.stateful.is_some() => return self.stateful(&plan, &followed),
            (Some(ViewMode::Appended), _) if self.can_be_late() => {
                return self.appended(with_watermark(plan, &followed)?);
            }
            (Some(ViewMode::Appended), _) => return self.appended(plan),
            (Some(ViewMode::Merged), _) => false,
            (Some(ViewMode::Closing), _) => true,
            (_, WantedRows::Differences) => return self.differences(plan),
            _ => return self.output(plan),
        };
        let whole = plan.clone();
        let kept = KeptQuery::new(plan, followed, is_closing, self.session)?.map_err(|_| self.outdated())?;
        let state = kept.state()?;
        if names_and_types(&state) != self.facts.state {
            // An earlier release has kept texts that are typed now. A view of tables alone can be computed whole.
            let is_earlier = keeps_spellings(definition) && definition.inputs.is_empty();
            let is_whole = is_earlier && runs.is_empty() && *work == WantedRows::Read;
            return if is_whole { self.output(whole) } else { Err(self.outdated()) };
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
            WantedRows::Differences => self.differences(kept.answer(&runs, false, *ends)?),
            WantedRows::LastChanges { .. }
            | WantedRows::Unchanged { .. }
            | WantedRows::Signed { .. }
            | WantedRows::Cleaned { .. } => {
                internal_err!("a query is no log of changes")
            }
        }
    }

    /// Whether the query gives a column another type now, whose values would change in the view's column.
    fn changes_values(&self, query: &LogicalPlan) -> bool {
        let definition = &self.snapshot.definition;
        let has_spelled_rows = keeps_spellings(definition) && !definition.inputs.is_empty();
        self.columns.fields().iter().any(|column| {
            let Ok(given) = query.schema().field_with_unqualified_name(column.name()) else { return false };
            let (from, to) = (given.data_type(), column.data_type());
            sql_type_name(from) != sql_type_name(to)
                && (!is_lossless(from, to) || has_spelled_rows && to.is_string() && !from.is_null())
        })
    }

    /// Plans an interval join, or first rows.
    fn stateful(&self, plan: &LogicalPlan, followed: &FollowedInputs) -> DfResult<LogicalPlan> {
        let LiveSnapshot { definition, work, ends, runs, other_runs, .. } = self.snapshot;
        let query = StatefulQuery::of(plan, followed, definition.retention_ms).ok_or_else(|| self.outdated())?;
        let new = query.new_run()?;
        let state = stored_fields(new.schema().fields());
        if names_and_types(&state) != self.facts.state {
            return Err(self.outdated());
        }
        let scan = |what, files| conform(self.scan(what, state.clone(), files)?, &state);
        let added = match work {
            WantedRows::Read => query.added(&scan("runs", runs)?, &new, *ends)?,
            WantedRows::Close => query.added(&scan("runs", runs)?, &scan("new run", other_runs)?, *ends)?,
            WantedRows::Keep => return Ok(new),
            WantedRows::Merge => return query.merged(scan("runs", runs)?, ends.after),
            WantedRows::Late => return query.late_rows(),
            WantedRows::CountLate => return project(query.late_rows()?, vec![lit(true).alias("is_late")]),
            _ => return internal_err!("a log has no changes"),
        };
        self.appended(if query.is_by_arrival() { added } else { self.by_time(added)? })
    }

    /// The rows of the segments, with their hidden columns as numbers.
    fn segments(&self, columns: &Fields) -> DfResult<LogicalPlan> {
        // A segment lacks none of these, the last two, or all.
        let constants =
            [WATERMARK_COLUMN, AT_COLUMN, APPEND_COLUMN].map(|name| Arc::new(Field::new(name, DataType::Int64, true)));
        let rows = self.scan_log(&columns.iter().cloned().chain(constants).collect())?;
        let Some(after) = self.snapshot.after else { return Ok(rows) };
        let is_new = column_named(&rows, APPEND_COLUMN)?.gt(lit(after.cast_signed()));
        filter(rows, is_new)
    }

    /// A segment has a column that was renamed under one of its names.
    fn scan_log(&self, columns: &Fields) -> DfResult<LogicalPlan> {
        let earlier = |field: &FieldRef| {
            let names = self.facts.history.renamed.iter().filter(|(_, last)| *last == field.name());
            Vec::from_iter(names.map(|(name, _)| Arc::new(Field::new(name, field.data_type().clone(), true))))
        };
        if self.facts.history.renamed.is_empty() {
            return self.scan("log", columns.clone(), &self.snapshot.segments);
        }
        // The constants of a file are its last columns.
        let all = stored_fields(&columns.iter().flat_map(earlier).chain(columns.iter().cloned()).collect());
        let rows = self.scan("log", all, &self.snapshot.segments)?;
        let column = |field: &FieldRef| {
            let mut value = column_named(&rows, field.name())?;
            for earlier in earlier(field) {
                let earlier = column_named(&rows, earlier.name())?;
                value = when(earlier.clone().is_not_null(), earlier).otherwise(value)?;
            }
            Ok(value.alias(field.name()))
        };
        let exprs = columns.iter().map(column).collect::<DfResult<_>>()?;
        project(rows, exprs)
    }

    /// The segments as a log of changes, and the columns of a change.
    fn change_log(&self) -> DfResult<(ChangeLog<'_>, Fields)> {
        let definition = &self.snapshot.definition;
        let logged = stored_fields(logged_columns(definition).map_err(external)?.fields());
        Ok((ChangeLog { session: self.session, definition, rows: self.segments(&logged)? }, logged))
    }

    fn changing_rows(&self) -> DfResult<LogicalPlan> {
        let (mut log, logged) = self.change_log()?;
        let mut more: Vec<&str> = self.snapshot.hidden.iter().map(String::as_str).collect();
        let (rows, shown) = match self.snapshot.work {
            WantedRows::LastChanges { until } => {
                let until = until.and_then(|until| i64::try_from(until).ok()).unwrap_or(i64::MAX);
                let is_wanted = column_named(&log.rows, APPEND_COLUMN)?.lt_eq(lit(until));
                log.rows = filter(log.rows, is_wanted)?;
                (log.last_changes()?, &logged[..])
            }
            WantedRows::Unchanged { since } => return log.unchanged_keys(since),
            WantedRows::Signed { since } => {
                more.push(WEIGHT);
                (log.signed_rows(since)?, &logged[1..])
            }
            WantedRows::Cleaned { deletes_after } => {
                more = HIDDEN_COLUMNS.to_vec();
                (log.cleaned(deletes_after)?, &logged[..])
            }
            _ => (log.present_rows()?, &logged[1..]),
        };
        let type_of = |name: &str| match name {
            AT_COLUMN | WATERMARK_COLUMN => TIME,
            _ if matches!(self.snapshot.work, WantedRows::Cleaned { .. }) => DataType::UInt64,
            _ => DataType::Int64,
        };
        let more = more.into_iter().map(|name| Arc::new(Field::new(name, type_of(name), true)));
        conform(rows, &shown.iter().cloned().chain(more).collect())
    }

    fn differences(&self, answer: LogicalPlan) -> DfResult<LogicalPlan> {
        let (log, logged) = self.change_log()?;
        log.changes_to(self.output(answer)?, &logged)
    }

    /// The rows of the segments, and behind them those that a view has yet to commit.
    fn log(&self, tail: Option<LogicalPlan>) -> DfResult<LogicalPlan> {
        let (rows, hidden) = (self.segments(self.columns.fields())?, &self.snapshot.hidden);
        let own = all_columns(&rows).into_iter().zip(self.columns.fields());
        let mut exprs: Vec<Expr> = own.map(|(column, field)| column.alias(field.name())).collect();
        for name in hidden {
            let column = column_named(&rows, name)?;
            exprs.push(if name == AT_COLUMN { cast(column, TIME) } else { column }.alias(name));
        }
        let (append, floors) = (column_named(&rows, APPEND_COLUMN)?, &self.snapshot.floors);
        exprs.push(raise_watermark(column_named(&rows, WATERMARK_COLUMN)?, &append, floors).alias(WATERMARK));
        if hidden.iter().any(|name| name == AT_COLUMN) {
            exprs.push(column_named(&rows, APPEND_COLUMN)?.alias(APPEND));
        }
        let mut all = vec![project(rows, exprs)?];
        if let Some(tail) = tail {
            all.push(raise_uncommitted(self.output_with_watermark(tail, WATERMARK, DataType::Int64)?, floors)?);
        }
        union_all(all)
    }

    /// DataFusion takes scans of one name and schema for equal, so the name tells the files too.
    fn scan(&self, what: &str, fields: Fields, files: &[IpcStreamFile]) -> DfResult<LogicalPlan> {
        let all: String = files.iter().map(|file| format!("{}{:?}", file.snapshot.key, file.constants)).collect();
        let all = blake3::hash(all.as_bytes()).to_hex();
        let name = TableReference::bare(format!("{} {what} {}+{}", self.snapshot.name, &all[..8], files.len()));
        let table = self.opener.streams(Arc::new(Schema::new(fields)), files);
        LogicalPlanBuilder::scan(name, provider_as_source(table), None)?.build()
    }

    /// Gives the rows of a view's query the columns that the view was created with.
    fn output(&self, plan: LogicalPlan) -> DfResult<LogicalPlan> {
        conform(plan, self.columns.fields()).map_err(|_| self.outdated())
    }

    /// The rows that a step appends, or in a read the log with those behind it.
    fn appended(&self, rows: LogicalPlan) -> DfResult<LogicalPlan> {
        match self.snapshot.work {
            WantedRows::Read => self.log(Some(rows)),
            _ if stores_watermarks(&self.snapshot.definition) => {
                self.output_with_watermark(rows, WATERMARK_COLUMN, TIME)
            }
            _ => self.output(rows),
        }
    }

    /// Whether a row of the view's log may be behind its watermark. By `_at` none is.
    fn can_be_late(&self) -> bool {
        stores_watermarks(&self.snapshot.definition) && !self.facts.clocks.iter().any(|clock| clock.is_arrival)
    }

    /// Like [`RowsPlanner::output`], with a column for the watermark that each row had in its input.
    fn output_with_watermark(&self, rows: LogicalPlan, name: &str, of: DataType) -> DfResult<LogicalPlan> {
        let watermark =
            if self.can_be_late() { column_named(&rows, WATERMARK)? } else { lit(ScalarValue::Int64(None)) };
        let own = self.columns.fields().iter().map(|field| column_named(&rows, field.name()));
        let exprs = own.chain([Ok(watermark.alias(name))]).collect::<DfResult<_>>().map_err(|_| self.outdated())?;
        let fields = self.columns.fields().iter().cloned().chain([Arc::new(Field::new(name, of, true))]);
        conform(project(rows, exprs)?, &fields.collect()).map_err(|_| self.outdated())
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
