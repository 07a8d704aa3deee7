//! A peer on this machine, with any [`Compute`](shoal_ports::Compute): the real clock, disk and network.
//!
//! `shoal-host` and the command line are built on it. It is internal to Shoal, and may change in any release.

pub mod data_dir;
pub mod invite;
mod memory;
mod null_transport;
mod ports;
mod start;
mod system;

pub use memory::{MemoryShares, slots};
pub use ports::{PEERS_PORT, first_free};
pub use start::{DiskOptions, Network, PeerParts, StartedPeer, SystemPorts, open_disk, open_store, secrets_of};
pub use system::{OsRng, cores, host_name, machine, memory_bytes, this_machine};
