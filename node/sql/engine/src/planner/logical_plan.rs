//! Opens the tables of a query in a session, and has its front end build the logical plan.

use std::sync::Arc;

use arrow::datatypes::{DataType, SchemaRef};
use chrono::{DateTime, TimeZone, Utc};
use datafusion::catalog::{MemoryCatalogProviderList, TableProvider};
use datafusion::execution::context::SQLOptions;
use datafusion::execution::session_state::SessionState;
use datafusion::logical_expr::LogicalPlan;
use shoal_arrow::error::planning_error;
use shoal_arrow::type_limits::check_schema;
use shoal_database::DatabaseTable;
use shoal_optimizer::volatile;
use shoal_sql::ONLY_QUERIES;
use shoal_tables::snapshot::{ByteSource, FileSnapshot, SnapshotStore};
use shoal_tables::table::{IpcStreamFile, MeshTable, OpenTable, TableSnapshot, open_streams, open_table};
use shoal_types::{Error, Result, wire};

use super::PreparedQuery;
use super::kept_rows::{KeptFiles, is_kept};
use super::live::{LiveSnapshot, plan_rows};
use super::prepared_query::several_at_once;
use super::tables::infer_missing_columns;
use super::tables::text_columns::{TextColumns, TextFindings};
use super::view_snapshot::ViewSnapshot;
use crate::front_end::{DeclaredSchemas, OuterReferences, ParsedQuery, SqlQuery, TableFiles};
use crate::memory::TaskMemory;
use crate::operators::partition_counts::query_partitions;
use crate::relations::live_rows::{LiveRows, expand};
use crate::session::pool::{PooledSession, register, settle_types};
use crate::session::{SessionResources, TableBytes};
use crate::state::Planner;

impl Planner {
    /// Returns the logical plan of a query, with the session and the store that it reads from.
    ///
    /// `task` gives the memory and the random seed of a task that runs the whole query.
    pub(crate) async fn logical_plan(
        &self,
        query: &PreparedQuery,
        source: ByteSource,
        task: Option<(&Arc<TaskMemory>, u64)>,
    ) -> Result<(PooledSession, Arc<SnapshotStore>, LogicalPlan)> {
        let (state, store, plan) = Box::pin(self.marked_plan(query, source, task)).await?;
        Ok((state, store, expand(plan).map_err(planning_error)?))
    }

    /// Like [`Planner::logical_plan`], but live names are still scans, and time windows are only marked.
    pub(crate) async fn marked_plan(
        &self,
        query: &PreparedQuery,
        source: ByteSource,
        task: Option<(&Arc<TaskMemory>, u64)>,
    ) -> Result<(PooledSession, Arc<SnapshotStore>, LogicalPlan)> {
        let (mut failure, mut missing) = (None, Vec::new());
        // Columns without any value are tried as text first, then as integers.
        for unseen in [DataType::Utf8View, DataType::Int64] {
            let memory = task.map(|(memory, _)| Arc::clone(memory));
            let reading = (source.clone(), query.parsed.calls_models());
            let (mut state, store, mut texts, has_unseen) = self
                .open_session(&query.tables, (&query.live, &query.views), reading, memory, query.now_us, &unseen)
                .await?;
            volatile::register(&mut state, task.map_or_else(|| planning_seed(query, &source), |(_, seed)| seed));
            state.config_mut().set_extension(Arc::new(OuterReferences::default()));
            match Box::pin(texts.plan(query.parsed.as_ref(), &state)).await {
                Ok(plan) => {
                    state.config_mut().set_extension(Arc::new(texts.outputs));
                    return check_is_query(&plan).map(|()| (state, store, plan));
                }
                Err(error) if failure.is_none() => {
                    missing = infer_missing_columns::unknown_names(&error);
                    let explained = Box::pin(texts.explain(&error, query.parsed.as_ref(), &state, &store)).await;
                    failure = Some(explained.unwrap_or_else(|| planning_error(error)));
                }
                Err(_) => {}
            }
            if !has_unseen {
                break;
            }
        }
        if !missing.is_empty()
            && let ByteSource::Planning(planning) = &source
        {
            Box::pin(infer_missing_columns::search_json_tables(self, missing, &query.tables, planning, query.now_us))
                .await?;
        }
        Err(failure.unwrap_or_else(|| Error::bug("a query was not planned")))
    }

    /// Opens a session with the tables registered. Their size decides the partition count; a single-task plan has
    /// one partition.
    pub(super) async fn open_session(
        &self,
        tables: &[TableSnapshot],
        (live, views): (&[LiveSnapshot], &[ViewSnapshot]),
        (source, feeds_models): (ByteSource, bool),
        memory: Option<Arc<TaskMemory>>,
        now_us: i64,
        unseen: &DataType,
    ) -> Result<(PooledSession, Arc<SnapshotStore>, TextColumns, bool)> {
        let whole = memory.is_some();
        let mut files: Vec<FileSnapshot> = live.iter().flat_map(LiveSnapshot::files).cloned().collect();
        files.extend(views.iter().flat_map(ViewSnapshot::files).cloned());
        let live_bytes: u64 = files.iter().map(|file| file.bytes).sum();
        files.extend(tables.iter().flat_map(|table| &table.snapshots).cloned());
        let file_bytes = files.iter().map(|file| file.bytes).sum();
        let store = Arc::new(SnapshotStore::new(files, source).feeding_models(feeds_models));
        let resources = SessionResources {
            store: Arc::clone(&store) as _,
            footers: Arc::clone(&self.footers),
            config: &self.config,
            memory,
        };
        let now: DateTime<Utc> = Utc.timestamp_micros(now_us).single().unwrap_or_default();
        let mut state = self.sessions.open(&resources, 1, now).map_err(planning_error)?;
        state.config_mut().set_extension(Arc::new(TableBytes(file_bytes)));
        state.config_mut().set_extension(Arc::clone(&self.databases));
        let opener = TableOpener { planner: self, store: &store, whole, unseen };
        let (texts, has_unseen, bytes) = opener.register_with_views(&mut state, tables, live, views).await?;
        if !whole {
            let partitions = query_partitions(bytes + live_bytes, self.config.shuffle_bytes_target);
            state.config_mut().options_mut().execution.target_partitions = partitions;
        }
        Ok((state, store, texts, has_unseen))
    }
}

/// Opens the tables of one query, and of the materialized views in it.
pub(crate) struct TableOpener<'a> {
    planner: &'a Planner,
    store: &'a Arc<SnapshotStore>,
    /// Whether each table has one partition.
    whole: bool,
    /// The type of columns without any value.
    unseen: &'a DataType,
}

impl TableOpener<'_> {
    /// Plans the query of a materialized view, whose names mean other rows than those of the query around it. The
    /// session has no tables before and after.
    pub(crate) async fn plan_apart(
        &self,
        state: &mut SessionState,
        query: &dyn ParsedQuery,
        tables: &[TableSnapshot],
        live: &[LiveSnapshot],
    ) -> Result<LogicalPlan> {
        let (texts, ..) = Box::pin(self.register(state, tables, live)).await?;
        Self::plan_and_clear(state, query, texts).await
    }

    async fn plan_and_clear(
        state: &mut SessionState,
        query: &dyn ParsedQuery,
        mut texts: TextColumns,
    ) -> Result<LogicalPlan> {
        let plan = Box::pin(texts.plan(query, state)).await.map_err(planning_error);
        state.register_catalog_list(Arc::new(MemoryCatalogProviderList::new()));
        settle_types(state, plan?)
    }

    /// Like [`Self::register`], with the views of other front ends. Each is planned apart first.
    async fn register_with_views(
        &self,
        state: &mut SessionState,
        tables: &[TableSnapshot],
        live: &[LiveSnapshot],
        views: &[ViewSnapshot],
    ) -> Result<(TextColumns, bool, u64)> {
        let mut plans = Vec::with_capacity(views.len());
        for view in views {
            let query: Box<dyn ParsedQuery> = match SqlQuery::FRONT_ENDS.contains(&view.source.front_end.as_str()) {
                true => SqlQuery::derive(&view.source, &view.derivation)?.0,
                false => self.planner.front_ends.parse(&view.source)?,
            };
            let (texts, ..) = Box::pin(self.register_with_views(state, &view.tables, &view.live, &view.views)).await?;
            plans.push(Self::plan_and_clear(state, query.as_ref(), texts).await?);
        }
        state.config_mut().set_extension(Arc::new(TableFiles::of(tables)));
        state.config_mut().set_extension(Arc::new(DeclaredSchemas::of(tables)));
        state.config_mut().set_extension(Arc::new(KeptFiles::of(tables, self.store)));
        let registered = self.register(state, tables, live).await?;
        for (view, plan) in views.iter().zip(plans) {
            let rows = LiveRows::of_view(plan).map_err(planning_error)?;
            register(state, view.reference.table_reference(), Arc::new(rows)).map_err(planning_error)?;
        }
        Ok(registered)
    }

    /// Opens segments or runs as one table.
    pub(crate) fn streams(&self, schema: SchemaRef, files: &[IpcStreamFile]) -> Arc<dyn TableProvider> {
        Arc::new(self.provider(open_streams(schema, files)))
    }

    /// Also returns whether some column has no values, and the bytes of `tables` that can be scanned.
    async fn register(
        &self,
        state: &mut SessionState,
        tables: &[TableSnapshot],
        live: &[LiveSnapshot],
    ) -> Result<(TextColumns, bool, u64)> {
        let mut live_rows = Vec::with_capacity(live.len());
        for snapshot in live {
            live_rows.push(plan_rows(self, state, snapshot).await?);
        }
        for (snapshot, rows) in live.iter().zip(live_rows) {
            register(state, snapshot.reference.table_reference(), Arc::new(rows)).map_err(planning_error)?;
        }
        let database_bytes = self.register_databases(state, tables)?;
        let kept = tables.iter().filter(|table| is_kept(table)).flat_map(|table| &table.snapshots);
        let kept_bytes: u64 = kept.map(|file| file.bytes).sum();
        let is_only_listed = |table: &TableSnapshot| table.snapshots.is_empty() && !table.skipped.is_empty();
        let tables: Vec<_> =
            tables.iter().filter(|it| it.database.is_none() && !is_kept(it) && !is_only_listed(it)).collect();
        let open = |table| open_table(table, self.store, &self.planner.footers, self.planner.config.scan_bytes_target);
        let opened = several_at_once(tables.iter().copied().map(open).collect()).await?;
        let bytes: u64 = opened.iter().flat_map(|table| &table.splits).map(|split| split.bytes()).sum();
        let (mut texts, mut has_unseen) = (TextColumns::default(), false);
        for (snapshot, mut open) in tables.iter().zip(opened) {
            let reference = snapshot.reference.table_reference();
            open.read_carried_documents();
            let findings = TextFindings::take_from(&mut open.guesses, snapshot);
            has_unseen |= !open.guesses.unseen.is_empty();
            open.take_unseen_as(self.unseen);
            let table = self.provider(open).opened_from(snapshot);
            texts.register(state, reference, Arc::new(table), findings).map_err(planning_error)?;
        }
        Ok((texts, has_unseen, bytes + database_bytes + kept_bytes))
    }

    /// Registers the tables that are in databases, and returns their size.
    fn register_databases(&self, state: &SessionState, tables: &[TableSnapshot]) -> Result<u64> {
        let mut bytes = 0;
        for TableSnapshot { reference, database, .. } in tables {
            let Some(encoded) = database else { continue };
            let table: DatabaseTable = wire::decode(encoded)?;
            bytes += table.bytes();
            let table = if self.whole { table.in_one_task() } else { table };
            register(state, reference.table_reference(), Arc::new(table)).map_err(planning_error)?;
        }
        Ok(bytes)
    }

    fn provider(&self, table: OpenTable) -> MeshTable {
        MeshTable::new(table, Arc::clone(self.store), self.planner.config.scan_bytes_target, self.whole)
    }
}

/// Returns the seed of the values that are drawn while a query is planned, as those of VALUES are.
fn planning_seed(query: &PreparedQuery, source: &ByteSource) -> u64 {
    let job = if let ByteSource::Planning(planning) = source { planning.job() } else { None };
    job.map_or(query.now_us.cast_unsigned(), |job| {
        let mut seed = [0; 8];
        blake3::Hasher::new().update(job.as_bytes()).finalize_xof().fill(&mut seed);
        u64::from_le_bytes(seed)
    })
}

/// Refuses a plan that would change something, that has no columns, or whose columns nest too deep.
fn check_is_query(plan: &LogicalPlan) -> Result<()> {
    let read_only = SQLOptions::new().with_allow_ddl(false).with_allow_dml(false).with_allow_statements(false);
    if read_only.verify_plan(plan).is_err() {
        return Err(Error::invalid("the statement is not a query", ONLY_QUERIES));
    }
    if plan.schema().fields().is_empty() {
        return Err(Error::invalid("the query gives no columns", "name some after SELECT"));
    }
    check_schema(plan.schema().as_arrow())
}
