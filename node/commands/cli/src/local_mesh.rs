//! A mesh of child processes on this machine that lasts for one command.

mod child;
mod ready;

use std::path::{Path, PathBuf};
use std::time::Duration;

use shoal_gateway::Client;
use tempfile::TempDir;

pub use self::child::Child;
use crate::failure::Failure;
use crate::home::Home;
use crate::threads::cores;

/// The default time limit for forming the mesh: a base, and an addition per peer.
const READY_TIME: Duration = Duration::from_secs(60);
const READY_TIME_PER_PEER: Duration = Duration::from_secs(2);

/// The configuration of a local mesh.
#[derive(Debug, Clone)]
pub struct MeshOptions {
    pub peers: u16,
    /// The peers' binary, which may be another release. `None` means this binary.
    pub program: Option<PathBuf>,
    /// Where the peers keep their data; a temporary directory when `None`.
    pub dir: Option<PathBuf>,
    /// Copies of each chunk. `None` keeps the number of the mesh in `dir`, or the default for a new mesh.
    pub replicas: Option<u32>,
    /// Concurrent tasks on each peer. `None` means [`Self::default_slots`].
    pub slots: Option<u32>,
    /// The memory of each peer. `None` divides the machine's memory equally.
    pub memory_bytes: Option<u64>,
    /// Each peer's memory for kept answers; `None` leaves it to the peer. By default 0, so that measurements compute.
    pub answer_cache_bytes: Option<u64>,
    pub writing: WriteMode,
    /// Whether the peers run programs.
    pub allow_exec: bool,
    /// The options of `shoal up` for what each peer offers to programs.
    pub offer: Vec<String>,
    /// Whether only the first peer listens, so that the others talk through it.
    pub is_relayed: bool,
    pub network: Network,
    /// The time limit for forming the mesh. The default grows with the number of peers.
    pub timeout: Option<Duration>,
}

impl Default for MeshOptions {
    fn default() -> Self {
        let writing = WriteMode::default();
        Self {
            peers: 3,
            program: None,
            dir: None,
            replicas: None,
            slots: None,
            memory_bytes: None,
            answer_cache_bytes: Some(0),
            writing,
            allow_exec: false,
            offer: Vec::new(),
            is_relayed: false,
            network: Network::default(),
            timeout: None,
        }
    }
}

impl MeshOptions {
    /// A peer's share of the cores, but at least two: with one task each, cores
    /// stand idle at the end of every stage.
    pub fn default_slots(&self) -> u32 {
        u32::try_from(cores() / usize::from(self.peers)).unwrap_or(1).max(2)
    }
}

/// What the peers meet of a real network.
#[derive(Debug, Clone, Copy, Default)]
pub struct Network {
    /// Whether each has a host name of its own, so that it compresses what it sends.
    pub has_hosts: bool,
    /// What each sends at most, and receives.
    pub link_bytes_per_second: Option<u64>,
}

/// How the peers write to their disks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct WriteMode {
    /// Whether a peer syncs a write before it acknowledges it; `--unsynced` if not.
    pub synced: bool,
    /// Whether large chunks bypass the page cache: `--direct-io`.
    pub direct: bool,
}

impl Default for WriteMode {
    fn default() -> Self {
        Self { synced: true, direct: false }
    }
}

/// Peers that this process started. Dropping the mesh kills them.
pub struct LocalMesh {
    pub children: Vec<Child>,
    place: MeshDir,
    /// What the peers were started with.
    shared: child::Options,
}

impl LocalMesh {
    /// Starts the peers and waits until they are one mesh.
    /// Each peer also serves the protocols in `faces`, such as `s3`.
    pub async fn start(options: &MeshOptions, faces: &[&str], machine_memory_bytes: u64) -> Result<Self, Failure> {
        let place = MeshDir::new(options.dir.clone())?;
        let secret = Home::locate(Some(&place.dir))?;
        secret.create()?;
        secret.secret(Home::exported_secret(), false)?;
        let shared = child::Options {
            program: options.program.clone(),
            secret_file: secret.secret_file(),
            replicas: options.replicas,
            slots: options.slots.unwrap_or_else(|| options.default_slots()),
            memory_bytes: options.memory_bytes.unwrap_or(machine_memory_bytes / u64::from(options.peers.max(1))),
            answer_cache_bytes: options.answer_cache_bytes,
            writing: options.writing,
            allow_exec: options.allow_exec,
            offer: options.offer.clone(),
            is_guest: false,
            is_relayed: options.is_relayed,
            network: options.network,
            faces: faces.iter().map(|face| format!("--{face}=127.0.0.1:0")).collect(),
        };
        // Dropping the mesh kills the children, on any return path.
        let mut mesh = Self { children: Vec::new(), place, shared };
        mesh.spawn(options).await?;
        Ok(mesh)
    }

    async fn spawn(&mut self, options: &MeshOptions) -> Result<(), Failure> {
        let time = options.timeout.unwrap_or(READY_TIME + READY_TIME_PER_PEER * u32::from(options.peers));
        let deadline = tokio::time::Instant::now() + time;
        for number in 1..=options.peers {
            let dir = self.place.dir.join(format!("peer-{number}"));
            // The other peers join at the first one's address.
            let join = self.children.first().and_then(Child::address);
            self.children.push(Child::spawn(number, &dir, join, &self.shared)?);
            if number == 1 {
                ready::await_addresses(&mut self.children, deadline).await?;
            }
        }
        ready::await_addresses(&mut self.children, deadline).await?;
        ready::await_one_mesh(&mut self.children, deadline).await
    }

    /// Starts one more peer as a guest, and waits until it listens. It may not have joined yet.
    pub async fn start_guest(&mut self) -> Result<(), Failure> {
        let number = u16::try_from(self.children.len() + 1).unwrap_or(u16::MAX);
        let dir = self.place.dir.join(format!("peer-{number}"));
        let join = self.children.first().and_then(Child::address);
        let options = child::Options { is_guest: true, replicas: None, ..self.shared.clone() };
        self.children.push(Child::spawn(number, &dir, join, &options)?);
        ready::await_addresses(&mut self.children, tokio::time::Instant::now() + READY_TIME).await
    }

    /// Stops the last peer gracefully and starts it again. Returns when it was started, once it listens.
    pub async fn restart_last(&mut self) -> Result<std::time::Instant, Failure> {
        let number = u16::try_from(self.children.len()).unwrap_or(u16::MAX);
        child::stop_all(self.children.pop().into_iter().collect()).await;
        let dir = self.place.dir.join(format!("peer-{number}"));
        let join = self.children.first().and_then(Child::address);
        let started = std::time::Instant::now();
        self.children.push(Child::spawn(number, &dir, join, &self.shared)?);
        ready::await_addresses(&mut self.children, tokio::time::Instant::now() + READY_TIME).await?;
        Ok(started)
    }

    /// The parent of the peers' data directories.
    pub fn dir(&self) -> &Path {
        &self.place.dir
    }

    /// The gateways of all peers.
    pub fn gateways(&self) -> Vec<String> {
        self.children.iter().filter_map(Child::gateway).collect()
    }

    /// The URLs at which the peers serve a protocol.
    pub fn urls(&self, face: &str) -> Vec<String> {
        self.children.iter().filter_map(|child| child.url(face)).collect()
    }

    /// Returns a client of the peer with this index.
    pub fn client(&self, at: usize) -> Result<Client, Failure> {
        match self.gateways().get(at) {
            Some(gateway) => Ok(Client::new(gateway)?.pinned()),
            None => Err(Failure::mesh("there are not that many peers", "")),
        }
    }

    /// Returns a client of the last peer that is still alive.
    pub fn living_client(&mut self) -> Result<Client, Failure> {
        for child in self.children.iter_mut().rev() {
            if child.poll_exit()?.is_none()
                && !child.is_dead()
                && !child.was_killed()
                && let Some(gateway) = child.gateway()
            {
                return Ok(Client::new(&gateway)?.pinned());
            }
        }
        Err(Failure::mesh("all peers are gone", ""))
    }

    /// Kills the named peer with SIGKILL. Returns whether it was alive.
    pub fn kill(&mut self, name: &str) -> bool {
        self.children.iter_mut().any(|child| child.name() == name && child.kill())
    }

    /// Stops all peers gracefully.
    pub async fn stop(mut self) {
        child::stop_all(std::mem::take(&mut self.children)).await;
    }
}

/// The parent of the peers' data directories.
struct MeshDir {
    dir: PathBuf,
    /// Removes the directory on drop, unless the user named one.
    _temporary: Option<TempDir>,
}

impl MeshDir {
    fn new(dir: Option<PathBuf>) -> Result<Self, Failure> {
        if let Some(dir) = dir {
            return Ok(Self { dir, _temporary: None });
        }
        let temporary = tempfile::Builder::new().prefix("shoal-dev-").tempdir().map_err(|error| {
            Failure::request(format!("cannot make a temporary directory: {error}"), "name one: --dir DIR")
        })?;
        Ok(Self { dir: temporary.path().to_path_buf(), _temporary: Some(temporary) })
    }
}
