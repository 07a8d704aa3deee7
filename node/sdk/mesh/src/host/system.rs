//! The real world, as a peer's ports: time, randomness, tasks.

mod cgroup;
mod clock;
mod machine;
#[cfg_attr(unix, path = "system/posix.rs")]
#[cfg_attr(windows, path = "system/windows.rs")]
mod os;
mod process;
mod rng;
mod spawner;

use shoal_types::{PeerId, PeerInfo};

pub(crate) use clock::SystemClock;
pub use machine::{HOST_NAME_VAR, container_memory_bytes, cores, host_name, machine, memory_bytes};
pub(crate) use os::{raise_open_files_limit, user_data_dir};
pub(crate) use process::process_usage;
pub use rng::OsRng;
pub(crate) use spawner::TokioSpawner;

/// A peer's weight if nothing is said.
const WEIGHT: u32 = 100;

/// What a peer of this process says of itself, if nothing else is asked for.
pub fn this_machine(peer: PeerId) -> PeerInfo {
    PeerInfo {
        id: peer,
        name: host_name(),
        zone: host_name(),
        weight: WEIGHT,
        addresses: Vec::new(),
        version: env!("CARGO_PKG_VERSION").into(),
        incarnation: 0,
        machine: machine(),
        pid: std::process::id(),
        slots: u32::try_from(cores()).unwrap_or(1),
        gateway: None,
        leaves: false,
        revision: 0,
        mesh: None,
        replicas: None,
        is_guest: false,
    }
}
