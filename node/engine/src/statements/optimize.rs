//! `OPTIMIZE`: writes the small files of a table anew, as larger ones.

use std::collections::BTreeMap;

use shoal_delta::{DataFile, Isolation};
use shoal_sql::QueryPart;
use shoal_tables::table::TABLE_FILES_MAX;
use shoal_types::{JobPlan, Result};

use super::request::{ColumnMapping, StatementRequest};
use crate::planner::{FileSelection, Sink};
use crate::writer::WritePlan;

/// A file of this size is left alone.
const SMALL_FILE_BYTES: u64 = 16 << 20;

/// Up to this many bytes of a table without partitions are written by one task, so that they make few files.
const GATHERED_BYTES_MAX: u64 = 512 << 20;

pub(super) async fn plan(request: &StatementRequest<'_>) -> Result<JobPlan> {
    let table = request.catalog.table(request.name).await?;
    let snapshot = &table.snapshot;
    snapshot.check_writable(false)?;
    let small = || snapshot.files.iter().filter(|file| file.bytes < SMALL_FILE_BYTES);
    let mut in_partition = BTreeMap::new();
    small().for_each(|file| *in_partition.entry(&file.partition_values).or_insert(0) += 1);
    let mut files: Vec<DataFile> = small().filter(|file| in_partition[&file.partition_values] > 1).cloned().collect();
    if files.len() > TABLE_FILES_MAX {
        // A scan takes no more. Whole partitions go first, and the next statement takes the rest.
        files.sort_by(|one, other| one.partition_values.cmp(&other.partition_values));
        files.truncate(TABLE_FILES_MAX);
    }
    if files.is_empty() {
        return request.summary(Some(snapshot.version));
    }
    let target = (&table, FileSelection { only: Some(&files), with_row_ids: false });
    let query = request.prepare(QueryPart::Rows, Some(target)).await?;
    let is_gathered = files.iter().map(|file| file.bytes).sum::<u64>() <= GATHERED_BYTES_MAX;
    let mut transaction = request.begin("OPTIMIZE", Some(snapshot), Isolation::Rearranges);
    transaction.removed = files;
    let columns = snapshot.metadata.schema()?.fields().len();
    let mapping = ColumnMapping { action: Some(columns), ..ColumnMapping::in_order(columns) };
    let write = WritePlan { is_gathered, ..request.table_write(&snapshot.metadata, mapping, transaction, 0)? };
    request.job(&query, Sink::Write(write.into())).await
}
