//! Turns a version of a Delta table into a table snapshot, and refuses to read lake tables as plain files.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

use arrow::datatypes::{Field, Schema};
use futures::future::try_join_all;
use shoal_arrow::error::planning_error;
use shoal_arrow::schema_codec::encode_schema;
use shoal_delta::{ColumnMapping, DataFile, DeltaLog, Snapshot};
use shoal_ports::{Planning, TableFile};
use shoal_sql::TableName;
use shoal_tables::snapshot::FileSnapshot;
use shoal_tables::table::{DeltaFile, DeltaTable, PathReference, ReadOptions, TableSnapshot};
use shoal_types::{Error, Result};

use crate::catalog::half_dropped;
use crate::catalog::uncommitted_files::refuse_uncommitted;

/// Deleted rows travel in the plan, in runs of adjacent rows of about eight bytes each.
pub(super) const DELETED_RUNS_MAX: usize = 4_000_000;

/// The planner holds all files of a lake table. A scan reads only those that its filters leave, and has its own limit.
pub(crate) const LOGGED_FILES_MAX: usize = 1_000_000;

/// How many folders of a pattern are checked for a table's log, the outermost first.
const CHECKED_FOLDERS_MAX: usize = 32;

/// Which files of a Delta table a scan reads.
#[derive(Default, Clone, Copy)]
pub(crate) struct FileSelection<'a> {
    /// All of the snapshot's if `None`.
    pub only: Option<&'a [DataFile]>,
    /// Adds two last columns: the index of a row's file among the selected files, and its position there.
    pub with_row_ids: bool,
}

/// Finds the selected files in the store, keeps them for the query, and adds what the log says of them.
pub(crate) async fn delta_table_snapshot(
    log: &DeltaLog,
    snapshot: &Snapshot,
    reference: PathReference,
    selection: FileSelection<'_>,
    planning: &Arc<dyn Planning>,
) -> Result<TableSnapshot> {
    let (table, files) = (log.folder(), selection.only.unwrap_or(&snapshot.files));
    if files.len() > LOGGED_FILES_MAX {
        return Err(Error::invalid(
            format!("the table '{table}' has {} files; a table has at most {LOGGED_FILES_MAX}", files.len()),
            format!("OPTIMIZE {} joins the small files of each partition", TableName::of_folder(table).as_sql()),
        ));
    }
    let stored: Vec<_> = log.find_files(snapshot, files).await?.into_iter().map(|it| Some(it?.file)).collect();
    planning.retain(stored.iter().flatten().cloned().collect()).await?;
    let deleted_rows = log.deleted_rows(files).await?;
    if deleted_rows.iter().map(Vec::len).sum::<usize>() > DELETED_RUNS_MAX {
        return Err(Error::invalid(
            format!("the deletion vectors of the table '{table}' hide more than {DELETED_RUNS_MAX} runs of rows"),
            "rewrite its files with the engine that deleted the rows: REORG TABLE … APPLY (PURGE)",
        ));
    }
    // A lost file fails only the scans that need it.
    let mut snapshots = Vec::with_capacity(files.len());
    for ((file, stored), deleted) in files.iter().zip(stored).zip(&deleted_rows) {
        snapshots.push(match stored.map(FileSnapshot::new) {
            None | Some(Err(Error::NotFound { .. })) => {
                let deleted: u64 = deleted.iter().map(|run| run.end - run.start).sum();
                let rows = file.live_rows.map(|rows| rows.saturating_add(deleted));
                FileSnapshot::lost(format!("{table}/{}", file.path), rows, log.lost_file(snapshot, &file.path))
            }
            Some(found) => found?,
        });
    }
    Ok(TableSnapshot { snapshots, ..describe_table(table, snapshot, reference, selection, deleted_rows)? })
}

/// Returns what the log says of all files, without asking the store. The table can rule files out, and has no rows.
pub(crate) fn logged_table(log: &DeltaLog, snapshot: &Snapshot, reference: PathReference) -> Result<TableSnapshot> {
    let reference = PathReference { options: ReadOptions::default(), ..reference };
    describe_table(log.folder(), snapshot, reference, FileSelection::default(), vec![Vec::new(); snapshot.files.len()])
}

/// Returns the table without the snapshots of its files.
fn describe_table(
    table: &str,
    snapshot: &Snapshot,
    reference: PathReference,
    selection: FileSelection<'_>,
    deleted_rows: Vec<Vec<Range<u64>>>,
) -> Result<TableSnapshot> {
    let files = selection.only.unwrap_or(&snapshot.files);
    let (schema, mapping) = (snapshot.metadata.schema()?, snapshot.column_mapping()?);
    let physical = snapshot.metadata.physical_schema(mapping)?;
    let partition_column = |name: &String| {
        let alike = || schema.fields().iter().position(|field| field.name().eq_ignore_ascii_case(name));
        schema.index_of(name).ok().or_else(alike).ok_or_else(|| {
            Error::invalid(format!("the table '{table}' lacks its partition column '{name}'"), "check its _delta_log/")
        })
    };
    let partition_columns = snapshot.metadata.partition_columns.iter().map(partition_column);
    let partition_columns = Vec::from_iter(partition_columns.collect::<Result<BTreeSet<_>>>()?);

    let describe = |(file, deleted_rows): (&DataFile, _)| {
        let value = |at: &usize| {
            file.partition_value(physical.field(*at).name()).filter(|text| !text.is_empty()).map(str::to_owned)
        };
        let partition_values = partition_columns.iter().map(value).collect();
        DeltaFile { partition_values, fallbacks: Vec::new(), statistics: file.statistics.clone(), deleted_rows }
    };
    let files = files.iter().zip(deleted_rows).map(describe).collect();
    let physical_schema = (mapping != ColumnMapping::None).then(|| encode_schema(&physical));
    let delta = DeltaTable {
        table_id: (selection.with_row_ids || selection.only.is_none_or(|only| !only.is_empty()))
            .then(|| snapshot.metadata.id.clone()),
        schema: encode_schema(&mark_padded(&schema, snapshot)?).map_err(planning_error)?,
        physical_schema: physical_schema.transpose().map_err(planning_error)?,
        partition_columns,
        files,
        with_row_ids: selection.with_row_ids,
    };
    Ok(TableSnapshot {
        reference,
        snapshots: Vec::new(),
        corrections: Vec::new(),
        delta: Some(delta),
        skipped: Vec::new(),
        database: None,
    })
}

/// Refuses a folder or a `**` glob whose files belong to a Delta, Iceberg or Hudi table. Read as plain files, they
/// would give deleted rows and several versions of others.
///
/// A single file and a glob without `**` pass: they say which files are meant.
pub(crate) async fn refuse_lake_folder(pattern: &str, files: &[TableFile], planning: &Arc<dyn Planning>) -> Result<()> {
    let base = pattern.find(['*', '?', '[', '{']).map_or(pattern.trim_end_matches('/'), |at| parent(&pattern[..at]));
    let is_folder = base == pattern.trim_end_matches('/') && files.iter().all(|file| file.name != pattern);
    let Some(store) = planning.table_store().filter(|_| is_folder || pattern.contains("**")) else { return Ok(()) };
    let is_iceberg_metadata = |name: &str| last_part(parent(name)) == "metadata" && name.ends_with(".metadata.json");
    if let Some(file) = files.iter().find(|file| is_iceberg_metadata(&file.name)) {
        return Err(in_iceberg_table(pattern, parent(parent(&file.name))));
    }

    let mut folders = BTreeSet::from([above_partitions(base)]);
    for file in files {
        let folder = above_partitions(parent(&file.name));
        folders.insert(folder);
        folders.extend(Some(parent(folder)).filter(|above| above.len() > base.len()));
    }
    let mut folders: Vec<_> = folders.into_iter().map(|folder| if folder.is_empty() { "." } else { folder }).collect();
    folders.retain(|folder| planning.caller().may_read(folder));
    folders.sort_by_key(|folder| folder.matches('/').count());
    let store = &store;
    let check = |folder: String| async move {
        let list = |below: &str| store.list(&format!("{folder}/{below}"), None);
        let (delta, hudi) = futures::try_join!(list("_delta_log"), list(".hoodie"))?;
        if !delta.is_empty() {
            if DeltaLog::new(Arc::clone(store), &folder).is_half_dropped().await.unwrap_or(false) {
                return Err(half_dropped(&TableName::of_folder(&folder)));
            }
            return Err(Error::invalid(
                format!("'{pattern}' has files of the Delta table '{folder}', whose log says which of them count"),
                format!("read the table itself: FROM '{folder}'"),
            ));
        }
        if !hudi.is_empty() {
            return Err(in_hudi_table(&folder));
        }
        if let Some(table) = folder.strip_suffix("/data")
            && store.list(&format!("{table}/metadata"), None).await?.iter().any(|at| is_iceberg_metadata(&at.file.name))
        {
            return Err(in_iceberg_table(pattern, table));
        }
        Ok(())
    };
    let checks: Vec<_> = folders.into_iter().take(CHECKED_FOLDERS_MAX).map(str::to_owned).map(check).collect();
    try_join_all(checks).await?;
    refuse_uncommitted(pattern, files)
}

fn in_iceberg_table(pattern: &str, folder: &str) -> Error {
    Error::invalid(
        format!("'{pattern}' has files of the Iceberg table '{folder}', whose metadata says which of them count"),
        format!("read the table itself: FROM iceberg_scan('{folder}')"),
    )
}

fn in_hudi_table(folder: &str) -> Error {
    Error::invalid(
        format!("'{folder}' is an Apache Hudi table, which Shoal does not read"),
        "export it as Delta or Parquet; a glob without ** reads its files as they are, deleted rows included",
    )
}

/// Leaves out the last parts of a folder's name that are Hive partitions.
fn above_partitions(mut folder: &str) -> &str {
    while last_part(folder).contains('=') {
        folder = parent(folder);
    }
    folder
}

fn parent(name: &str) -> &str {
    name.rsplit_once('/').map_or("", |(parent, _)| parent)
}

fn last_part(name: &str) -> &str {
    name.rsplit_once('/').map_or(name, |(_, last)| last)
}

/// Marks the columns of the type `CHAR(n)`.
fn mark_padded(schema: &Schema, table: &shoal_delta::Snapshot) -> Result<Schema> {
    let mut fields: Vec<_> = schema.fields().iter().map(|field| Field::clone(field)).collect();
    for (field, rules) in fields.iter_mut().zip(table.metadata.column_rules()?) {
        if rules.padded_length().is_some() && field.data_type().is_string() {
            field.metadata_mut().insert(DeltaTable::PADDED.to_owned(), String::new());
        }
    }
    Ok(Schema::new(fields))
}
