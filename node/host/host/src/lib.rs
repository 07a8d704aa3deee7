//! A peer on this machine with the query engine. The crate `shoal-mesh` has the same peer without it.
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
mod mesh_peer;
mod start;
mod system;

pub use embedded::Embedded;
pub use mesh_peer::MeshPeer;
pub use shoal_mesh::host::{
    DiskOptions, Network, OsRng, cores, host_name, machine, memory_bytes, open_disk, open_store, slots, this_machine,
};
pub use shoal_programs::LocalPrograms;
pub use shoal_programs::{ProgramOffer, end_programs};
pub use shoal_remote::{Allowed, RemoteConfig};
pub use start::{Parts, RunningPeer, engine_config, programs};
pub use system::{SystemFiles, end_with_parent, leave_session};
