//! [`Engine`] owns a peer's threads, caches and outputs for queries. Its modules implement the ports.

mod compute;
mod live_compute;
mod planning_threads;
pub(crate) mod time_slices;
pub(crate) mod version;

use std::collections::VecDeque;
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use arrow::ipc::CompressionType;
use bytes::Bytes;
use datafusion::execution::cache::cache_manager::FileMetadataCache;
use datafusion::execution::cache::default_cache::DefaultCache;
use futures::future::{BoxFuture, FutureExt};
use futures::stream::{self, StreamExt};
use parking_lot::Mutex;
use shoal_arrow::cancellation::{Cancellation, cancel_spawned_tasks, cancellable};
use shoal_database::DatabaseAccess;
use shoal_exec::exchange::{OutputSelection, SpillDir, TaskOutputs, is_quick_to_serve, output_frames};
use shoal_ports::{FrameStream, RemoteStores};
use shoal_sql::STACK_BYTES;
use shoal_tables::chunker::SpoolDir;
use shoal_tables::parquet_scan::ColumnCache;
use shoal_tables::table::SchemaCorrections;
use shoal_types::{Error, FragmentId, OutputId, PeerId, Result, wire};
use tokio::runtime::{Builder, Runtime};
use tokio::sync::mpsc;
use tokio::task::{JoinError, JoinHandle};

use self::planning_threads::PlanningThreads;
use self::time_slices::in_time_slices;
use self::version::version;
use crate::config::EngineConfig;
use crate::front_end::{FrontEnd, FrontEnds};
use crate::memory::budget::MemoryBudget;
use crate::planner::Fragment;
use crate::session::pool::SessionPool;
use crate::session::{functions, settings};
use crate::state::Planner;
use crate::state::plan_cache::PlanCache;
use crate::task::{BuildSides, PerStage, WorkerContext};

/// The number of an output's frames that are encoded ahead of the transport.
const FRAMES_AHEAD: usize = 4;

/// A longer fragment, as one with a client's rows, is decoded for each task and not kept.
const CACHED_FRAGMENT_BYTES_MAX: usize = 8 << 20;

/// How long an idle blocking thread is kept, with the pages of the allocator that only it can use.
const BLOCKING_IDLE: Duration = Duration::from_millis(250);

/// The query engine of one peer.
///
/// Tasks and planning run on the engine's own threads, so the peer's other work never waits behind a query. Separate
/// threads plan statements and send outputs, so tasks do not wait behind planning, nor readers behind tasks.
pub struct Engine {
    peer: PeerId,
    worker: Arc<WorkerContext>,
    fragments: Mutex<VecDeque<(FragmentId, Arc<Fragment>)>>,
    /// `None` only while the engine is dropped.
    threads: Option<Threads>,
}

struct Threads {
    tasks: Runtime,
    outputs: Runtime,
    planning: PlanningThreads,
}

impl Engine {
    /// Creates an engine for `peer`, and empties its spill directory.
    pub fn new(config: EngineConfig, peer: PeerId) -> Result<Arc<Self>> {
        Self::with_front_ends(config, peer, Vec::new())
    }

    fn spool_dir(&self) -> Arc<SpoolDir> {
        Arc::new(SpoolDir { path: self.worker.planner.config.spill_dir.clone(), peer: self.peer })
    }

    /// Creates an engine that accepts queries from these front ends as well as SQL.
    pub fn with_front_ends(
        config: EngineConfig,
        peer: PeerId,
        front_ends: Vec<Arc<dyn FrontEnd>>,
    ) -> Result<Arc<Self>> {
        Self::with_remote(config, peer, front_ends, None)
    }

    /// Creates an engine whose queries may also name files in these stores.
    pub fn with_remote(
        config: EngineConfig,
        peer: PeerId,
        front_ends: Vec<Arc<dyn FrontEnd>>,
        remote: Option<Arc<dyn RemoteStores>>,
    ) -> Result<Arc<Self>> {
        let disk = |why: String| Error::DiskFailed { peer, why };
        let spill_dir = Arc::new(SpillDir::new(config.spill_dir.join("outputs"), peer)?);
        let operators = config.spill_dir.join("operators");
        let made = SpillDir::new(operators.clone(), peer);
        made.map_err(|error| disk(format!("making {}: {error}", operators.display())))?;
        let allowance = shoal_arrow::allowance::Allowance::of(config.working_memory_bytes, config.threads);
        let named = |mut builder: Builder, name: &str| {
            builder.thread_name(name).thread_stack_size(STACK_BYTES).thread_keep_alive(BLOCKING_IDLE);
            builder.on_thread_start(move || allowance.apply_to_this_thread());
            builder
        };
        let no_threads =
            |error: std::io::Error| Error::NotReady { peer, why: format!("no threads for the engine: {error}") };
        let runtime = |name: &str| {
            let mut builder = named(Builder::new_multi_thread(), name);
            builder.worker_threads(config.threads.max(1)).enable_all().build().map_err(no_threads)
        };
        let tasks = runtime("shoal-engine")?;
        let pool = named(Builder::new_current_thread(), "shoal-planner");
        let planning = PlanningThreads::new(pool, tasks.handle().clone(), config.working_memory_bytes / 2);
        let threads = Threads { tasks, outputs: runtime("shoal-outputs")?, planning: planning.map_err(no_threads)? };
        cancel_spawned_tasks();

        let footers: Arc<FileMetadataCache> =
            Arc::new(DefaultCache::new(config.footer_cache_bytes).with_name("footers"));
        let config = EngineConfig { spill_dir: operators, ..config };
        let outputs = Arc::new(TaskOutputs::new(config.exchange_memory_bytes));
        let columns = Arc::new(ColumnCache::new(config.column_cache_bytes));
        let budget = Arc::new(MemoryBudget::new(peer, config.working_memory_bytes, Arc::clone(&columns)));
        let planner = Planner {
            plans: PlanCache::new(config.plan_cache_bytes),
            key_indexes: crate::state::key_indexes::KeyIndexCache::new(config.column_cache_bytes / 2),
            config,
            footers,
            version: version(),
            front_ends: FrontEnds::new(front_ends),
            corrections: SchemaCorrections::default(),
            oversized_broadcasts: Default::default(),
            parsed_queries: Default::default(),
            answers: Default::default(),
            delta_snapshots: Default::default(),
            relation_details: Default::default(),
            upkeep_times: Default::default(),
            iceberg_scans: Default::default(),
            sessions: SessionPool::default(),
            remote,
            databases: Arc::default(),
        };
        let worker = WorkerContext {
            settings: settings().with_extension(Arc::clone(&planner.databases)),
            planner,
            columns,
            budget,
            build_sides: BuildSides::default(),
            blooms: PerStage::default(),
            portions: PerStage::default(),
            templates: Default::default(),
            decoded_plans: Default::default(),
            transfers: threads.outputs.handle().clone(),
            outputs,
            spill_dir,
        };
        Ok(Arc::new(Self { peer, worker: Arc::new(worker), fragments: Mutex::default(), threads: Some(threads) }))
    }

    /// Begins to build the functions and the session that the first query needs, on the engine's threads.
    pub fn warm_up(&self) {
        let (Some(threads), worker) = (&self.threads, Arc::clone(&self.worker)) else { return };
        threads.tasks.spawn(async move { worker.planner.prepare_session() });
        threads.outputs.spawn(async { _ = functions() });
    }

    /// Counts the plans of stages that tasks have decoded.
    pub fn decoded_plans(&self) -> u64 {
        self.worker.decoded_plans.load(std::sync::atomic::Ordering::Relaxed)
    }

    /// Lets queries name the tables of databases. Only the first call counts.
    pub fn reach_databases(&self, access: Arc<dyn DatabaseAccess>) {
        self.worker.planner.databases.set_access(access);
    }

    /// Decodes a fragment, and caches it for the other tasks of its stage.
    fn fragment(&self, id: FragmentId, bytes: &Bytes) -> Result<Arc<Fragment>> {
        let known = |fragments: &VecDeque<(FragmentId, Arc<Fragment>)>| {
            fragments.iter().find(|(known, _)| *known == id).map(|(_, fragment)| Arc::clone(fragment))
        };
        if let Some(fragment) = known(&self.fragments.lock()) {
            return Ok(fragment);
        }
        if FragmentId::of(bytes) != id {
            return Err(Error::BadFrame { what: format!("a fragment that is not {}", id.short()) });
        }
        let fragment: Arc<Fragment> = Arc::new(wire::decode(bytes)?);
        let ours = version();
        if fragment.engine != ours {
            let why = format!("its engine is {ours}, the job was planned by {}", fragment.engine);
            return Err(Error::NotReady { peer: self.peer, why });
        }
        if bytes.len() > CACHED_FRAGMENT_BYTES_MAX {
            return Ok(fragment);
        }
        let mut fragments = self.fragments.lock();
        fragments.push_back((id, Arc::clone(&fragment)));
        while fragments.len() > self.worker.planner.config.fragment_cache_entries {
            fragments.pop_front();
        }
        Ok(fragment)
    }

    /// Streams what a bucket's number selects of a local output.
    fn frames(&self, output: OutputId, bucket: u32, compression: Option<CompressionType>) -> Result<FrameStream> {
        let kept = self.worker.outputs.get(output, &OutputSelection::of_number(bucket));
        let (kept, buckets) = kept.ok_or(Error::OutputLost { output, holder: self.peer })?;
        let Some(threads) = &self.threads else {
            return Err(Error::NotReady { peer: self.peer, why: "the engine stops".into() });
        };
        let mut frames = output_frames(&kept, buckets.clone(), compression)?;
        if is_quick_to_serve(&kept, buckets, compression.is_some()) {
            return Ok(stream::iter(frames).boxed());
        }
        let (to_reader, mut arrived) = mpsc::channel(FRAMES_AHEAD);
        // Encoding costs CPU time, so it runs here and not on the transport's thread. It stops after the last frame,
        // or when the reader is dropped.
        threads.outputs.spawn(async move {
            for frame in &mut frames {
                let broken = frame.is_err();
                if to_reader.send(frame).await.is_err() || broken {
                    break;
                }
            }
        });
        Ok(stream::poll_fn(move |cx| arrived.poll_recv(cx)).boxed())
    }

    /// Runs `work` on the engine's threads. Dropping the returned future aborts it, at an await or at a check for
    /// cancellation.
    fn spawn<T: Send + 'static>(
        &self,
        work: impl Future<Output = Result<T>> + Send + 'static,
    ) -> BoxFuture<'static, Result<T>> {
        let Some(threads) = &self.threads else { return self.stopping() };
        let cancellation = Cancellation::default();
        let dropped = cancellation.cancel_on_drop();
        let mut running = AbortOnDrop(threads.tasks.spawn(in_time_slices(cancellable(cancellation, Box::pin(work)))));
        async move {
            let _dropped = dropped;
            (&mut running.0).await.unwrap_or_else(|error| Err(join_error(&error)))
        }
        .boxed()
    }

    /// Like [`Self::spawn`], for work that plans a statement.
    fn spawn_planning<T: Send + 'static>(
        &self,
        work: impl Future<Output = Result<T>> + Send + 'static,
    ) -> BoxFuture<'static, Result<T>> {
        self.threads.as_ref().map_or_else(|| self.stopping(), |threads| threads.planning.spawn(work))
    }

    /// Like [`Self::spawn_planning`], for a statement of `text_bytes` that plans no others.
    fn spawn_statement<T: Send + 'static>(
        &self,
        text_bytes: usize,
        work: BoxFuture<'static, Result<T>>,
    ) -> BoxFuture<'static, Result<T>> {
        let Some(Threads { planning, .. }) = &self.threads else { return self.stopping() };
        planning.spawn(planning.in_turn(text_bytes, work))
    }

    fn stopping<T: Send + 'static>(&self) -> BoxFuture<'static, Result<T>> {
        futures::future::ready(Err(Error::NotReady { peer: self.peer, why: "the engine stops".into() })).boxed()
    }
}

fn join_error(error: &JoinError) -> Error {
    if error.is_panic() { Error::bug(format!("the engine panicked: {error}")) } else { Error::Cancelled }
}

impl Drop for Engine {
    fn drop(&mut self) {
        // Tasks end at their next await. Do not wait for them: this may be a thread of another runtime.
        if let Some(threads) = self.threads.take() {
            threads.planning.stop();
            threads.tasks.shutdown_background();
            threads.outputs.shutdown_background();
        }
    }
}

/// The version of plans. Raise it whenever fragments change, or readers interpret bytes differently.
const PLANS: u32 = 32;

struct AbortOnDrop<T>(JoinHandle<T>);

impl<T> Drop for AbortOnDrop<T> {
    fn drop(&mut self) {
        self.0.abort();
    }
}
