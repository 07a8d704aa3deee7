//! Cuts a request into stages. The number of tasks follows from the input, and never from the peers.
//!
//! ```text
//!   Function    call ─────────────────────────────┐
//!   Map         map ──────────────────────────────┼─▶ the answer, or: store ─▶ publish
//!   MapReduce   map ══▶ reduce ─▶ merge by key ───┘   (the merge is for the results of several reducers)
//! ```

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use shoal_ports::{Planning, TableFile, TableStore};
use shoal_table_guard::TableGuard;
use shoal_types::{
    ChunkId, Error, JobPlan, ObjectName, ProgramOutput, Result, StageId, StageInput, StagePlan, StageTraits,
    is_remote_url, wire,
};

use crate::chunk::COMPRESSED_BYTES_MAX;
use crate::fragment::{Content, Fragment, Piece, Sink, Step};
use crate::pipeline::files::is_compressed;
use crate::request::{JobInput, RequestHead};
use crate::run::take_record;
use crate::stored_values::StoredValues;

/// Up to so many values have a task each. More of them share so many tasks.
const CALL_TASKS_MAX: u64 = 4_096;

/// Small chunks share a task, so that there are about so many, each with at most the bytes of a large chunk.
const MAP_TASKS_WANTED: u64 = 256;
const MAP_TASK_BYTES_MAX: u64 = 16 << 20;

/// The most tasks that read chunks. A plan has room for the other stages beside them.
const MAP_TASKS_MAX: usize = 99_000;

/// There is one reducer for so many bytes of input, and at most so many of them.
const REDUCER_INPUT_BYTES: u64 = 16 << 20;
const REDUCERS_MAX: u64 = 256;

/// Names that are looked up at the same time.
const RESOLVED_AT_ONCE: usize = 16;

pub(crate) const ENGINE: &str = "shoal-tasks-1";

/// The stages of a plan so far.
struct Stages {
    head: RequestHead,
    stages: Vec<StagePlan>,
}

/// `reducer_input_bytes` replaces the usual share of a reducer.
pub(crate) async fn plan(
    head: RequestHead,
    input: JobInput,
    planning: Arc<dyn Planning>,
    reducer_input_bytes: Option<u64>,
) -> Result<JobPlan> {
    if let Some(output) = &head.output {
        check_output(output, &planning).await?;
    }
    let title = head.title(&input);
    let last_sink = head.output.clone().map_or(Sink::Answer, Sink::Folder);
    let mut plan = Stages { head, stages: Vec::new() };
    match input {
        JobInput::Values { count, records } => {
            let step = Step::Call { values_per_task: values_per_task(count) };
            plan.first("call", step, last_sink, &split_values(&records, count))?;
        }
        JobInput::StoredValues(StoredValues { count, parts }) => {
            let step = Step::CallStored { values_per_task: values_per_task(count) };
            plan.first("call", step, last_sink, &parts.iter().map(wire::encode).collect::<Result<Vec<_>>>()?)?;
            plan.stages[0].chunks = parts.iter().map(|part| part.iter().map(|range| range.chunk).collect()).collect();
        }
        JobInput::Pipeline(_) => return Err(Error::bug("a pipeline was planned as another kind of task")),
        JobInput::Objects(names) => {
            let files = resolve(names, false, &planning).await?;
            let bytes: u64 = files.iter().filter_map(TableFile::manifest).map(|manifest| manifest.bytes).sum();
            let groups = group_pieces(&files, (bytes / MAP_TASKS_WANTED).min(MAP_TASK_BYTES_MAX))?;
            let parts = groups.iter().map(wire::encode).collect::<Result<Vec<_>>>()?;
            let has_reduce = plan.head.task.has_reduce;
            plan.first("map", Step::Map, if has_reduce { Sink::NextStage } else { last_sink.clone() }, &parts)?;
            plan.stages[0].chunks = groups.iter().map(|group| chunks_of(group)).collect();
            if has_reduce {
                let reducers = bytes.div_ceil(reducer_input_bytes.unwrap_or(REDUCER_INPUT_BYTES));
                plan.reduce(reducers.clamp(1, REDUCERS_MAX) as u32, last_sink)?;
            }
        }
    }
    if let Some(output) = plan.head.output.clone() {
        plan.next("publish", Step::Publish(output), Sink::Answer, 1)?;
    }
    Ok(JobPlan { title, stages: plan.stages, engine: ENGINE.into() })
}

impl Stages {
    fn first(&mut self, title: &str, step: Step, sink: Sink, parts: &[Bytes]) -> Result<()> {
        let tasks = parts.len() as u32;
        match self.head.files_max.filter(|files| matches!(sink, Sink::Folder(_)) && *files < tasks) {
            Some(files) => {
                self.push(title, step, Sink::Lines { tasks }, parts, Vec::new())?;
                self.next("concatenate", Step::Concatenate, sink, files)
            }
            None => self.push(title, step, sink, parts, Vec::new()),
        }
    }

    /// Reducers get keys by their bytes, which may differ for equal keys. So their results are merged by key.
    fn reduce(&mut self, reducers: u32, sink: Sink) -> Result<()> {
        if reducers == 1 {
            return self.next("reduce", Step::Reduce, sink, 1);
        }
        let files = reducers.min(self.head.files_max.unwrap_or(u32::MAX));
        let ranges = if matches!(sink, Sink::Folder(_)) { files } else { 1 };
        if ranges == 1 {
            self.next("reduce", Step::Reduce, Sink::NextStage, reducers)?;
        } else {
            self.next("sample", Step::Sample { ranges }, Sink::NextStage, reducers)?;
            let inputs = vec![StageInput::Partitioned(StageId(0)), StageInput::Broadcast(StageId(1))];
            self.push("reduce", Step::ReduceIntoRanges, Sink::NextStage, &[], inputs)?;
            self.stages[2].partitions = reducers;
        }
        self.next("merge", Step::Reduce, sink, ranges)
    }

    /// Adds a stage that reads the one before, which gets a bucket for each of its tasks.
    fn next(&mut self, title: &str, step: Step, sink: Sink, partitions: u32) -> Result<()> {
        let before = self.stages.len() - 1;
        self.stages[before].buckets = partitions;
        self.push(title, step, sink, &[], vec![StageInput::Partitioned(StageId(before as u32))])?;
        self.stages[before + 1].partitions = partitions;
        Ok(())
    }

    fn push(&mut self, title: &str, step: Step, sink: Sink, parts: &[Bytes], inputs: Vec<StageInput>) -> Result<()> {
        let (task, partitions) = (self.head.task.clone(), parts.len() as u32);
        let title = format!("{title} {}", task.name);
        let (traits, scope) = (StageTraits::default(), self.head.scope());
        let fragment = Fragment { task, step, sink, traits, scope, parts: partitions }.encode(parts)?;
        self.stages.push(StagePlan { title, fragment, partitions, buckets: 1, inputs, chunks: Vec::new() });
        Ok(())
    }
}

/// Refuses a limit of files that the job would not keep.
pub(crate) fn check_file_limit(head: &RequestHead, input: &JobInput) -> Result<()> {
    let (what, hint) = match head.files_max {
        Some(0) => ("stored results have at least one file", "give max_files a positive number"),
        Some(_) if matches!(input, JobInput::Pipeline(_)) => {
            ("max_files is not for pipelines", "end the pipeline with Dataset::repartition")
        }
        Some(_) if head.output.is_none() => ("max_files is for stored results", "add store_in, or leave it out"),
        Some(_) | None => return Ok(()),
    };
    Err(Error::invalid(what, hint))
}

fn values_per_task(count: u64) -> u64 {
    count.div_ceil(CALL_TASKS_MAX).max(1)
}

/// Cuts so many records into a part for each task. There is at least one part.
pub(crate) fn split_values(records: &Bytes, count: u64) -> Vec<Bytes> {
    let (mut parts, mut rest) = (Vec::new(), &records[..]);
    while parts.is_empty() || !rest.is_empty() {
        let start = records.len() - rest.len();
        if (0..values_per_task(count)).any(|_| take_record(&mut rest).is_none()) {
            rest = &[];
        }
        parts.push(records.slice(start..records.len() - rest.len()));
    }
    parts
}

/// The objects that the names stand for, each once.
pub(crate) async fn resolve(
    names: Vec<String>,
    allows_empty: bool,
    planning: &Arc<dyn Planning>,
) -> Result<Vec<TableFile>> {
    let look_up = |name: String| {
        let found = planning.resolve(name.clone());
        async move {
            match found.await {
                Err(Error::NotFound { .. }) if allows_empty => Ok(Vec::new()),
                Err(Error::NotFound { .. }) if !is_remote_url(&name) => Err(Error::not_found(
                    format!("'{name}' names no object of the mesh"),
                    "see what there is with Mesh::list, and bring local files in with Mesh::put",
                )),
                found => found,
            }
        }
    };
    let lookups: Vec<_> = names.iter().cloned().map(look_up).collect();
    let mut files: Vec<TableFile> = stream::iter(lookups).buffered(RESOLVED_AT_ONCE).try_concat().await?;
    let mut seen = BTreeSet::new();
    files.retain(|file| seen.insert(file.name.clone()));
    Box::pin(refuse_tables(&files, &names, planning)).await?;
    Ok(files)
}

/// Refuses the files of a table, unless they are named one by one. Its folder also holds rows that were deleted.
async fn refuse_tables(files: &[TableFile], names: &[String], planning: &Arc<dyn Planning>) -> Result<()> {
    let Some(guard) = planning.table_store().map(TableGuard) else { return Ok(()) };
    let named: BTreeSet<&str> = names.iter().map(String::as_str).collect();
    let mut found: Vec<&str> = files.iter().map(|file| file.name.as_str()).collect();
    found.retain(|name| name.ends_with(".parquet") && !named.contains(name));
    let plain = guard.plain_files(&found).await?;
    match found.iter().find(|name| !plain.contains(*name)) {
        Some(name) => Err(Error::invalid(
            format!("'{name}' is a part of a table, whose folder also has the files of earlier versions"),
            "read the table with Sources::sql in a pipeline, or COPY its rows to another folder with shoal sql",
        )),
        None => Ok(()),
    }
}

/// Groups neighbouring chunks into tasks of about so many bytes. There is at least one group.
pub(crate) fn group_pieces(files: &[TableFile], task_bytes: u64) -> Result<Vec<Vec<Piece>>> {
    let (mut groups, mut group, mut group_bytes) = (Vec::new(), Vec::new(), 0);
    for file in files {
        for (piece, bytes) in pieces_of(file)? {
            if !group.is_empty() && group_bytes + bytes > task_bytes {
                groups.push(std::mem::take(&mut group));
                group_bytes = 0;
            }
            group.push(piece);
            group_bytes += bytes;
        }
    }
    groups.push(group);
    if groups.len() > MAP_TASKS_MAX {
        let what = format!("a job reads at most {MAP_TASKS_MAX} large chunks, and this one {}", groups.len());
        return Err(Error::invalid(what, "run it over fewer objects at a time"));
    }
    Ok(groups)
}

/// The chunks of an object, each with its length.
pub(crate) fn pieces_of(file: &TableFile) -> Result<Vec<(Piece, u64)>> {
    let not_stored = || Error::invalid(format!("'{}' is not in the mesh", file.name), "put it there first");
    let manifest = file.manifest().ok_or_else(not_stored)?;
    let (format, object_bytes) = (manifest.format, manifest.bytes);
    let piece = |offset, content| Piece { object: file.name.clone(), format, offset, object_bytes, content };
    if manifest.chunks.is_empty() {
        return Ok(vec![(piece(0, Content::Inline(manifest.inline.clone().unwrap_or_default())), object_bytes)]);
    }
    let pieces = manifest.offsets().enumerate().map(|(at, (offset, chunk))| {
        let count = match is_compressed(format) {
            true if at == 0 && object_bytes <= COMPRESSED_BYTES_MAX => usize::MAX,
            true => 0,
            false => usize::from(!format.is_text()),
        };
        let next = manifest.chunks[at + 1..].iter().take(count).cloned().collect();
        (piece(offset, Content::Stored { chunk: chunk.clone(), next }), u64::from(chunk.bytes))
    });
    Ok(pieces.collect())
}

pub(crate) fn chunks_of(group: &[Piece]) -> Vec<ChunkId> {
    let stored = |piece: &Piece| match &piece.content {
        Content::Stored { chunk, .. } => Some(chunk.id),
        Content::Inline(_) => None,
    };
    group.iter().filter_map(stored).collect()
}

/// Refuses a folder to which files cannot be added.
pub(crate) async fn check_folder(folder: &str, planning: &Arc<dyn Planning>) -> Result<()> {
    let Some(guard) = guard_of(folder, planning)? else { return Ok(()) };
    Box::pin(guard.check_output(folder)).await
}

fn guard_of(folder: &str, planning: &Arc<dyn Planning>) -> Result<Option<TableGuard<Arc<dyn TableStore>>>> {
    if ObjectName::new(format!("{folder}/part")).and_then(ObjectName::for_clients).is_err() {
        let what = format!("'{folder}' is no folder of the mesh");
        return Err(Error::invalid(what, "name a bucket, or a folder in one: counts/2026/"));
    }
    planning.check_write(folder)?;
    Ok(planning.table_store().map(TableGuard))
}

/// Refuses a folder that is no place for results, before any work is done.
pub(crate) async fn check_output(output: &ProgramOutput, planning: &Arc<dyn Planning>) -> Result<()> {
    let folder = output.folder.trim_end_matches('/');
    let Some(guard) = guard_of(folder, planning)? else { return Ok(()) };
    if output.overwrites {
        return Box::pin(guard.check_overwrite(folder)).await;
    }
    Box::pin(guard.check_output(folder)).await?;
    match guard.0.list_page(folder, None, 1).await? {
        Some((files, _)) if !files.is_empty() => Err(Error::invalid(
            format!("there is something in '{folder}/' already"),
            "name another folder, or replace its files: use overwrite for store_in, overwrite_csv for store_csv, etc.",
        )),
        Some(_) | None => Ok(()),
    }
}
