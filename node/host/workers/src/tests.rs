//! Real worker processes, beside a peer that has no engine.
//!
//! The shipped file is a short script that starts this test binary, so that no test compresses a large executable.

mod callbacks;
mod cancellation;
mod crashes;
mod program;
mod starting;
mod storage;

use std::env::consts::{ARCH, OS};
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use shoal_mesh::Mesh;
use shoal_mesh::host::{self, DiskOptions, MeshParts, Network, OsRng, PeerParts, PeerStore, StartedPeer, SystemPorts};
use shoal_messages::Capabilities;
use shoal_programs::{LocalPrograms, ProgramOffer};
use shoal_runtime::{PackedShipment, remembered_secrets};
use shoal_types::{
    ChunkId, Error, Executable, ExecutablePlatform, PeerInfo, RoleChange, SecretText, Shipment, WorkerLimits,
};
use tempfile::TempDir;

use self::program::{ACT, Action};
use crate::Workers;

const MEMORY_BYTES: u64 = 1 << 30;

/// So little that larger outputs are spilled, both in the worker and in the peer.
const OUTPUT_BYTES: u64 = 1 << 20;

const SLOTS: u32 = 3;

/// A peer that runs workers, and a guest that ships [`program`].
struct Fixture {
    mesh: Mesh,
    programs: LocalPrograms,
    host: StartedPeer,
    guest: StartedPeer,
    dir: TempDir,
}

impl Fixture {
    async fn start() -> Self {
        Self::start_with("", WorkerLimits::default()).await
    }

    /// `prelude` is shell code that runs before each worker.
    async fn start_with(prelude: &str, limits: WorkerLimits) -> Self {
        let dir = tempfile::Builder::new().prefix("it's a peer").tempdir().unwrap();
        let programs = LocalPrograms::new(&dir.path().join("programs"), ProgramOffer::default()).unwrap();
        let (host, _) =
            start_peer(&dir.path().join("host"), Some(programs.clone()), Capabilities::stock(), Vec::new()).await;
        let packed = pack(prelude, limits);
        let tasks = shoal_mesh::ship(program::tasks).with_shipment_id(Some(packed.shipment.id.clone()));
        let (guest, mesh) =
            start_peer(&dir.path().join("guest"), None, tasks.capabilities().unwrap(), host.addresses()).await;
        guest.peer.ship_code(packed);
        mesh.wait_for_peers(2).await.unwrap();
        Self { mesh, programs, host, guest, dir }
    }

    /// The input of [`ACT`]. Each attempt adds its process id to the journal with this name.
    fn input(&self, journal: &str, action: Action) -> (PathBuf, Action) {
        (self.dir.path().join(journal), action)
    }

    async fn act(&self, journal: &str, action: Action) -> Result<u32, Error> {
        self.mesh.call(ACT, self.input(journal, action)).await
    }

    /// Submits a job, and waits until its task has begun.
    async fn begin(&self, journal: &str, action: Action) -> shoal_mesh::Job<u32> {
        let job = self.mesh.submit(ACT, [self.input(journal, action)]).await.unwrap();
        wait_until(|| !self.attempts(journal).is_empty()).await;
        job
    }

    fn attempts(&self, journal: &str) -> Vec<u32> {
        let text = fs::read_to_string(self.dir.path().join(journal)).unwrap_or_default();
        text.lines().map(|pid| pid.parse().unwrap()).collect()
    }

    fn executables(&self) -> Vec<PathBuf> {
        fs::read_dir(self.programs.executables_dir()).unwrap().map(|entry| entry.unwrap().path()).collect()
    }
}

fn pack(prelude: &str, limits: WorkerLimits) -> PackedShipment {
    let binary = std::env::current_exe().unwrap();
    let entry = "tests::program::ship_returns_except_in_a_worker";
    let script = format!("#!/bin/sh\n{prelude}\nexec '{}' --exact {entry} --nocapture\n", binary.display());
    let registry = program::tasks().registry_fingerprint();
    let executable = Executable {
        platform: ExecutablePlatform { system: OS.into(), processor: ARCH.into(), loader: None, glibc: None },
        hash: ChunkId::of(script.as_bytes()),
        bytes: script.len() as u64,
        chunks: Vec::new(),
        functions: Some(registry.functions),
    };
    let shipment = Shipment {
        variables: std::collections::BTreeMap::new(),
        id: "0".repeat(32),
        program: "tests".into(),
        built_ms: 1,
        executables: vec![executable],
        registry: registry.names,
        limits,
    };
    let pieces = script.as_bytes().chunks(64).map(|piece| lz4_flex::block::compress(piece).into()).collect();
    PackedShipment { shipment, pieces: vec![pieces] }
}

async fn start_peer(
    dir: &Path,
    programs: Option<LocalPrograms>,
    capabilities: Capabilities,
    join: Vec<String>,
) -> (StartedPeer, Mesh) {
    fs::create_dir(dir).unwrap();
    let disk = host::open_disk(dir, DiskOptions { synced: false, direct: false }).unwrap();
    let own = PeerStore::open(dir, disk, MEMORY_BYTES, !join.is_empty()).unwrap();
    let form = join.is_empty();
    let PeerStore { identity, peer, store, .. } = if form { own } else { own.into_guest().unwrap() };
    let system = SystemPorts::new(peer);
    let clock = system.clock();
    let spawner = system.spawner();
    let workers = Workers::new(peer, &system, programs, dir.to_owned(), OUTPUT_BYTES, SLOTS);
    let secret = blake3::hash(dir.parent().unwrap().as_os_str().as_encoded_bytes()).to_string();
    let secrets = remembered_secrets(&*store, SecretText::new(secret)).unwrap();
    let listen = vec![([127, 0, 0, 1], 0).into()];
    let info = PeerInfo { slots: SLOTS, ..host::this_machine(peer) };
    let parts = PeerParts {
        network: Network::Mesh { identity, secrets, listen, advertise: Vec::new(), mdns: false },
        store,
        compute: workers.compute().without_engine(),
        rust: Some(Arc::new(workers.compute())),
        capabilities,
        memory_bytes: MEMORY_BYTES,
        files: None,
        connector: None,
        info: if form { info } else { info.into_guest() },
        role: RoleChange::default(),
        join,
        form,
    };
    let started = StartedPeer::start(parts, system).await.unwrap();
    workers.attach(&started.peer).unwrap();
    started.peer.host_named_actors(None);
    host::wait_until_joined(&started.peer, None, true).await.unwrap();
    let parts = MeshParts::new(started.peer.clone(), clock, spawner, Arc::new(OsRng::new().unwrap()));
    (started, Mesh::simulated(workers.compute(), parts))
}

async fn wait_until(holds: impl Fn() -> bool) {
    let poll = async {
        while !holds() {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(120), poll).await.unwrap();
}

async fn wait_for_exit(pid: u32) {
    wait_until(|| fs::read_link(format!("/proc/{pid}/exe")).is_err()).await;
}

fn kill(pid: u32) {
    assert!(std::process::Command::new("sh").args(["-c", &format!("kill -9 {pid}")]).status().unwrap().success());
}

#[track_caller]
fn assert_mentions(error: &Error, words: &[&str]) {
    assert!(words.iter().all(|word| format!("{error} {error:?}").contains(word)), "{words:?} in {error:?}");
}
