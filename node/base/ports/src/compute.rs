use std::io::Write;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use futures::future::{BoxFuture, FutureExt};
use futures::stream::{self, BoxStream, StreamExt, TryStreamExt};
use shoal_types::{
    Caller, ChunkId, Error, Format, InputPin, JobId, JobPlan, JobTerms, Manifest, ObjectName, OutputId, PeerId,
    ProgramJob, ProgramLog, ProgramOutput, ProgramReport, Query, QuerySource, RemoteFile, Result, ResultKey, StagePlan,
    StageTraits, TaskId, TaskReport, TaskSpec, shown_url,
};

use crate::{
    ByteStream, LiveCompute, LiveStore, Programs, RemoteStores, TableCompute, TableDelivery, TableStore, UntypedMessage,
};

/// The frames of one bucket of an output: an Arrow IPC stream cut at its
/// messages. The first frame is the schema message; the end-of-stream mark is
/// left out, so that the frames of several outputs of one stage (the schema
/// of all but the first dropped) followed by one mark are again a stream. A
/// message longer than a transport frame is several frames. No frame is empty.
pub type FrameStream = BoxStream<'static, Result<Bytes>>;

/// The engine: turns queries into plans, and runs tasks.
///
/// It keeps the outputs of the tasks that it ran, in memory within a budget
/// and spilled past it, until their job is released.
pub trait Compute: Send + Sync {
    /// The plan of a query. What is random or depends on the time is fixed
    /// here. Partition counts depend on data and query alone.
    fn plan(&self, query: Query, planning: Arc<dyn Planning>) -> BoxFuture<'static, Result<JobPlan>>;

    /// The plan of a query of any front end, as [`Compute::plan`] of SQL.
    fn plan_source(
        &self,
        source: QuerySource,
        _task_memory_bytes: u64,
        _: Arc<dyn Planning>,
    ) -> BoxFuture<'static, Result<JobPlan>> {
        let what = format!("this engine has no front end '{}'", source.front_end);
        futures::future::ready(Err(Error::invalid(what, "send the query as SQL"))).boxed()
    }

    /// Describes a query of any front end without running it. What the query would write stays unwritten.
    fn describe_source(
        &self,
        source: QuerySource,
        _: DescriptionDetail,
        _: Arc<dyn Planning>,
    ) -> BoxFuture<'static, Result<SourceDescription>> {
        let what = format!("this engine describes no query of the front end '{}'", source.front_end);
        futures::future::ready(Err(Error::invalid(what, ""))).boxed()
    }

    /// Answers a [`ComputeRequest`](crate::ComputeRequest) with a value of its type `Answer`.
    fn answer(&self, _: UntypedMessage, _: Arc<dyn Planning>) -> BoxFuture<'static, Result<UntypedMessage>> {
        futures::future::ready(Err(Error::invalid("this engine takes no requests", ""))).boxed()
    }

    /// The plan that adds appends to a Delta table, which it creates if need be. Each append gets
    /// there once, however often and by however many peers it is delivered.
    fn plan_delivery(&self, _: TableDelivery, _: Arc<dyn Planning>) -> BoxFuture<'static, Result<JobPlan>> {
        futures::future::ready(Err(Error::invalid("this engine writes no tables", ""))).boxed()
    }

    /// The plan of a job that runs a program, as [`Compute::plan`] of a query.
    fn plan_program(&self, _: Arc<ProgramJob>, _: Arc<dyn Planning>) -> BoxFuture<'static, Result<JobPlan>> {
        futures::future::ready(Err(Error::invalid("this engine runs no programs", ""))).boxed()
    }

    /// Whether a statement may change tables, views or objects. It reads the text alone, and is
    /// quick. Such a job gets a record before it is planned, so that it is made once.
    fn is_write(&self, _source: &QuerySource) -> bool {
        false
    }

    /// Searches a table's log for the commit of the write that [`Planning::job`] names, and changes nothing.
    /// The job was submitted at `since_ms`, by the wall clock.
    fn find_commit(
        &self,
        _: QuerySource,
        _since_ms: u64,
        _: Arc<dyn Planning>,
    ) -> BoxFuture<'static, Result<CommitSearch>> {
        futures::future::ready(Ok(CommitSearch::Untraceable)).boxed()
    }

    /// Whether a query calls programs. Like [`Compute::is_write`], it reads the query alone. Such a job
    /// needs the right to run programs, and its tasks go only to peers that run them.
    fn calls_programs(&self, _source: &QuerySource) -> bool {
        false
    }

    /// Whether tasks that run programs may run here.
    fn runs_programs(&self) -> bool {
        false
    }

    /// What runs programs here; `None` unless the peer's owner allows them.
    fn programs(&self) -> Option<Arc<dyn Programs>> {
        None
    }

    /// The traits of a stage that an engine of this version has planned. It is quick.
    fn stage_traits(&self, _: &StagePlan) -> Result<StageTraits> {
        Ok(StageTraits::default())
    }

    /// A plan that computes nothing, and answers with the frames that `plan` has given before.
    fn plan_kept_answer(&self, _plan: &JobPlan, _frames: Vec<Bytes>) -> Result<JobPlan> {
        Err(Error::invalid("this engine reuses no answers", ""))
    }

    /// Encodes the frames of an answer as the blocks that Rust programs read.
    fn answer_as_blocks(&self, _frames: FrameStream) -> FrameStream {
        stream::iter([Err(Error::invalid("this engine gives no rows to Rust programs", ""))]).boxed()
    }

    /// Runs one partition of a stage of [`Planning::plan_scan`], and yields its rows as such blocks. It keeps nothing.
    fn scan_blocks(&self, _: TaskId, _fragment: Bytes, _: Arc<dyn TaskIo>) -> FrameStream {
        stream::iter([Err(Error::bug("this engine plans no scans for Rust programs"))]).boxed()
    }

    /// The stores outside the mesh that this engine reads and writes; `None` if it reaches none.
    fn remote(&self) -> Option<Arc<dyn RemoteStores>> {
        None
    }

    /// The engine's part in streams; `None` if it has none.
    fn live(&self) -> Option<&dyn LiveCompute> {
        None
    }

    /// The engine's part in the background work on tables; `None` if it has none.
    fn table_compute(&self) -> Option<&dyn TableCompute> {
        None
    }

    /// What programs of a job have written to their standard error here.
    fn program_logs(&self, _: JobId) -> Vec<ProgramLog> {
        Vec::new()
    }

    /// The names and patterns of the tables that a statement reads, as it
    /// names them; none where it is wrong, or the engine cannot tell.
    fn tables(&self, _sql: String) -> BoxFuture<'static, Result<Vec<String>>> {
        futures::future::ready(Ok(Vec::new())).boxed()
    }

    /// Learns from a failure why a plan of this engine was wrong. Gives whether
    /// it was, and the next plan of the same query is another one: then it is
    /// planned and run again, before anybody has seen a row.
    ///
    /// A task says so by [`Error::WrongGuess`](shoal_types::Error::WrongGuess).
    fn learn(&self, _query: &Query, _failure: &Error) -> bool {
        false
    }

    /// As [`Compute::learn`], for a plan of [`Compute::plan_source`].
    fn learn_source(&self, _source: &QuerySource, _failure: &Error) -> bool {
        false
    }

    /// Runs one task and keeps its output under `task.output`. Dropping the
    /// future cancels it. `fragment` is the stage's, as planned.
    fn run(&self, task: TaskSpec, fragment: Bytes, io: Arc<dyn TaskIo>) -> BoxFuture<'static, Result<TaskReport>>;

    /// One bucket of an output that this engine keeps; `OutputLost` when it
    /// does not.
    fn output(&self, output: OutputId, bucket: u32) -> Result<FrameStream>;

    /// Like `output`, for a reader on the same machine. It may be left
    /// uncompressed: there, compression takes longer than it saves.
    fn output_nearby(&self, output: OutputId, bucket: u32) -> Result<FrameStream> {
        self.output(output, bucket)
    }

    /// Drops every output of the job, which is over: what its tasks still
    /// running put out is dropped too.
    fn release(&self, job: JobId);

    /// Drops the outputs that the job has so far. It may go on, and what its
    /// tasks put out from now on is kept.
    fn forget(&self, job: JobId);

    /// Drops one output, which the client has read.
    fn drop_output(&self, _: OutputId) {}

    /// Counts so many prefetched bytes as exchange memory, until the result is dropped. `None` if there is no room.
    fn reserve_prefetch(&self, _bytes: u64) -> Option<Box<dyn Send + Sync>> {
        None
    }

    /// Cuts the bytes of a new object into chunks, by its format.
    fn cutter(&self, name: &str, format: Format) -> Box<dyn Cutter>;

    /// A new temporary file, if the engine has a disk.
    fn spool(&self) -> Option<Box<dyn crate::Spool>> {
        None
    }

    /// Whether an object of this name and format can be read with these options,
    /// which are written as in SQL: `delim => ';', header => false`.
    ///
    /// # Errors
    /// [`Error::Invalid`](shoal_types::Error::Invalid), with the options that there are.
    fn check_reading(&self, name: &str, _format: Format, _options: &str) -> Result<()> {
        Err(Error::invalid(format!("'{name}' cannot be given options for reading"), "say them in the query"))
    }

    /// Whether bytes that begin where a record does, or a file, end where a
    /// record does: what is appended to them is then a record of its own.
    /// `false` where that cannot be told cheaply. Looks at each byte once at most.
    fn ends_record(&self, name: &str, format: Format, bytes: &[u8]) -> bool;
}

/// What [`Compute::find_commit`] has found.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum CommitSearch {
    /// The write was made. This plan gives its answer.
    Found(JobPlan),
    /// The write is not made so far. If it is planned again for the same job, it is made once at most.
    Absent,
    /// No log can tell: the write leaves no entry, or entries of its time are gone.
    Untraceable,
}

/// How much [`Compute::describe_source`] finds out.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DescriptionDetail {
    /// The columns alone. The query is neither optimized nor cut into stages.
    Columns,
    /// The columns and the files.
    Files,
    /// The columns and the stages. This plans the query, which runs its scalar subqueries.
    Stages,
}

/// What is known of a query before it runs.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct SourceDescription {
    /// The answer's columns, as an Arrow IPC stream without rows.
    pub schema: Bytes,
    /// The names of the files that it reads, sorted; only for [`DescriptionDetail::Files`].
    pub files: Vec<String>,
    /// A readable text of each stage; only for [`DescriptionDetail::Stages`].
    pub stages: Vec<String>,
    /// The types of the parameters that came without values, as the columns of an Arrow IPC stream. Empty without any.
    pub parameters: Bytes,
}

/// What planning may ask.
pub trait Planning: Send + Sync {
    /// The files that a table's name or glob stands for, sorted by name;
    /// `NotFound` when there are none.
    fn resolve(&self, table: String) -> BoxFuture<'static, Result<Vec<TableFile>>>;

    /// Bytes of a chunk, as in [`TaskIo::read_chunk`].
    fn read_chunk(&self, chunk: ChunkId, range: Option<(u32, u32)>) -> BoxFuture<'static, Result<Bytes>>;

    /// Bytes of a remote file, as in [`TaskIo::read_remote`].
    fn read_remote(&self, file: &RemoteFile, _: Range<u64>) -> BoxFuture<'static, Result<Bytes>> {
        futures::future::ready(Err(no_remote(&file.url))).boxed()
    }

    /// The answer of a query inside the query (an uncorrelated scalar
    /// subquery), run as a job of its own.
    fn evaluate(&self, plan: JobPlan) -> BoxFuture<'static, Result<Vec<Bytes>>>;

    /// Runs a statement of the script that is planned as a job of its own, and gives the frames of its answer.
    /// Each `index` runs once, however often the script is planned.
    fn run_statement(&self, _index: u32, _: QuerySource) -> BoxFuture<'static, Result<Vec<Bytes>>> {
        futures::future::ready(Err(Error::invalid("this peer runs no scripts", "send the statements one by one")))
            .boxed()
    }

    /// Plans a query for Rust tasks that each read one partition with [`TaskIo::scan_blocks`].
    ///
    /// Returns `None` unless the query is one stage, whose partitions give the same rows at each attempt.
    fn plan_scan(&self, _: QuerySource) -> BoxFuture<'static, Result<Option<(StagePlan, StageTraits)>>> {
        futures::future::ok(None).boxed()
    }

    /// The job that is planned. A write derives its transaction's id from it.
    fn job(&self) -> Option<JobId> {
        None
    }

    /// The terms of the job.
    fn terms(&self) -> Arc<JobTerms> {
        Arc::default()
    }

    /// Whether an earlier coordinator may have planned this job, and so have made the changes
    /// that a statement makes while it is planned.
    fn is_repeated(&self) -> bool {
        false
    }

    /// Who has submitted the job. [`Planning::resolve`], [`Planning::retain`] and the
    /// [store](Planning::table_store) check its rights by themselves.
    fn caller(&self) -> Caller {
        Caller::Owner
    }

    /// Checks that the caller may change a folder, and logs that. Tasks check no rights, so a plan that
    /// writes must have asked.
    fn check_write(&self, folder: &str) -> Result<()> {
        self.caller().check_write(folder)
    }

    /// Where tables and views are kept; `None` where there are none.
    fn table_store(&self) -> Option<Arc<dyn TableStore>> {
        None
    }

    /// The same store, for deleting what a table no longer needs. That is no effect of the statement, so it leaves
    /// no doubt about the outcome of one that fails.
    fn cleanup_store(&self) -> Option<Arc<dyn TableStore>> {
        self.table_store()
    }

    /// Whether the mesh has its writers delete the expired files of its tables.
    fn has_auto_vacuum(&self) -> bool {
        false
    }

    /// Has the mesh call [`TableCompute::purge_expired`] for a dropped table, `after_ms` from now.
    fn schedule_purge(&self, _table: &str, _after_ms: u64) -> BoxFuture<'static, Result<()>> {
        futures::future::ready(Ok(())).boxed()
    }

    /// Where sources, materialized views and sinks are kept; `None` without a mesh.
    fn live_store(&self) -> Option<Arc<dyn LiveStore>> {
        None
    }

    /// What a table's name stands for in this query alone; see [`Query::tables`].
    fn alias_target(&self, _table: &str) -> Option<String> {
        None
    }

    /// Keeps files of the [`TableStore`] readable for the query, even if they are
    /// removed. [`Planning::resolve`] does that for the files that it returns.
    fn retain(&self, _: Vec<TableFile>) -> BoxFuture<'static, Result<()>> {
        futures::future::ready(Ok(())).boxed()
    }
}

/// One file of a table, with everything fixed that a task needs to read it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TableFile {
    pub name: String,
    pub source: TableSource,
}

impl TableFile {
    /// A file outside the mesh, under a name that holds no secret.
    pub fn remote(file: RemoteFile) -> Self {
        Self { name: shown_url(&file.url), source: TableSource::Remote(file) }
    }

    /// Of the object that it is, if it is in the mesh.
    pub fn manifest(&self) -> Option<&Manifest> {
        match &self.source {
            TableSource::Object(_, manifest) => Some(manifest),
            TableSource::Local { .. } | TableSource::Remote(_) => None,
        }
    }

    /// Whether a directory or glob that is read as a table leaves out what has
    /// this part in its path: what begins with a dot, and what Spark and its
    /// like leave beside their data (`_SUCCESS`, `_metadata`, `_temporary/`).
    /// `hadoop fs -put` calls a file `NAME._COPYING_` until it is whole.
    pub fn is_hidden(part: &str) -> bool {
        part.starts_with('.') || part.starts_with('_') && !part.contains('=') || part.ends_with("._COPYING_")
    }
}

/// Where a table's file is.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TableSource {
    /// In the mesh: this version of the object, whatever is put later.
    Object(ObjectName, Manifest),
    /// On the local disk of the only peer there is.
    Local { path: String, bytes: u64 },
    /// In another store: this version of the file. Reading fails once it is replaced.
    Remote(RemoteFile),
}

fn no_remote(url: &str) -> Error {
    Error::invalid(format!("'{}' cannot be reached from here", shown_url(url)), "")
}

/// What a running task may ask of its peer.
pub trait TaskIo: Send + Sync {
    /// Bytes of a chunk (whole when `range` is `None`, else from its start up
    /// to its end), verified against the name, from this peer's disk or from another's. The flag says whether
    /// they were here.
    fn read_chunk(&self, chunk: ChunkId, range: Option<(u32, u32)>) -> BoxFuture<'static, Result<(Bytes, bool)>>;

    /// Exactly these bytes of this version of a remote file, through the caches of the peers that
    /// own its blocks. The flag says whether no other peer was asked.
    fn read_remote(&self, file: &RemoteFile, _: Range<u64>) -> BoxFuture<'static, Result<(Bytes, bool)>> {
        futures::future::ready(Err(no_remote(&file.url))).boxed()
    }

    /// Calls [`Compute::scan_blocks`] here, or on a peer with the engine. A block may be cut into several frames.
    fn scan_blocks(&self, _: TaskId, _fragment: Bytes) -> BoxFuture<'static, Result<FrameStream>> {
        futures::future::err(Error::bug("a task cannot scan a table here")).boxed()
    }

    /// Like [`TaskIo::store`] for a remote file, which has its URL as soon as it is complete.
    /// Publishing it changes nothing.
    fn upload(&self, url: String, _: ByteStream) -> BoxFuture<'static, Result<Manifest>> {
        futures::future::ready(Err(no_remote(&url))).boxed()
    }

    /// One bucket of an output held by another peer. For one held here the
    /// engine looks at its own.
    fn fetch(&self, pin: InputPin, bucket: u32) -> BoxFuture<'static, Result<FrameStream>>;

    /// One bucket of each of these outputs of one other peer, in their order, with an
    /// empty frame between two. Asking for many at once costs less than asking for each.
    fn fetch_several(
        &self,
        holder: PeerId,
        outputs: Vec<OutputId>,
        bucket: u32,
    ) -> BoxFuture<'static, Result<FrameStream>> {
        let fetches: Vec<_> =
            outputs.into_iter().map(|output| self.fetch(InputPin { output, holder }, bucket)).collect();
        let frames = stream::iter(fetches).enumerate().flat_map(|(at, fetch)| {
            stream::iter((at > 0).then(|| Ok(Bytes::new()))).chain(stream::once(fetch).try_flatten())
        });
        futures::future::ready(Ok(frames.boxed())).boxed()
    }

    /// Whether the pin's holder is this peer.
    fn is_local(&self, pin: &InputPin) -> bool;

    /// Stores the bytes of an object that is to have this name in `folder`. It has
    /// none until [`TaskIo::publish`]; its chunks are kept while the job goes on.
    fn store(&self, _: JobId, folder: String, _name: String, _: ByteStream) -> BoxFuture<'static, Result<Manifest>> {
        futures::future::ready(Err(Error::bug(format!("a task cannot write to '{folder}' here")))).boxed()
    }

    /// Gives all objects of a job's output their names. Doing it twice changes nothing.
    fn publish(&self, _: JobId, output: ProgramOutput, _: Vec<(String, Manifest)>) -> BoxFuture<'static, Result<()>> {
        futures::future::ready(Err(Error::bug(format!("a task cannot write to '{}' here", output.folder)))).boxed()
    }

    /// Gives one stored object its name at once. The rest of `folder` stays as it is.
    fn publish_one(&self, _: JobId, folder: String, _name: String, _: Manifest) -> BoxFuture<'static, Result<()>> {
        futures::future::ready(Err(Error::bug(format!("a task cannot write to '{folder}' here")))).boxed()
    }

    /// Where tables are kept; `None` where there are none.
    fn table_store(&self) -> Option<Arc<dyn TableStore>> {
        None
    }

    /// The terms of the job.
    fn terms(&self) -> Arc<JobTerms> {
        Arc::default()
    }

    /// The bytes that a task of any job has kept under this key, unless they have expired.
    fn find_result(&self, _: ResultKey) -> BoxFuture<'static, Result<Option<ByteStream>>> {
        futures::future::ok(None).boxed()
    }

    /// Keeps bytes durably under a key, unless it has some. If the stream fails, nothing is kept.
    fn keep_result(&self, _: ResultKey, _: ByteStream) -> BoxFuture<'static, Result<()>> {
        futures::future::err(Error::invalid("results cannot be kept here", "run the job without reuse")).boxed()
    }

    /// Sends what the task's programs of one role have reported along with its result.
    /// A later report for the same role replaces it.
    fn report_programs(&self, _role: &'static str, _: ProgramReport) {}
}

/// Cuts the bytes of an object into chunks where its format can be cut.
///
/// Bytes go in piece by piece and come out as chunks of 1–64 MiB whose
/// concatenation is what went in.
pub trait Cutter: Send {
    /// Takes the next bytes; gives the chunks that are complete.
    fn push(&mut self, bytes: Bytes) -> Result<Vec<Cut>>;

    /// No more bytes come: gives some of the chunks that are left. Call it until it gives none.
    ///
    /// Data that is not what its format says is an error (`BadData`) only where it could never be read; the caller
    /// then stores nothing.
    fn finish(&mut self) -> Result<Vec<Cut>>;

    /// After an error of the finish: from now on it is finished as plain
    /// bytes, all of it. `false` where it does not have all of it any more.
    fn turn_plain(&mut self) -> bool {
        false
    }

    /// Where it keeps its bytes. One that reports none is never asked to spill.
    fn memory(&self) -> crate::CutterMemory {
        crate::CutterMemory::default()
    }

    /// Moves its bytes to disk, with `next` behind them, and cuts nothing. The next push or finish
    /// reads them back. The chunks are the same as without.
    fn spill(&mut self, _next: &[Bytes]) -> Result<()> {
        Err(Error::bug("a cutter that holds no memory was asked to spill"))
    }
}

/// A chunk-to-be.
pub type Cut = Bytes;

/// The files of the only peer there is, as tables and as the output of programs.
pub trait LocalFiles: Send + Sync {
    /// The files that a path, a directory or a glob stands for, sorted;
    /// `NotFound` when there are none. Blocks.
    fn resolve(&self, pattern: &str) -> Result<Vec<TableFile>>;

    /// A new file that will have this name in `folder` once its job's output is
    /// [published](LocalFiles::publish). Blocks.
    fn create(&self, _: JobId, folder: &str, _name: &str) -> Result<Box<dyn Write + Send>> {
        Err(Error::invalid(format!("'{folder}' cannot be written"), ""))
    }

    /// Puts all files that a job has created in their places: `folder` has these
    /// and no others then. One that is not empty is replaced only if `overwrites`. Blocks.
    fn publish(&self, _: JobId, folder: &str, _overwrites: bool) -> Result<()> {
        Err(Error::invalid(format!("'{folder}' cannot be written"), ""))
    }

    /// Moves one file that a job has created into `folder`, whose other files stay. Blocks.
    fn publish_one(&self, _: JobId, folder: &str, _name: &str) -> Result<()> {
        Err(Error::invalid(format!("'{folder}' cannot be written"), ""))
    }

    /// Removes what a job has created for `folder` and not published. Blocks.
    fn discard(&self, _: JobId, _folder: &str) {}

    /// These files as the store of tables; `None` if they cannot hold any.
    fn table_store(&self) -> Option<Arc<dyn TableStore>> {
        None
    }
}
