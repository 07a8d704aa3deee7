use std::net::SocketAddr;
use std::path::PathBuf;

use shoal_mesh::host::{DiskOptions, Network, cores, memory_bytes, open_disk, open_store, this_machine};
use shoal_remote::{Allowed, RemoteConfig};
use shoal_runtime::{ready_layout, remembered_secrets};
use shoal_types::{PeerInfo, Result, RoleChange, SecretText};

use crate::start::{Parts, RunningPeer, engine_config};

/// A peer of a mesh, to be started inside a program.
#[derive(Debug, Clone)]
pub struct MeshPeer {
    /// Where it keeps its data. One process at a time may use the directory.
    pub dir: PathBuf,
    /// What people call it.
    pub name: String,
    /// Its private key, random and the same at each start: the peer's id
    /// follows from it.
    pub identity: [u8; 32],
    /// What all peers of the mesh know, and nobody else.
    pub secret: String,
    /// Where it listens for other peers; port 0 takes a free one.
    pub listen: SocketAddr,
    /// Peers of the mesh that it joins, as `HOST:PORT`. Without any it forms a
    /// mesh of its own at its first start.
    pub join: Vec<String>,
}

impl MeshPeer {
    /// Starts it. Errors are those of its directory, its secret and its address.
    pub async fn start(self) -> Result<RunningPeer> {
        let peer = shoal_net::peer_id(&self.identity);
        let memory_bytes = memory_bytes();
        let store = open_store(open_disk(&self.dir, DiskOptions::default())?, peer, memory_bytes)?;
        ready_layout(&*store, peer, None)?;
        let secrets = remembered_secrets(&*store, SecretText::new(self.secret))?;
        let network = Network::Mesh {
            identity: self.identity,
            secrets,
            listen: vec![self.listen],
            advertise: Vec::new(),
            mdns: false,
        };
        let engine = engine_config(cores(), self.dir.join("spill"), memory_bytes);
        let info = PeerInfo { name: self.name, ..this_machine(peer) };
        let form = self.join.is_empty();
        let role = RoleChange::default();
        let parts = Parts { network, store, engine, memory_bytes, files: None, info, role, join: self.join, form };
        RunningPeer::start(parts, RemoteConfig::new(Allowed::Nothing), None).await
    }
}
