//! The options of a peer, and its start.

use std::fmt;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use futures::future::BoxFuture;
use shoal_chunker::SpoolDir;
use shoal_net::Secret;
use shoal_ports::Rng;
use shoal_runtime::{PackedShipment, Peer, ready_layout, remembered_layout, remembered_name, remembered_secrets};
use shoal_tasks::{TaskCompute, TaskComputeConfig, TaskOffer, Tasks};
use shoal_types::{Error, Layout, PeerInfo, Result, RoleChange, SecretText};

use crate::host::data_dir::DataDir;
use crate::host::invite::Invite;
use crate::host::{
    self, DiskOptions, Invitation, MemoryShares, Network, OsRng, Patience, PeerParts, PeerStore, StartedPeer,
    SystemPorts,
};
use crate::parts::MeshParts;
use crate::task_mesh::MeshLink;
use crate::threads::SystemThreads;
use crate::{Mesh, joining, leaving};

/// The most tasks that a peer runs at once.
const SLOTS_MAX: u32 = 1_024;

/// The options of a peer. Without an invite, its first start forms a new mesh.
#[derive(Clone, Default)]
#[must_use = "a builder does nothing until it is started"]
pub struct MeshBuilder {
    tasks: Tasks,
    invite: Option<SecretText>,
    dir: Option<PathBuf>,
    is_temporary: bool,
    is_guest: bool,
    name: Option<String>,
    listen: Option<SocketAddr>,
    advertise: Vec<String>,
    slots: Option<u32>,
    memory_bytes: Option<u64>,
    replicas: Option<u32>,
    role: RoleChange,
    offer: TaskOffer,
}

impl MeshBuilder {
    /// The tasks that this peer runs. It can submit others too.
    pub fn tasks(self, tasks: Tasks) -> Self {
        Self { tasks, ..self }
    }

    /// Joins the mesh of this line, from [`Mesh::invite`] or `shoal invite`.
    ///
    /// An invite is full trust: with it a program reads, changes and deletes all data of the mesh.
    pub fn invite(self, line: impl Into<String>) -> Self {
        Self { invite: Some(SecretText::new(line.into())), ..self }
    }

    /// Where the peer keeps its identity and its data. One process at a time may use a directory.
    ///
    /// The default is `~/.local/share/shoal-NAME` for the program `NAME`, and a temporary one for a guest.
    /// On Windows it is `%LOCALAPPDATA%\shoal-NAME`.
    pub fn dir(self, dir: impl Into<PathBuf>) -> Self {
        Self { dir: Some(dir.into()), is_temporary: false, ..self }
    }

    /// Keeps the data in a directory that is deleted when the peer stops, for tests and trials.
    ///
    /// Such a member hands its data over and leaves its mesh when it is stopped or dropped. One that is killed cannot,
    /// and counts as a failed member for good: to try something on a mesh that matters, be a [guest](Self::guest).
    pub fn temporary(self) -> Self {
        Self { dir: None, is_temporary: true, ..self }
    }

    /// Makes the peer a guest: it runs tasks and submits jobs, keeps no data, and may go at any time.
    pub fn guest(self) -> Self {
        Self { is_guest: true, ..self }
    }

    /// What people call the peer. The default is its name of the last start, or that of the machine.
    pub fn name(self, name: impl Into<String>) -> Self {
        Self { name: Some(name.into()), ..self }
    }

    /// Where it listens for other peers; port 0 takes a free one. The default is port 7400 of all addresses, or the next.
    pub fn listen(self, address: impl Into<SocketAddr>) -> Self {
        Self { listen: Some(address.into()), ..self }
    }

    /// Adds an address, as `HOST:PORT`, at which others reach it if that is not where it listens.
    pub fn advertise(mut self, address: impl Into<String>) -> Self {
        self.advertise.push(address.into());
        self
    }

    /// How many tasks it runs at once: 1 to 1,024. The default is one for each core, as far as the memory bears that.
    pub fn slots(self, slots: u32) -> Self {
        Self { slots: Some(slots), ..self }
    }

    /// The memory from which its caches and buffers take their shares, in bytes. The default is the machine's.
    pub fn memory(self, bytes: u64) -> Self {
        Self { memory_bytes: Some(bytes), ..self }
    }

    /// The copies of each chunk in the mesh that it forms or joins. The default is 3.
    pub fn replicas(self, replicas: u32) -> Self {
        Self { replicas: Some(replicas), ..self }
    }

    /// Peers that may fail together have one zone, and copies go to different zones. The default is the machine.
    pub fn zone(mut self, zone: impl Into<String>) -> Self {
        self.role.zone = Some(zone.into());
        self
    }

    /// Its share of the data relative to the others'. The default is 100.
    pub fn weight(mut self, weight: u32) -> Self {
        self.role.weight = Some(weight);
        self
    }

    /// Gives the peer a label that jobs can ask for with [`Submission::label`](crate::Submission::label).
    pub fn label(mut self, name: impl Into<String>, value: impl Into<String>) -> Self {
        self.offer.labels.insert(name.into(), value.into());
        self
    }

    /// Offers the first `count` GPUs of this process to jobs that ask with [`Submission::gpus`](crate::Submission::gpus).
    pub fn gpus(mut self, count: u8) -> Self {
        self.offer.gpus = count.into();
        self
    }

    /// Starts the peer on the current tokio runtime, and returns once it is in its mesh.
    ///
    /// # Errors
    /// Those of the options, the directory and the address; and if the invite's mesh is not reached in 20 seconds.
    pub fn start(mut self) -> BoxFuture<'static, Result<Mesh>> {
        Box::pin(async move {
            crate::worker::refuse_in_worker()?;
            self.check()?;
            self.tasks.capabilities()?;
            let invite = self.invite.as_ref().map(|line| line.reveal().parse::<Invite>()).transpose();
            let hint = "give the text of Mesh::invite, or that of shoal invite, with nothing before or after it";
            let invite = invite.map_err(|why| Error::invalid(format!("that is no invite: {why}"), hint))?;
            let packed = self.pack_shipment().await?;
            let tasks = self.tasks.clone();
            let is_temporary = self.is_temporary || self.is_guest && self.dir.is_none();
            let temporary = is_temporary.then(temporary_dir).transpose()?;
            let dir = match (&temporary, &self.dir) {
                (Some(temporary), _) => temporary.path().to_owned(),
                (None, Some(dir)) => dir.clone(),
                (None, None) => default_dir()?,
            };
            let (opened_dir, replicas) = (dir.clone(), self.replicas);
            let memory_bytes = self.memory_bytes.unwrap_or_else(host::memory_bytes);
            let joins = invite.is_some();
            let mut own = blocking(move || open_directory(&opened_dir, memory_bytes, replicas, joins)).await?;
            let reserved = host::listening_addresses(self.listen);
            let listen = reserved.value.clone();
            let mut knows_mesh = true;
            if let Some(invite) = invite.clone() {
                let own_ports = listen.iter().map(SocketAddr::port).collect();
                (own, knows_mesh) = Invitation { invite, own_ports, patience: Patience::Bounded }.accept(own).await?;
            }
            let (opened_dir, given) = (dir.clone(), invite.clone());
            let OpenedPeer { parts, system, compute, link, founds_mesh } =
                blocking(move || self.open(&opened_dir, own, listen, memory_bytes, given.as_ref())).await?;
            let secret = host::secrets_of(&parts.network).current;
            let clock = system.clock();
            let spawner = system.spawner();
            let rng = Arc::new(OsRng::new()?);
            let started = StartedPeer::start(parts, system).await?;
            compute.attach(&started.peer);
            started.peer.host_named_actors(Some(compute.actor_runner()));
            let shared = MeshParts::new(started.peer.clone(), clock, spawner, rng);
            if let Some(packed) = packed {
                started.peer.ship_code(packed);
                let peer = started.peer.clone();
                shared.actors.ship(&tasks, move || peer.own_shipment());
            }
            link.connect(&shared);
            let joined = joining::wait_until_joined(&started.peer, invite.as_ref(), knows_mesh).await;
            // The secret of a mesh that was not joined is not kept.
            if let Err(error) = joined.and_then(|()| DataDir(&dir).store_secret(&secret)) {
                leaving::stop((started, temporary)).await;
                return Err(error);
            }
            if founds_mesh && !is_temporary {
                tracing::warn!(dir = %dir.display(), "founded a new mesh; to join one instead, give MeshBuilder::invite");
            }
            host::LibraryFile::write(&dir, &started.addresses());
            started.peer.spawn_supervised("secret file", dir, keep_secrets);
            Ok(Mesh::new(started, compute, shared, temporary, founds_mesh))
        })
    }

    /// Packs the program's executables if it ships them.
    async fn pack_shipment(&mut self) -> Result<Option<PackedShipment>> {
        let tasks = self.tasks.clone();
        let packed = blocking(move || host::shipping::pack(&tasks)).await?;
        let id = packed.as_ref().map(|packed| packed.shipment.id.clone());
        self.tasks = std::mem::take(&mut self.tasks).with_shipment_id(id);
        Ok(packed)
    }

    fn check(&self) -> Result<()> {
        let refuse = |what: String, hint: &str| Err(Error::invalid(what, hint));
        if cfg!(panic = "abort") {
            tracing::warn!("this program is built with panic = \"abort\", so a task that panics ends its peer");
        }
        if let Some(slots) = self.slots.filter(|slots| !(1..=SLOTS_MAX).contains(slots)) {
            return refuse(format!("a peer has 1 to {SLOTS_MAX} slots, not {slots}"), "one without tasks runs none");
        }
        if let Some(replicas) = self.replicas.filter(|replicas| !(1..=Layout::REPLICAS_MAX).contains(replicas)) {
            return refuse(
                format!("a mesh keeps 1 to {} copies of each chunk, not {replicas}", Layout::REPLICAS_MAX),
                "",
            );
        }
        if self.name.as_ref().is_some_and(|name| name.is_empty() || name.len() > PeerInfo::WORD_BYTES_MAX) {
            return refuse(format!("the name of a peer has 1 to {} bytes", PeerInfo::WORD_BYTES_MAX), "");
        }
        if self.is_guest && (self.replicas.is_some() || self.role != RoleChange::default()) {
            return refuse("a guest keeps no data, so it takes no replicas, weight or zone".into(), "leave them out");
        }
        self.role.check()
    }

    /// Makes the parts of the peer. It blocks.
    fn open(
        self,
        dir: &Path,
        own: PeerStore,
        listen: Vec<SocketAddr>,
        memory_bytes: u64,
        invite: Option<&Invite>,
    ) -> Result<OpenedPeer> {
        let data = DataDir(dir);
        let tasks = self.tasks.or_build_name(host::executable::own_build);
        let capabilities = tasks.capabilities()?;
        let stored = data.stored_secret()?;
        let secret = match (invite, &stored) {
            (Some(invite), _) => invite.secret.clone(),
            (None, Some(stored)) => stored.clone(),
            (None, None) if self.is_guest => {
                return Err(Error::invalid("a guest needs a mesh to join", "give it an invite"));
            }
            (None, None) => {
                let rng = OsRng::new()?;
                Secret::generate(&mut |bytes| rng.fill(bytes))
            }
        };
        let PeerStore { identity, peer, store, .. } = if self.is_guest { own.into_guest()? } else { own };
        let secrets = remembered_secrets(&*store, SecretText::new(secret))?;
        DataDir(&data.spill()).create()?;
        let (system, slots) =
            (SystemPorts::new(peer), self.slots.unwrap_or_else(|| host::slots(host::cores(), memory_bytes)));
        let link = MeshLink::default();
        let compute = TaskCompute::new(TaskComputeConfig {
            peer,
            tasks,
            threads: link.threads(SystemThreads::new(peer, slots)),
            spawner: system.spawner(),
            clock: system.clock(),
            memory_bytes: MemoryShares::of(memory_bytes).exchange,
            spill_dir: Some(Arc::new(SpoolDir { path: data.spill(), peer })),
            small_chunks: None,
        });
        compute.offer(self.offer);
        let name = self.name.or(remembered_name(&*store)?).unwrap_or_else(host::host_name);
        let info = PeerInfo { name, slots, replicas: self.replicas, ..host::this_machine(peer) };
        let mdns = !listen.iter().all(|address| address.ip().is_loopback());
        let founds_mesh = invite.is_none() && !self.is_guest && remembered_layout(&*store)?.is_none();
        let parts = PeerParts {
            network: Network::Mesh { identity, secrets, listen, advertise: self.advertise, mdns },
            store,
            compute: compute.without_engine(),
            rust: Some(Arc::new(compute.clone())),
            capabilities,
            memory_bytes,
            files: None,
            connector: None,
            info: if self.is_guest { info.into_guest() } else { info },
            role: self.role,
            join: invite.map(|invite| invite.addresses.clone()).unwrap_or_default(),
            form: invite.is_none(),
        };
        Ok(OpenedPeer { parts, system, compute, link, founds_mesh })
    }
}

struct OpenedPeer {
    parts: PeerParts,
    system: SystemPorts,
    compute: TaskCompute,
    link: MeshLink,
    founds_mesh: bool,
}

/// Opens the identity and the store in a directory. It blocks.
fn open_directory(dir: &Path, memory_bytes: u64, replicas: Option<u32>, joins: bool) -> Result<PeerStore> {
    host::raise_open_files_limit();
    DataDir(dir).create()?;
    // The lock of the disk ensures that no other process is this peer.
    let disk = host::open_disk(dir, DiskOptions::default()).map_err(|error| match error {
        Error::Invalid { .. } => error.with_hint("give each peer of a machine a MeshBuilder::dir of its own"),
        other => other,
    })?;
    let own = PeerStore::open(dir, disk, memory_bytes, joins)?;
    ready_layout(&*own.store, own.peer, replicas)?;
    Ok(own)
}

async fn blocking<T: Send + 'static>(work: impl FnOnce() -> Result<T> + Send + 'static) -> Result<T> {
    tokio::task::spawn_blocking(work).await.map_err(|error| Error::bug(error.to_string()))?
}

impl fmt::Debug for MeshBuilder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("MeshBuilder").field("tasks", &self.tasks).field("dir", &self.dir).finish_non_exhaustive()
    }
}

fn temporary_dir() -> Result<tempfile::TempDir> {
    tempfile::Builder::new().prefix("shoal-").tempdir().map_err(|error| {
        Error::invalid(format!("cannot make a temporary directory: {error}"), "set TMPDIR, or give MeshBuilder::dir")
    })
}

fn default_dir() -> Result<PathBuf> {
    let data = host::user_data_dir();
    let program = std::env::current_exe().ok().and_then(|path| Some(path.file_name()?.to_str()?.to_owned()));
    let program = program.as_deref().map(|name| name.strip_suffix(std::env::consts::EXE_SUFFIX).unwrap_or(name));
    let dir = data.zip(program).map(|(data, program)| data.join(format!("shoal-{program}")));
    dir.ok_or_else(|| Error::invalid("there is no home directory to keep data in", "name one with MeshBuilder::dir"))
}

/// Stores the mesh's secret whenever it changes.
async fn keep_secrets(peer: Peer, dir: PathBuf) {
    loop {
        let ((seen, secrets), dir) = (peer.secrets(), dir.clone());
        if let Ok(Err(error)) = tokio::task::spawn_blocking(move || DataDir(&dir).store_secret(&secrets.current)).await
        {
            tracing::warn!(%error, "could not store the new secret");
        }
        peer.secrets_after(seen).await;
    }
}
