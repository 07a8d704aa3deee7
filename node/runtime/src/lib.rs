//! The services of a peer, and the actors that run them.
//!
//! Each room below is a module on the services of `shoal-cluster` and `shoal-objects`.
//! A room uses only rooms above it in this list, which a test holds
//! (`tests/layering.rs`):
//!
//! ```text
//! keys        recognizes clients, and logs what they change
//! jobs        runs queries
//! live        keeps sources, materialized views and sinks
//! transfers   copies files from and to URLs
//! admin       what operators see
//! node        starts the services and hands requests to them
//! ```
//!
//! Actors are thin: a message becomes an event for a state machine of `protocol/`, and
//! each action that comes back is performed through the ports of `shoal-ports`.
//!
//! ```text
//!                      Supervisor
//!       ┌─────────┬────────┼─────────┬─────────┬───────────┐
//!    Members   Layouts  Acceptor   Worker    Router   Coordinator*
//!     (SWIM)   (layout) (registers) (tasks)  (inbound) (one a job)
//! ```
//!
//! [`Peer`] is the handle by which the gateway and the binary use all of it.

mod admin;
mod jobs;
mod keys;
mod live;
mod node;
mod services;
mod transfers;

#[cfg(test)]
mod tests;

pub use admin::disaster::{Recover, RecoveryReport, RecoveryUpdate};
pub use admin::doctor::Examination;
pub use admin::health::{Checkup, CheckupUpdate, MemberCheck};
pub use jobs::answer::{Answer, Update};
pub use jobs::remote::RemoteCacheUsage;
pub use live::append::APPEND_BYTES_MAX;
pub use live::tail::LogRows;
pub use live::watch::LiveVersion;
pub use node::peer::Peer;
pub use shoal_cluster::common::config::{Bounds, PeerConfig, Timing};
pub use shoal_cluster::common::fault_injection::{InjectedBug, UnknownBug};
pub use shoal_cluster::common::gauge::Gauge;
pub use shoal_cluster::common::meters::{Counter, Durations, Meters};
pub use shoal_cluster::common::shutdown::Stopped;
pub use shoal_cluster::layout::persistence::ready_layout;
pub use shoal_cluster::membership::incarnation::next_incarnation;
pub use shoal_cluster::membership::role::{remembered_name, remembered_role};
pub use shoal_cluster::membership::secrets::remembered_secrets;
pub use shoal_objects::metadata::terms::{PutCondition, Terms};
pub use shoal_objects::metadata::versions::NoncurrentVersion;
pub use shoal_objects::objects::bucket_records::BucketRemoval;
pub use shoal_objects::objects::multipart::Upload;
pub use shoal_objects::objects::multipart::part::{Part, StagedPart};
pub use shoal_objects::objects::put::Stored;
pub use shoal_objects::objects::read::Block;
pub use shoal_objects::objects::request::{ContentMd5, CopyVersion, Said};
pub use shoal_objects::objects::staged::Staged;
pub use shoal_objects::objects::unnamed::Unnamed;
pub use shoal_objects::repair::scrub::on_demand::ScrubUpdate;
pub use shoal_ports::{DescriptionDetail, SourceDescription};

/// The former name of [`NoncurrentVersion`].
#[deprecated(note = "use `NoncurrentVersion`")]
pub type FormerVersion = NoncurrentVersion;

/// The former name of [`InjectedBug`].
#[deprecated(note = "use `InjectedBug`")]
pub type Planted = InjectedBug;
