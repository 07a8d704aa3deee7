//! Prepares a query over only those files of large tables that its filters leave.
//!
//! Each step of planning takes time for each file of a table, and the filters are known only once there is a plan. So
//! the query is first planned over the columns alone, and the statistics in the log then choose the files.
//!
//! ```text
//! FROM shop.orders WHERE id = 7
//!
//! first plan:   no files              the scan has the filter id = 7
//! second plan:  1 of 1,000 files
//! ```

use std::sync::Arc;

use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::datasource::source_as_provider;
use datafusion::logical_expr::LogicalPlan;
use datafusion::logical_expr::expr_rewriter::unnormalize_cols;
use shoal_arrow::walk::WalkPlan;
use shoal_delta::DataFile;
use shoal_sql::{INFORMATION_SCHEMA, StatementKind};
use shoal_tables::snapshot::{ByteSource, SnapshotStore};
use shoal_tables::table::{MeshTable, OpenTable, TableSnapshot, open_table};
use shoal_types::{QuerySource, Result};

use super::tables::delta_table::{LOGGED_FILES_MAX, delta_table_snapshot, logged_table};
use crate::catalog::{Catalog, CatalogEntry, CatalogTable};
use crate::front_end::{ParsedQuery, QueryDerivation, TableRequest};
use crate::planner::{FileSelection, PreparedQuery, several_at_once};

/// Fewer files cost less than a second plan.
const NARROWED_FILES_MIN: usize = 128;

/// An index takes about this much for each column of each file. It is kept only if that is at most the text of the
/// statistics and some spare bytes for each file, so it is smaller than the cached snapshot that holds it.
const INDEX_VALUE_BYTES: usize = 40;
const INDEX_SPARE_BYTES: usize = 512;

/// What a name in a query stands for, as far as that matters here.
enum NamedInput {
    /// The latest version of a Delta table.
    Table(CatalogTable),
    /// A view, whose query takes the place of the name.
    View,
    Other,
}

impl Catalog<'_> {
    /// Prepares an SQL statement that writes nothing. A query of Delta tables alone gets only the files that it may
    /// read.
    pub(crate) async fn prepare_narrowed(&self, source: &QuerySource) -> Result<(PreparedQuery, StatementKind)> {
        let parsed = self.planner.parsed_queries.parse(source);
        let Some((parsed, kind)) = parsed.filter(|(parsed, _)| parsed.catalog_needs.is_none()) else {
            return self.prepare_sql(source, QueryDerivation::default(), None).await;
        };
        let lookups: Vec<_> = parsed.tables().iter().map(|request| self.named_input(request)).collect();
        let mut tables = Vec::with_capacity(lookups.len());
        for input in several_at_once(lookups).await? {
            match input {
                NamedInput::Table(table) => tables.push(table),
                NamedInput::View => return self.prepare_sql(source, QueryDerivation::default(), None).await,
                NamedInput::Other => {}
            }
        }
        let is_planned = matches!(kind, StatementKind::Query | StatementKind::Explain);
        let query = match is_planned && tables.len() == parsed.tables().len() && tables.iter().any(is_large) {
            true => Box::pin(self.prepare_over(source, parsed, &tables)).await?,
            false => self.prepare(source, parsed, None).await?,
        };
        Ok((query, kind))
    }

    async fn named_input(&self, request: &TableRequest) -> Result<NamedInput> {
        let Some(folder) = self.folder_of(request) else { return Ok(NamedInput::Other) };
        if request.may_be_view() && folder.split_once('/').is_some_and(|(schema, _)| schema == INFORMATION_SCHEMA) {
            return Ok(NamedInput::View);
        }
        if !request.is_delta && request.iceberg.is_none() {
            Box::pin(self.list_unknown_folder(&folder)).await?;
        }
        if !request.may_be_view() {
            return Ok(NamedInput::Other);
        }
        Ok(match self.entry(&folder).await? {
            Some(CatalogEntry::Table(table)) if request.version.is_none() => NamedInput::Table(table),
            Some(CatalogEntry::View(..)) => NamedInput::View,
            Some(CatalogEntry::Table(_) | CatalogEntry::Live(_)) | None => NamedInput::Other,
        })
    }

    /// Prepares a query whose requests stand for `tables`, in their order.
    async fn prepare_over(
        &self,
        source: &QuerySource,
        parsed: Box<dyn ParsedQuery>,
        tables: &[CatalogTable],
    ) -> Result<PreparedQuery> {
        let (source, now_us, (derivation, live, views)) = (source.clone(), self.now_us(), Default::default());
        let mut query = PreparedQuery { source, derivation, parsed, tables: Vec::new(), live, views, now_us };
        query.tables = self.with_files(&query, tables, &vec![Some(Vec::new()); tables.len()]).await?;
        // The plan over all files reports what is wrong with a query.
        let chosen = Box::pin(self.scanned_files(&query, tables)).await.unwrap_or_else(|| vec![None; tables.len()]);
        query.tables = self.with_files(&query, tables, &chosen).await?;
        Ok(query)
    }

    /// Takes snapshots of the chosen files of each table, or of all where there is no choice.
    async fn with_files(
        &self,
        query: &PreparedQuery,
        tables: &[CatalogTable],
        chosen: &[Option<Vec<DataFile>>],
    ) -> Result<Vec<TableSnapshot>> {
        let mut snapshots = Vec::with_capacity(tables.len());
        for ((request, CatalogTable { log, snapshot }), only) in query.parsed.tables().iter().zip(tables).zip(chosen) {
            let files = FileSelection { only: only.as_deref(), with_row_ids: false };
            snapshots.push(delta_table_snapshot(log, snapshot, request.reference.clone(), files, self.planning));
        }
        several_at_once(snapshots).await
    }

    /// Plans the query, and returns for each large table the files that its scans may read, unless those are all.
    async fn scanned_files(
        &self,
        query: &PreparedQuery,
        tables: &[CatalogTable],
    ) -> Option<Vec<Option<Vec<DataFile>>>> {
        let source = ByteSource::Planning(Arc::clone(self.planning));
        let (state, store, plan) = self.planner.logical_plan(query, source, None).await.ok()?;
        let mut scans = Vec::new();
        let collect = |node: &LogicalPlan| {
            if let LogicalPlan::TableScan(scan) = node {
                scans.push((source_as_provider(&scan.source)?, unnormalize_cols(scan.filters.iter().cloned())));
            }
            Ok(TreeNodeRecursion::Continue)
        };
        state.optimize(&plan).ok()?.dyn_apply_with_subqueries(collect).ok()?;
        // A view that was not inlined hides its scans.
        if scans.iter().any(|(provider, _)| provider.get_logical_plan().is_some()) {
            return None;
        }
        let mut chosen = Vec::with_capacity(tables.len());
        for (table, columns) in tables.iter().zip(&query.tables) {
            let own = scans.iter().filter(|(provider, _)| {
                provider.downcast_ref::<MeshTable>().is_some_and(|scanned| scanned.is_opened_from(columns))
            });
            let filters: Vec<_> = own.map(|(_, filters)| filters).collect();
            if !is_large(table) || filters.is_empty() || filters.iter().any(|of_scan| of_scan.is_empty()) {
                chosen.push(None);
                continue;
            }
            let index = self.file_index(table, columns, &store).await.ok()?;
            let matches = filters.iter().map(|of_scan| index.match_logged_files(&*state, of_scan).ok()?);
            let matches: Vec<Vec<bool>> = matches.collect::<Option<_>>()?;
            let files = table.snapshot.files.iter().enumerate();
            let read = files.filter(|(at, _)| matches.iter().any(|of_scan| of_scan[*at]));
            let read: Vec<_> = read.map(|(_, file)| file).collect();
            chosen.push((read.len() < table.snapshot.files.len()).then(|| read.into_iter().cloned().collect()));
        }
        Some(chosen)
    }

    /// Returns the statistics of a table's files as arrays. Unless the table is wide, they are parsed once
    /// for each version.
    async fn file_index(
        &self,
        CatalogTable { log, snapshot }: &CatalogTable,
        columns: &TableSnapshot,
        store: &Arc<SnapshotStore>,
    ) -> Result<Arc<OpenTable>> {
        if let Some(index) = snapshot.file_index() {
            return Ok(index);
        }
        let (logged, planner) = (logged_table(log, snapshot, columns.reference.clone())?, self.planner);
        let index = Arc::new(open_table(&logged, store, &planner.footers, planner.config.scan_bytes_target).await?);
        let statistics_bytes: usize = snapshot.files.iter().flat_map(|file| &file.statistics).map(|it| it.len()).sum();
        let files = snapshot.files.len();
        if files * index.schema.fields().len() * INDEX_VALUE_BYTES <= statistics_bytes + files * INDEX_SPARE_BYTES {
            snapshot.keep_file_index(Arc::clone(&index));
        }
        Ok(index)
    }
}

fn is_large(table: &CatalogTable) -> bool {
    (NARROWED_FILES_MIN..=LOGGED_FILES_MAX).contains(&table.snapshot.files.len())
}
