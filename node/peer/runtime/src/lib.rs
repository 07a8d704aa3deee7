//! The services of a peer, and the actors that run them.
//!
//! The modules build on the services of `shoal-cluster` and `shoal-objects`. Each uses
//! only the modules above it in this list. A test enforces that
//! (`tests/layering.rs`):
//!
//! ```text
//! keys           recognizes clients, and logs what they change
//! flow_messages  sends values of any length on a flow
//! capabilities   knows what each peer can run
//! remote         caches blocks of remote files
//! result_cache   keeps answers and results for reuse
//! jobs           runs queries
//! actors         hosts users' actors
//! streams        keeps sources, materialized views and sinks
//! transfers      copies files from and to URLs
//! admin          what operators see
//! node           starts the services and hands requests to them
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

mod actors;
mod admin;
mod capabilities;
mod flow_messages;
mod jobs;
mod keys;
mod node;
mod remote;
mod result_cache;
mod services;
mod streams;
mod transfers;

#[cfg(test)]
mod tests;

pub use crate::jobs::retention::history_removal::RemovedJobs;
pub use actors::error_kind::error_kind;
pub use actors::named::{
    ActorAnswer, ActorRequest, ActorRunner, ActorWork, CodeOffer, HoldReport, ShippedActorRunner, TurnInput, TurnOutput,
};
pub use actors::named::{DeadLetterList, DeadLetterSummary, NamedActorPage, NamedActorSummary};
pub use actors::user::{ActorList, ActorSummary};
pub use admin::disaster::{RecoveryCommand, RecoveryReport, RecoveryUpdate};
pub use admin::doctor::Examination;
pub use admin::health::{Checkup, CheckupUpdate, MemberCheck};
pub use jobs::answer::{Answer, Update};
pub use jobs::record::session_record::SessionRecord;
pub use jobs::submission::query_source::query_rows_folder;
pub use jobs::submission::shipping::PackedShipment;
pub use jobs::worker::shipments::ShipmentHost;
pub use jobs::worker::waiters::WAITERS_PER_SLOT;
pub use keys::LEFT_BEHIND_KEY;
pub use keys::scratch::scratch_folder;
pub use node::peer::Peer;
pub use node::peer::jobs::JobListOptions;
pub use node::peer::keys::AdoptedWork;
pub use node::peer::temporary::{HeldChunks, TemporaryStore};
pub use remote::RemoteCacheUsage;
pub use shoal_actor::DeadLetterAction;
pub use shoal_cluster::common::background::LoopStatus;
pub use shoal_cluster::common::background::record_round;
pub use shoal_cluster::common::config::{Bounds, PeerConfig, Timing};
pub use shoal_cluster::common::fault_injection::InjectedMemberBug;
pub use shoal_cluster::common::fault_injection::{InjectedBug, UnknownBug};
pub use shoal_cluster::common::gauge::Gauge;
pub use shoal_cluster::common::meters::{Counter, Durations, Meters};
pub use shoal_cluster::common::shutdown::StopReason;
pub use shoal_cluster::consensus::witness_note::HistoryVerdict;
pub use shoal_cluster::layout::persistence::{excluding_recovery, forget_recovery};
pub use shoal_cluster::layout::persistence::{ready_guest, ready_invited, ready_layout, remembered_layout};
pub use shoal_cluster::layout::placement_report::PlacementReport;
pub use shoal_cluster::membership::incarnation::{has_started, next_incarnation};
pub use shoal_cluster::membership::role::{remembered_name, remembered_role};
pub use shoal_cluster::membership::secrets::{is_remembered_secret, remembered_secrets};
pub use shoal_objects::metadata::conditional_write::{ConditionalWrite, PutCondition};
pub use shoal_objects::metadata::history::ObjectHistory;
pub use shoal_objects::metadata::system_record::SystemRecord;
pub use shoal_objects::metadata::version_id::VersionId;
pub use shoal_objects::metadata::versions::NoncurrentVersion;
pub use shoal_objects::objects::backup::{BackupPage, BackupRecord, RecordClass};
pub use shoal_objects::objects::bucket_records::BucketRemoval;
pub use shoal_objects::objects::multipart::Upload;
pub use shoal_objects::objects::multipart::part::{Part, StagedPart};
pub use shoal_objects::objects::put::PutOutcome;
pub use shoal_objects::objects::read::Block;
pub use shoal_objects::objects::request::{ContentMd5, ContentOptions, CopyVersion};
pub use shoal_objects::objects::staged::StagedObject;
pub use shoal_objects::objects::unpublished::UnpublishedObject;
pub use shoal_objects::repair::scrub::on_demand::ScrubUpdate;
pub use shoal_ports::{DescriptionDetail, SourceDescription};
pub use streams::append::APPEND_BYTES_MAX;
pub use streams::restore::RestoredStream;
pub use streams::status::LiveReport;
pub use streams::tail::LogRows;
pub use streams::watch::LiveVersion;
