//! Turns the input of a job into the leaf of its plan, and names what its mappers write.

use std::collections::BTreeSet;
use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::ipc::reader::StreamReader;
use bytes::Bytes;
use datafusion::common::Statistics;
use datafusion::datasource::memory::MemorySourceConfig;
use datafusion::physical_plan::ExecutionPlan;
use shoal_arrow::error::{planning_error, refuse_unknown_schemes};
use shoal_arrow::object_pieces::pieces_schema;
use shoal_exec::programs::{ArgumentList, ArgumentsExec, CommandTemplate, OutputNames, ProgramFeed};
use shoal_ports::Planning;
use shoal_sql::plain_path;
use shoal_tables::csv::CsvDialect;
use shoal_tables::json::NewMembers;
use shoal_tables::scan::{Compression, Encoding, RecordFormat, RecordScan, RecordScanExec, ScanFile, ScanSlice};
use shoal_tables::snapshot::{ByteSource, FileSnapshot, SnapshotStore};
use shoal_tables::table::{Split, TABLE_FILES_MAX};
use shoal_types::{Error, ProgramInput, ProgramReport, Result};

use super::ProgramRequest;
use super::headers::repeat_headers;
use super::resume::{ExistingOutput, split_id, split_output};
use super::splits::{LineSplitter, TASKS_MAX, group_by_count};

/// The longest line of `--each`. Linux takes no argument or variable of more than 128 KiB.
pub const LINE_BYTES_MAX: usize = 127 << 10;

/// The input of the map step.
pub(super) struct MapInput {
    pub(super) snapshots: Vec<FileSnapshot>,
    pub(super) store: Arc<SnapshotStore>,
    pub(super) leaf: Arc<dyn ExecutionPlan>,
    pub(super) feed: ProgramFeed,
    /// What the output of mappers is called where nothing reduces it.
    pub(super) names: OutputNames,
    pub(super) report: ProgramReport,
    pub(super) record: Option<(String, Bytes)>,
}

impl MapInput {
    /// Plans the items of the input that have no output yet.
    pub(super) async fn plan(
        request: ProgramRequest<'_>,
        existing: &ExistingOutput,
        task_bytes_max: u64,
        planning: &Arc<dyn Planning>,
    ) -> Result<Self> {
        let snapshots = match &request.job.input {
            ProgramInput::Lines(patterns) | ProgramInput::Objects(patterns) => pin_files(patterns, planning).await?,
            ProgramInput::Each(_) | ProgramInput::Batches(_) | ProgramInput::Query(_) => Vec::new(),
        };
        let store = Arc::new(SnapshotStore::new(snapshots.iter().cloned(), ByteSource::Planning(Arc::clone(planning))));
        let mut planner =
            InputPlanner { request, existing, snapshots, store, report: ProgramReport::default(), record: None };
        let (leaf, feed, names) = match &request.job.input {
            ProgramInput::Lines(_) => planner.lines(task_bytes_max).await?,
            ProgramInput::Objects(patterns) => planner.objects(patterns)?,
            ProgramInput::Each(lines) => planner.arguments(lines)?,
            ProgramInput::Batches(table) => {
                (batches(table, request.terms.rows_per_task)?, ProgramFeed::Rows, OutputNames::Parts("parquet".into()))
            }
            ProgramInput::Query(_) => return Err(Error::bug("a query is planned as one")),
        };
        Ok(Self {
            snapshots: planner.snapshots,
            store: planner.store,
            leaf,
            feed,
            names,
            report: planner.report,
            record: planner.record,
        })
    }
}

struct InputPlanner<'a> {
    request: ProgramRequest<'a>,
    existing: &'a ExistingOutput,
    snapshots: Vec<FileSnapshot>,
    store: Arc<SnapshotStore>,
    report: ProgramReport,
    record: Option<(String, Bytes)>,
}

type Mapping = (Arc<dyn ExecutionPlan>, ProgramFeed, OutputNames);

impl InputPlanner<'_> {
    async fn lines(&mut self, task_bytes_max: u64) -> Result<Mapping> {
        let ProgramRequest { job, terms, .. } = self.request;
        let options = &job.options;
        let mut splitter = LineSplitter {
            snapshots: &self.snapshots,
            store: &self.store,
            task_bytes_max,
            repeats_header: options.repeats_header,
            report: &mut self.report,
        };
        // One process may then fail, be skipped or leave files, whatever the others of its task do.
        let is_named_by_split = job.output.is_some()
            && job.reduce.is_none()
            && (options.keeps_going || options.resumes || options.collect.is_some());
        let (tasks, names) = if is_named_by_split {
            let splits = splitter.stable_splits().await?;
            self.missing_splits(splits)?
        } else if terms.reuse.is_some() {
            (group_by_count(splitter.stable_splits().await?), OutputNames::Parts(self.request.ending().to_owned()))
        } else {
            (splitter.balanced_tasks().await?, OutputNames::Parts(self.request.ending().to_owned()))
        };
        let feed = if options.repeats_header {
            repeat_headers(&self.snapshots, &tasks, &self.store).await?
        } else {
            ProgramFeed::Lines { headers: Vec::new(), header_of: Vec::new() }
        };
        Ok((self.scan(&tasks, true)?, feed, names))
    }

    /// The tasks for the splits that have no output yet, and a name for the output of each split.
    fn missing_splits(&mut self, splits: Vec<Split>) -> Result<(Vec<Vec<Split>>, OutputNames)> {
        let ids: Vec<String> = splits.iter().map(|split| split_id(&self.snapshots[split.file], split)).collect();
        let done = self.existing.splits(&ids.iter().cloned().collect())?;
        let missing = (0..splits.len()).filter(|index| !done.contains(ids[*index].as_str())).collect();
        let tasks = self.tasks_of(missing, splits.len());
        let name = |index: &usize| split_output(*index, &ids[*index], self.request.ending());
        let names = tasks.iter().map(|task| task.iter().map(name).collect()).collect();
        let tasks = tasks.iter().map(|task| task.iter().map(|index| splits[*index]).collect()).collect();
        Ok((tasks, OutputNames::Listed(names)))
    }

    fn objects(&mut self, patterns: &[String]) -> Result<Mapping> {
        let (names, mut taken, mut missing) = (names_below(patterns), BTreeSet::new(), Vec::new());
        let mut record = self.existing.next_record();
        for (file, snapshot) in self.snapshots.iter().enumerate() {
            let name = names.of(&snapshot.name, 0, 0);
            let is_done = self.existing.contains(&name);
            record.add(&name, &snapshot.stored_key(), is_done, || format!("'{}'", snapshot.name))?;
            if !is_done {
                missing.push(Split { file, start: 0, end: snapshot.bytes });
            }
            if let Some(name) = taken.replace(name) {
                return Err(Error::invalid(
                    format!("two objects of the input would both be '{name}' in the output"),
                    "name the folder that they are both in as the input, or run them one after the other",
                ));
            }
        }
        self.record = record.into_file(self.request.job);
        let tasks = self.tasks_of(missing, self.snapshots.len());
        Ok((self.scan(&tasks, false)?, ProgramFeed::Objects, names))
    }

    fn arguments(&mut self, lines: &[String]) -> Result<Mapping> {
        let (template, ending) = (CommandTemplate::parse(&self.request.job.map)?, self.request.ending().to_owned());
        let (done, has_byte_lines) = (self.existing.line_numbers(&ending), self.request.job.options.has_byte_lines);
        if let Some(last) = done.last().filter(|last| **last as usize > lines.len()) {
            return Err(Error::invalid(
                format!("the output folder has the output of line {last}, and the list ends at line {}", lines.len()),
                "the output of a line is named by its number: give the whole list, or name another folder",
            ));
        }
        let mut record = self.existing.next_record();
        for (number, line) in (1_u32..).zip(lines) {
            record.add(&number.to_string(), line, done.contains(&number), || format!("line {number} of the list"))?;
        }
        self.record = record.into_file(self.request.job);
        let missing = (1..).zip(lines).filter(|(number, _)| !done.contains(number));
        let missing = missing.map(|(number, line)| Ok((number, argument(number, line, has_byte_lines)?)));
        let tasks = self.tasks_of(missing.collect::<Result<_>>()?, lines.len());
        let names = OutputNames::Numbered { digits: lines.len().to_string().len(), ending };
        Ok((Arc::new(ArgumentsExec::new(ArgumentList::new(&tasks))), ProgramFeed::Arguments(template), names))
    }

    /// Groups the missing ones of so many items into tasks, and reports the others as skipped.
    fn tasks_of<T>(&mut self, missing: Vec<T>, items: usize) -> Vec<Vec<T>> {
        self.report.skipped = (items - missing.len()) as u64;
        group_by_count(missing)
    }

    fn scan(&self, tasks: &[Vec<Split>], is_lines: bool) -> Result<Arc<dyn ExecutionPlan>> {
        let file = |snapshot: &FileSnapshot| ScanFile {
            key: snapshot.key.clone(),
            columns: Vec::new(),
            dialect: CsvDialect::new(b'\t'),
            // A file of no bytes is empty, whatever its name.
            compression: if is_lines && snapshot.bytes > 0 {
                Compression::of_name(&snapshot.name).0
            } else {
                Compression::None
            },
            encoding: Encoding::Utf8,
            path_values: Vec::new(),
            region: None,
        };
        let slice = |split: &Split| ScanSlice { file: split.file as u32, start: split.start, end: split.end };
        let scan = RecordScan {
            reader: RecordFormat::Pieces { is_lines },
            files: self.snapshots.iter().map(file).collect(),
            partitions: tasks.iter().map(|splits| splits.iter().map(slice).collect()).collect(),
            projection: vec![0, 1],
            limit: None,
            told: Vec::new(),
            unseen: Vec::new(),
            texts: Vec::new(),
            new_members: NewMembers::None,
            rejects: None,
        };
        let schema = pieces_schema();
        let statistics = Statistics::new_unknown(&schema);
        Ok(Arc::new(RecordScanExec::new(scan, schema, statistics, Arc::clone(&self.store)).map_err(planning_error)?))
    }
}

/// The bytes of a line of `--each`, if a process can be given them.
pub fn argument(number: u32, line: &str, has_byte_lines: bool) -> Result<Vec<u8>> {
    let refuse = |what: &str, hint: &str| Error::invalid(format!("line {number} {what}"), hint);
    let bytes: Option<Vec<u8>> =
        if has_byte_lines { line.chars().map(|char| u8::try_from(char).ok()).collect() } else { Some(line.into()) };
    let bytes = bytes.ok_or_else(|| refuse("is not Latin-1", "leave out each_latin1"))?;
    if bytes.contains(&0) {
        return Err(refuse("has a NUL byte, which no argument can have", "end lines by newlines: tr '\\0' '\\n'"));
    }
    // What is not UTF-8 is written into the script, as four characters for each byte and placeholder.
    let most = if str::from_utf8(&bytes).is_ok() { LINE_BYTES_MAX } else { LINE_BYTES_MAX / 32 };
    if bytes.len() > most {
        let what = format!("has {} bytes, and an argument at most {most}", bytes.len());
        return Err(refuse(&what, "a program reads lines of any length on its standard input: --input"));
    }
    Ok(bytes)
}

/// The batches of an Arrow IPC stream, a task for each. Longer ones than `rows_max` are cut.
fn batches(table: &[u8], rows_max: Option<u64>) -> Result<Arc<dyn ExecutionPlan>> {
    let broken = |error| Error::invalid(format!("the table is no Arrow IPC stream: {error}"), "");
    let reader = StreamReader::try_new(table, None).map_err(broken)?;
    let schema = reader.schema();
    let mut batches = reader.collect::<Result<Vec<_>, _>>().map_err(broken)?;
    if let Some(rows) = rows_max {
        let total: usize = batches.iter().map(RecordBatch::num_rows).sum();
        // A task cuts its batches again, so a multiple moves no portion's bounds.
        let rows = total.div_ceil(TASKS_MAX).max(1).next_multiple_of(rows.max(1) as usize);
        let cut = |batch: RecordBatch| {
            (0..batch.num_rows()).step_by(rows).map(move |start| batch.slice(start, rows.min(batch.num_rows() - start)))
        };
        batches = batches.into_iter().flat_map(cut).collect();
    }
    if batches.is_empty() {
        batches.push(RecordBatch::new_empty(Arc::clone(&schema)));
    }
    Ok(MemorySourceConfig::try_new_exec(&group_by_count(batches), schema, None).map_err(planning_error)?)
}

/// The objects that names, folders and patterns stand for, each once.
async fn pin_files(patterns: &[String], planning: &Arc<dyn Planning>) -> Result<Vec<FileSnapshot>> {
    refuse_unknown_schemes(patterns.iter().map(|pattern| plain_path(pattern)))?;
    let (mut snapshots, mut names) = (Vec::new(), BTreeSet::new());
    for pattern in patterns {
        for file in planning.resolve(plain_path(pattern).to_owned()).await? {
            if names.insert(file.name.clone()) {
                snapshots.push(FileSnapshot::new(file)?);
            }
        }
    }
    if snapshots.is_empty() {
        return Err(Error::invalid("a program without input", "name some: --input 'logs/**'"));
    }
    if snapshots.len() > TABLE_FILES_MAX {
        return Err(Error::invalid(
            format!("the input has {} objects; a job reads at most {TABLE_FILES_MAX}", snapshots.len()),
            "name fewer of them, or put them together into larger ones",
        ));
    }
    Ok(snapshots)
}

/// What objects that are given whole are called in the output.
pub fn names_below(patterns: &[String]) -> OutputNames {
    OutputNames::Below(patterns.iter().map(|pattern| folder_of(pattern)).collect())
}

/// The folder that a name, folder or pattern is in, with `/` behind it. What it
/// stands for keeps the rest of its name.
pub fn folder_of(pattern: &str) -> String {
    let pattern = plain_path(pattern);
    let literal = pattern.find(['*', '?', '[', '{']).unwrap_or(pattern.len());
    let end = if literal < pattern.len() || pattern.ends_with('/') {
        pattern[..literal].rfind('/').map_or(0, |at| at + 1)
    } else {
        0
    };
    match end {
        0 if literal == pattern.len() => format!("{pattern}/"),
        end => pattern[..end].to_owned(),
    }
}
