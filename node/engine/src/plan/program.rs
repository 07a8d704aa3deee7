//! Jobs that run programs.

use std::collections::BTreeSet;
use std::sync::Arc;

use arrow::array::{BinaryArray, RecordBatch, StringArray};
use arrow::compute::SortOptions;
use arrow::error::ArrowError;
use arrow::ipc::reader::StreamReader;
use chrono::Utc;
use datafusion::common::{Result as DfResult, Statistics};
use datafusion::datasource::memory::MemorySourceConfig;
use datafusion::physical_expr::expressions::col;
use datafusion::physical_expr::{LexOrdering, Partitioning, PhysicalSortExpr};
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::coalesce_partitions::CoalescePartitionsExec;
use datafusion::physical_plan::repartition::RepartitionExec;
use datafusion::physical_plan::sorts::sort::SortExec;
use shoal_ports::Planning;
use shoal_types::{Error, JobPlan, ProgramInput, ProgramJob, Query, Result};

use super::statement::{self, Parsed, Wanted};
use super::{Obstacle, Planned, Planner, Scope, spelling, title_of};
use crate::csv::Dialect;
use crate::error::{only_here, planning as planning_error};
use crate::json::NewMembers;
use crate::pins::{ByteSource, Pin, PinSource, PinStore};
use crate::programs::{Feed, Gives, Names, Role, Step, Work, WorkExec, pieces_schema, records_schema};
use crate::scan::{Compression, Encoding, Reader, RecordScan, RecordScanExec, ScanFile, Slice};
use crate::semantics;
use crate::session::Surroundings;
use crate::tables::{TABLE_FILES_MAX, Unit, aligned, pin_tables, references};

/// A job has about this many map tasks, before they grow to the size of a scan's.
/// Programs take longer for their bytes than queries do.
const MAP_TASKS_WANTED: u64 = 32;

/// No map task is made for fewer bytes, to have more of them.
const MAP_BYTES_MIN: u64 = 64 << 10;

/// Starting a process for another object takes as long as reading so many bytes, or longer.
const START_BYTES: u64 = 1 << 20;

/// Objects, arguments and batches that are tasks of their own. Of more, some share one.
const TASKS_MAX: usize = 1024;

/// What is done to the rows of a query, one after the other.
#[derive(Debug, Clone, Default)]
pub(super) struct Works(pub(super) Vec<Work>);

impl Works {
    pub(super) fn over(&self, plan: Arc<dyn ExecutionPlan>) -> Arc<dyn ExecutionPlan> {
        self.0.iter().fold(plan, |plan, work| {
            // All names are given at once.
            let plan =
                if matches!(work, Work::Publish(_)) { Arc::new(CoalescePartitionsExec::new(plan)) } else { plan };
            Arc::new(WorkExec::new(Arc::new(work.clone()), plan, None))
        })
    }
}

impl Planner {
    /// The plan of a job that runs programs.
    pub(crate) async fn plan_program(&self, job: &ProgramJob, planning: Arc<dyn Planning>) -> Result<JobPlan> {
        if let Some(output) = job.output.as_ref().filter(|output| !output.overwrites) {
            let folder = format!("{}/", output.folder.trim_end_matches('/'));
            match planning.resolve(folder.clone()).await {
                Err(Error::NotFound { .. }) => {}
                Err(error) => return Err(error),
                Ok(_) => {
                    return Err(Error::invalid(
                        format!("there is something in '{folder}' already"),
                        "name another folder, or replace what is there with --overwrite",
                    ));
                }
            }
        }
        let mut planned = match &job.input {
            ProgramInput::Query(sql) => self.over_query(job, sql, planning).await?,
            _ => self.over_pieces(job, planning).await?,
        };
        planned.job.title = title_of(&job.title());
        Ok(planned.job)
    }

    async fn over_query(&self, job: &ProgramJob, sql: &str, planning: Arc<dyn Planning>) -> Result<Planned> {
        let query = Query { task_memory_bytes: job.task_memory_bytes, ..Query::new(sql) };
        let Parsed { mut statement, wanted } = statement::parse(sql)?;
        if wanted != Wanted::Rows {
            return Err(Error::invalid("the input of a program is a query", "for example SELECT * FROM 'trips/*.csv'"));
        }
        semantics::reworded(&mut statement)?;
        let written = spelling::as_written(&statement);
        let references = spelling::found(references(&mut statement)?, &written, &planning).await?;
        only_here(references.iter().flat_map(|reference| reference.patterns.iter().map(String::as_str)))?;
        let tables = pin_tables(references, &planning, &self.lessons.of(sql)).await?;
        let (now_us, works) = (Utc::now().timestamp_micros(), Works(rows_works(job)));
        match self.distribute(&query, statement, &tables, &planning, now_us, works.clone()).await {
            Ok(planned) => Ok(planned),
            Err(Obstacle::Failed(error)) => Err(error),
            Err(Obstacle::Whole(why)) => self.whole(&query, tables, now_us, &why, works),
        }
    }

    async fn over_pieces(&self, job: &ProgramJob, planning: Arc<dyn Planning>) -> Result<Planned> {
        let input = Input::of(self, &job.input, &planning).await?;
        let store = Arc::new(PinStore::new(input.pins.iter().cloned(), ByteSource::Planning(Arc::clone(&planning))));
        let around = Surroundings {
            store: Arc::clone(&store) as _,
            footers: Arc::clone(&self.footers),
            config: &self.config,
            memory: None,
        };
        let state = self.sessions.open(&around, 1, Utc::now()).map_err(planning_error)?;
        let bytes = input.pins.iter().map(|pin| pin.bytes).sum();
        let leaf = input.leaf(&store).map_err(planning_error)?;
        let plan = self.steps(job, leaf, bytes).map_err(planning_error)?;
        let (pins, title) = (input.pins, title_of(&job.title()));
        let scope = Scope { planner: self, state, store, pins, planning, title };
        scope.staged(plan, false).map_err(|obstacle| match obstacle {
            Obstacle::Failed(error) => error,
            Obstacle::Whole(why) => Error::bug(format!("the plan of a program cannot be cut: {why}")),
        })
    }

    /// The plan from the input to the output.
    fn steps(&self, job: &ProgramJob, leaf: Arc<dyn ExecutionPlan>, bytes: u64) -> DfResult<Arc<dyn ExecutionPlan>> {
        if matches!(job.input, ProgramInput::Batches(_)) {
            return Ok(Works(rows_works(job)).over(leaf));
        }
        let ending = job.output.as_ref().map_or("txt", |output| output.ending.as_str());
        let parts = Gives::Pieces(Names::Parts(ending.to_owned()));
        let feed = if matches!(job.input, ProgramInput::Each(_)) { Feed::Arguments } else { Feed::Pieces };
        let Some(reduce) = &job.reduce else {
            let gives = match &job.input {
                ProgramInput::Objects(patterns) => Gives::Pieces(below(patterns)),
                ProgramInput::Each(_) => Gives::Pieces(Names::Same),
                _ => parts,
            };
            let works = [Work::Program(step(job, Role::Map, &job.map, feed, gives))];
            return Ok(Works(works.into_iter().chain(store_works(job)).collect()).over(leaf));
        };
        let map = Works(vec![Work::Program(step(job, Role::Map, &job.map, feed, Gives::Records))]);
        let mut plan = map.over(leaf);
        if let Some(combine) = &job.combine {
            let work = Work::Program(step(job, Role::Combine, combine, Feed::Records, Gives::Records));
            plan = Works(vec![work]).over(sorted(plan)?);
        }
        let reducers = job
            .reducers
            .map_or_else(|| super::shuffled_into(bytes, self.config.shuffle_bytes_target), |n| n.max(1) as usize);
        let key = col("key", &records_schema())?;
        let dealt = RepartitionExec::try_new(plan, Partitioning::Hash(vec![key], reducers))?;
        let reduce = Work::Program(step(job, Role::Reduce, reduce, Feed::Records, parts));
        let works = [reduce].into_iter().chain(store_works(job)).collect();
        Ok(Works(works).over(sorted(Arc::new(dealt))?))
    }
}

fn step(job: &ProgramJob, role: Role, command: &str, feed: Feed, gives: Gives) -> Step {
    Step { role, command: command.into(), files: job.files.clone(), limits: job.limits, feed, gives }
}

/// What is done to the rows that a program asks for.
fn rows_works(job: &ProgramJob) -> Vec<Work> {
    let gives = if job.output.is_some() { Gives::Parquet } else { Gives::Streams };
    let map = Work::Program(step(job, Role::Map, &job.map, Feed::Rows, gives));
    [map].into_iter().chain(store_works(job)).collect()
}

/// What stores the output, if it is to be stored.
fn store_works(job: &ProgramJob) -> impl Iterator<Item = Work> {
    let works = job.output.clone().map(|output| [Work::Store { folder: output.folder.clone() }, Work::Publish(output)]);
    works.into_iter().flatten()
}

/// Records by key, and by value, so that their order does not depend on who made them.
fn sorted(plan: Arc<dyn ExecutionPlan>) -> DfResult<Arc<dyn ExecutionPlan>> {
    let schema = plan.schema();
    let by = |name: &str| -> DfResult<PhysicalSortExpr> {
        let options = SortOptions { descending: false, nulls_first: true };
        Ok(PhysicalSortExpr::new(col(name, &schema)?, options))
    };
    let value = by("value")?;
    let ordering = LexOrdering::from([by("key")?, value]);
    Ok(Arc::new(SortExec::new(ordering, plan).with_preserve_partitioning(true)))
}

/// The folder that a name, folder or pattern is in, with `/` behind it. What it
/// stands for keeps the rest of its name.
fn folder_of(pattern: &str) -> String {
    let pattern = pattern.trim_start_matches("shoal://");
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

/// The input of a job before it is a plan.
struct Input {
    pins: Vec<Pin>,
    partitions: Vec<Vec<Unit>>,
    reader: Reader,
    /// Rows that are known already, a partition each.
    known: Vec<Vec<RecordBatch>>,
}

impl Input {
    async fn of(planner: &Planner, input: &ProgramInput, planning: &Arc<dyn Planning>) -> Result<Self> {
        let reader = Reader::Pieces { is_lines: matches!(input, ProgramInput::Lines(_)) };
        let known = |known| Ok(Self { pins: Vec::new(), partitions: Vec::new(), reader, known });
        match input {
            ProgramInput::Lines(patterns) => {
                let pins = pinned(patterns, planning).await?;
                let total = pins.iter().map(|pin| pin.bytes + START_BYTES).sum::<u64>();
                let most = planner.config.scan_bytes_target;
                let target =
                    (total / MAP_TASKS_WANTED).clamp(MAP_BYTES_MIN.min(most), most).max(total / TASKS_MAX as u64);
                let mut units = Vec::new();
                for (file, pin) in pins.iter().enumerate() {
                    let ranges = line_ranges(pin, target).await?;
                    units.extend(ranges.into_iter().map(|(start, end)| Unit { file, start, end }));
                }
                Ok(Self { partitions: grouped(&units, target), pins, reader, known: Vec::new() })
            }
            ProgramInput::Objects(patterns) => {
                let pins = pinned(patterns, planning).await?;
                distinct(&pins, patterns)?;
                let units = pins.iter().enumerate().map(|(file, pin)| Unit { file, start: 0, end: pin.bytes });
                Ok(Self { partitions: dealt(units.collect()), pins, reader, known: Vec::new() })
            }
            ProgramInput::Each(arguments) => known(as_pieces(arguments).map_err(|error| planning_error(error.into()))?),
            ProgramInput::Batches(table) => {
                let broken = |error| Error::invalid(format!("the table is no Arrow IPC stream: {error}"), "");
                let reader = StreamReader::try_new(table.as_ref(), None).map_err(broken)?;
                let schema = reader.schema();
                let mut batches = reader.collect::<Result<Vec<_>, _>>().map_err(broken)?;
                if batches.is_empty() {
                    batches.push(RecordBatch::new_empty(schema));
                }
                known(dealt(batches))
            }
            ProgramInput::Query(_) => Err(Error::bug("a query is planned as one")),
        }
    }

    fn leaf(&self, store: &Arc<PinStore>) -> DfResult<Arc<dyn ExecutionPlan>> {
        if let Some(first) = self.known.first().and_then(|partition| partition.first()) {
            return Ok(MemorySourceConfig::try_new_exec(&self.known, first.schema(), None)?);
        }
        let is_lines = self.reader == Reader::Pieces { is_lines: true };
        let file = |pin: &Pin| ScanFile {
            key: pin.key.clone(),
            columns: Vec::new(),
            dialect: Dialect::new(b'\t'),
            compression: if is_lines { Compression::of_name(&pin.name).0 } else { Compression::None },
            encoding: Encoding::Utf8,
            path_values: Vec::new(),
        };
        let slice = |unit: &Unit| Slice { file: unit.file as u32, start: unit.start, end: unit.end };
        let scan = RecordScan {
            reader: self.reader,
            files: self.pins.iter().map(file).collect(),
            partitions: self.partitions.iter().map(|units| units.iter().map(slice).collect()).collect(),
            projection: vec![0, 1],
            limit: None,
            told: Vec::new(),
            unseen: Vec::new(),
            new_members: NewMembers::None,
        };
        let schema = pieces_schema();
        let statistics = Statistics::new_unknown(&schema);
        Ok(Arc::new(RecordScanExec::new(scan, schema, statistics, Arc::clone(store))?))
    }
}

/// The objects that names, folders and patterns stand for, each once.
async fn pinned(patterns: &[String], planning: &Arc<dyn Planning>) -> Result<Vec<Pin>> {
    only_here(patterns.iter().map(String::as_str))?;
    let (mut pins, mut names) = (Vec::new(), BTreeSet::new());
    for pattern in patterns {
        for file in planning.resolve(pattern.clone()).await? {
            if names.insert(file.name.clone()) {
                pins.push(Pin::new(file)?);
            }
        }
    }
    if pins.is_empty() {
        return Err(Error::invalid("a program without input", "name some: --input 'logs/**'"));
    }
    if pins.len() > TABLE_FILES_MAX {
        return Err(Error::invalid(
            format!("the input has {} objects; a job reads at most {TABLE_FILES_MAX}", pins.len()),
            "name fewer of them, or put them together into larger ones",
        ));
    }
    Ok(pins)
}

/// Refuses objects that would have the same name in the output.
fn distinct(pins: &[Pin], patterns: &[String]) -> Result<()> {
    let (names, mut known) = (below(patterns), BTreeSet::new());
    match pins.iter().map(|pin| names.of(&pin.name, 0)).find(|name| !known.insert(name.clone())) {
        None => Ok(()),
        Some(name) => Err(Error::invalid(
            format!("two objects of the input would both be '{name}' in the output"),
            "name the folder that they are both in as the input, or run them one after the other",
        )),
    }
}

/// What objects that are given whole are called in the output.
fn below(patterns: &[String]) -> Names {
    Names::Below(patterns.iter().map(|pattern| folder_of(pattern)).collect())
}

/// The parts of a file that begin and end where lines do.
async fn line_ranges(pin: &Pin, target: u64) -> Result<Vec<(u64, u64)>> {
    use shoal_types::Format;
    let whole = vec![(0, pin.bytes)];
    if pin.bytes == 0 || Compression::of_name(&pin.name).0 != Compression::None {
        return Ok(whole);
    }
    match &pin.source {
        PinSource::Object(manifest) => {
            let is_cut =
                matches!(manifest.format, Format::Csv | Format::Json | Format::Text) && manifest.inline.is_none();
            let chunks = || manifest.offsets().map(|(at, chunk)| (at, at + u64::from(chunk.bytes))).collect();
            Ok(if is_cut { chunks() } else { whole })
        }
        PinSource::Local { path, .. } => {
            let (path, bytes) = (path.clone(), pin.bytes);
            tokio::task::spawn_blocking(move || aligned(&path, bytes, target, None))
                .await
                .map_err(|error| Error::bug(format!("cutting a file was interrupted: {error}")))?
                .map_err(|error| Error::invalid(format!("cannot read '{}': {error}", pin.name), ""))
        }
    }
}

/// Adjacent units in one task while they cost it less than reading so many bytes.
/// Parts of an object that touch become one.
fn grouped(units: &[Unit], target: u64) -> Vec<Vec<Unit>> {
    let mut tasks: Vec<Vec<Unit>> = Vec::new();
    let mut filled = 0;
    for unit in units {
        let cost = unit.bytes() + if unit.start == 0 { START_BYTES } else { 0 };
        match tasks.last_mut() {
            Some(task) if filled + cost <= target => {
                filled += cost;
                match task.last_mut() {
                    Some(last) if last.file == unit.file && last.end == unit.start => last.end = unit.end,
                    _ => task.push(*unit),
                }
            }
            _ => {
                filled = cost;
                tasks.push(vec![*unit]);
            }
        }
    }
    tasks
}

/// Each by itself; of more than there may be tasks, some together.
fn dealt<T>(items: Vec<T>) -> Vec<Vec<T>> {
    let each = items.len().div_ceil(TASKS_MAX).max(1);
    let mut dealt: Vec<Vec<T>> = Vec::with_capacity(items.len().div_ceil(each));
    for item in items {
        match dealt.last_mut() {
            Some(last) if last.len() < each => last.push(item),
            _ => dealt.push(vec![item]),
        }
    }
    dealt
}

/// Arguments as pieces of objects: a partition for each task, which has one batch. A
/// task decodes those of all others with its plan, so they are to be few.
fn as_pieces(arguments: &[String]) -> Result<Vec<Vec<RecordBatch>>, ArrowError> {
    let digits = arguments.len().to_string().len();
    let numbered = (1..).zip(arguments).collect();
    let batch = |rows: Vec<(usize, &String)>| {
        let objects = StringArray::from_iter_values(rows.iter().map(|(number, _)| format!("{number:0digits$}.txt")));
        let data = BinaryArray::from_iter_values(rows.iter().map(|(_, argument)| argument));
        Ok(vec![RecordBatch::try_new(pieces_schema(), vec![Arc::new(objects), Arc::new(data)])?])
    };
    dealt(numbered).into_iter().map(batch).collect()
}

#[cfg(test)]
mod tests {
    use arrow::array::AsArray;

    use super::*;

    #[test]
    fn what_a_pattern_stands_for_keeps_the_rest_of_its_name() {
        for (pattern, folder) in
            [("b", "b/"), ("b/in", "b/in/"), ("b/in/", "b/in/"), ("b/in/*.jpg", "b/in/"), ("b/**", "b/"), ("*.jpg", "")]
        {
            assert_eq!(folder_of(pattern), folder, "{pattern}");
        }
    }

    #[test]
    fn output_is_called_as_the_input_and_never_leaves_its_folder() {
        let patterns = ["b/in/", "b/one.jpg", "/data/*.jpg", "../up"].map(ToOwned::to_owned);
        let cases = [
            ("b/in/sub/x", "sub/x"),
            ("b/one.jpg", "one.jpg"),
            ("/data/x.jpg", "x.jpg"),
            ("../up/x", "x"),
            ("/else/x", "x"),
        ];
        for (input, output) in cases {
            assert_eq!(below(&patterns).of(input, 0), output, "{input}");
        }
    }

    #[test]
    fn small_objects_share_a_task_and_parts_of_one_are_read_as_one() {
        let unit = |file, start, end| Unit { file, start, end };
        let units = [unit(0, 0, 4), unit(0, 4, 8), unit(1, 0, 2), unit(2, 0, 1)];
        let target = 2 * START_BYTES + 10;
        assert_eq!(grouped(&units, target), [vec![unit(0, 0, 8), unit(1, 0, 2)], vec![unit(2, 0, 1)]]);
        assert_eq!(grouped(&units[2..], START_BYTES).len(), 2);
    }

    #[test]
    fn there_are_never_more_tasks_than_there_may_be() {
        assert_eq!(dealt(vec![1, 2]), [[1], [2]]);
        let many = dealt((0..TASKS_MAX * 2 + 1).collect());
        assert!(many.len() <= TASKS_MAX && many.concat().len() == TASKS_MAX * 2 + 1);
    }

    #[test]
    fn arguments_of_one_task_are_one_batch() {
        let arguments: Vec<String> = (0..TASKS_MAX * 3).map(|n| n.to_string()).collect();
        let partitions = as_pieces(&arguments).unwrap();
        assert_eq!(partitions.len(), TASKS_MAX);
        assert!(partitions.iter().all(|batches| batches.len() == 1 && batches[0].num_rows() == 3));
        let first = &partitions[0][0];
        assert_eq!(first.column(0).as_string::<i32>().iter().flatten().last(), Some("0003.txt"));
        assert_eq!(first.column(1).as_binary::<i32>().iter().flatten().last(), Some(&b"2"[..]));
    }
}
