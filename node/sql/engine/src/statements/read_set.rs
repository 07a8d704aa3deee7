//! Finds what a write reads of its own table. That decides which other commits it conflicts with.
//!
//! ```text
//! INSERT INTO t VALUES …                  nothing: a blind append
//! DELETE FROM t WHERE day = 7 AND n > 0   the partitions with day = 7
//! INSERT INTO t FROM a_view_of_t          all partitions
//! ```

use std::collections::HashSet;
use std::sync::Arc;

use arrow::datatypes::Schema;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::datasource::source_as_provider;
use datafusion::logical_expr::expr_rewriter::unnormalize_cols;
use datafusion::logical_expr::{Expr, LogicalPlan, TableScan};
use shoal_arrow::walk::WalkPlan;
use shoal_delta::{Isolation, Snapshot};
use shoal_sql::TARGET_TABLE;
use shoal_tables::snapshot::ByteSource;
use shoal_tables::table::{MeshTable, TableSnapshot};
use shoal_types::Result;

use super::request::StatementRequest;
use crate::catalog::CatalogEntry;
use crate::planner::PreparedQuery;
use crate::planner::live::LiveSnapshot;
use crate::session::values::read_partitions::ReadPartitions;
use crate::writer::{WriteDestination, WritePlan};

impl StatementRequest<'_> {
    /// Adds what the query of a write reads to its transaction. An append that reads its table is not blind.
    pub(super) async fn add_reads(&self, query: &PreparedQuery, write: &mut WritePlan) -> Result<()> {
        let WriteDestination::Table { transaction, keeps_other_partitions, read, .. } = &mut write.destination else {
            return Ok(());
        };
        if *keeps_other_partitions || transaction.isolation == Isolation::BlindAppend {
            *read = ReadPartitions::NONE;
        }
        if *read == ReadPartitions::All && transaction.isolation != Isolation::ReadsKeys {
            return Ok(());
        }
        // The statement has found the files of its target by an earlier query, which counts in their place.
        let further = self.reads_of(query, |table| table.reference.path != [TARGET_TABLE]).await?;
        if matches!(transaction.isolation, Isolation::BlindAppend | Isolation::ReadsKeys)
            && further != ReadPartitions::NONE
        {
            transaction.isolation = Isolation::ReadsTable;
        }
        *read = read.clone().union(further);
        Ok(())
    }

    /// Returns the partitions of the statement's table that a query reads.
    pub(super) async fn read_partitions(&self, query: &PreparedQuery) -> Result<ReadPartitions> {
        self.reads_of(query, |_| true).await
    }

    async fn reads_of(&self, query: &PreparedQuery, counts: fn(&TableSnapshot) -> bool) -> Result<ReadPartitions> {
        let Some(CatalogEntry::Table(table)) = self.catalog.entry(&self.name.folder).await? else {
            return Ok(ReadPartitions::NONE);
        };
        let snapshot = &table.snapshot;
        let views = || query.views.iter().flat_map(|view| view.with_nested());
        let mut indirect: Vec<&TableSnapshot> = views().flat_map(|view| &view.tables).collect();
        add_followed(query.live.iter().chain(views().flat_map(|view| &view.live)).collect(), &mut indirect);
        if indirect.into_iter().any(|read| is_of(read, snapshot)) {
            return Ok(ReadPartitions::All);
        }
        let own: Vec<_> = query.tables.iter().filter(|read| counts(read) && is_of(read, snapshot)).collect();
        if own.is_empty() {
            return Ok(ReadPartitions::NONE);
        }
        let columns = &snapshot.metadata.partition_columns;
        if columns.is_empty() || own.iter().any(|read| read.delta.is_none()) {
            return Ok(ReadPartitions::All);
        }
        Box::pin(self.scanned_partitions(query, &own, columns)).await.unwrap_or(ReadPartitions::All).in_table(snapshot)
    }

    /// Collects the filters that the optimizer gives to the scans of these tables.
    async fn scanned_partitions(
        &self,
        query: &PreparedQuery,
        tables: &[&TableSnapshot],
        columns: &[String],
    ) -> Option<ReadPartitions> {
        let source = ByteSource::Planning(Arc::clone(self.catalog.planning));
        let (state, _, plan) = self.catalog.planner.logical_plan(query, source, None).await.ok()?;
        let mut scans = Vec::new();
        let collect = |node: &LogicalPlan| {
            if let LogicalPlan::TableScan(scan) = node {
                scans.push((source_as_provider(&scan.source)?, partitions_of(scan, columns)));
            }
            Ok(TreeNodeRecursion::Continue)
        };
        state.optimize(&plan).ok()?.dyn_apply_with_subqueries(collect).ok()?;
        // A view that was not inlined hides its scans.
        if scans.iter().any(|(provider, _)| provider.get_logical_plan().is_some()) {
            return None;
        }
        let of_table = |table: &TableSnapshot| {
            let its = scans.iter().filter(|(provider, _)| {
                provider.downcast_ref::<MeshTable>().is_some_and(|scanned| scanned.is_opened_from(table))
            });
            its.map(|(_, read)| read.clone()).reduce(ReadPartitions::union)
        };
        tables.iter().try_fold(ReadPartitions::NONE, |all, table| Some(all.union(of_table(table)?)))
    }
}

/// Adds the tables that materialized views read.
fn add_followed<'a>(mut views: Vec<&'a LiveSnapshot>, tables: &mut Vec<&'a TableSnapshot>) {
    while let Some(view) = views.pop() {
        tables.extend(view.query.iter().flat_map(|query| &query.tables));
        views.extend(view.query.iter().flat_map(|query| &query.live));
    }
}

/// Whether rows of a table are read. Its id and the names of its files are the same under every path.
fn is_of(read: &TableSnapshot, table: &Snapshot) -> bool {
    if let Some(delta) = &read.delta {
        return delta.table_id.as_ref() == Some(&table.metadata.id);
    }
    let names: HashSet<&str> = read.snapshots.iter().filter_map(|file| file.name.rsplit('/').next()).collect();
    table.files.iter().filter_map(|file| file.path.rsplit('/').next()).any(|name| names.contains(name))
}

/// Returns the partitions that pass those filters of a scan which name partition columns alone.
fn partitions_of(scan: &TableScan, columns: &[String]) -> ReadPartitions {
    let schema = scan.source.schema();
    let fields = schema.fields().iter().filter(|field| columns.contains(field.name()));
    let is_on_partitions = |filter: &Expr| {
        !filter.is_volatile() && filter.column_refs().iter().all(|column| columns.contains(&column.name))
    };
    match unnormalize_cols(scan.filters.iter().cloned()).into_iter().filter(is_on_partitions).reduce(Expr::and) {
        Some(condition) => ReadPartitions::matching(&Schema::new(fields.cloned().collect::<Vec<_>>()), &condition),
        None => ReadPartitions::All,
    }
}
