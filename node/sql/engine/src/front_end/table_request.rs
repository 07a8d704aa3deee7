//! The tables that a query asks for.

use std::collections::HashMap;
use std::fmt::Debug;
use std::sync::Arc;

use arrow::datatypes::SchemaRef;
use datafusion::common::Result as DfResult;
use datafusion::execution::session_state::SessionState;
use shoal_arrow::schema_codec::decode_schema;
use shoal_arrow::table_kind::TableKind;
use shoal_database::DatabaseUrl;
use shoal_sql::{HiddenColumns, TableVersion, table_folder};
use shoal_tables::table::{PathReference, ReadOptions, TableSnapshot};
use shoal_types::{Error, Result};

use super::IcebergOptions;
use crate::relations::kept_rows::KeptRows;

/// A table that a query asks for.
#[derive(Debug, Clone)]
pub struct TableRequest {
    pub(crate) reference: PathReference,
    /// Another name to try if nothing matches the first.
    pub(crate) fallback: Option<String>,
    /// The folder in which the name would be a stored table or view.
    pub(crate) folder: Option<String>,
    pub(crate) version: Option<TableVersion>,
    /// Whether nothing but a table with versions will do.
    pub(crate) is_delta: bool,
    /// Present if nothing but an Iceberg table will do.
    pub(crate) iceberg: Option<IcebergOptions>,
    /// Whether it asks for the late rows of a view.
    pub(crate) is_late: bool,
    /// Present if it asks for changes: those after one append, and up to another.
    pub(crate) changes: Option<(u64, Option<u64>)>,
    pub(crate) hidden: HiddenColumns,
    /// Present if the session lacks the table where there is none, so that the front end words the error.
    pub(crate) optional: Option<OptionalTable>,
}

#[derive(Debug, Clone)]
pub(crate) enum OptionalTable {
    Files(Arc<dyn FileChooser>),
    Stored,
    Slice(shoal_delta::DeltaSlice),
    Columns,
    Database(Box<DatabaseUrl>),
    Kept(Arc<KeptRows>),
}

/// Chooses the files of a table among those that its patterns find.
pub trait FileChooser: Debug + Send + Sync {
    /// Whether a file is read. It matches `pattern`, or lies at any depth in a folder that does.
    fn selects(&self, pattern: &str, file: &str) -> bool;

    /// Refuses a file that may be neither read nor left out.
    fn check_file(&self, _pattern: &str, _file: &str) -> Result<()> {
        Ok(())
    }

    /// Returns the error for a pattern that finds neither a file nor a folder.
    fn missing(&self, pattern: &str, cause: Error) -> Error;

    /// Fails if a file is missing among those that were found and selected.
    fn check_found(&self, _: &mut dyn Iterator<Item = &str>) -> Result<()> {
        Ok(())
    }

    /// Whether files are read in the order of their sizes, and not of their names.
    fn is_largest_first(&self) -> bool {
        false
    }

    /// If not, the session lacks the table, and only a description of the query names its files.
    fn opens_files(&self) -> bool {
        true
    }
}

impl TableRequest {
    /// Requests the files that match `patterns`, as the session's table `name`.
    pub fn new(name: impl Into<String>, patterns: Vec<String>) -> Self {
        let (path, options) = (vec![name.into()], ReadOptions::default());
        let folder = if patterns.len() == 1 { table_folder(&patterns) } else { None };
        let reference = PathReference { path, patterns, kind: TableKind::ByName, options };
        let (fallback, version, is_delta, iceberg, is_late, changes, hidden, optional) = Default::default();
        Self { reference, fallback, folder, version, is_delta, iceberg, is_late, changes, hidden, optional }
    }

    /// Requests plain files of one format. The session lacks the table if `listing` selects none.
    pub fn files(
        name: impl Into<String>,
        patterns: Vec<String>,
        (kind, options): (TableKind, ReadOptions),
        listing: Arc<dyn FileChooser>,
    ) -> Self {
        let mut request = Self::new(name, patterns);
        (request.reference.kind, request.reference.options) = (kind, options);
        Self { folder: None, optional: Some(OptionalTable::Files(listing)), ..request }
    }

    /// Requests the table, view or live name of the catalogue in a folder. The session lacks it if there is none.
    pub fn stored(name: impl Into<String>, folder: String) -> Self {
        Self { optional: Some(OptionalTable::Stored), ..Self::new(name, vec![folder]) }
    }

    /// Like [`TableRequest::stored`], for a Delta table alone.
    pub fn delta(name: impl Into<String>, folder: String, version: Option<TableVersion>) -> Self {
        Self { is_delta: true, version, ..Self::stored(name, folder) }
    }

    /// Like [`TableRequest::delta`], for the columns without any row.
    pub fn columns_of(name: impl Into<String>, folder: String) -> Self {
        Self { optional: Some(OptionalTable::Columns), ..Self::delta(name, folder, None) }
    }

    /// Narrows the request for a Delta table to the files of one micro-batch.
    #[must_use]
    pub fn with_slice(self, slice: shoal_delta::DeltaSlice) -> Self {
        Self { is_delta: true, optional: Some(OptionalTable::Slice(slice)), ..self }
    }

    /// Requests an Iceberg table. A version's number is the id of a snapshot.
    pub fn iceberg(name: impl Into<String>, folder: String, version: Option<TableVersion>) -> Result<Self> {
        let iceberg = Some(IcebergOptions::from_arguments(&[], version)?);
        Ok(Self { iceberg, version, ..Self::new(name, vec![folder]) })
    }

    /// Requests a table of a database.
    pub fn database(name: impl Into<String>, url: DatabaseUrl) -> Self {
        Self { optional: Some(OptionalTable::Database(url.into())), ..Self::new(name, Vec::new()) }
    }

    /// The name of the table in the session.
    pub fn name(&self) -> String {
        self.reference.path.join(".")
    }

    /// Whether it asks for all present rows of the table or log in this folder.
    pub(crate) fn is_latest_of(&self, folder: &str) -> bool {
        self.folder.as_deref() == Some(folder)
            && self.version.is_none()
            && !matches!(self.optional, Some(OptionalTable::Slice(_)))
            && self.iceberg.is_none()
            && !self.is_late
            && self.changes.is_none()
    }

    /// Whether the name has a schema or is a path, as those of views do.
    pub(crate) fn may_be_view(&self) -> bool {
        !self.is_delta
            && !self.is_late
            && self.changes.is_none()
            && self.iceberg.is_none()
            && (self.reference.path.len() > 1 || self.reference.path.concat().contains('/'))
    }
}

/// The names of the files of the tables that are read as in Spark. It is an extension of a planning session.
pub(crate) struct TableFiles(HashMap<String, Vec<String>>);

impl TableFiles {
    pub(crate) fn of(tables: &[TableSnapshot]) -> Self {
        let names = |table: &TableSnapshot| {
            let opened = table.snapshots.iter().map(|file| file.name.clone());
            (table.reference.path.join("."), opened.chain(table.skipped.iter().cloned()).collect())
        };
        Self(tables.iter().filter(|table| table.reference.options.is_as_in_spark).map(names).collect())
    }
}

/// Returns the names of the files of a session's table, if it has the option [`ReadOptions::is_as_in_spark`].
pub fn table_files(session: &SessionState, table: &str) -> Vec<String> {
    let all = session.config().get_extension::<TableFiles>();
    all.and_then(|all| all.0.get(table).cloned()).unwrap_or_default()
}

/// The encoded schemas and the partition columns of the tables with a log. It is an extension of a planning session.
pub(crate) struct DeclaredSchemas(HashMap<String, (Vec<u8>, Vec<usize>)>);

impl DeclaredSchemas {
    pub(crate) fn of(tables: &[TableSnapshot]) -> Self {
        let schema = |it: &TableSnapshot| {
            let delta = it.delta.as_ref()?;
            Some((it.reference.path.join("."), (delta.schema.clone(), delta.partition_columns.clone())))
        };
        Self(tables.iter().filter_map(schema).collect())
    }
}

/// Returns the columns that the log of a session's table declares. Unlike those of its scan, they have comments.
pub fn declared_schema(session: &SessionState, table: &str) -> DfResult<Option<SchemaRef>> {
    let all = session.config().get_extension::<DeclaredSchemas>();
    all.and_then(|all| all.0.get(table).map(|(schema, _)| decode_schema(schema))).transpose()
}

/// Returns the positions of the partition columns in a [`declared_schema`].
pub fn partition_columns(session: &SessionState, table: &str) -> Vec<usize> {
    let all = session.config().get_extension::<DeclaredSchemas>();
    all.and_then(|all| all.0.get(table).map(|(_, columns)| columns.clone())).unwrap_or_default()
}
