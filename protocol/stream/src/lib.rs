//! What the keeper of a source, view or sink does next, and what that makes of its value.
//!
//! Every function takes a [`Live`](shoal_types::Live) value and the time, and touches nothing else.
//! Those that change a value run inside one operation on its register, so each checks for itself
//! that the value is still one that the change fits. See docs/design/streams.md.
//!
//! ```text
//! append      rows and time enter a source
//! requests    a repeated request adds nothing
//! idleness    time goes on while no rows come
//! feed_state  how far a connector is behind, and what it has set aside
//! partitions  the slowest partition of a broker holds the watermark
//! step        new appends enter a view
//! compaction  segments are joined, runs are merged
//! retention   old segments go
//! failover    which peer does the work
//! status      what users are told
//! ```
//!
//! This crate is internal to Shoal and may change in any release.

mod append;
mod cleaning;
mod compaction;
mod failover;
mod feed_state;
mod idleness;
mod partitions;
mod requests;
mod retention;
mod status;
mod step;
mod tiers;

#[cfg(test)]
mod tests;

pub use append::{Append, SEGMENTS_MAX, commit_append, commit_tick};
pub use cleaning::{commit_cleaning, expired_deletes, next_cleaning};
pub use compaction::{commit_join, commit_merge, is_crowded, next_join, next_merge};
pub use failover::{KeeperFailover, PATIENCE};
pub use feed_state::FeedState;
pub use idleness::{QuietInput, idle_after, is_quiet_since, next_tick_us, wait_for};
pub use partitions::Partitions;
pub use requests::{
    Archiving, MadeRequest, REMEMBERED_MS, REMEMBERED_REQUESTS, RequestDigest, has_many_requests, has_requests_since,
    next_archiving, recent_request, remember, request_archive,
};
pub use retention::{expire, expired_until, has_expired};
pub use status::{error_of, status};
pub use step::{StepResult, check_input, commit_step, is_step_due, read_until};
