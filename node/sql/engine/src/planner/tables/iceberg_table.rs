//! Turns a snapshot of an Iceberg table into a table snapshot, in the terms of a Delta table.

use shoal_arrow::error::planning_error;
use shoal_arrow::schema_codec::encode_schema;
use shoal_iceberg::{AsOf, DataFile, IcebergTable, IdentityValue, ScanOptions, SnapshotScan, is_metadata_file};
use shoal_sql::TableVersion;
use shoal_tables::delta_scan::MAPPED_NAMES_KEY;
use shoal_tables::snapshot::FileSnapshot;
use shoal_tables::table::{DeltaFile, DeltaTable, TableSnapshot};
use shoal_types::{Error, ErrorCode, Result, shown_url};

use super::delta_table::{DELETED_RUNS_MAX, LOGGED_FILES_MAX};
use crate::catalog::Catalog;
use crate::front_end::{IcebergOptions, TableRequest};

const SCAN_OPTIONS: ScanOptions =
    ScanOptions { files_max: LOGGED_FILES_MAX, deleted_runs_max: DELETED_RUNS_MAX, mapped_names_key: MAPPED_NAMES_KEY };

impl Catalog<'_> {
    /// Returns the Iceberg table that a request names, in the snapshot that it asks for, and keeps its files.
    pub(crate) async fn iceberg_table(&self, request: &TableRequest) -> Result<Option<TableSnapshot>> {
        let (table, version) = match (&request.iceberg, self.folder_of(request), self.store()) {
            (Some(options), ..) => (Some(self.require_iceberg(request, options).await?), options.version),
            (None, Some(folder), Ok(store)) if !self.is_plain_folder(&folder) => {
                match IcebergTable::in_folder(store, &folder).await {
                    Err(Error::NoQuorum { .. }) if self.is_single_file(&folder).await? => (None, request.version),
                    table => (table?, request.version),
                }
            }
            (None, ..) => (None, request.version),
        };
        if table.is_none() && version.is_some() {
            let name = shown_url(&request.reference.patterns.concat());
            return Err(Error::not_found(
                format!("there is no Delta table {name}, and no Iceberg table"),
                "only a table has versions, not a view or plain files; see SHOW TABLES",
            )
            .with_code(ErrorCode::UndefinedFile));
        }
        let Some(table) = table else { return Ok(None) };
        let as_of = match version {
            None => AsOf::Current,
            // A negative id can be written as the unsigned number of the same bits.
            Some(TableVersion::Number(id)) => AsOf::SnapshotId(id as i64),
            Some(TableVersion::Time(ms)) => AsOf::TimestampMs(ms),
        };
        let scan = self.planner.iceberg_scans.scan(&table, as_of, SCAN_OPTIONS).await?;
        let files: Vec<_> = table.locate(&scan).await?.into_iter().map(|stored| stored.file).collect();
        self.planning.retain(files.clone()).await?;
        Ok(Some(TableSnapshot {
            skipped: Vec::new(),
            database: None,
            reference: request.reference.clone(),
            snapshots: files.into_iter().map(FileSnapshot::new).collect::<Result<_>>()?,
            corrections: Vec::new(),
            delta: Some(as_delta_table(&scan)?),
        }))
    }

    /// Whether a file has this name, and no reachable member knows of Iceberg metadata below it. The table guard
    /// keeps files from taking the names of tables.
    async fn is_single_file(&self, name: &str) -> Result<bool> {
        let store = self.store()?;
        Ok(store.find(name).await?.is_some()
            && store.survey(&format!("{name}/metadata"), None).await?.is_some_and(|names| names.is_empty()))
    }

    /// Opens the table in a call of `iceberg_scan`.
    async fn require_iceberg(&self, request: &TableRequest, options: &IcebergOptions) -> Result<IcebergTable> {
        let (name, store) = (request.reference.patterns.concat(), self.store()?);
        if let Some(catalog) = &options.catalog {
            let Some(remote) = &self.planner.remote else {
                return Err(Error::invalid("this peer cannot reach a catalogue", "name the table's folder instead"));
            };
            if !self.planning.caller().has_all_buckets() {
                let what = "a key for some buckets has no access to catalogues outside the mesh";
                return Err(Error::forbidden(what, "name the table's folder instead"));
            }
            return catalog.load(remote.as_ref(), store, &name).await;
        }
        let name = self.folder_of(request).unwrap_or(name);
        let table = match is_metadata_file(&name) {
            true => IcebergTable::in_file(store, &name).await?,
            false => IcebergTable::in_folder(store, &name).await?,
        };
        table.ok_or_else(|| {
            Error::not_found(
                format!("there is no Iceberg table '{}'", shown_url(&name)),
                "name the folder that has metadata/ (on a web server, with version-hint.text) or a ….metadata.json; \
                 or give catalog => 'https://…'",
            )
            .with_code(ErrorCode::UndefinedFile)
        })
    }
}

/// A partition column is one that is fixed in every file, to text or NULL. Other fixed values serve the files that lack
/// their column.
fn as_delta_table(scan: &SnapshotScan) -> Result<DeltaTable> {
    let value = |file: &DataFile, column: usize| match &file.identity_values.iter().find(|(its, _)| *its == column)?.1 {
        IdentityValue::Null => Some(None),
        IdentityValue::Text(text) => Some(Some(text.clone())),
        IdentityValue::Bytes(_) => None,
    };
    let fallback = |(column, value): &(usize, IdentityValue)| match value {
        IdentityValue::Null => None,
        IdentityValue::Text(text) => Some((*column, text.clone().into_bytes())),
        IdentityValue::Bytes(bytes) => Some((*column, bytes.clone())),
    };
    let is_fixed =
        |column: &usize| !scan.files.is_empty() && scan.files.iter().all(|file| value(file, *column).is_some());
    let partition_columns: Vec<usize> = (0..scan.schema.fields().len()).filter(is_fixed).collect();
    let describe = |file: &DataFile| {
        let others = file.identity_values.iter().filter(|(column, _)| !partition_columns.contains(column));
        DeltaFile {
            partition_values: partition_columns.iter().map(|column| value(file, *column).flatten()).collect(),
            fallbacks: others.filter_map(fallback).collect(),
            statistics: Some(file.statistics.clone()),
            deleted_rows: file.deleted_rows.clone(),
        }
    };
    let files = scan.files.iter().map(describe).collect();
    let schema = encode_schema(&scan.schema).map_err(planning_error)?;
    Ok(DeltaTable {
        table_id: None,
        physical_schema: Some(schema.clone()),
        schema,
        partition_columns,
        files,
        with_row_ids: false,
    })
}
