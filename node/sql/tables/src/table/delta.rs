//! Opens Delta tables from what their log says, and plans their scans.
//!
//! `docs/design/delta.md` describes the design. Iceberg tables are described in the same terms, and scanned alike.

mod statistics;

use std::ops::Range;
use std::sync::Arc;

use arrow::array::StringArray;
use arrow::compute::{CastOptions, cast_with_options};
use arrow::datatypes::{DataType, Field, FieldRef, Schema, SchemaRef};
use datafusion::catalog::Session;
use datafusion::common::Result as DfResult;
use datafusion::execution::cache::cache_manager::FileMetadataCache;
use datafusion::logical_expr::Expr;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::empty::EmptyExec;
use futures::stream::{self, StreamExt, TryStreamExt};
use serde::{Deserialize, Serialize};
use shoal_arrow::error::{external, planning_error};
use shoal_arrow::schema_codec::{decode_schema, encode_schema};
use shoal_types::{Error, Result};

use self::statistics::LogStatistics;
pub use self::statistics::logged_bounds;
use super::group::{Split, partitions, stable_partitions};
use super::parquet::{FOOTERS_AT_ONCE, footer, row_groups};
use super::types::table_type;
use super::uuids;
use super::{
    ComputedColumns, MeshTable, OpenTable, PathColumns, ScanFormat, TABLE_FILES_MAX, TableSnapshot, TypeGuesses,
};
use crate::delta_scan::{ColumnSource, DeltaScan, DeltaScanExec, DeltaScanFile, file_schema, find_field};
use crate::scan::ScanSlice;
use crate::snapshot::{FileSnapshot, SnapshotStore};
use crate::spelling::StoredFormat;

/// The column with the index of a row's file among the table's files.
pub const FILE_ID_COLUMN: &str = "__shoal_file";

/// The column with a row's position in its file, deleted rows included.
pub const ROW_ID_COLUMN: &str = "__shoal_row";

/// A scan of up to this many large files reads their footers, to split them at row groups.
const FOOTERS_MAX: usize = 256;

/// A scan of more files has work for everybody, and cuts them blindly into ranges of this size.
const BLIND_SPLIT_BYTES: u64 = 256 << 20;

/// What the log of a Delta table says about the files of a [`TableSnapshot`].
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct DeltaTable {
    /// The id in the metadata of a Delta table, unless only its columns are asked for.
    pub table_id: Option<String>,
    /// The columns, from [`encode_schema`].
    pub schema: Vec<u8>,
    /// With column mapping, the same columns as the files name them. Fields that have a Parquet
    /// field id are found by it.
    pub physical_schema: Option<Vec<u8>>,
    /// The indexes of the partition columns, ascending.
    pub partition_columns: Vec<usize>,
    /// One for each file snapshot.
    pub files: Vec<DeltaFile>,
    /// Whether [`FILE_ID_COLUMN`] and [`ROW_ID_COLUMN`] follow the table's columns.
    pub with_row_ids: bool,
}

impl DeltaTable {
    /// The metadata key of a field whose texts are read without trailing spaces.
    pub const PADDED: &str = "shoal.padded";
}

/// What the log says about one data file.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct DeltaFile {
    /// One for each partition column, as text.
    pub partition_values: Vec<Option<String>>,
    /// By the index of another column, its value if the file lacks it: as text, unless the column is binary.
    pub fallbacks: Vec<(usize, Vec<u8>)>,
    /// Delta's statistics, as JSON.
    pub statistics: Option<Arc<str>>,
    /// The positions of the rows that a deletion vector hides, in ascending runs.
    pub deleted_rows: Vec<Range<u64>>,
}

/// A Delta table that is ready to be scanned.
#[derive(Debug)]
pub(crate) struct OpenDelta {
    /// Where each of the table's columns comes from.
    sources: Vec<ColumnSource>,
    /// The columns that files hold, as they name them.
    stored: SchemaRef,
    is_mapped: bool,
    /// Whether it is a Delta table, which `OPTIMIZE` takes.
    is_delta: bool,
    /// The columns that have one value in each file.
    pub(super) constants: PathColumns,
    /// For each file, by the index of a stored column.
    fallbacks: Vec<Vec<(usize, Vec<u8>)>>,
    deleted_rows: Vec<Vec<Range<u64>>>,
    statistics: LogStatistics,
    footers: Arc<FileMetadataCache>,
}

/// Opens the table without reading any file.
pub(super) fn open(table: &TableSnapshot, delta: &DeltaTable, footers: &Arc<FileMetadataCache>) -> Result<OpenTable> {
    let logical = decode_schema(&delta.schema).map_err(planning_error)?;
    let physical = delta.physical_schema.as_deref().map(decode_schema).transpose().map_err(planning_error)?;
    let physical = physical.unwrap_or_else(|| Arc::clone(&logical));
    let (mut stored, mut constants, mut values) = (Vec::new(), Vec::new(), vec![Vec::new(); delta.files.len()]);
    let mut add_constant = |name: &str, data_type: DataType, value: &dyn Fn(usize) -> Option<String>| {
        let field = Arc::new(Field::new(name, data_type, true));
        values.iter_mut().enumerate().for_each(|(file, values)| values.push(value(file)));
        constants.push(Arc::clone(&field));
        (field, ColumnSource::Constant(constants.len() - 1))
    };
    let mut columns = Vec::new();
    for (at, (field, in_files)) in logical.fields().iter().zip(physical.fields()).enumerate() {
        let data_type = table_type(&with_nullable_children(field.data_type()));
        columns.push(match delta.partition_columns.binary_search(&at) {
            Ok(key) => {
                add_constant(field.name(), data_type, &|file| delta.files[file].partition_values.get(key)?.clone())
            }
            Err(_) => {
                stored.push(Arc::clone(in_files));
                let field = Arc::new(Field::new(field.name(), data_type, field.is_nullable()));
                (field, ColumnSource::Stored(stored.len() - 1))
            }
        });
    }
    if table.reference.options.with_names && logical.column_with_name("filename").is_none() {
        columns.push(add_constant("filename", DataType::Utf8View, &|file| Some(table.snapshots[file].name.clone())));
    }
    if delta.with_row_ids {
        columns.push(add_constant(FILE_ID_COLUMN, DataType::Int64, &|file| Some(file.to_string())));
        columns.push((Arc::new(Field::new(ROW_ID_COLUMN, DataType::Int64, false)), ColumnSource::RowPosition));
    }
    let (fields, sources): (Vec<_>, Vec<_>) = columns.into_iter().unzip();
    let constants = PathColumns::new(constants, values);
    check_partition_values(table, delta.files.len(), &constants)?;

    let (schema, stored) = (Arc::new(Schema::new(fields)), Arc::new(Schema::new(stored)));
    let statistics = LogStatistics::new(&schema, &sources, &stored, &constants, &delta.files);
    let splits: Vec<_> = table.snapshots.iter().enumerate().map(whole_file).collect();
    let of_table = statistics.of_files(&(0..splits.len()).collect::<Vec<_>>());
    let fallback = |(column, value): &(usize, Vec<u8>)| match sources.get(*column) {
        Some(ColumnSource::Stored(at)) => Some((*at, value.clone())),
        _ => None,
    };
    let fallbacks = delta.files.iter().map(|file| file.fallbacks.iter().filter_map(fallback).collect()).collect();
    let computed = ComputedColumns::default().with_uuids(uuids::in_arrow(&logical).into_iter());
    let padded = logical.fields().iter().filter(|field| field.metadata().contains_key(DeltaTable::PADDED));
    let computed = computed.with_padded(padded.map(|field| field.name().clone()));
    let open = OpenDelta {
        sources,
        stored,
        is_mapped: delta.physical_schema.is_some(),
        is_delta: delta.table_id.is_some(),
        constants,
        fallbacks,
        deleted_rows: delta.files.iter().map(|file| file.deleted_rows.clone()).collect(),
        statistics,
        footers: Arc::clone(footers),
    };
    let mut open = OpenTable {
        schema,
        statistics: of_table,
        scan_format: ScanFormat::Delta(Box::new(open)),
        snapshots: table.snapshots.clone(),
        splits,
        guesses: TypeGuesses { computed, ..TypeGuesses::default() },
        paths: PathColumns::default(),
    };
    let formats: Vec<_> = logical.fields().iter().filter_map(|field| StoredFormat::of_column(field)).collect();
    open.apply_stored_formats(table, &formats);
    Ok(open)
}

impl OpenTable {
    /// Returns for each file in a table's log whether it may have rows that pass all filters. It needs no snapshots
    /// of the files. A table without a log gives `None`.
    pub fn match_logged_files(&self, session: &dyn Session, filters: &[Expr]) -> DfResult<Option<Vec<bool>>> {
        let ScanFormat::Delta(delta) = &self.scan_format else { return Ok(None) };
        delta.match_files(session, filters).map(Some)
    }
}

impl OpenDelta {
    /// Plans a scan of the files that may match `filters`, in partitions of about `target` bytes.
    pub(super) async fn scan(
        &self,
        table: &OpenTable,
        (session, store): (&dyn Session, &Arc<SnapshotStore>),
        target: u64,
        projection: &[usize],
        filters: &[Expr],
        limit: Option<usize>,
    ) -> DfResult<Arc<dyn ExecutionPlan>> {
        let may_match = self.match_files(session, filters)?;
        let kept: Vec<usize> = (0..table.snapshots.len()).filter(|file| may_match[*file]).collect();
        let snapshots: Vec<_> = kept.iter().map(|file| table.snapshots[*file].clone()).collect();
        let splits = self.split(&snapshots, store, target).await.map_err(external)?;
        let partitions =
            if store.needs_stable_scans() { stable_partitions(&splits) } else { partitions(&splits, target) };
        let schema = Arc::new(table.schema.project(projection)?);
        if partitions.is_empty() {
            return Ok(Arc::new(EmptyExec::new(schema)));
        }
        let statistics = self.statistics.of_files(&kept);
        let values = |file: &usize| self.constants.text(*file).to_vec();
        let sources: Vec<_> = projection.iter().map(|at| self.sources[*at]).collect();
        // The search of a DELETE can do with the log alone, so that whole partitions can be deleted unread.
        let needs_only_log = self.sources.contains(&ColumnSource::RowPosition)
            && !sources.iter().any(|source| matches!(source, ColumnSource::Stored(_)));
        let is_only_counted = projection.is_empty() && statistics.num_rows.is_exact() == Some(true);
        if kept.len() > TABLE_FILES_MAX && !needs_only_log && !is_only_counted {
            return Err(external(self.too_many_files(&snapshots)));
        }
        let lost: Vec<_> = snapshots.iter().filter_map(FileSnapshot::as_lost).collect();
        if let Some(needed) = lost.iter().find(|file| !needs_only_log || file.rows.is_none()) {
            return Err(external(needed.error.clone()));
        }

        if sources.contains(&ColumnSource::RowPosition)
            || !lost.is_empty()
            || kept.iter().any(|file| !self.deleted_rows[*file].is_empty())
            || self.is_mapped && !self.is_read_by_name(&schema, &sources, &snapshots, store).await.map_err(external)?
        {
            let file = |(file, snapshot): (&usize, &FileSnapshot)| DeltaScanFile {
                key: snapshot.key.clone(),
                constants: values(file),
                fallbacks: self.fallbacks[*file].clone(),
                deleted_rows: self.deleted_rows[*file].clone(),
            };
            // The number of files is bounded far below u32.
            let slice = |split: &Split| ScanSlice { file: split.file as u32, start: split.start, end: split.end };
            let scan = DeltaScan {
                schema: encode_schema(&schema)?,
                stored: encode_schema(&self.stored)?,
                sources,
                files: kept.iter().zip(&snapshots).map(file).collect(),
                partitions: partitions.iter().map(|splits| splits.iter().map(slice).collect()).collect(),
            };
            let statistics = statistics.project(Some(&projection));
            return Ok(Arc::new(DeltaScanExec::new(scan, Some(statistics), Arc::clone(store))?));
        }

        // What is left is a Parquet table, whose partition columns come last.
        let in_order =
            |wanted: fn(&ColumnSource) -> bool| (0..self.sources.len()).filter(move |at| wanted(&self.sources[*at]));
        let order: Vec<usize> = in_order(|source| matches!(source, ColumnSource::Stored(_)))
            .chain(in_order(|source| matches!(source, ColumnSource::Constant(_))))
            .collect();
        let projection: Vec<_> = projection.iter().filter_map(|at| order.iter().position(|its| its == at)).collect();
        // No footer has been read, so the rows are measured as they are stored.
        let (bytes, rows) = (snapshots.iter().map(|file| file.bytes).sum(), statistics.num_rows.get_value());
        let batch_rows = super::parquet::rows_that_fit(bytes, rows.map_or(0, |rows| *rows as u64));
        let plain = OpenTable {
            schema: Arc::new(table.schema.project(&order)?),
            statistics: statistics.project(Some(&order)),
            scan_format: ScanFormat::Parquet { batch_rows },
            snapshots,
            splits: Vec::new(),
            guesses: TypeGuesses::default(),
            paths: PathColumns::new(self.constants.fields.clone(), kept.iter().map(values).collect()),
        };
        MeshTable::new(plain, Arc::clone(store), target, true).parquet(&partitions, session, Some(&projection), limit)
    }

    /// Whether the log says that a file has rows which are not deleted.
    pub(super) fn has_rows(&self, file: usize) -> bool {
        self.statistics.has_rows(file)
    }

    fn match_files(&self, session: &dyn Session, filters: &[Expr]) -> DfResult<Vec<bool>> {
        let by_values = self.constants.match_files(session, filters)?;
        let by_bounds = self.statistics.match_files(session, filters)?;
        Ok(by_values.into_iter().zip(by_bounds).map(|(by_values, by_bounds)| by_values && by_bounds).collect())
    }

    fn too_many_files(&self, files: &[FileSnapshot]) -> Error {
        let mut folder = files.first().and_then(|file| file.name.rsplit_once('/')).map_or("", |(folder, _)| folder);
        while let Some((above, _)) = folder.rsplit_once('/').filter(|(_, last)| last.contains('=')) {
            folder = above;
        }
        let remedy = match self.is_delta {
            true => format!("join small files: OPTIMIZE '{}'", folder.replace('\'', "''")),
            false => "compact the table with the engine that wrote it".to_owned(),
        };
        Error::invalid(
            format!("the query reads {} files of '{folder}'; a scan reads at most {TABLE_FILES_MAX}", files.len()),
            format!("rule files out by a filter, as on a partition column, or {remedy}"),
        )
    }

    /// Whether each file has all wanted columns under the table's names, so that field ids make no difference.
    ///
    /// A plain Parquet scan is worth the footers: it skips row groups and pages, and uses the column cache.
    async fn is_read_by_name(
        &self,
        wanted: &Schema,
        sources: &[ColumnSource],
        files: &[FileSnapshot],
        store: &Arc<SnapshotStore>,
    ) -> Result<bool> {
        let mut columns = Vec::new();
        for (source, field) in sources.iter().zip(wanted.fields()) {
            let ColumnSource::Stored(at) = source else { continue };
            let stored = self.stored.field(*at);
            if stored.name() != field.name() || stored.data_type().is_nested() {
                return Ok(false);
            }
            columns.push(stored);
        }
        if columns.is_empty() || files.len() > FOOTERS_MAX {
            return Ok(false);
        }
        let reads: Vec<_> = files.iter().map(|file| footer(file, store, &self.footers)).collect();
        let footers: Vec<_> = stream::iter(reads).buffered(FOOTERS_AT_ONCE).try_collect().await?;
        Ok(footers.iter().all(|footer| {
            let Ok(in_file) = file_schema(footer.file_metadata().schema_descr()) else { return false };
            let has = |stored: &&Field| {
                find_field(in_file.fields(), stored).is_some_and(|at| in_file.index_of(stored.name()).ok() == Some(at))
            };
            columns.iter().all(has)
        }))
    }

    /// Divides the files that are larger than a partition.
    async fn split(&self, files: &[FileSnapshot], store: &Arc<SnapshotStore>, target: u64) -> Result<Vec<Split>> {
        let is_blind = files.iter().filter(|file| file.bytes > target).count() > FOOTERS_MAX;
        let split = |at: usize| async move {
            let file = &files[at];
            if file.bytes <= target {
                return Ok(vec![whole_file((at, file))]);
            }
            if is_blind {
                let bytes = file.bytes.div_ceil(file.bytes.div_ceil(BLIND_SPLIT_BYTES));
                let range = |start| Split { file: at, start, end: file.bytes.min(start + bytes) };
                return Ok((0..file.bytes).step_by(bytes as usize).map(range).collect());
            }
            footer(file, store, &self.footers).await.map(|footer| row_groups(at, &footer))
        };
        let splits: Vec<_> = (0..files.len()).map(split).collect();
        stream::iter(splits).buffered(FOOTERS_AT_ONCE).try_concat().await
    }
}

fn whole_file((file, snapshot): (usize, &FileSnapshot)) -> Split {
    Split { file, start: 0, end: snapshot.bytes }
}

/// Fails for a partition value that is not of its column's type, which would read as NULL.
fn check_partition_values(table: &TableSnapshot, files: usize, constants: &PathColumns) -> Result<()> {
    for (at, field) in constants.fields.iter().enumerate() {
        let texts: StringArray = (0..files).map(|file| constants.text(file)[at].as_deref()).collect();
        let strict = CastOptions { safe: false, ..Default::default() };
        cast_with_options(&texts, field.data_type(), &strict).map_err(|error| Error::BadData {
            object: table.reference.patterns.join(", "),
            what: format!("the log has a wrong value of the partition column '{}': {error}", field.name()),
            hint: "check the table with the engine that wrote it".into(),
        })?;
    }
    Ok(())
}

/// Drops NOT NULL and metadata within a nested type: Parquet files seldom agree with the log on them.
fn with_nullable_children(data_type: &DataType) -> DataType {
    let child = |field: &FieldRef, is_nullable| {
        Arc::new(Field::new(field.name(), with_nullable_children(field.data_type()), is_nullable))
    };
    match data_type {
        DataType::Struct(fields) => DataType::Struct(fields.iter().map(|field| child(field, true)).collect()),
        DataType::List(item) => DataType::List(child(item, true)),
        DataType::Map(entries, is_sorted) => match entries.data_type() {
            DataType::Struct(pair) => {
                let pair: Vec<_> =
                    pair.iter().zip([false, true]).map(|(field, nullable)| child(field, nullable)).collect();
                DataType::Map(Arc::new(Field::new_struct(entries.name(), pair, false)), *is_sorted)
            }
            _ => data_type.clone(),
        },
        other => other.clone(),
    }
}
