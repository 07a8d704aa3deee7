//! `DELETE`, `UPDATE` and `MERGE`, by copy on write: one job finds the files in which rows match, and another
//! writes those anew.
//!
//! Both jobs read the same snapshots. A statement that may choose other rows each time skips the first job, and
//! rewrites all partitions that it reads.

use std::collections::BTreeSet;
use std::sync::Arc;

use arrow::array::AsArray;
use arrow::compute::cast;
use arrow::datatypes::{DataType, Int64Type};
use shoal_arrow::answer_reader::read_frames;
use shoal_delta::{DataFile, Isolation, TableMetadata};
use shoal_sql::{MatchHandling, QueryPart, RowChange};
use shoal_tables::snapshot::ByteSource;
use shoal_types::{Error, JobPlan, Result};

use super::request::{ColumnMapping, StatementRequest, rows_in};
use super::rules::target_definition;
use super::same_choice::chooses_same_rows;
use super::{schema_evolution, split_merge};
use crate::catalog::CatalogTable;
use crate::front_end::ChangeShape;
use crate::planner::{FileSelection, PreparedQuery, Sink};
use crate::session::values::read_partitions::ReadPartitions;
use crate::session::values::single_match::several_matches;

/// A file of the table in which rows match.
pub(super) struct TouchedFile {
    pub index: usize,
    pub rows: i64,
    /// More than `rows` if some match several rows of the source.
    matches: i64,
    /// The same two, of the matches that a clause updates or deletes.
    changed_rows: i64,
    changes: i64,
}

/// Where the rows are that a MERGE changes unless the source has them.
struct UnmatchedRows {
    files: BTreeSet<usize>,
    partitions: ReadPartitions,
}

/// What becomes of the table's files.
#[derive(Default)]
struct FileChanges {
    rewritten: Vec<DataFile>,
    /// They stay, and are read to tell which rows of the source have a match.
    searched: Vec<DataFile>,
    /// They lose all their rows, and are not read.
    emptied: Vec<DataFile>,
    has_several_matches: bool,
}

pub(super) async fn plan(request: &StatementRequest<'_>, change: &RowChange) -> Result<JobPlan> {
    if change.adds_columns {
        Box::pin(schema_evolution::widen_for_merge(request, change)).await?;
    }
    let stored = request.catalog.table(request.name).await?;
    let evolved = Box::pin(schema_evolution::for_merge(request, &stored, change)).await?;
    let table = evolved.as_ref().unwrap_or(&stored);
    let snapshot = &table.snapshot;
    snapshot.check_writable(change.removes_rows())?;
    let columns: Vec<String> = snapshot.metadata.schema()?.fields().iter().map(|field| field.name().clone()).collect();
    let target = |only, with_row_ids| Some((table, FileSelection { only, with_row_ids }));
    // A wrong statement fails before any row is read, and also if no row matches.
    let mut definition = target_definition(&snapshot.metadata)?;
    if change.has_star() {
        let source = request.schema_of(&request.prepare(QueryPart::Columns, None).await?).await?;
        definition.source_columns = source.fields().iter().map(|field| field.name().clone()).collect();
    }
    let mut checked =
        request.prepare_for(definition, QueryPart::ChangedRows(columns), target(Some(&[]), false)).await?;
    if change.has_using() {
        let joined = request.prepare_like(&checked, QueryPart::JoinedTables, target(Some(&[]), false)).await?;
        request.schema_of(&joined).await?;
    }
    request.schema_of(&checked).await.map_err(without_own_columns)?;
    request.read_as_stored(&mut checked, &[]).await?;
    let definition = evolved.as_ref().map(|table| table.snapshot.metadata.clone());
    let definition = change_of_identity(request, &snapshot.metadata, change)?.or(definition);
    Box::pin(plan_checked(request, &ChangeShape::of(change), (table, definition, Isolation::ReadsTable), checked)).await
}

/// Refuses to update a column that is always numbered. Returns the definition after a `RESTART IDENTITY`.
fn change_of_identity(
    request: &StatementRequest<'_>,
    table: &TableMetadata,
    change: &RowChange,
) -> Result<Option<TableMetadata>> {
    let identities = table.identity_columns()?;
    if let Some(updated) =
        identities.iter().find(|it| it.is_always && !change.inserts() && change.assigns_column(&it.column))
    {
        return Err(crate::writer::always_generated(&updated.column));
    }
    let mut restarted = (change.restarts_identity && !identities.is_empty()).then(|| table.clone());
    restarted.iter_mut().try_for_each(|table| table.restart_identity_columns(&request.id))?;
    Ok(restarted)
}

/// Plans a change in any language. `checked` is its query of changed rows, over no files. `definition` is set if the
/// commit changes that of the table.
pub(super) async fn plan_checked(
    request: &StatementRequest<'_>,
    change: &ChangeShape,
    (table, definition, isolation): (&CatalogTable, Option<TableMetadata>, Isolation),
    checked: PreparedQuery,
) -> Result<JobPlan> {
    let snapshot = &table.snapshot;
    let columns: Vec<String> = snapshot.metadata.schema()?.fields().iter().map(|field| field.name().clone()).collect();
    let target = |only, with_row_ids| Some((table, FileSelection { only, with_row_ids }));
    let search = match change.removes_rows {
        true => Some(request.prepare_like(&checked, QueryPart::TouchedFiles, target(None, true)).await?),
        false => None,
    };
    let unmatched = Box::pin(UnmatchedRows::find(request, table, change, &checked)).await?;
    let mut files = match &search {
        Some(search) if is_repeatable(request, search).await? => {
            let touched = touched_files(request, search).await?;
            if !change.deletes_all_matches && touched.iter().any(|file| file.changes > file.changed_rows) {
                return Err(several_matches());
            }
            FileChanges::of(change, &snapshot.files, &touched, &unmatched)?
        }
        Some(search) => {
            // The matches may be the same each time, though the values that the clauses look at are not.
            let matched = request.prepare_like(&checked, QueryPart::MatchedFiles, target(None, true)).await?;
            if change.has_source && is_repeatable(request, &matched).await? {
                FileChanges::of(change, &snapshot.files, &touched_files(request, &matched).await?, &unmatched)?
            } else {
                let read = request.read_partitions(search).await?.union(unmatched.partitions.clone());
                let rewritten = read.files_among(&snapshot.files);
                FileChanges { rewritten, has_several_matches: change.has_source, ..FileChanges::default() }
            }
        }
        None => FileChanges { searched: snapshot.files.clone(), ..FileChanges::default() },
    };
    let mut transaction = request.begin(change.operation, Some(snapshot), isolation);
    transaction.metadata = definition;
    // A feed takes the rows of a removed file for deleted only in a version without change data.
    let records_changes =
        snapshot.metadata.has_change_data_feed() && (transaction.pending.is_some() || !files.rewritten.is_empty());
    if records_changes || request.returns_changes() {
        files.has_several_matches |= change.has_source && !files.emptied.is_empty();
        files.rewritten.append(&mut files.emptied);
    }
    transaction.removed = [&files.rewritten[..], &files.emptied].concat();
    let restarts_identity = change.operation == "TRUNCATE" && transaction.metadata.is_some();
    if transaction.removed.is_empty()
        && !change.inserts
        && change.removes_rows
        && transaction.progress.is_none()
        && !restarts_identity
    {
        // What the transaction goes on to insert depends on having found no row.
        if change.operation == "TRUNCATE" && transaction.pending.is_some() {
            table.log.commit(&transaction, &[], &[]).await?;
        }
        request.catalog.with_transaction(|it| it.reads_committed || it.searched.insert(request.name.folder.clone()));
        return request.summary(Some(snapshot.version));
    }
    let handling = MatchHandling { rewritten_files: files.rewritten.len(), ranks_matches: files.has_several_matches };
    let needs_ids = handling.ranks_matches || change.removes_rows && !files.searched.is_empty();
    let mapping = ColumnMapping { action: Some(columns.len()), ..ColumnMapping::in_order(columns.len()) };
    let part = if needs_ids { QueryPart::MergedRows(columns, handling) } else { QueryPart::ChangedRows(columns) };
    // A concurrent change of the rows that an upsert has found would remove the same files.
    let reads_only_removed = isolation == Isolation::ReadsKeys && change.removes_rows && files.searched.is_empty();
    let read = [files.rewritten, files.searched].concat();
    let query = request.prepare_like(&checked, part, target(Some(&read), needs_ids)).await?;
    let partitions = match reads_only_removed {
        true => ReadPartitions::NONE,
        false => request.read_partitions(search.as_ref().unwrap_or(&query)).await?.union(unmatched.partitions),
    };
    let describe = if change.assigns { StatementRequest::table_write } else { StatementRequest::table_rewrite };
    let mut write = describe(request, &snapshot.metadata, mapping, transaction, rows_in(&files.emptied))?;
    (write.files.records_changes, write.files.returns_changes) = (records_changes, request.returns_changes());
    let query = split_merge::split_if_cheaper(query, &request.catalog.planner.config);
    request.job(&query, Sink::Write(write.reading(partitions).into())).await
}

impl FileChanges {
    fn of(
        change: &ChangeShape,
        files: &[DataFile],
        touched: &[TouchedFile],
        unmatched: &UnmatchedRows,
    ) -> Result<Self> {
        let (mut changes, mut rewritten) = (Self::default(), unmatched.files.clone());
        let needs_all_rows = change.inserts || change.changes_unmatched_rows;
        for TouchedFile { index, rows, matches, changed_rows, .. } in touched {
            let file = files.get(*index).ok_or_else(|| Error::bug("a row is in no file of its table"))?.clone();
            if change.deletes_all_matches && !needs_all_rows && file.live_rows == Some(rows.unsigned_abs()) {
                changes.emptied.push(file);
            } else if *changed_rows > 0 || rewritten.contains(index) {
                changes.has_several_matches |= matches > rows;
                rewritten.insert(*index);
            } else if change.inserts {
                changes.searched.push(file);
            }
        }
        changes.rewritten = rewritten.iter().filter_map(|index| files.get(*index).cloned()).collect();
        Ok(changes)
    }
}

impl UnmatchedRows {
    async fn find(
        request: &StatementRequest<'_>,
        table: &CatalogTable,
        change: &ChangeShape,
        checked: &PreparedQuery,
    ) -> Result<Self> {
        if !change.changes_unmatched_rows {
            return Ok(Self { files: BTreeSet::new(), partitions: ReadPartitions::NONE });
        }
        let all = || Self { files: (0..table.snapshot.files.len()).collect(), partitions: ReadPartitions::All };
        if !change.limits_unmatched_rows {
            return Ok(all());
        }
        let found = async {
            let target = (table, FileSelection { only: None, with_row_ids: true });
            let search = request.prepare_like(checked, QueryPart::UnmatchedFiles, Some(target)).await?;
            if !is_repeatable(request, &search).await? {
                return Ok(all());
            }
            let files = touched_files(request, &search).await?.iter().map(|file| file.index).collect();
            Ok(Self { files, partitions: request.read_partitions(&search).await? })
        };
        match found.await {
            // A condition may name the source, or fail on rows that it is not about.
            Err(Error::Invalid { .. } | Error::NotFound { .. } | Error::BadData { .. }) => Ok(all()),
            found => found,
        }
    }
}

/// Whether every plan of a query chooses the same rows.
async fn is_repeatable(request: &StatementRequest<'_>, query: &PreparedQuery) -> Result<bool> {
    let source = ByteSource::Planning(Arc::clone(request.catalog.planning));
    let (state, _, plan) = Box::pin(request.catalog.planner.logical_plan(query, source, None)).await?;
    Ok(!query.parsed.calls_programs() && state.optimize(&plan).is_ok_and(|plan| chooses_same_rows(&plan)))
}

/// Takes the columns that only the generated query has out of a hint that lists columns.
fn without_own_columns(error: Error) -> Error {
    match error {
        Error::Invalid { what, hint, code } if hint.contains("__shoal_") => {
            let listed: Vec<&str> = hint.split(", ").filter(|column| !column.contains("__shoal_")).collect();
            Error::Invalid { what, hint: listed.join(", "), code }
        }
        other => other,
    }
}

/// Runs the job that searches the table, and returns its files in their order.
pub(super) async fn touched_files(request: &StatementRequest<'_>, search: &PreparedQuery) -> Result<Vec<TouchedFile>> {
    let job = request.job(search, Sink::Answer).await?;
    let (_, batches) = read_frames(request.catalog.planning.evaluate(job).await?)?;
    let mut touched = Vec::new();
    for batch in batches {
        let numbers = batch.columns().iter().map(|column| cast(column, &DataType::Int64));
        let numbers = numbers.collect::<Result<Vec<_>, _>>().map_err(|error| Error::bug(error.to_string()))?;
        let value = |column: usize, row| numbers[column].as_primitive::<Int64Type>().value(row);
        let file = |row| TouchedFile {
            index: value(0, row) as usize,
            rows: value(1, row),
            matches: value(2, row),
            changed_rows: value(3, row),
            changes: value(4, row),
        };
        touched.extend((0..batch.num_rows()).map(file));
    }
    touched.sort_by_key(|file| file.index);
    Ok(touched)
}
