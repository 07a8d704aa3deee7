//! What every module of a peer uses: the node with its configuration, clock and RPC
//! client, and views of the members and the layout.

pub mod actor_handle;
pub mod background;
pub mod client_load;
pub mod cluster_map;
pub mod config;
mod disk_watchdog;
pub mod disks;
mod distances;
pub mod durability;
pub mod fault_injection;
pub mod gauge;
pub mod given_up;
pub mod member_table;
pub mod merkle;
pub mod mesh_time;
pub mod meters;
pub mod node;
pub mod patience;
pub mod rpc;
pub mod shutdown;
pub mod sites;
pub mod subscriber;
pub mod timestamp;
pub(crate) mod unreachable;
pub mod watch;

/// The future of a service's method that leads to much code, such as a write or a listing.
///
/// An `async fn` is compiled again in every crate that polls it, with all that it awaits. A function
/// that returns this box is compiled once, in its own crate, as long as it has no type parameters.
pub type ServiceFuture<'a, T> = futures::future::BoxFuture<'a, T>;
