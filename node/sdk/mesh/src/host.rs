//! A peer on this machine, with any [`Compute`](shoal_ports::Compute): the real clock, disk and network.
//!
//! `shoal-host` and the command line are built on it. It is internal to Shoal, and may change in any release.

pub mod data_dir;
pub mod executable;
mod invitation;
pub mod invite;
mod library_file;
mod memory;
mod null_transport;
mod peer_store;
mod ports;
pub mod shipping;
mod start;
mod system;

pub use crate::joining::wait_until_joined;
pub use crate::parts::MeshParts;
pub use crate::task_mesh::MeshLink;
pub use crate::threads::SystemThreads;
pub use invitation::{Invitation, Patience};
pub use library_file::LibraryFile;
pub use memory::{MemoryShares, slots};
pub use peer_store::{PeerStore, remember_options};
pub use ports::{PEERS_PORT, Reserved, first_free, listening_addresses};
pub use start::{DiskOptions, Network, PeerParts, StartedPeer, SystemPorts, open_disk, open_store, secrets_of};
pub use system::{HOST_NAME_VAR, OsRng, container_memory_bytes, cores, host_name, machine, memory_bytes, this_machine};
pub(crate) use system::{raise_open_files_limit, user_data_dir};
