//! Puts a peer together: that of `shoal-mesh`, with the query engine, remote stores and connectors.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use futures::future::BoxFuture;
use shoal_connectors::Connectors;
use shoal_engine::wall_clock::{self, MeshReading};
use shoal_engine::{Engine, EngineConfig, FrontEnd};
use shoal_mesh::host::{MemoryShares, Network, PeerParts, StartedPeer, SystemPorts};
use shoal_messages::Capabilities;
use shoal_ports::{Clock, LocalFiles, Programs, Store};
use shoal_programs::{LocalPrograms, ProgramOffer};
use shoal_remote::{Remote, RemoteConfig};
use shoal_runtime::Peer;
use shoal_types::{PeerInfo, Result, RoleChange};
use shoal_workers::Workers;
use tracing::Instrument;

use crate::database_access::GuardedDatabases;

/// What a peer is made of.
pub struct Parts {
    pub network: Network,
    pub store: Arc<dyn Store>,
    pub engine: EngineConfig,
    /// The memory that the peer may use, in bytes.
    pub memory_bytes: u64,
    /// Local files as tables: only where the peer is alone.
    pub files: Option<Arc<dyn LocalFiles>>,
    /// What the peer says of itself. Its id and addresses are filled in.
    pub info: PeerInfo,
    /// What of its part in keeping the data is given at this start.
    pub role: RoleChange,
    pub join: Vec<String>,
    /// Whether to form a new mesh at once where none is remembered.
    pub form: bool,
}

/// A peer that runs.
pub struct RunningPeer {
    pub peer: Peer,
    /// Where other peers reach it.
    pub addresses: Vec<String>,
    started: StartedPeer,
    connector: Arc<dyn shoal_ports::Connector>,
    programs: Option<Arc<dyn Programs>>,
    workers: Option<Workers>,
}

impl RunningPeer {
    /// Its way to brokers. It checks what the peer's owner allows, and no key.
    pub fn connector(&self) -> Arc<dyn shoal_ports::Connector> {
        self.connector.clone()
    }

    /// What runs its programs, if its owner allows them. It checks no key.
    pub fn programs(&self) -> Option<Arc<dyn Programs>> {
        self.programs.clone()
    }

    /// Starts a peer that reaches the URLs that `remote` allows. With `programs`, it runs programs and shipped code.
    ///
    /// It spools downloads where its engine spills. What it logs is within a span with its short id.
    pub async fn start(mut parts: Parts, remote: RemoteConfig, programs: Option<LocalPrograms>) -> Result<Self> {
        if let Some(programs) = &programs {
            parts.engine.programs = Some(Arc::new(programs.clone()));
        }
        start_in_span(parts, remote, programs).await
    }

    /// Where other peers reach it now. That differs from `addresses` once the machine has got other ones.
    pub fn current_addresses(&self) -> Vec<String> {
        self.started.addresses()
    }

    /// Says goodbye to the others, then ends everything.
    pub async fn stop(self) {
        if let Some(workers) = &self.workers {
            workers.stop();
        }
        self.started.stop().await;
    }
}

/// The footers of Parquet files may take a peer's memory divided by this.
const FOOTER_SHARE: u64 = 64;

/// The engine of a peer with so much memory.
pub fn engine_config(threads: usize, spill_dir: impl Into<PathBuf>, memory_bytes: u64) -> EngineConfig {
    let shares = MemoryShares::of(memory_bytes);
    EngineConfig {
        column_cache_bytes: shares.columns,
        plan_cache_bytes: shares.plans,
        exchange_memory_bytes: shares.exchange,
        working_memory_bytes: shares.working,
        footer_cache_bytes: EngineConfig::FOOTER_CACHE_BYTES.max((memory_bytes / FOOTER_SHARE) as usize),
        ..EngineConfig::new(threads, spill_dir)
    }
}

/// Runs programs for jobs, below a directory that is theirs alone. For
/// [`EngineConfig::programs`], where the owner of the machine allows it.
pub fn programs(dir: &Path, offer: ProgramOffer) -> Result<Arc<dyn Programs>> {
    Ok(Arc::new(LocalPrograms::new(dir, offer)?))
}

/// Boxed, so that the engine is set up by code of this crate, and not compiled again by each caller.
fn start_in_span(
    parts: Parts,
    remote: RemoteConfig,
    worker_programs: Option<LocalPrograms>,
) -> BoxFuture<'static, Result<RunningPeer>> {
    let system = SystemPorts::new(parts.network.peer());
    let span = system.span();
    Box::pin(start(parts, remote, system, worker_programs).instrument(span))
}

async fn start(
    parts: Parts,
    remote: RemoteConfig,
    system: SystemPorts,
    worker_programs: Option<LocalPrograms>,
) -> Result<RunningPeer> {
    let Parts { network, store, engine, memory_bytes, files, info, role, join, form } = parts;
    let remote = Remote::new(RemoteConfig { spool_dir: engine.spill_dir.clone(), ..remote })?;
    let programs = engine.programs.clone();
    let is_in_mesh = files.is_none();
    let workers = is_in_mesh.then(|| {
        let spill_dir = engine.spill_dir.clone();
        Workers::new(network.peer(), &system, worker_programs, spill_dir, engine.exchange_memory_bytes, info.slots)
    });
    let compute = Engine::with_remote(engine, network.peer(), front_ends(), Some(remote.clone()))?;
    compute.warm_up();
    let databases = GuardedDatabases::new(remote.dialer(), shoal_mesh::host::secrets_of(&network));
    let connector = Arc::new(Connectors::new(remote.dialer(), databases.connector()));
    compute.reach_databases(databases.clone());
    let capabilities = Capabilities::stock();
    workers.iter().for_each(|workers| workers.compute().share_memory_with(compute.clone()));
    let rust = workers.as_ref().map(|workers| Arc::new(workers.compute()) as _);
    let parts = PeerParts {
        network,
        store,
        compute,
        rust,
        capabilities,
        memory_bytes,
        files,
        connector: Some(connector.clone()),
        info,
        role,
        join,
        form,
    };
    let started = StartedPeer::start(parts, system).await?;
    let (peer, shares) = (started.peer.clone(), MemoryShares::of(memory_bytes));
    peer.spawn_supervised("database secrets", databases, |peer, databases| databases.follow_secrets(peer));
    if is_in_mesh {
        follow_mesh_time(&peer);
    }
    peer.limit_remote_cache(shares.remote_files);
    peer.limit_answer_cache(shares.answers);
    if let Some(workers) = &workers {
        workers.attach(&peer)?;
    }
    peer.host_named_actors(None);
    Ok(RunningPeer { peer, addresses: started.first_addresses.clone(), started, connector, programs, workers })
}

/// Has the engine stamp and expire data by the peer's time.
fn follow_mesh_time(peer: &Peer) {
    let clock = peer.mesh_clock();
    wall_clock::follow(move || {
        let clock = clock.upgrade()?;
        Some(MeshReading { expiry_ms: clock.expiry_ms(), now_ms: clock.wall_ms() })
    });
}

/// The languages that the engine has beside SQL.
fn front_ends() -> Vec<Arc<dyn FrontEnd>> {
    vec![
        #[cfg(feature = "spark")]
        Arc::new(shoal_spark_resolver::SparkFrontEnd),
    ]
}
