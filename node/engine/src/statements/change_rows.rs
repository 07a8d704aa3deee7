//! `DELETE`, `UPDATE` and `MERGE`, by copy on write: one job finds the files in which rows match, and another
//! writes those anew.

use arrow::array::AsArray;
use arrow::compute::cast;
use arrow::datatypes::{DataType, Int64Type};
use shoal_arrow::answer_reader::read_frames;
use shoal_delta::{DataFile, Isolation};
use shoal_sql::{QueryPart, RowChange};
use shoal_types::{Error, JobPlan, Result};

use super::request::{ColumnMapping, StatementRequest};
use crate::catalog::CatalogTable;
use crate::planner::{FileSelection, PreparedQuery, Sink};

/// A file of the table in which rows match.
struct TouchedFile {
    index: usize,
    rows: i64,
    /// More than `rows` if some match several rows of the source.
    matches: i64,
}

pub(super) async fn plan(request: &StatementRequest<'_>, change: &RowChange) -> Result<JobPlan> {
    let table = request.catalog.table(request.name).await?;
    let snapshot = &table.snapshot;
    snapshot.check_writable(change.removes_rows())?;
    let columns: Vec<String> = snapshot.metadata.schema()?.fields().iter().map(|field| field.name().clone()).collect();
    let changed_rows = async |files: &[DataFile]| {
        let target = (&table, FileSelection { only: Some(files), with_row_ids: false });
        request.prepare(QueryPart::ChangedRows(columns.clone()), Some(target)).await
    };
    // A wrong statement fails before any row is read, and also if no row matches.
    let checked = changed_rows(&[]).await?;
    request.schema_of(&checked).await.map_err(without_own_columns)?;

    let mut transaction = request.begin(change.operation, Some(snapshot), Isolation::ReadsTable);
    let (mut read, mut deleted) = (Vec::new(), 0);
    if change.removes_rows() {
        let touched = touched_files(request, &table, checked.now_us).await?;
        if !change.deletes_all_matches() && touched.iter().any(|file| file.matches > file.rows) {
            return Err(Error::invalid(
                format!(
                    "a row of {} matches several rows of the source, so its new values are not clear",
                    request.name
                ),
                "nothing was changed; keep one source row for each key, for example with \
                 QUALIFY row_number() OVER (PARTITION BY id ORDER BY changed DESC) = 1",
            ));
        }
        let needs_all_rows = change.inserts() || change.changes_unmatched_rows();
        for TouchedFile { index, rows, matches } in touched {
            let file = snapshot.files.get(index).ok_or_else(|| Error::bug("a row is in no file of its table"))?;
            if change.deletes_all_matches() && !needs_all_rows && file.live_rows == Some(rows.unsigned_abs()) {
                deleted += rows;
            } else {
                // The tasks count a deleted row once for each of its matches.
                deleted -= matches - rows;
                read.push(file.clone());
            }
            transaction.removed.push(file.clone());
        }
        if change.changes_unmatched_rows() {
            read.clone_from(&snapshot.files);
            transaction.removed.clone_from(&snapshot.files);
        }
        if transaction.removed.is_empty() && !change.inserts() {
            return request.summary(Some(snapshot.version));
        }
    } else {
        // The table is only searched for matches.
        read.clone_from(&snapshot.files);
    }
    let query = PreparedQuery { now_us: checked.now_us, ..changed_rows(&read).await? };
    let mapping = ColumnMapping { action: Some(columns.len()), ..ColumnMapping::in_order(columns.len()) };
    let write = request.table_write(&snapshot.metadata, mapping, transaction, deleted)?;
    request.job(&query, Sink::Write(write.into())).await
}

/// Takes the columns that only the generated query has out of a hint that lists columns.
fn without_own_columns(error: Error) -> Error {
    match error {
        Error::Invalid { what, hint } if hint.contains("__shoal_") => {
            let listed: Vec<&str> = hint.split(", ").filter(|column| !column.contains("__shoal_")).collect();
            Error::invalid(what, listed.join(", "))
        }
        other => other,
    }
}

/// Runs the job that searches the table, and returns its files in their order.
async fn touched_files(request: &StatementRequest<'_>, table: &CatalogTable, now_us: i64) -> Result<Vec<TouchedFile>> {
    let target = (table, FileSelection { only: None, with_row_ids: true });
    let query = PreparedQuery { now_us, ..request.prepare(QueryPart::TouchedFiles, Some(target)).await? };
    let job = request.job(&query, Sink::Answer).await?;
    let (_, batches) = read_frames(request.catalog.planning.evaluate(job).await?)?;
    let mut touched = Vec::new();
    for batch in batches {
        let numbers = batch.columns().iter().map(|column| cast(column, &DataType::Int64));
        let numbers = numbers.collect::<Result<Vec<_>, _>>().map_err(|error| Error::bug(error.to_string()))?;
        let value = |column: usize, row| numbers[column].as_primitive::<Int64Type>().value(row);
        let file = |row| TouchedFile { index: value(0, row) as usize, rows: value(1, row), matches: value(2, row) };
        touched.extend((0..batch.num_rows()).map(file));
    }
    touched.sort_by_key(|file| file.index);
    Ok(touched)
}
