//! Fixes what a query reads: the versions of its files, and the time.

use std::sync::Arc;

use chrono::Utc;
use shoal_arrow::error::refuse_remote_tables;
use shoal_delta::{DeltaLog, SnapshotCache};
use shoal_ports::{Planning, TableFile};
use shoal_tables::snapshot::FileSnapshot;
use shoal_tables::table::{SchemaCorrection, TABLE_FILES_MAX, TableSnapshot};
use shoal_types::{Error, QuerySource, Result};

use super::Planner;
use super::delta_table::{FileSelection, delta_table_snapshot, refuse_lake_folder};
use super::stored_options::apply_stored_options;
use crate::front_end::{ParsedQuery, TableRequest};

/// A query with everything fixed that its answer depends on.
pub(crate) struct PreparedQuery {
    pub source: QuerySource,
    pub parsed: Box<dyn ParsedQuery>,
    pub tables: Vec<TableSnapshot>,
    /// The value of `now()`, in µs since the epoch.
    pub now_us: i64,
}

impl PreparedQuery {
    /// Returns the file snapshots of all tables.
    pub(crate) fn snapshots(&self) -> impl Iterator<Item = &FileSnapshot> {
        self.tables.iter().flat_map(|table| &table.snapshots)
    }
}

impl Planner {
    /// Takes snapshots of the files of a query's tables.
    pub(crate) async fn prepare(
        &self,
        source: QuerySource,
        parsed: Box<dyn ParsedQuery>,
        planning: &Arc<dyn Planning>,
    ) -> Result<PreparedQuery> {
        refuse_remote_tables(parsed.tables().iter().flat_map(|table| &table.reference.patterns).map(String::as_str))?;
        let corrections = self.corrections.of(&source);
        let mut tables = Vec::with_capacity(parsed.tables().len());
        for request in parsed.tables() {
            tables.push(snapshot_table(request, planning, &corrections, &self.delta_snapshots).await?);
        }
        Ok(PreparedQuery { source, parsed, tables, now_us: Utc::now().timestamp_micros() })
    }
}

async fn snapshot_table(
    request: &TableRequest,
    planning: &Arc<dyn Planning>,
    corrections: &[SchemaCorrection],
    delta_snapshots: &SnapshotCache,
) -> Result<TableSnapshot> {
    let mut reference = request.reference.clone();
    if let ([folder], Some(store)) = (&reference.patterns[..], planning.table_store())
        && !folder.contains('*')
        && let log = DeltaLog::new(store, folder)
        && let Some(snapshot) = log.latest(delta_snapshots).await?
    {
        return delta_table_snapshot(&log, &snapshot, reference, FileSelection::default(), planning).await;
    }
    let mut files = Vec::new();
    for pattern in &mut reference.patterns {
        let mut found = files_named(pattern, planning).await;
        if let (Err(Error::NotFound { .. }), Some(fallback)) = (&found, &request.fallback)
            && let Ok(others) = files_named(fallback, planning).await
        {
            pattern.clone_from(fallback);
            found = Ok(others);
        }
        let found = found?;
        refuse_lake_folder(pattern, &found, planning).await?;
        files.extend(found);
    }
    if files.len() > TABLE_FILES_MAX {
        let (patterns, count) = (reference.patterns.join(", "), files.len());
        return Err(Error::invalid(
            format!("'{patterns}' stands for {count} files; a table has at most {TABLE_FILES_MAX}"),
            "name fewer of them, or put them together into larger ones",
        ));
    }
    apply_stored_options(&mut reference, &files)?;
    let snapshots = files.into_iter().map(FileSnapshot::new).collect::<Result<Vec<_>>>()?;
    let corrections = corrections
        .iter()
        .filter(|correction| snapshots.iter().any(|snapshot| snapshot.key == correction.file))
        .cloned()
        .collect();
    Ok(TableSnapshot { reference, snapshots, corrections, delta: None })
}

async fn files_named(pattern: &str, planning: &Arc<dyn Planning>) -> Result<Vec<TableFile>> {
    let found = planning.resolve(pattern.to_owned()).await?;
    if found.is_empty() {
        return Err(Error::not_found(
            format!("there is nothing named '{pattern}'"),
            "see what there is with: shoal ls",
        ));
    }
    Ok(found)
}
