//! The scheduler of one job: what to run, run again, accept, or give up.
//!
//! [`Job`] gets events ([`Event`]: peers that join or die, tasks that end) and returns actions
//! ([`Action`]). It is told the time and knows no network, so a test can try every order of events.
//!
//! A task runs once all tasks of its inputs are done, and pins the exact attempts that it
//! reads: an output that is made again never mixes with the first. An output that was lost with
//! its holder is made again only if it is still needed. A slow task gets a rival on
//! another peer, and a new coordinator adopts the outputs that its predecessor has left.
//!
//! This crate is internal to Shoal and may change in any release.

mod graph;
mod job;
mod peer_loads;
mod relay;
mod stage;
mod task;
mod task_costs;
mod workload;

pub use graph::GraphError;
pub use job::{
    Action, AnswerRun, Event, FailureTolerance, IMPURE_TASK_HINT, Job, JobConfig, Location, PinnedInputs,
    PrefetchOrder, SCATTERED_TASKS_MAX, ScanHomes, SiteId, StageLimit, in_runs,
};
pub use peer_loads::{PeerLoad, least_loaded_peers};
pub use relay::Relay;
pub use workload::{MeshCapacity, Workload};
