//! Programs as processes of this machine, within limits.
//!
//! [`LocalPrograms`] implements [`Programs`](shoal_ports::Programs):
//!
//! ```text
//!   chunks ─▶ files ─▶ folder ─▶ process ─▶ output
//!             (kept)   (its own)   ▲ limits: time, memory, output
//! ```
//!
//! A process and all that it starts are a [`family`], recognised by a [`mark`] that they
//! inherit. Limits hold for the family as a whole. When the process ends, is ended, or
//! nobody wants its output any more, the family is killed and its folder removed. If the
//! peer is killed, its [`watchdog`] kills the families.
//!
//! This crate is internal to Shoal and may change in any release.

mod actor_shares;
mod census;
mod copies;
mod environments;
mod expiry;
mod family;
mod files;
mod folder;
mod followed_stderr;
mod launch;
mod left_files;
mod limits;
mod logs;
mod mark;
mod memory;
mod messages;
mod models;
mod offer;
mod process;
mod programs;
mod resident;
mod resources;
mod run;
mod running_logs;
mod shared_limit;
mod shared_log;
mod spool;
mod stderr;
mod values;
mod waiting;
mod watchdog;

pub use family::end_programs;
pub use messages::size as describe_size;
pub use offer::ProgramOffer;
pub use programs::{ClaimedGpus, LocalPrograms};
pub use resident::{ResidentEnd, ResidentProcess};
pub use shared_log::{LogSubscription, SharedLog};
