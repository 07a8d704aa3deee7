//! A mesh in one process: engines as peers, without anything between them.

mod ageing;
mod live_store;
#[path = "../../delta/src/tests/memory_store.rs"]
#[allow(dead_code, reason = "only the tests of the log make the store fail")]
mod memory_store;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use arrow::array::RecordBatch;
use arrow::datatypes::SchemaRef;
use bytes::Bytes;
use futures::future::{BoxFuture, FutureExt};
use futures::{StreamExt, TryStreamExt};
use globset::Glob;
use shoal_ports::{ByteStream, Compute, FrameStream, LiveStore, Planning, TableFile, TableSource, TableStore, TaskIo};
use shoal_sql::Session;
use shoal_types::{
    ChunkId, ChunkRef, Error, Etag, Fingerprint, Format, FragmentId, InputPin, JobId, JobPlan, Live, Manifest,
    ObjectName, OutputId, PeerId, Query, Result, StageId, TaskId, TaskReport, TaskSpec,
};
use tempfile::TempDir;

use self::memory_store::MemoryStore;
use shoal_engine::{CutLimits, Engine, EngineConfig, FrontEnd, cutter, read_frames};

/// Chunks are small here, so that little data has many.
pub(super) const CUTS: CutLimits = CutLimits { target_bytes: 16 << 10, max_bytes: 1 << 20, min_bytes: 256 };

/// No query of the tests is planned more often.
const PLANS_MAX: usize = 9;

pub(super) struct Mesh {
    pub engines: Vec<Arc<Engine>>,
    objects: Arc<MemoryStore>,
    live: Mutex<BTreeMap<String, Arc<Live>>>,
    jobs: AtomicU64,
    bytes_read: AtomicU64,
    /// Where random choices of the mesh (who runs what, in which order) come from.
    odds: AtomicU64,
    _dirs: Vec<TempDir>,
}

/// A finished job.
pub(super) struct Answer {
    pub schema: SchemaRef,
    pub batches: Vec<RecordBatch>,
    /// The same as they are sent.
    pub frames: Vec<Bytes>,
    pub uncompressed_frames: Vec<Bytes>,
    pub fingerprint: Fingerprint,
    pub plan: JobPlan,
    pub reports: Vec<TaskReport>,
}

impl Answer {
    pub(super) fn rows(&self) -> usize {
        self.batches.iter().map(RecordBatch::num_rows).sum()
    }

    /// All rows in their order, as one batch.
    pub(super) fn table(&self) -> RecordBatch {
        arrow::compute::concat_batches(&self.schema, &self.batches).unwrap()
    }

    pub(super) fn text(&self) -> String {
        arrow::util::pretty::pretty_format_batches(&self.batches).unwrap().to_string()
    }

    /// All rows in their order, as lines of CSV.
    pub(super) fn lines(&self) -> Vec<String> {
        let mut text = Vec::new();
        let mut writer = arrow::csv::WriterBuilder::new().with_header(false).build(&mut text);
        self.batches.iter().for_each(|batch| writer.write(batch).unwrap());
        drop(writer);
        String::from_utf8(text).unwrap().lines().map(str::to_owned).collect()
    }

    /// Whether it ran in one task only because it could not be cut.
    pub(super) fn is_whole(&self) -> bool {
        self.plan.stages.len() == 1 && self.plan.stages[0].title == "the whole query"
    }
}

pub(super) fn small_config(dir: &TempDir) -> EngineConfig {
    EngineConfig {
        scan_bytes_target: 24 << 10,
        shuffle_bytes_target: 64 << 10,
        exchange_memory_bytes: 64 << 20,
        ..EngineConfig::new(2, dir.path())
    }
}

impl Mesh {
    pub(super) fn new(peers: usize) -> Arc<Self> {
        Self::with(peers, |config| config)
    }

    pub(super) fn with(peers: usize, change: impl Fn(EngineConfig) -> EngineConfig) -> Arc<Self> {
        Self::with_front_ends(peers, change, &[])
    }

    pub(super) fn with_front_ends(
        peers: usize,
        change: impl Fn(EngineConfig) -> EngineConfig,
        front_ends: &[Arc<dyn FrontEnd>],
    ) -> Arc<Self> {
        let dirs: Vec<_> = (0..peers).map(|_| TempDir::new().unwrap()).collect();
        let engines = dirs
            .iter()
            .enumerate()
            .map(|(at, dir)| Engine::with_front_ends(change(small_config(dir)), peer(at), front_ends.to_vec()).unwrap())
            .collect();
        Arc::new(Self {
            engines,
            objects: Arc::default(),
            live: Mutex::default(),
            jobs: AtomicU64::new(0),
            bytes_read: AtomicU64::new(0),
            odds: AtomicU64::new(peers as u64),
            _dirs: dirs,
        })
    }

    /// Puts an object, cut as its format says.
    pub(super) fn put(&self, name: &str, bytes: impl Into<Bytes>) {
        self.put_cut(name, bytes, CUTS);
    }

    pub(super) fn put_cut(&self, name: &str, bytes: impl Into<Bytes>, limits: CutLimits) {
        let manifest = self.store(name, bytes.into(), limits);
        self.objects.files.lock().insert(name.into(), manifest);
    }

    pub(super) fn lose(&self, name: &str) {
        self.objects.files.lock().remove(name);
    }

    /// Copies all objects below a folder, as `shoal cp -r` does.
    pub(super) fn copy_folder(&self, from: &str, to: &str) {
        let mut files = self.objects.files.lock();
        for (name, manifest) in files.clone() {
            if let Some(path) = name.strip_prefix(from) {
                files.insert(format!("{to}{path}"), manifest);
            }
        }
    }

    /// Makes a later call to the store take effect and report a timeout.
    pub(super) fn fail_after(&self, calls: usize) {
        self.objects.fail_after(calls);
    }

    /// Calls that failure off, and returns whether it has come.
    pub(super) fn end_failure(&self) -> bool {
        self.objects.failing_call.swap(0, Ordering::SeqCst) <= self.objects.calls.load(Ordering::SeqCst)
    }

    pub(super) fn store_calls(&self) -> usize {
        self.objects.calls.load(Ordering::SeqCst)
    }

    /// The bytes that planners and tasks have read from chunks.
    pub(super) fn bytes_read(&self) -> u64 {
        self.bytes_read.load(Ordering::SeqCst)
    }

    pub(super) fn names(&self) -> Vec<String> {
        self.objects.names()
    }

    /// Keeps the chunks of an object, and does not name it.
    fn store(&self, name: &str, bytes: Bytes, limits: CutLimits) -> Manifest {
        let format = Format::of_name(name);
        let mut cutter = cutter(name, format, limits);
        let mut cuts = cutter.push(bytes.clone()).unwrap();
        while let last = cutter.finish().unwrap()
            && !last.is_empty()
        {
            cuts.extend(last);
        }
        assert_eq!(cuts.iter().map(Bytes::len).sum::<usize>(), bytes.len());
        let inline = (bytes.len() <= 64).then(|| bytes.clone());
        let mut chunks = Vec::new();
        if inline.is_none() {
            for cut in cuts {
                let id = ChunkId::of(&cut);
                chunks.push(ChunkRef { id, bytes: cut.len() as u32 });
                self.objects.chunks.lock().insert(id, cut);
            }
        }
        Manifest {
            bytes: bytes.len() as u64,
            etag: Etag(blake3::hash(&bytes).to_hex().to_string()),
            md5: None,
            format,
            modified_ms: 0,
            chunks,
            inline,
            reading: None,
        }
    }

    pub(super) fn chunks_of(&self, name: &str) -> usize {
        self.objects.files.lock()[name].chunks.len()
    }

    pub(super) async fn sql(self: &Arc<Self>, sql: &str) -> Result<Answer> {
        self.query(Query::new(sql)).await
    }

    /// Returns the rows of a statement that must succeed.
    pub(super) async fn lines(self: &Arc<Self>, sql: &str) -> Vec<String> {
        self.sql(sql).await.unwrap_or_else(|error| panic!("{sql}: {error}")).lines()
    }

    /// Plans and runs a query, again while the engine learns from what went wrong.
    pub(super) async fn query(self: &Arc<Self>, query: Query) -> Result<Answer> {
        for _ in 0..PLANS_MAX {
            let plan = self.engines[0].plan(query.clone(), Arc::new(Asker(Arc::clone(self)))).await;
            let answer = match plan {
                Ok(plan) => self.run(plan, query.task_memory_bytes).await,
                Err(error) => Err(error),
            };
            match answer {
                Err(error) if self.engines[0].learn(&query, &error) => {}
                other => return other,
            }
        }
        panic!("the query was planned {PLANS_MAX} times");
    }

    /// Runs a statement of a session, which any engine plans, and takes the session that its answer brings.
    pub(super) async fn sql_in(self: &Arc<Self>, session: &mut Session, sql: &str) -> Result<Answer> {
        let (engine, memory) = (&self.engines[self.odd() as usize % self.engines.len()], Query::TASK_MEMORY_BYTES);
        let plan = engine.plan_source(session.source(sql, None)?, memory, Arc::new(Asker(Arc::clone(self)))).await?;
        let answer = self.run(plan, memory).await?;
        if let Some(next) = Session::of_answer(&answer.schema)? {
            *session = next;
        }
        Ok(answer)
    }

    /// Runs every task of a job, those of a stage in any order, on any engine.
    pub(super) fn run(self: &Arc<Self>, plan: JobPlan, memory_bytes: u64) -> BoxFuture<'static, Result<Answer>> {
        let this = Arc::clone(self);
        async move {
            let mut id = [0; 10];
            id[..8].copy_from_slice(&this.jobs.fetch_add(1, Ordering::Relaxed).to_le_bytes());
            let job = JobId::from_bytes(id);
            let mut made: Vec<Vec<InputPin>> = Vec::new();
            let mut reports = Vec::new();
            for (at, stage) in plan.stages.iter().enumerate() {
                assert!(stage.partitions > 0 && stage.buckets > 0);
                assert_eq!(stage.chunks.len(), stage.partitions as usize);
                let inputs: Vec<Vec<InputPin>> =
                    stage.inputs.iter().map(|input| made[input.stage().0 as usize].clone()).collect();
                let mut order: Vec<u32> = (0..stage.partitions).collect();
                order.sort_by_cached_key(|_| this.odd());
                let run = |partition: u32| {
                    let this = Arc::clone(&this);
                    let engine = this.odd() as usize % this.engines.len();
                    let task = TaskId { job, stage: StageId(at as u32), partition };
                    let output = OutputId { task, attempt: 0 };
                    let spec = TaskSpec {
                        output,
                        coordinator: peer(0),
                        fragment: FragmentId::of(&stage.fragment),
                        buckets: stage.buckets,
                        inputs: inputs.clone(),
                        memory_bytes,
                    };
                    let io = this.io(engine);
                    let running = this.engines[engine].run(spec, stage.fragment.clone(), io);
                    async move { running.await.map(|report| (InputPin { output, holder: peer(engine) }, report)) }
                };
                let done: Vec<Result<(InputPin, TaskReport)>> =
                    futures::stream::iter(order).map(run).buffer_unordered(2).collect().await;
                let mut done = done.into_iter().collect::<Result<Vec<_>>>()?;
                done.sort_by_key(|(pin, _)| pin.output.task.partition);
                for (_, report) in &done {
                    assert_eq!(report.rows.len(), stage.buckets as usize);
                }
                made.push(done.iter().map(|(pin, _)| *pin).collect());
                reports.extend(done.into_iter().map(|(_, report)| report));
            }
            let (mut frames, mut uncompressed_frames) = (Vec::new(), Vec::new());
            for pin in made.last().unwrap() {
                let holder = this.engine_of(pin.holder);
                for (frames, output) in [
                    (&mut frames, holder.output(pin.output, 0)?),
                    (&mut uncompressed_frames, holder.output_nearby(pin.output, 0)?),
                ] {
                    let output: Vec<Result<Bytes>> = output.collect().await;
                    // The schema comes once.
                    let again = usize::from(!frames.is_empty());
                    frames.extend(output.into_iter().skip(again).collect::<Result<Vec<_>>>()?);
                }
            }
            let (schema, batches) = read_frames(frames.clone())?;
            this.engines.iter().for_each(|engine| engine.release(job));
            let last = reports.len() - made.last().unwrap().len();
            let sums = reports[last..].iter().map(|report: &TaskReport| report.fingerprint);
            let fingerprint = sums.reduce(Fingerprint::and).unwrap();
            assert_eq!(fingerprint, shoal_engine::fingerprint(&batches)?, "the report is about the rows that arrived");
            Ok(Answer { schema, batches, frames, uncompressed_frames, fingerprint, plan, reports })
        }
        .boxed()
    }

    pub(super) fn engine_of(&self, holder: PeerId) -> &Arc<Engine> {
        let at = (0..self.engines.len()).find(|at| peer(*at) == holder).unwrap();
        &self.engines[at]
    }

    /// What tasks on this engine may ask.
    pub(super) fn io(self: &Arc<Self>, engine: usize) -> Arc<dyn TaskIo> {
        Arc::new(PeerIo { mesh: Arc::clone(self), engine })
    }

    fn odd(&self) -> u64 {
        let mut at = self.odds.fetch_add(0x9E37_79B9_7F4A_7C15, Ordering::Relaxed);
        at = (at ^ (at >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        at ^ (at >> 27)
    }

    fn read(&self, chunk: ChunkId, range: Option<(u32, u32)>) -> Result<Bytes> {
        let chunks = self.objects.chunks.lock();
        let bytes = chunks.get(&chunk).ok_or(Error::ChunkLost { chunk })?;
        self.bytes_read
            .fetch_add(range.map_or(bytes.len() as u64, |(start, end)| (end - start).into()), Ordering::SeqCst);
        Ok(match range {
            None => bytes.clone(),
            Some((start, end)) => bytes.slice(start as usize..end as usize),
        })
    }
}

pub(super) fn peer(at: usize) -> PeerId {
    PeerId::from_bytes([at as u8 + 1; 32])
}

/// What the mesh answers to a planner.
pub(super) struct Asker(pub Arc<Mesh>);

impl Planning for Asker {
    fn table_store(&self) -> Option<Arc<dyn TableStore>> {
        Some(self.0.objects.clone())
    }

    fn live_store(&self) -> Option<Arc<dyn LiveStore>> {
        Some(Arc::new(live_store::LiveNames(Arc::clone(&self.0))))
    }

    fn resolve(&self, table: String) -> BoxFuture<'static, Result<Vec<TableFile>>> {
        let objects = self.0.objects.files.lock();
        let glob = Glob::new(&table).unwrap().compile_matcher();
        let is_named = |name: &String| {
            let stem = name.rsplit('/').next().unwrap().split('.').next().unwrap();
            glob.is_match(name) || stem == table
        };
        let is_in_folder = |name: &String| {
            let below = name.strip_prefix(&table).and_then(|rest| rest.strip_prefix('/'));
            below.is_some_and(|path| !path.split('/').any(TableFile::is_hidden))
        };
        let is_folder = !objects.keys().any(is_named);
        let files: Vec<_> = objects
            .iter()
            .filter(|(name, _)| if is_folder { is_in_folder(name) } else { is_named(name) })
            .map(|(name, manifest)| TableFile {
                name: name.clone(),
                source: TableSource::Object(ObjectName::new(name.as_str()).unwrap(), manifest.clone()),
            })
            .collect();
        let answer =
            if files.is_empty() { Err(Error::not_found(format!("no '{table}'"), "put it")) } else { Ok(files) };
        async move { answer }.boxed()
    }

    fn read_chunk(&self, chunk: ChunkId, range: Option<(u32, u32)>) -> BoxFuture<'static, Result<Bytes>> {
        let bytes = self.0.read(chunk, range);
        async move { bytes }.boxed()
    }

    fn evaluate(&self, plan: JobPlan) -> BoxFuture<'static, Result<Vec<Bytes>>> {
        let running = self.0.run(plan, Query::TASK_MEMORY_BYTES);
        async move {
            let answer = running.await?;
            let (mut encoder, mut frames) = shoal_exec::exchange::FrameEncoder::new(&answer.schema)?;
            for batch in &answer.batches {
                frames.extend(encoder.encode(batch)?);
            }
            Ok(frames)
        }
        .boxed()
    }
}

/// What an engine's peer does for its tasks.
struct PeerIo {
    mesh: Arc<Mesh>,
    engine: usize,
}

impl TaskIo for PeerIo {
    fn table_store(&self) -> Option<Arc<dyn TableStore>> {
        Some(self.mesh.objects.clone())
    }

    fn store(&self, _: JobId, _: String, name: String, body: ByteStream) -> BoxFuture<'static, Result<Manifest>> {
        let mesh = Arc::clone(&self.mesh);
        async move { Ok(mesh.store(&name, body.try_collect::<Vec<_>>().await?.concat().into(), CUTS)) }.boxed()
    }

    fn read_chunk(&self, chunk: ChunkId, range: Option<(u32, u32)>) -> BoxFuture<'static, Result<(Bytes, bool)>> {
        let bytes = self.mesh.read(chunk, range);
        let here = chunk.as_bytes()[0] as usize % self.mesh.engines.len() == self.engine;
        async move { Ok((bytes?, here)) }.boxed()
    }

    fn fetch(&self, pin: InputPin, bucket: u32) -> BoxFuture<'static, Result<FrameStream>> {
        let holder = self.mesh.engine_of(pin.holder);
        // Whether they are compressed changes no row.
        let frames = match bucket % 2 {
            0 => holder.output(pin.output, bucket),
            _ => holder.output_nearby(pin.output, bucket),
        };
        async move { frames }.boxed()
    }

    fn is_local(&self, pin: &InputPin) -> bool {
        pin.holder == peer(self.engine)
    }
}
