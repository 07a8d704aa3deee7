//! Puts a peer together: the ports of the real world, and the runtime on them.

use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use shoal_messages::Capabilities;
use shoal_net::{NetConfig, Secret};
use shoal_ports::{
    Clock, Compute, Connector, Disk, Inbound, LocalFiles, Ports, RustExecutor, Spawner, Store, Transport,
};
use shoal_runtime::{Peer, PeerConfig, next_incarnation, remembered_layout, remembered_role};
use shoal_store::{LocalDisk, LocalStore, StoreConfig};
use shoal_types::{PeerId, PeerInfo, Result, RoleChange, SecretText, Secrets};
use tokio::sync::mpsc;
use tracing::{Instrument, Span};

use super::memory::MemoryShares;
use super::null_transport::NullTransport;
use super::peer_store::remember_secret;
use super::system::{OsRng, SystemClock, TokioSpawner, process_usage};

/// How long the tasks of a peer that has stopped may take to end. What is
/// left then ends with the process.
const TASKS_END_TIME_MAX: Duration = Duration::from_secs(5);

/// How a peer reaches others.
pub enum Network {
    /// Over TCP, with the peers that have the secret.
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
}

/// The secrets that admit to a peer's mesh.
pub fn secrets_of(network: &Network) -> Secrets {
    match network {
        Network::Mesh { secrets, .. } => secrets.clone(),
        Network::Alone(_) => Secrets::first(SecretText::new("")),
    }
}

/// What a peer is made of.
pub struct PeerParts {
    pub network: Network,
    pub store: Arc<dyn Store>,
    pub compute: Arc<dyn Compute>,
    pub rust: Option<Arc<dyn RustExecutor>>,
    /// What those two can do.
    pub capabilities: Capabilities,
    /// The memory that the peer may use, in bytes.
    pub memory_bytes: u64,
    /// Local files as tables: only where the peer is alone.
    pub files: Option<Arc<dyn LocalFiles>>,
    /// Connects sources and sinks to brokers and web hooks.
    pub connector: Option<Arc<dyn Connector>>,
    /// What the peer says of itself. Its id and addresses are filled in.
    pub info: PeerInfo,
    /// What of its part in keeping the data is given at this start.
    pub role: RoleChange,
    pub join: Vec<String>,
    /// Whether to form a new mesh at once where none is remembered.
    pub form: bool,
}

/// The clock and the tasks of a peer that is about to start, on the current runtime. Its `Compute` may share them.
pub struct SystemPorts {
    /// All that the peer logs is within it.
    span: Span,
    spawner: Arc<TokioSpawner>,
    clock: Arc<SystemClock>,
}

impl SystemPorts {
    pub fn new(peer: PeerId) -> Self {
        let span = tracing::info_span!("peer", id = %peer.short());
        Self { spawner: Arc::new(TokioSpawner::new(span.clone())), span, clock: Arc::new(SystemClock::new()) }
    }

    pub fn span(&self) -> Span {
        self.span.clone()
    }

    pub fn spawner(&self) -> Arc<dyn Spawner> {
        self.spawner.clone()
    }

    pub fn clock(&self) -> Arc<dyn Clock> {
        self.clock.clone()
    }
}

/// A peer that runs, and the ports that end with it.
pub struct StartedPeer {
    pub peer: Peer,
    /// Where other peers reached it when it started.
    pub first_addresses: Vec<String>,
    transport: Arc<dyn Transport>,
    spawner: Arc<TokioSpawner>,
    store: Arc<dyn Store>,
}

impl StartedPeer {
    /// Boxed, so that the network is set up by code of this crate, and not compiled again by each caller.
    pub fn start(parts: PeerParts, system: SystemPorts) -> BoxFuture<'static, Result<Self>> {
        let span = system.span();
        Box::pin(start(parts, system).instrument(span))
    }

    /// Where other peers reach it now.
    pub fn addresses(&self) -> Vec<String> {
        self.transport.addresses()
    }

    /// Says goodbye to the others, then ends everything.
    pub async fn stop(self) {
        self.peer.stop().await;
        self.transport.close().await;
        if tokio::time::timeout(TASKS_END_TIME_MAX, self.spawner.stop()).await.is_err() {
            tracing::warn!("some tasks did not end in time");
        }
        let store = self.store;
        if let Ok(Err(error)) = tokio::task::spawn_blocking(move || store.register_seal()).await {
            tracing::warn!(%error, "could not seal the register log");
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
    Ok(Arc::new(open_local_store(disk, peer, memory_bytes)?))
}

pub(super) fn open_local_store(disk: Arc<dyn Disk>, peer: PeerId, memory_bytes: u64) -> Result<LocalStore> {
    let shares = MemoryShares::of(memory_bytes);
    let config = StoreConfig {
        cache_bytes: shares.own_chunks,
        register_cache_bytes: shares.register_pages,
        register_log_bytes: shares.register_log,
        has_ballast: true,
        ..StoreConfig::new(peer, OsRng::key()?)
    };
    let store = LocalStore::open(disk, config)?;
    store.check_torn_end(|| {
        Ok(remembered_layout(&store)?.is_some_and(|layout| layout.involves(peer) && layout.everyone().len() > 1))
    })?;
    Ok(store)
}

async fn start(parts: PeerParts, SystemPorts { spawner, clock, .. }: SystemPorts) -> Result<StartedPeer> {
    let PeerParts {
        network,
        store,
        compute,
        rust,
        capabilities,
        memory_bytes,
        files,
        connector,
        info,
        role,
        join,
        form,
    } = parts;
    let (incarnation, version) = (next_incarnation(&*store, &*clock)?, capabilities.version(&info.version));
    let configured = PeerInfo { id: network.peer(), incarnation, version, ..info };
    let mut info = remembered_role(&*store, configured, &role)?;
    let (rng, secrets) = (Arc::new(OsRng::new()?), secrets_of(&network));
    if let Network::Mesh { .. } = network {
        remember_secret(&*store, &secrets.current)?;
    }
    let (transport, inbound) = connect(network, &info).await?;
    let first_addresses = transport.addresses();
    info.addresses = first_addresses.iter().take(PeerInfo::ADDRESSES_MAX).cloned().collect();
    let ports = Ports {
        transport: transport.clone(),
        store: store.clone(),
        compute,
        rust,
        clock,
        rng,
        spawner: spawner.clone(),
        files,
        connector,
    };
    let mut config = PeerConfig::new(info);
    let shares = MemoryShares::of(memory_bytes);
    config.bounds.chunk_cache_bytes = shares.remote_chunks;
    shares.limit_copies(&mut config);
    config.secrets = secrets;
    (config.join, config.form) = (join, form);
    let started = async {
        let peer = Peer::start(capabilities, config, ports, inbound).await?;
        peer.await_witnesses().await.map(|()| peer)
    };
    match started.await {
        Ok(peer) => {
            peer.use_process_meter(move || process_usage(memory_bytes));
            peer.limit_upload_memory(shares.uploads);
            peer.client_budget().limit(usize::try_from(shares.clients).unwrap_or(usize::MAX));
            Ok(StartedPeer { peer, first_addresses, transport, spawner, store })
        }
        Err(error) => {
            transport.close().await;
            Err(error)
        }
    }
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
