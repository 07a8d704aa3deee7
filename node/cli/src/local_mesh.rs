//! A mesh of peer processes on this machine, for the time of a command.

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

/// How long the peers may take to be one mesh, and what each adds to it.
const READY_TIME: Duration = Duration::from_secs(60);
const READY_TIME_PER_PEER: Duration = Duration::from_secs(2);

/// What the mesh is to be like.
#[derive(Debug, Clone)]
pub struct MeshOptions {
    pub peers: u16,
    /// The binary of the peers, which may be of another release; this one when `None`.
    pub program: Option<PathBuf>,
    /// Where the peers keep their data; a temporary directory when `None`.
    pub dir: Option<PathBuf>,
    /// Copies of each chunk; as many as the mesh in `dir` has when `None`, and in a new one as usual.
    pub replicas: Option<u32>,
    /// Tasks at once on each peer; when `None` the cores are shared out, at least two to each.
    pub slots: Option<u32>,
    /// The memory of each peer; when `None` the machine's is shared out.
    pub memory_bytes: Option<u64>,
    pub writing: WriteMode,
    /// Whether the peers run programs.
    pub allow_exec: bool,
    /// How long to wait for the peers to be one mesh; when `None` it grows
    /// with their number.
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
            writing,
            allow_exec: false,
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

/// Peers that this process started. Dropped, they are killed.
pub struct LocalMesh {
    pub children: Vec<Child>,
    place: MeshDir,
}

impl LocalMesh {
    /// Starts the peers and waits until they are one mesh.
    pub async fn start(options: &MeshOptions, machine_memory_bytes: u64) -> Result<Self, Failure> {
        let place = MeshDir::new(options.dir.clone())?;
        // Dropped on any way out, the children are killed.
        let mut mesh = Self { children: Vec::new(), place };
        mesh.spawn(options, machine_memory_bytes).await?;
        Ok(mesh)
    }

    async fn spawn(&mut self, options: &MeshOptions, machine_memory_bytes: u64) -> Result<(), Failure> {
        let time = options.timeout.unwrap_or(READY_TIME + READY_TIME_PER_PEER * u32::from(options.peers));
        let deadline = tokio::time::Instant::now() + time;
        let secret = Home::locate(Some(&self.place.dir))?;
        secret.create()?;
        secret.secret(None, None, false)?;
        let shared = child::Options {
            program: options.program.clone(),
            secret_file: secret.secret_file(),
            replicas: options.replicas,
            slots: options.slots.unwrap_or_else(|| options.default_slots()),
            memory_bytes: options.memory_bytes.unwrap_or(machine_memory_bytes / u64::from(options.peers.max(1))),
            writing: options.writing,
            allow_exec: options.allow_exec,
        };
        for number in 1..=options.peers {
            let dir = self.place.dir.join(format!("peer-{number}"));
            // The others need the first one's address.
            let join = self.children.first().and_then(Child::address);
            self.children.push(Child::spawn(number, &dir, join, &shared)?);
            if number == 1 {
                ready::await_addresses(&mut self.children, deadline).await?;
            }
        }
        ready::await_addresses(&mut self.children, deadline).await?;
        ready::await_one_mesh(&mut self.children, deadline).await
    }

    /// Where the peers' directories are.
    pub fn dir(&self) -> &Path {
        &self.place.dir
    }

    /// The gateways of all peers.
    pub fn gateways(&self) -> Vec<String> {
        self.children.iter().filter_map(Child::gateway).collect()
    }

    /// For one of the peers.
    pub fn client(&self, at: usize) -> Result<Client, Failure> {
        match self.gateways().get(at) {
            Some(gateway) => Ok(Client::new(gateway)?),
            None => Err(Failure::mesh("there are not that many peers", "")),
        }
    }

    /// For the last of the peers that live.
    pub fn living_client(&mut self) -> Result<Client, Failure> {
        for child in self.children.iter_mut().rev() {
            if child.poll_exit()?.is_none()
                && !child.is_dead()
                && let Some(gateway) = child.gateway()
            {
                return Ok(Client::new(&gateway)?);
            }
        }
        Err(Failure::mesh("all peers are gone", ""))
    }

    /// kill -9 of the peer with that name; whether there was one to kill.
    pub fn kill(&mut self, name: &str) -> bool {
        self.children.iter_mut().any(|child| child.name() == name && child.kill())
    }

    /// Stops all peers in order.
    pub async fn stop(mut self) {
        child::stop_all(std::mem::take(&mut self.children)).await;
    }
}

/// Where the peers' directories are.
struct MeshDir {
    dir: PathBuf,
    /// Removed at the end, when nobody asked to keep it.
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
