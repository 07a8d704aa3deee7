//! Makes the files of all writing tasks visible: by a table's next log entry, or by their names.

use std::collections::BTreeSet;
use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, Int64Array, RecordBatch, StringArray};
use arrow::datatypes::{DataType, Field, Schema, SchemaRef};
use arrow::ipc::reader::StreamReader;
use datafusion::common::Result as DfResult;
use datafusion::execution::SendableRecordBatchStream;
use futures::{StreamExt, TryStreamExt, stream};
use serde::{Deserialize, Serialize};
use shoal_arrow::error::external;
use shoal_delta::{DeltaLog, Isolation, NewFile, PartitionTest, PartitionValues, Transaction};
use shoal_exec::programs::ProgramRunner;
use shoal_ports::TableStore;
use shoal_types::{Error, JobId, ProgramOutput, Result, wire};

use super::files::{FileWriter, NOTED_ROWS_MAX, REST, WriteReport, WrittenFile};
use super::folder::publish_in_folder;
use super::returned_rows::{ReturnedRows, with_returned_rows};
use super::{FileLayout, FileNames, WriteDestination, WritePlan, in_place};
use crate::keys::KeyGuard;

/// The files that get their names, or lose them, at the same time.
pub(super) const FILES_AT_ONCE: usize = 16;

/// The rows that a statement has changed.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub(crate) struct RowCounts {
    pub inserted: i64,
    pub updated: i64,
    pub deleted: i64,
}

impl RowCounts {
    pub(super) fn add(&mut self, more: Self) {
        self.inserted += more.inserted;
        self.updated += more.updated;
        self.deleted += more.deleted;
    }
}

/// The answer of a statement that changes a table. Views and schemas have no version.
pub(crate) fn change_summary(table: &str, version: Option<u64>, counts: RowCounts) -> Result<RecordBatch> {
    let numbers = [version.map(u64::cast_signed), Some(counts.inserted), Some(counts.updated), Some(counts.deleted)];
    let mut columns: Vec<ArrayRef> = vec![Arc::new(StringArray::from(vec![table]))];
    columns.extend(numbers.map(|number| Arc::new(Int64Array::from(vec![number])) as ArrayRef));
    RecordBatch::try_new(summary_schema(), columns).map_err(|error| Error::bug(error.to_string()))
}

fn summary_schema() -> SchemaRef {
    schema_of("table", &["version", "inserted", "updated", "deleted"])
}

pub(super) fn answer_schema(write: &WritePlan) -> SchemaRef {
    match write.destination {
        WriteDestination::Table { .. } if write.files.returns_changes => with_returned_rows(&summary_schema()),
        WriteDestination::Table { .. } => summary_schema(),
        WriteDestination::Files { .. } | WriteDestination::Folder(_) => schema_of("file", &["rows", "bytes"]),
    }
}

fn schema_of(text: &str, numbers: &[&str]) -> SchemaRef {
    let numbers = numbers.iter().map(|name| Field::new(*name, DataType::Int64, true));
    Arc::new(Schema::new([Field::new(text, DataType::Utf8, true)].into_iter().chain(numbers).collect::<Vec<_>>()))
}

/// Commits what the writing tasks report, and returns the statement's answer. It may run more than once.
pub(super) async fn commit(
    write: &WritePlan,
    runner: &ProgramRunner,
    reports: SendableRecordBatchStream,
) -> DfResult<RecordBatch> {
    let is_plain = !matches!(write.destination, WriteDestination::Table { .. });
    let Reported { files, mut counts, returned, noted } =
        collect_files(&write.files, runner, reports, is_plain).await?;
    let store = runner.io.table_store().ok_or_else(|| external(Error::bug("a task has no store for tables")))?;
    let folder = &write.files.folder;
    match &write.destination {
        WriteDestination::Table { name, transaction, deleted, keeps_other_partitions, read, confined_to } => {
            // Conditions may call any function, and a task's own context has only the aggregates.
            let context = &crate::session::functions().task_ctx();
            if let Some(partitions) = confined_to {
                files.iter().try_for_each(|it| partitions.require(&it.file.partition_values, context))?;
            }
            let replaced = keeps_other_partitions.then(|| WrittenPartitions::of(&files));
            let narrowed = replaced.as_ref().map(|replaced| replaced.narrow(transaction));
            let was_read = |values: &PartitionValues| {
                read.contains(values, context) || replaced.as_ref().is_some_and(|it| it.contains(values))
            };
            let removed_rows = |it: &Transaction| it.removed.iter().filter_map(|file| file.live_rows).sum::<u64>();
            counts.deleted += narrowed.as_ref().map_or(*deleted, |it| removed_rows(it).cast_signed());
            let mut transaction = narrowed.unwrap_or_else(|| Transaction::clone(transaction));
            // Without change data, a feed would show each rewritten row as deleted and inserted.
            if write.files.records_changes && !files.is_empty() && files.iter().all(|it| !it.file.is_change_data()) {
                transaction.isolation = Isolation::Rearranges;
            }
            if let Some(place) = transaction.pending.as_mut().filter(|_| !keeps_other_partitions) {
                place.read_partitions = serde_json::to_string(read).ok();
                if counts.updated + counts.deleted > 0 && counts.updated + counts.inserted <= NOTED_ROWS_MAX as i64 {
                    place.written_rows = noted;
                }
            }
            let transaction = &transaction;
            let guard = KeyGuard::of_task(Arc::clone(&store), Arc::clone(&runner.io), write.keys.1.clone());
            let log = DeltaLog::new(Arc::clone(&store), folder);
            let table = TableCommit { name: &write.keys.0, log, store, guard, transaction, counts };
            let version = table.commit(runner, &was_read, files).await.map_err(external)?;
            let summary = change_summary(name, Some(version), counts).map_err(external)?;
            returned.map_or(Ok(summary.clone()), |returned| returned.add_to(&summary))
        }
        WriteDestination::Files { overwrites } => {
            let answer = file_rows(write, &files)?;
            let job = runner.output.task.job;
            let published = match write.files.names {
                FileNames::One(_) => publish(&store, job, folder, &files).await,
                FileNames::Unique(_) | FileNames::Parts | FileNames::Hadoop(_) => {
                    let ending = write.files.format.ending();
                    let output = ProgramOutput { folder: folder.clone(), overwrites: *overwrites, ending };
                    runner
                        .io
                        .publish(job, output, files.into_iter().map(|it| (it.file.path, it.content)).collect())
                        .await
                }
            };
            published.map(|()| answer).map_err(external)
        }
        WriteDestination::Folder(mode) => {
            publish_in_folder(&write.files, *mode, (runner, &store), &files).await.map_err(external)?;
            file_rows(write, &files)
        }
    }
}

/// The answer of a write of plain files: a row for each.
fn file_rows(write: &WritePlan, files: &[WrittenFile]) -> DfResult<RecordBatch> {
    let names =
        StringArray::from_iter_values(files.iter().map(|it| format!("{}/{}", write.files.folder, it.file.path)));
    let rows = Int64Array::from_iter_values(files.iter().map(|it| it.rows.cast_signed()));
    let bytes = Int64Array::from_iter_values(files.iter().map(|it| it.file.bytes.cast_signed()));
    let columns: Vec<ArrayRef> = vec![Arc::new(names), Arc::new(rows), Arc::new(bytes)];
    Ok(RecordBatch::try_new(answer_schema(write), columns)?)
}

/// The partitions that get new files.
struct WrittenPartitions {
    columns: Vec<String>,
    values: BTreeSet<Vec<Option<String>>>,
}

impl WrittenPartitions {
    fn of(files: &[WrittenFile]) -> Self {
        let columns = files.first().into_iter().flat_map(|it| it.file.partition_values.keys().cloned()).collect();
        Self { columns, values: files.iter().map(|it| it.file.partition_values.values().cloned().collect()).collect() }
    }

    fn contains(&self, partition: &PartitionValues) -> bool {
        let value = |column: &String| {
            let alike = || partition.iter().find(|(name, _)| name.eq_ignore_ascii_case(column));
            partition.get_key_value(column).or_else(alike)?.1.clone().filter(|text| !text.is_empty())
        };
        self.values.contains(&self.columns.iter().map(value).collect::<Vec<_>>())
    }

    /// Returns a transaction that removes files from these partitions only.
    fn narrow(&self, transaction: &Transaction) -> Transaction {
        let mut narrowed = transaction.clone();
        narrowed.removed.retain(|file| self.contains(&file.partition_values));
        narrowed
    }
}

/// What the writing tasks have reported.
struct Reported {
    files: Vec<WrittenFile>,
    counts: RowCounts,
    returned: Option<ReturnedRows>,
    noted: Vec<u64>,
}

/// Reads the reports of the writing tasks, and writes the rows that they have left over.
async fn collect_files(
    layout: &FileLayout,
    runner: &ProgramRunner,
    mut reports: SendableRecordBatchStream,
    needs_file: bool,
) -> DfResult<Reported> {
    let (mut files, mut counts, mut noted) = (Vec::new(), RowCounts::default(), Vec::new());
    let mut rest = FileWriter::new(layout, runner, REST.into())?;
    let mut returned = layout.returns_changes.then(|| ReturnedRows::new(&rest.schema)).transpose()?;
    while let Some(batch) = reports.try_next().await? {
        for report in batch.column(0).as_binary::<i32>().iter().flatten() {
            match wire::decode(report).map_err(external)? {
                WriteReport::File(file) => files.push(*file),
                WriteReport::Counts(more) => counts.add(more),
                WriteReport::Noted(more) => noted.extend(more.into_iter().take(NOTED_ROWS_MAX - noted.len())),
                WriteReport::Returned(bytes) => {
                    for rows in StreamReader::try_new(bytes.as_ref(), None)? {
                        let rows = rows?;
                        returned.iter_mut().try_for_each(|returned| returned.push(&rows))?;
                    }
                }
                WriteReport::FewRows(bytes) => {
                    for rows in StreamReader::try_new(bytes.as_ref(), None)? {
                        rest.write(&rows?).await?;
                    }
                }
            }
        }
    }
    if needs_file && files.is_empty() {
        // Without a log, only a file can tell the columns of no rows.
        rest.write(&RecordBatch::new_empty(Arc::clone(&rest.schema))).await?;
    }
    files.extend(rest.finish().await?);
    Ok(Reported { files, counts, returned, noted })
}

pub(super) async fn publish(
    store: &Arc<dyn TableStore>,
    job: JobId,
    folder: &str,
    files: &[WrittenFile],
) -> Result<()> {
    let names: Vec<_> = files.iter().map(|it| store.publish(job, folder, &it.file.path, it.content.clone())).collect();
    stream::iter(names).buffer_unordered(FILES_AT_ONCE).try_collect().await
}

struct TableCommit<'a> {
    name: &'a str,
    guard: KeyGuard<'a>,
    log: DeltaLog,
    store: Arc<dyn TableStore>,
    transaction: &'a Transaction,
    counts: RowCounts,
}

impl TableCommit<'_> {
    /// Returns the version that holds the transaction.
    async fn commit(
        &self,
        runner: &ProgramRunner,
        was_read: &PartitionTest<'_>,
        files: Vec<WrittenFile>,
    ) -> Result<u64> {
        if runner.output.attempt > 0
            && let Some(version) = self.log.find_commit(self.transaction).await?
        {
            return Ok(version);
        }
        self.log.check_store().await?;
        publish(&self.store, runner.output.task.job, self.log.folder(), &files).await?;
        in_place::check_present(&self.store, self.log.folder(), &files).await?;
        let data_files = files.iter().filter(|it| !it.file.is_change_data());
        let (count, rows) = (data_files.clone().count(), data_files.map(|it| it.rows).sum());
        let added: Vec<NewFile> = files.into_iter().map(|it| it.file).collect();
        let RowCounts { inserted, updated, deleted } = self.counts;
        let metrics = [
            ("numAddedFiles", count as u64),
            ("numRemovedFiles", self.transaction.removed.len() as u64),
            ("numOutputRows", rows),
            ("numInsertedRows", inserted.unsigned_abs()),
            ("numUpdatedRows", updated.unsigned_abs()),
            ("numDeletedRows", deleted.unsigned_abs()),
        ];
        let committed = self.guard.commit((self.name, &self.log), (self.transaction, was_read), &added, &metrics).await;
        // After any other failure the entry may exist, and with it the need for these files.
        if committed.as_ref().is_err_and(|error| self.guard.is_final(error)) {
            let removals: Vec<_> = added.iter().map(|file| self.remove(&file.path)).collect();
            if let Err(error) = stream::iter(removals).buffer_unordered(FILES_AT_ONCE).try_collect::<()>().await {
                tracing::warn!(%error, table = self.log.folder(), "files of a failed write stay until VACUUM");
            }
        }
        committed
    }

    async fn remove(&self, path: &str) -> Result<()> {
        match self.store.find(&format!("{}/{path}", self.log.folder())).await? {
            Some(file) => self.store.remove(&file).await,
            None => Ok(()),
        }
    }
}
