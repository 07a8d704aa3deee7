//! Plans the scans of an open table for DataFusion.

use std::sync::Arc;

use arrow::array::{Array, make_comparator};
use arrow::compute::SortOptions;
use arrow::datatypes::{Schema, SchemaRef};
use datafusion::catalog::{Session, TableProvider};
use datafusion::common::{Result as DfResult, ScalarValue, Statistics, internal_err};
use datafusion::datasource::TableType;
use datafusion::datasource::listing::PartitionedFile;
use datafusion::datasource::physical_plan::{FileGroup, FileScanConfigBuilder, ParquetSource};
use datafusion::datasource::source::DataSourceExec;
use datafusion::datasource::table_schema::TableSchema;
use datafusion::execution::cache::cache_manager::FileMetadataCache;
use datafusion::execution::object_store::ObjectStoreUrl;
use datafusion::logical_expr::{Expr, TableProviderFilterPushDown};
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::empty::EmptyExec;
use shoal_arrow::error::external;
use shoal_arrow::scan_method;
use shoal_arrow::schema_codec::decode_schema;

use super::group::{Split, partitions, scan_bytes, stable_partitions};
use super::parquet::leading_groups::{cutoffs, group_bounds};
use super::parquet::{INT96_READ_AS, SanitizingReaderFactory, footer};
use super::{OpenTable, PathColumns, ScanFormat, TableSnapshot};
use crate::json::NewMembers;
use crate::scan::{RecordScan, RecordScanExec, RejectOutput, ScanSlice};
use crate::snapshot::{STORE_URL, SnapshotStore};

/// Presents a table's snapshots to DataFusion. Its partitions depend only on the files' bytes.
#[derive(Debug)]
pub struct MeshTable {
    table: OpenTable,
    /// The approximate size of a partition in bytes.
    target: u64,
    store: Arc<SnapshotStore>,
    /// Columns that the table lacks, but that a scan may find.
    missing: Vec<String>,
    /// The path of the table's reference, and the number of its files that were not opened.
    path: Vec<String>,
    skipped: usize,
    /// The columns as the log of a Delta table has them, with their metadata.
    logged: Option<SchemaRef>,
}

impl MeshTable {
    /// Makes a table with partitions of about `target` bytes, or with one partition if `whole`.
    pub fn new(table: OpenTable, store: Arc<SnapshotStore>, target: u64, whole: bool) -> Self {
        let total = table.splits.iter().map(Split::bytes).sum();
        let target = if whole {
            u64::MAX
        } else if store.needs_stable_scans() {
            target
        } else {
            scan_bytes(total, target)
        };
        Self { table, target, store, missing: Vec::new(), path: Vec::new(), skipped: 0, logged: None }
    }

    /// Notes which of a query's tables this is.
    pub fn opened_from(self, table: &TableSnapshot) -> Self {
        let logged = table.delta.as_ref().and_then(|delta| decode_schema(&delta.schema).ok());
        Self { path: table.reference.path.clone(), skipped: table.skipped.len(), logged, ..self }
    }

    /// Returns the columns of a Delta table with their metadata, which a scan leaves out.
    pub fn logged_schema(&self) -> Option<&Schema> {
        self.logged.as_deref()
    }

    /// Whether this is that table of the query.
    pub fn is_opened_from(&self, table: &TableSnapshot) -> bool {
        self.path == table.reference.path
    }

    /// Returns the bytes that can be scanned, if the table is Parquet and none of its files is remote.
    pub fn near_parquet_bytes(&self) -> Option<u64> {
        let is_near = !self.table.snapshots.iter().any(|snapshot| snapshot.is_remote());
        let is_parquet = matches!(self.table.scan_format, ScanFormat::Parquet { .. });
        (is_near && is_parquet).then(|| self.bytes())
    }

    /// Returns the number of rows, if the table is Parquet or Delta and none of its files is remote.
    pub fn near_columnar_rows(&self) -> Option<usize> {
        let is_near = !self.table.snapshots.iter().any(|snapshot| snapshot.is_remote());
        let is_columnar = matches!(self.table.scan_format, ScanFormat::Parquet { .. } | ScanFormat::Delta(_));
        self.table.statistics.num_rows.get_value().copied().filter(|_| is_near && is_columnar)
    }

    /// Returns the stored bytes per row of some columns, by the footer of the largest file.
    pub async fn stored_bytes_per_row(&self, columns: &[usize], footers: &Arc<FileMetadataCache>) -> Option<f64> {
        let largest = self.table.snapshots.iter().max_by_key(|snapshot| snapshot.bytes)?;
        let metadata = footer(largest, &self.store, footers).await.ok()?;
        let is_wanted = |name: &String| columns.iter().any(|column| self.table.schema.field(*column).name() == name);
        let chunks = metadata.row_groups().iter().flat_map(|group| group.columns());
        let wanted = chunks.filter(|chunk| chunk.column_path().parts().first().is_some_and(is_wanted));
        let bytes: f64 = wanted.map(|chunk| chunk.compressed_size() as f64).sum();
        Some(bytes / metadata.file_metadata().num_rows().max(1) as f64)
    }

    /// Returns values of a Parquet column that cut off ever more of its first row groups, if it is nearly sorted.
    pub async fn cutoffs(
        &self,
        column: usize,
        is_ascending: bool,
        footers: &Arc<FileMetadataCache>,
    ) -> Vec<ScalarValue> {
        let mut groups = Vec::new();
        for snapshot in &self.table.snapshots {
            let Ok(metadata) = footer(snapshot, &self.store, footers).await else { return Vec::new() };
            match group_bounds(&metadata, self.table.schema.field(column), is_ascending) {
                Some(bounds) => groups.extend(bounds),
                None => return Vec::new(),
            }
        }
        cutoffs(groups, is_ascending)
    }

    /// Returns for each file whether its partition values may match the filters. Skipped files come last.
    pub fn match_files(&self, session: &dyn Session, filters: &[Expr]) -> DfResult<Vec<bool>> {
        if self.table.paths.fields.is_empty() {
            return Ok(vec![true; self.table.snapshots.len() + self.skipped]);
        }
        self.table.paths.match_files(session, filters)
    }

    pub fn file_count(&self) -> usize {
        self.table.snapshots.len()
    }

    /// Returns the stored bytes of its files.
    pub fn bytes(&self) -> u64 {
        self.table.splits.iter().map(Split::bytes).sum()
    }

    pub fn has_partition_columns(&self) -> bool {
        !self.partition_columns().fields.is_empty()
    }

    /// Whether a column has one value in each file, so that a filter on it rules out files.
    pub fn is_partition_column(&self, column: usize) -> bool {
        self.partition_columns().fields.iter().any(|field| field.name() == self.table.schema.field(column).name())
    }

    /// Returns the greatest or least value of a partition column among the files that the log knows to have rows.
    pub fn outermost_partition(&self, column: usize, is_max: bool) -> Option<ScalarValue> {
        let ScanFormat::Delta(delta) = &self.table.scan_format else { return None };
        let values = delta.constants.values_of(self.table.schema.field(column).name())?;
        let files = (0..values.len()).filter(|file| values.is_valid(*file) && delta.has_rows(*file));
        let order = make_comparator(&values, &values, SortOptions { descending: is_max, nulls_first: false }).ok()?;
        ScalarValue::try_from_array(&values, files.min_by(|one, other| order(*one, *other))?).ok()
    }

    fn partition_columns(&self) -> &PathColumns {
        match &self.table.scan_format {
            ScanFormat::Delta(delta) => &delta.constants,
            _ => &self.table.paths,
        }
    }

    /// Whether its scans skip the records that do not fit.
    pub fn ignores_errors(&self) -> bool {
        self.table.ignores_errors()
    }

    /// Returns the table of [`RejectOutput::Counts`] for the files that are wanted, as [`Self::match_files`] tells.
    pub fn reject_counts(&self, wanted: &[bool]) -> DfResult<Self> {
        let is_wanted = |file: usize| wanted.get(file).copied().unwrap_or(true);
        let table = self.table.rejects(RejectOutput::Counts, is_wanted).map_err(external)?;
        Ok(Self::new(table, Arc::clone(&self.store), self.target, false))
    }

    /// Makes scans search for columns that no sample had. A scan that finds one ends with a schema correction.
    pub fn search_for_members(self, missing: Vec<String>) -> Self {
        Self { missing, ..self }
    }

    /// Selects the JSON members that a scan reports. A scan of all columns reports every member that no sample had.
    fn new_members(&self, projection: &[usize]) -> NewMembers {
        let in_files = self.table.schema.fields().len() - self.table.paths.fields.len();
        if !self.table.guesses.may_have_more {
            NewMembers::None
        } else if !self.missing.is_empty() {
            NewMembers::Named(self.missing.clone())
        } else if (0..in_files).all(|column| projection.contains(&column)) {
            NewMembers::All
        } else {
            NewMembers::None
        }
    }

    /// Prunes files by their Hive partition values, and groups the remaining splits into partitions.
    fn partitions(&self, session: &dyn Session, filters: &[Expr]) -> DfResult<Vec<Vec<Split>>> {
        let wanted = self.match_files(session, filters)?;
        if wanted.iter().skip(self.table.snapshots.len()).any(|is_wanted| *is_wanted) {
            return internal_err!("a scan needs a file that its table has skipped");
        }
        let is_wanted = |split: &&Split| wanted.get(split.file).copied().unwrap_or(true);
        let splits: Vec<Split> = self.table.splits.iter().filter(is_wanted).copied().collect();
        Ok(if self.store.needs_stable_scans() { stable_partitions(&splits) } else { partitions(&splits, self.target) })
    }

    pub(super) fn parquet(
        &self,
        partitions: &[Vec<Split>],
        session: &dyn Session,
        projection: Option<&[usize]>,
        limit: Option<usize>,
    ) -> DfResult<Arc<dyn ExecutionPlan>> {
        let mut options = session.default_table_options().parquet;
        // The footer is cached, or else a chunk of its own.
        options.global.metadata_size_hint = None;
        options.global.coerce_int96 = Some(INT96_READ_AS);
        let url = ObjectStoreUrl::parse(STORE_URL)?;
        let readers = SanitizingReaderFactory::new(session.runtime_env(), &url)?;
        let (schema, paths) = (&self.table.schema, &self.table.paths);
        let in_files = schema.fields().iter().take(schema.fields().len() - paths.fields.len());
        let schema = TableSchema::builder(Arc::new(Schema::new(in_files.cloned().collect::<Vec<_>>())))
            .with_table_partition_cols(paths.fields.clone())
            .build();
        let source = ParquetSource::new(schema)
            .with_table_parquet_options(options)
            .with_parquet_file_reader_factory(Arc::new(readers));
        let file = |split: &Split| {
            let meta = SnapshotStore::meta(&self.table.snapshots[split.file]);
            let file = PartitionedFile::new_from_meta(meta).with_range(split.start as i64, split.end as i64);
            Ok(file.with_partition_values(paths.values(split.file)?))
        };
        let group = |splits: &Vec<Split>| Ok(FileGroup::new(splits.iter().map(file).collect::<DfResult<_>>()?));
        let batch_rows = match self.table.scan_format {
            ScanFormat::Parquet { batch_rows } if batch_rows < session.config().batch_size() => Some(batch_rows),
            _ => None,
        };
        let config = FileScanConfigBuilder::new(url, Arc::new(source))
            .with_batch_size(batch_rows)
            .with_file_groups(partitions.iter().map(group).collect::<DfResult<_>>()?)
            .with_statistics(self.table.statistics.clone())
            .with_projection_indices(projection.map(<[usize]>::to_vec))?
            .with_limit(limit)
            .build();
        Ok(DataSourceExec::from_data_source(config))
    }

    async fn plan_scan(
        &self,
        session: &dyn Session,
        projection: Option<&[usize]>,
        filters: &[Expr],
        limit: Option<usize>,
    ) -> DfResult<Arc<dyn ExecutionPlan>> {
        let all: Vec<usize> = (0..self.table.schema.fields().len()).collect();
        let wanted = projection.unwrap_or(&all);
        let partitions = self.partitions(session, filters)?;
        if partitions.is_empty() {
            return Ok(Arc::new(EmptyExec::new(Arc::new(self.table.schema.project(wanted)?))));
        }
        match &self.table.scan_format {
            ScanFormat::Parquet { .. } => self.parquet(&partitions, session, projection, limit),
            ScanFormat::Delta(delta) => {
                delta.scan(&self.table, (session, &self.store), self.target, wanted, filters, limit).await
            }
            format @ (ScanFormat::Records { reader, files } | ScanFormat::Rejects { reader, files, .. }) => {
                let rejects = if let ScanFormat::Rejects { rejects, .. } = format { Some(rejects) } else { None };
                // The number of files is bounded far below u32.
                let slice = |split: &Split| ScanSlice { file: split.file as u32, start: split.start, end: split.end };
                let scan = RecordScan {
                    reader: *reader,
                    files: files.clone(),
                    partitions: partitions.iter().map(|splits| splits.iter().map(slice).collect()).collect(),
                    projection: wanted.to_vec(),
                    limit,
                    told: self.table.guesses.told.clone(),
                    unseen: self.table.guesses.unseen.clone(),
                    texts: self.table.guesses.scanned_texts.clone(),
                    new_members: self.new_members(wanted),
                    rejects: rejects.cloned(),
                };
                let statistics = self.table.statistics.clone().project(Some(&wanted));
                let table = Arc::clone(&self.table.schema);
                Ok(Arc::new(RecordScanExec::new(scan, table, statistics, Arc::clone(&self.store))?))
            }
        }
    }
}

impl TableProvider for MeshTable {
    fn schema(&self) -> SchemaRef {
        Arc::clone(&self.table.schema)
    }

    fn table_type(&self) -> TableType {
        TableType::Base
    }

    fn statistics(&self) -> Option<Statistics> {
        Some(self.table.statistics.clone())
    }

    fn supports_filters_pushdown(&self, filters: &[&Expr]) -> DfResult<Vec<TableProviderFilterPushDown>> {
        let told = if self.table.paths.fields.is_empty() && !matches!(self.table.scan_format, ScanFormat::Delta(_)) {
            TableProviderFilterPushDown::Unsupported
        } else {
            // The filters may prune whole files.
            TableProviderFilterPushDown::Inexact
        };
        Ok(vec![told; filters.len()])
    }

    scan_method!(MeshTable::plan_scan);
}
