//! Leaves the remote Parquet files unopened whose `year=…/` folders a query's filters rule out.
//!
//! A table's columns come from all of its files, and a query's filters are known only once it has columns. So the
//! query is planned over one file first, and then over those that its filters select, until they select no others.
//!
//! ```text
//! FROM 's3://lake/trips/' WHERE year = 2026
//!
//! before   snapshots: year=2025/a, year=2026/a, year=2026/b
//! after    snapshots: year=2026/a, year=2026/b                 skipped: year=2025/a
//! ```

use std::collections::BTreeSet;
use std::sync::Arc;

use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::datasource::source_as_provider;
use datafusion::logical_expr::LogicalPlan;
use datafusion::logical_expr::expr_rewriter::unnormalize_cols;
use shoal_arrow::walk::WalkPlan;
use shoal_ports::Planning;
use shoal_tables::snapshot::{ByteSource, FileSnapshot};
use shoal_tables::table::{MeshTable, TableSnapshot};

use crate::planner::PreparedQuery;
use crate::state::Planner;

/// The query is planned at most so often. The second plan nearly always confirms the first.
const ROUNDS_MAX: usize = 3;

/// A remote table with partition folders.
struct PartitionedTable {
    /// Its place among the query's tables.
    at: usize,
    files: Vec<FileSnapshot>,
    is_open: Vec<bool>,
}

impl Planner {
    /// Narrows the query's remote tables. If it cannot be planned over some of their files, they keep all.
    pub(crate) async fn skip_remote_partitions(&self, query: &mut PreparedQuery, planning: &Arc<dyn Planning>) {
        let text = query.parsed.text().to_owned();
        let mut tables: Vec<_> =
            query.tables.iter().enumerate().filter_map(|(at, table)| PartitionedTable::of(at, table, &text)).collect();
        for round in 0..ROUNDS_MAX {
            if tables.iter().all(|table| !table.is_open.contains(&false)) {
                break;
            }
            tables.iter().for_each(|table| table.apply_to(query));
            let Some(selected) = self.selected_files(query, &tables, planning).await else { break };
            let mut is_settled = true;
            for (table, mut selected) in tables.iter_mut().zip(selected) {
                // The first file was a guess. It stays only if no other can give the columns.
                if round > 0 || !selected.contains(&true) {
                    selected.iter_mut().zip(&table.is_open).for_each(|(selected, is_open)| *selected |= is_open);
                }
                is_settled &= selected == table.is_open;
                table.is_open = selected;
            }
            if is_settled {
                return;
            }
        }
        for table in &mut tables {
            table.is_open.fill(true);
            table.apply_to(query);
        }
    }

    /// Plans the query, and returns for each file of each table whether a scan may need it.
    async fn selected_files(
        &self,
        query: &PreparedQuery,
        tables: &[PartitionedTable],
        planning: &Arc<dyn Planning>,
    ) -> Option<Vec<Vec<bool>>> {
        let (state, _, plan) = self.logical_plan(query, ByteSource::Planning(Arc::clone(planning)), None).await.ok()?;
        let mut scans = Vec::new();
        let collect = |node: &LogicalPlan| {
            if let LogicalPlan::TableScan(scan) = node
                && let Ok(provider) = source_as_provider(&scan.source)
            {
                scans.push((provider, unnormalize_cols(scan.filters.iter().cloned())));
            }
            Ok(TreeNodeRecursion::Continue)
        };
        state.optimize(&plan).ok()?.dyn_apply_with_subqueries(collect).ok()?;
        // A view that was not inlined hides its scans.
        if scans.iter().any(|(provider, _)| provider.get_logical_plan().is_some()) {
            return None;
        }
        let of_table = |table: &PartitionedTable| {
            let (mut selected, mut is_scanned) = (vec![false; table.files.len()], false);
            for (provider, filters) in &scans {
                let scanned = provider.downcast_ref::<MeshTable>();
                let Some(scanned) = scanned.filter(|it| it.is_opened_from(&query.tables[table.at])) else { continue };
                let matches = scanned.match_files(&*state, filters).ok()?;
                table.places(true).chain(table.places(false)).zip(matches).for_each(|(at, it)| selected[at] |= it);
                is_scanned = true;
            }
            Some(if is_scanned { selected } else { vec![true; table.files.len()] })
        };
        tables.iter().map(of_table).collect()
    }
}

impl PartitionedTable {
    /// Starts with the last of the files whose partition values occur most in the query's text.
    fn of(at: usize, table: &TableSnapshot, text: &str) -> Option<Self> {
        let files = &table.snapshots;
        let has_partitions = files.iter().any(|file| partition_values(file).next().is_some());
        // The types of text are inferred from all files: a filter must not change them.
        let is_remote_parquet = |file: &FileSnapshot| file.is_remote() && file.name.ends_with(".parquet");
        if table.delta.is_some() || !has_partitions || !files.iter().all(is_remote_parquet) {
            return None;
        }
        let words: BTreeSet<&str> = text.split(|c: char| c.is_whitespace() || "'=<>(),;".contains(c)).collect();
        let mentions = |file: &usize| partition_values(&files[*file]).filter(|value| words.contains(value)).count();
        let first = (0..files.len()).max_by_key(mentions)?;
        Some(Self { at, files: files.clone(), is_open: (0..files.len()).map(|file| file == first).collect() })
    }

    /// The places of the open files, or of the others.
    fn places(&self, is_open: bool) -> impl Iterator<Item = usize> {
        (0..self.files.len()).filter(move |at| self.is_open[*at] == is_open)
    }

    fn apply_to(&self, query: &mut PreparedQuery) {
        let table = &mut query.tables[self.at];
        table.snapshots = self.places(true).map(|at| self.files[at].clone()).collect();
        table.skipped = self.places(false).map(|at| self.files[at].name.clone()).collect();
    }
}

fn partition_values(file: &FileSnapshot) -> impl Iterator<Item = &str> {
    file.name.rsplit('/').skip(1).filter_map(|folder| Some(folder.split_once('=')?.1))
}
