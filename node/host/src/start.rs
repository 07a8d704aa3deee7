//! Puts a peer together: the ports of the real world, and the runtime on them.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use shoal_connectors::Connectors;
use shoal_engine::{Engine, EngineConfig, FrontEnd};
use shoal_net::{NetConfig, Secret};
use shoal_ports::{Compute, Disk, Inbound, LocalFiles, Ports, Programs, Spawner, Store, Transport};
use shoal_programs::{LocalPrograms, ProgramOffer};
use shoal_remote::{Allowed, Remote, RemoteConfig};
use shoal_runtime::{Peer, PeerConfig, next_incarnation, remembered_role};
use shoal_store::{LocalDisk, LocalStore, StoreConfig};
use shoal_types::{PeerId, PeerInfo, Result, RoleChange, SecretText, Secrets};
use tokio::sync::mpsc;
use tracing::Instrument;

use crate::database_access::GuardedDatabases;
use crate::embedded::NullTransport;
use crate::memory::MemoryShares;
use crate::system::{OsRng, SystemClock, TokioSpawner, process_usage};

/// How long the tasks of a peer that has stopped may take to end. What is
/// left then ends with the process.
const TASKS_END_TIME_MAX: Duration = Duration::from_secs(5);

/// How a peer reaches others.
pub enum Network {
    /// Over TCP, with whoever knows the secret.
    Mesh { identity: [u8; 32], secrets: Secrets, listen: Vec<SocketAddr>, advertise: Vec<String>, mdns: bool },
    /// Not at all.
    Alone(PeerId),
}

impl Network {
    pub fn peer(&self) -> PeerId {
        match self {
            Self::Mesh { identity, .. } => shoal_net::peer_id(identity),
            Self::Alone(peer) => *peer,
        }
    }

    fn secrets(&self) -> Secrets {
        match self {
            Self::Mesh { secrets, .. } => secrets.clone(),
            Self::Alone(_) => Secrets::first(SecretText::new("")),
        }
    }
}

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
    transport: Arc<dyn Transport>,
    spawner: Arc<TokioSpawner>,
    store: Arc<dyn Store>,
    connector: Arc<dyn shoal_ports::Connector>,
    programs: Option<Arc<dyn Programs>>,
}

impl RunningPeer {
    /// Its way to brokers. It checks what the peer's owner allows, and no key.
    #[doc(hidden)]
    pub fn connector(&self) -> Arc<dyn shoal_ports::Connector> {
        self.connector.clone()
    }

    /// What runs its programs, if its owner allows them. It checks no key.
    #[doc(hidden)]
    pub fn programs(&self) -> Option<Arc<dyn Programs>> {
        self.programs.clone()
    }

    /// Starts the peer, which reaches no URLs. What it logs is within a span with its short id.
    pub async fn start(parts: Parts) -> Result<Self> {
        Self::start_with_remote(parts, RemoteConfig::new(Allowed::Nothing)).await
    }

    /// Starts a peer that reaches the URLs that `remote` allows. It spools downloads where its engine spills.
    pub async fn start_with_remote(parts: Parts, remote: RemoteConfig) -> Result<Self> {
        start_in_span(parts, remote).await
    }

    /// Where other peers reach it now. That differs from `addresses` once the machine has got other ones.
    pub fn current_addresses(&self) -> Vec<String> {
        self.transport.addresses()
    }

    /// Says goodbye to the others, then ends everything.
    pub async fn stop(self) {
        self.peer.stop().await;
        self.transport.close().await;
        if tokio::time::timeout(TASKS_END_TIME_MAX, self.spawner.stop()).await.is_err() {
            tracing::warn!("some tasks did not end in time");
        }
        // This leaves a log of registers that the release before can read.
        let store = self.store;
        if let Ok(Err(error)) = tokio::task::spawn_blocking(move || store.register_checkpoint()).await {
            tracing::warn!(%error, "could not checkpoint the register log");
        }
    }
}

/// How a peer writes to its disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DiskOptions {
    /// Whether it syncs what it acknowledges. Users' peers do.
    pub synced: bool,
    /// Whether large chunks go past the page cache.
    pub direct: bool,
}

impl Default for DiskOptions {
    fn default() -> Self {
        Self { synced: true, direct: false }
    }
}

/// Opens a directory, which is then this process's alone.
pub fn open_disk(dir: &Path, writing: DiskOptions) -> Result<Arc<dyn Disk>> {
    let disk = LocalDisk::open(dir)?;
    let disk = if writing.synced { disk } else { disk.unsynced() };
    Ok(Arc::new(if writing.direct { disk.direct() } else { disk }))
}

/// Opens a peer's store on its disk. Chunks that queries read are kept in a
/// share of the peer's memory.
pub fn open_store(disk: Arc<dyn Disk>, peer: PeerId, memory_bytes: u64) -> Result<Arc<dyn Store>> {
    let cache_bytes = MemoryShares::of(memory_bytes).own_chunks;
    let config = StoreConfig { cache_bytes, has_ballast: true, ..StoreConfig::new(peer, OsRng::key()?) };
    Ok(Arc::new(LocalStore::open(disk, config)?))
}

/// The engine of a peer with so much memory.
pub fn engine_config(threads: usize, spill_dir: impl Into<PathBuf>, memory_bytes: u64) -> EngineConfig {
    let shares = MemoryShares::of(memory_bytes);
    EngineConfig {
        column_cache_bytes: shares.columns,
        exchange_memory_bytes: shares.exchange,
        working_memory_bytes: shares.working,
        ..EngineConfig::new(threads, spill_dir)
    }
}

/// Runs programs for jobs, below a directory that is theirs alone. For
/// [`EngineConfig::programs`], where the owner of the machine allows it.
pub fn programs(dir: &Path) -> Result<Arc<dyn Programs>> {
    Ok(Arc::new(LocalPrograms::new(dir)?))
}

/// Like [`programs`], with GPUs, memory and labels for programs that ask for them.
pub fn programs_with(dir: &Path, offer: ProgramOffer) -> Result<Arc<dyn Programs>> {
    Ok(Arc::new(LocalPrograms::with_offer(dir, offer)?))
}

/// Boxed, so that the network and the engine are set up by code of this crate, and not compiled again by each caller.
fn start_in_span(parts: Parts, remote: RemoteConfig) -> BoxFuture<'static, Result<RunningPeer>> {
    let span = tracing::info_span!("peer", id = %parts.network.peer().short());
    Box::pin(start(parts, remote, TokioSpawner::new(span.clone())).instrument(span))
}

async fn start(parts: Parts, remote: RemoteConfig, spawner: TokioSpawner) -> Result<RunningPeer> {
    let id = parts.network.peer();
    let clock = SystemClock::new();
    let incarnation = next_incarnation(&*parts.store, &clock)?;
    let configured = PeerInfo { id, incarnation, ..parts.info };
    let mut info = remembered_role(&*parts.store, configured, &parts.role)?;
    let remote = Remote::new(RemoteConfig { spool_dir: parts.engine.spill_dir.clone(), ..remote })?;
    let programs = parts.engine.programs.clone();
    let engine = Engine::with_remote(parts.engine, id, front_ends(), Some(remote.clone()))?;
    engine.warm_up();
    let databases = GuardedDatabases::new(remote.dialer(), parts.network.secrets());
    let connectors = Arc::new(Connectors::new(remote.dialer(), databases.connector()));
    engine.reach_databases(databases.clone());
    let engine: Arc<dyn Compute> = engine;
    let rng = Arc::new(OsRng::new()?);
    let secrets = parts.network.secrets();
    let (transport, inbound) = connect(parts.network, &info).await?;
    let addresses = transport.addresses();
    info.addresses = addresses.iter().take(PeerInfo::ADDRESSES_MAX).cloned().collect();
    let spawner = Arc::new(spawner);
    let ports = Ports {
        transport: transport.clone(),
        store: parts.store.clone(),
        compute: engine,
        clock: Arc::new(clock),
        rng,
        spawner: spawner.clone(),
        files: parts.files,
    };
    let mut config = PeerConfig::new(info);
    let shares = MemoryShares::of(parts.memory_bytes);
    config.bounds.chunk_cache_bytes = shares.remote_chunks;
    shares.limit_copies(&mut config);
    config.secrets = secrets;
    (config.join, config.form) = (parts.join, parts.form);
    match Peer::start(config, ports, inbound).await {
        Ok(peer) => {
            spawner.spawn("database secrets", Box::pin(databases.follow_secrets(peer.clone())));
            peer.use_connector(connectors.clone());
            let memory_bytes = parts.memory_bytes;
            peer.use_process_meter(move || process_usage(memory_bytes));
            peer.limit_remote_cache(shares.remote_files);
            peer.limit_answer_cache(shares.answers);
            peer.limit_upload_memory(shares.uploads);
            Ok(RunningPeer { peer, addresses, transport, spawner, store: parts.store, connector: connectors, programs })
        }
        Err(error) => {
            transport.close().await;
            Err(error)
        }
    }
}

/// The languages that the engine has beside SQL.
fn front_ends() -> Vec<Arc<dyn FrontEnd>> {
    vec![
        #[cfg(feature = "spark")]
        Arc::new(shoal_spark_resolver::SparkFrontEnd),
    ]
}

async fn connect(network: Network, info: &PeerInfo) -> Result<(Arc<dyn Transport>, mpsc::Receiver<Inbound>)> {
    match network {
        Network::Mesh { identity, secrets, listen, advertise, mdns } => {
            let secret = Secret::from_text(secrets.current.reveal())?;
            let config = NetConfig { listen, advertise, mdns, ..NetConfig::new(identity, secret, info.clone()) };
            let (transport, inbound) = shoal_net::start(config).await?;
            transport.admit_by(&secrets)?;
            Ok((transport, inbound))
        }
        Network::Alone(peer) => Ok(NullTransport::transport(peer)),
    }
}
