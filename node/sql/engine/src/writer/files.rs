//! Turns the rows of one task into stored files.

use std::num::NonZeroU64;
use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, BooleanArray, Int64Array, RecordBatch};
use arrow::compute::{cast, filter_record_batch, partition};
use arrow::datatypes::{DataType, Int64Type, SchemaRef};
use arrow::ipc::writer::StreamWriter;
use bytes::Bytes;
use datafusion::common::Result as DfResult;
use datafusion::common::runtime::SpawnedTask;
use datafusion::execution::SendableRecordBatchStream;
use futures::channel::{mpsc, oneshot};
use futures::{SinkExt, StreamExt, TryStreamExt, stream};
use serde::{Deserialize, Serialize};
use shoal_arrow::error::external;
use shoal_arrow::schema_codec::decode_schema;
use shoal_delta::{
    CHANGE_DATA_FOLDER, NewFile, file_statistics, partition_folder, partition_value, plain_partition_value,
};
use shoal_exec::programs::ProgramRunner;
use shoal_formats::hive::FolderEscapes;
use shoal_sql::RowAction;
use shoal_types::{Error, Manifest, Result, is_remote_url};
use uuid::Uuid;

use super::change_data::{changed_rows, with_change_type};
use super::commit::RowCounts;
use super::encoder::FileEncoder;
use super::physical_names::with_physical_names;
use super::returned_rows::ReturnedRows;
use super::row_files::hash_rows;
use super::text_views::{keep_views, with_views_of};
use super::{FileLayout, FileNames, in_place};
use crate::session::values::assign::conform;
use crate::session::values::load::check_load;
use crate::session::values::text_length::pad;

/// A file is closed once it has this many bytes, unless its table says otherwise.
const FILE_BYTES_TARGET: u64 = 128 << 20;

/// A task whose rows take less memory than this hands them to the committing task, which writes those of all
/// tasks into one file.
const FEW_ROWS_BYTES: usize = 4 << 20;

/// All tasks together hand over at most this much.
const HANDED_OVER_BYTES_MAX: usize = 1 << 30;

/// A statement of a transaction notes the hashes of up to this many rows that it has updated or inserted.
pub(super) const NOTED_ROWS_MAX: usize = 1024;

/// What file systems allow.
const FOLDER_NAME_BYTES_MAX: usize = 255;

/// The label of the committing task's files. It sorts behind those of the writing tasks.
pub(super) const REST: &str = "rest";

/// What a writing task tells the committing one.
#[derive(Serialize, Deserialize)]
pub(super) enum WriteReport {
    File(Box<WrittenFile>),
    /// Rows that are not in a file yet, as an Arrow stream.
    FewRows(Bytes),
    Counts(RowCounts),
    /// The changed rows, as an Arrow stream.
    Returned(Bytes),
    /// The hashes of the first rows that were updated or inserted.
    Noted(Vec<u64>),
}

/// A file that is stored and has no name yet.
#[derive(Serialize, Deserialize)]
pub(super) struct WrittenFile {
    pub file: NewFile,
    pub rows: u64,
    pub content: Manifest,
}

/// Writes the rows of one partition of a query.
pub(super) async fn write_partition(
    layout: &FileLayout,
    runner: &ProgramRunner,
    (partition, partitions): (usize, usize),
    may_hand_over: bool,
    mut input: SendableRecordBatchStream,
) -> DfResult<Vec<WriteReport>> {
    let mut files = FileWriter::new(layout, runner, format!("{partition:05}"))?;
    let mut changes = layout.records_changes.then(|| files.for_change_data());
    let (mut counts, mut few, mut few_bytes) = (RowCounts::default(), Vec::new(), 0);
    let mut has_few = may_hand_over && layout.partition_columns.is_empty();
    let mut returned = layout.returns_changes.then(|| ReturnedRows::new(&files.schema)).transpose()?;
    let mut noted = Vec::new();
    while let Some(rows) = input.try_next().await? {
        if layout.action.is_some() && noted.len() < NOTED_ROWS_MAX {
            noted.extend(files.hash_written_rows(&rows, NOTED_ROWS_MAX - noted.len())?);
        }
        returned.iter_mut().try_for_each(|returned| returned.take_changes(&rows, layout))?;
        if let Some(changes) = &mut changes {
            let changed = changed_rows(&rows, &actions_of(&rows, layout.action)?)?;
            if changed.num_rows() > 0 {
                let sources: Vec<_> = (0..changed.num_columns()).map(Some).collect();
                changes.write(&pad(conform(&changed, &sources, &changes.schema)?, &layout.padded_lengths)?).await?;
            }
        }
        for (field, at) in files.schema.fields().iter().zip(&layout.sources).filter(|_| layout.is_exact) {
            at.iter()
                .try_for_each(|at| check_load(rows.column(*at), field.data_type(), field.name()))
                .map_err(external)?;
        }
        // Views would keep more memory than their rows take, so those that may be handed over are copied.
        let schema = if has_few { Arc::clone(&files.schema) } else { keep_views(layout, &files.schema, &rows) };
        let rows = conform(&written_rows(rows, layout.action, &mut counts)?, &layout.sources, &schema)?;
        let rows = pad(rows, &layout.padded_lengths)?;
        if has_few {
            few_bytes += rows.get_array_memory_size();
            has_few = few_bytes < FEW_ROWS_BYTES.min(HANDED_OVER_BYTES_MAX / partitions.max(1));
        }
        few.extend((rows.num_rows() > 0).then_some(rows));
        if !has_few {
            for rows in few.drain(..) {
                files.write(&rows).await?;
            }
        }
    }
    let mut written = vec![WriteReport::Counts(counts), WriteReport::Noted(noted)];
    written.extend(returned.map(ReturnedRows::finish).transpose()?.map(WriteReport::Returned));
    if !few.is_empty() {
        let mut stream = StreamWriter::try_new(Vec::new(), &files.schema)?;
        few.iter().try_for_each(|rows| stream.write(rows))?;
        written.push(WriteReport::FewRows(stream.into_inner()?.into()));
    }
    for files in [files].into_iter().chain(changes) {
        written.extend(files.finish().await?.into_iter().map(|file| WriteReport::File(Box::new(file))));
    }
    Ok(written)
}

/// Counts rows by their action, and returns those that are written.
fn written_rows(rows: RecordBatch, action: Option<usize>, counts: &mut RowCounts) -> DfResult<RecordBatch> {
    if action.is_none() {
        counts.inserted += rows.num_rows() as i64;
        return Ok(rows);
    }
    let actions = actions_of(&rows, action)?;
    let count = |action: RowAction| is_among(&actions, &[action]).true_count() as i64;
    let (inserted, updated, deleted) = (count(RowAction::Insert), count(RowAction::Update), count(RowAction::Delete));
    counts.add(RowCounts { inserted, updated, deleted });
    Ok(filter_record_batch(&rows, &is_among(&actions, &[RowAction::Keep, RowAction::Insert, RowAction::Update]))?)
}

pub(super) fn actions_of(rows: &RecordBatch, action: Option<usize>) -> DfResult<Int64Array> {
    Ok(match action {
        Some(at) => cast(rows.column(at), &DataType::Int64)?.as_primitive::<Int64Type>().clone(),
        None => Int64Array::from_value(RowAction::Insert as i64, rows.num_rows()),
    })
}

pub(super) fn is_among(actions: &Int64Array, wanted: &[RowAction]) -> BooleanArray {
    BooleanArray::from_unary(actions, |code| wanted.iter().any(|action| *action as i64 == code))
}

/// Writes rows into one file after the other. A new one begins where the partition values change.
pub(super) struct FileWriter<'a> {
    layout: &'a FileLayout,
    runner: &'a ProgramRunner,
    /// Tells this writer's files from those of other tasks.
    label: String,
    pub schema: SchemaRef,
    physical_schema: SchemaRef,
    is_change_data: bool,
    /// The columns that are in the files.
    stored_columns: Vec<usize>,
    open: Option<OpenFile>,
    finished: Vec<WrittenFile>,
}

struct OpenFile {
    path: String,
    partition_values: Vec<Option<String>>,
    schema: SchemaRef,
    encoder: FileEncoder,
    rows: u64,
    bytes: u64,
    body: mpsc::Sender<Result<Bytes>>,
    /// Sends the last bytes. Dropped, it fails the body, so that a part of a file is never stored as the whole.
    end: oneshot::Sender<Bytes>,
    stored: SpawnedTask<Result<Manifest>>,
}

impl<'a> FileWriter<'a> {
    pub(super) fn new(layout: &'a FileLayout, runner: &'a ProgramRunner, label: String) -> DfResult<Self> {
        let schema = decode_schema(&layout.schema)?;
        let stored_columns = (0..schema.fields().len()).filter(|at| !layout.partition_columns.contains(at)).collect();
        let physical_schema =
            layout.physical_schema.as_deref().map_or_else(|| Ok(Arc::clone(&schema)), decode_schema)?;
        let (is_change_data, open, finished) = Default::default();
        Ok(Self { layout, runner, label, schema, physical_schema, is_change_data, stored_columns, open, finished })
    }

    /// A writer for the same task's part of the change data feed.
    fn for_change_data(&self) -> Self {
        Self {
            label: self.label.clone(),
            schema: with_change_type(&self.schema),
            physical_schema: with_change_type(&self.physical_schema),
            is_change_data: true,
            stored_columns: [&self.stored_columns[..], &[self.schema.fields().len()]].concat(),
            open: None,
            finished: Vec::new(),
            ..*self
        }
    }

    /// Writes rows that have the table's columns. Even no rows begin a file, unless there are partitions.
    pub(super) async fn write(&mut self, rows: &RecordBatch) -> DfResult<()> {
        let keys: Vec<ArrayRef> = self.layout.partition_columns.iter().map(|at| Arc::clone(rows.column(*at))).collect();
        let physical = with_views_of(&self.physical_schema, rows);
        let stored = with_physical_names(rows, &physical)?.project(&self.stored_columns)?;
        if keys.is_empty() {
            return self.write_run(Vec::new(), &stored).await;
        }
        let serialise = if self.has_log() { partition_value } else { plain_partition_value };
        for run in partition(&keys)?.ranges() {
            let value = |(key, at): (&ArrayRef, &usize)| {
                let name = self.schema.field(*at).name();
                serialise(key, run.start)
                    .map_err(|error| external(error.reworded(format!("the partition column {name}: {error}"))))
            };
            let values = keys.iter().zip(&self.layout.partition_columns).map(value).collect::<DfResult<_>>()?;
            self.write_run(values, &stored.slice(run.start, run.len())).await?;
        }
        Ok(())
    }

    /// Hashes the first of a query's rows that are updated or inserted, as the files will have them.
    fn hash_written_rows(&self, rows: &RecordBatch, count_max: usize) -> DfResult<Vec<u64>> {
        let is_written = is_among(&actions_of(rows, self.layout.action)?, &[RowAction::Insert, RowAction::Update]);
        let rows = filter_record_batch(rows, &is_written)?;
        let rows = conform(&rows.slice(0, count_max.min(rows.num_rows())), &self.layout.sources, &self.schema)?;
        let rows = with_physical_names(&pad(rows, &self.layout.padded_lengths)?, &self.physical_schema)?;
        // Rows that cannot be hashed are never merged.
        let hashes = hash_rows(&rows.project(&self.stored_columns)?).unwrap_or_default();
        Ok(hashes.into_iter().map(|hash| hash as u64).collect())
    }

    pub(super) async fn finish(mut self) -> DfResult<Vec<WrittenFile>> {
        self.close().await?;
        Ok(self.finished)
    }

    /// Whether the files are those of a table, whose log has their partition values.
    fn has_log(&self) -> bool {
        matches!(self.layout.names, FileNames::Unique(_))
    }

    fn partition_names(&self) -> Vec<String> {
        self.layout.partition_columns.iter().map(|at| self.physical_schema.field(*at).name().clone()).collect()
    }

    /// Names the folder of files without a log. Readers take the values from it, so it cannot be shortened.
    fn plain_folder(&self, escapes: FolderEscapes, values: &[Option<String>]) -> DfResult<String> {
        let mut folder = String::new();
        for (name, value) in self.partition_names().iter().zip(values) {
            escapes.push_folder(&mut folder, name, value.as_deref());
        }
        if escapes == FolderEscapes::Portable && folder.split('/').any(|name| name.len() > FOLDER_NAME_BYTES_MAX) {
            let what = format!("a partition value is too long for the name of a folder: '{folder:.100}…'");
            return Err(external(Error::invalid(
                what,
                "partition by another column, or write a table with CREATE TABLE",
            )));
        }
        Ok(folder)
    }

    /// Writes rows of one partition, into as many files as they need.
    async fn write_run(&mut self, partition_values: Vec<Option<String>>, rows: &RecordBatch) -> DfResult<()> {
        let may_split = !matches!(self.layout.names, FileNames::One(_));
        let rows_max = self.layout.rows_max.map_or(u64::MAX, NonZeroU64::get);
        let bytes_target = self.layout.tuning.bytes_target.unwrap_or(FILE_BYTES_TARGET);
        let is_over = |open: &OpenFile| {
            open.partition_values != partition_values || open.bytes >= bytes_target || open.rows >= rows_max
        };
        let mut done = 0;
        loop {
            if may_split && rows.num_rows() > 0 && self.open.as_ref().is_some_and(is_over) {
                self.close().await?;
            }
            let room = rows_max - self.open.as_ref().map_or(0, |open| open.rows);
            let count = room.min((rows.num_rows() - done) as u64) as usize;
            self.append(partition_values.clone(), &rows.slice(done, count)).await?;
            done += count;
            if done == rows.num_rows() {
                return Ok(());
            }
        }
    }

    async fn append(&mut self, partition_values: Vec<Option<String>>, rows: &RecordBatch) -> DfResult<()> {
        let mut open = match self.open.take() {
            Some(open) => open,
            None => self.begin(partition_values, rows.schema())?,
        };
        let bytes = open.encoder.write(rows)?;
        (open.rows, open.bytes) = (open.rows + rows.num_rows() as u64, open.bytes + bytes.len() as u64);
        let is_refused = !bytes.is_empty() && open.body.send(Ok(bytes)).await.is_err();
        self.open = Some(open);
        // The store has failed, and closing gives its error.
        if is_refused { self.close().await } else { Ok(()) }
    }

    fn begin(&self, partition_values: Vec<Option<String>>, schema: SchemaRef) -> DfResult<OpenFile> {
        let (output, ending) = (self.runner.output, self.layout.format.ending());
        let folder = match self.layout.names {
            FileNames::Unique(_) => partition_folder(&self.partition_names(), &partition_values),
            FileNames::Hadoop(_) => self.plain_folder(FolderEscapes::Hive, &partition_values)?,
            _ => self.plain_folder(FolderEscapes::Portable, &partition_values)?,
        };
        let start =
            if self.is_change_data { format!("{CHANGE_DATA_FOLDER}/{folder}cdc") } else { format!("{folder}part") };
        let part = format!("{start}-{}-{:04}", self.label, self.finished.len());
        let path = match &self.layout.names {
            // It gets its name at once, so no other file may ever have that. Another plan repeats attempt numbers.
            FileNames::Unique(id) if is_remote_url(&self.layout.folder) => {
                format!("{part}-{id}-{}_{:08x}.{ending}", output.attempt, Uuid::new_v4().as_fields().0)
            }
            FileNames::Unique(id) => format!("{part}-{id}-{}.{ending}", output.attempt),
            FileNames::Parts => format!("{part}.{ending}"),
            FileNames::One(name) => name.clone(),
            // Scripts look for `part-00000` where they expect one file.
            FileNames::Hadoop(id) if self.label == REST => {
                format!("{folder}part-00000-{id}-r{:03}.{ending}", self.finished.len())
            }
            FileNames::Hadoop(id) => format!("{folder}part-{}-{id}-c{:03}.{ending}", self.label, self.finished.len()),
        };
        let ((body, pieces), (end, last)) = (mpsc::channel(0), oneshot::channel::<Bytes>());
        let last =
            stream::once(last).map_err(|_| Error::Cancelled).try_filter(|last| std::future::ready(!last.is_empty()));
        let (pieces, target) = (pieces.chain(last).boxed(), &self.layout.folder);
        let stored = match self.layout.names {
            // A store shows one file whole or not at all, so it need not be staged.
            FileNames::One(_) if is_remote_url(target) => self.runner.io.upload(format!("{target}/{path}"), pieces),
            FileNames::Unique(_) if is_remote_url(target) => in_place::upload(self.runner, target, &path, pieces),
            _ => self.runner.io.store(output.task.job, target.clone(), path.clone(), pieces),
        };
        let encoder = FileEncoder::new(&self.layout.format, Arc::clone(&schema))?;
        Ok(OpenFile {
            path,
            partition_values,
            schema,
            encoder,
            rows: 0,
            bytes: 0,
            body,
            end,
            stored: SpawnedTask::spawn(stored),
        })
    }

    async fn close(&mut self) -> DfResult<()> {
        let Some(OpenFile { path, partition_values, schema, encoder, rows, body, end, stored, .. }) = self.open.take()
        else {
            return Ok(());
        };
        let (last, footer) = encoder.finish()?;
        // If the store has failed, its error follows.
        let _ = end.send(last);
        drop(body);
        let content = stored.join_unwind().await.unwrap_or(Err(Error::Cancelled)).map_err(external)?;
        let footer = footer.filter(|_| self.has_log() && !self.is_change_data);
        let indexed = self.layout.tuning.indexed_columns.as_deref();
        let statistics = footer.map(|footer| file_statistics(&footer, &schema, indexed)).unwrap_or_default();
        let partition_values = self.partition_names().into_iter().zip(partition_values).collect();
        let file = NewFile { path, bytes: content.bytes, partition_values, statistics };
        self.finished.push(WrittenFile { file, rows, content });
        Ok(())
    }
}
