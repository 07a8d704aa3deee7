//! A peer on this machine: the runtime on the real clock, disk and network.
//!
//! - [`Embedded`] is a mesh of one inside a program: SQL over local files, and
//!   objects that live as long as the process.
//! - [`MeshPeer`] is a peer of a mesh inside a program, as `shoal up` is one in
//!   a process of its own.
//!
//! Both give a [`RunningPeer`], whose [`Peer`](shoal_runtime::Peer) takes queries,
//! puts and gets. [`Parts`] are for those who choose each port themselves.

mod database_access;
mod embedded;
mod memory;
mod mesh_peer;
mod start;
mod system;

pub use embedded::Embedded;
pub use memory::slots;
pub use mesh_peer::MeshPeer;
pub use shoal_programs::{ProgramOffer, end_programs};
pub use shoal_remote::{Allowed, RemoteConfig};
pub use start::{
    DiskOptions, Network, Parts, RunningPeer, engine_config, open_disk, open_store, programs, programs_with,
};
pub use system::{
    OsRng, SystemFiles, cores, end_with_parent, host_name, leave_session, machine, memory_bytes, this_machine,
};

#[deprecated(note = "use `RunningPeer`")]
pub type Running = RunningPeer;

#[deprecated(note = "use `DiskOptions`")]
pub type Writing = DiskOptions;
