//! The parts of the `shoal` command line that need no query engine.
//!
//! [`commands`] has the commands that talk to a running peer, one file each. The
//! other modules serve all commands: [`failure`] gives errors their exit codes,
//! [`target`] finds the peer to ask, [`transfer`] moves bytes, [`answer`] prints
//! rows, and [`local_mesh`] starts peers as child processes.
//!
//! This crate depends on neither the engine nor the host, so it compiles beside
//! them.
//!
//! This crate is internal to Shoal and may change in any release.

#[doc(hidden)]
pub mod answer;
mod await_layout;
mod backup;
mod batch;
#[doc(hidden)]
pub mod browser;
#[doc(hidden)]
pub mod commands;
#[doc(hidden)]
pub mod compression;
mod copy_files;
mod copy_objects;
mod destination;
mod directory_walk;
mod distinct_names;
mod download;
#[doc(hidden)]
pub mod failover;
#[doc(hidden)]
pub mod failure;
mod fault_tolerance;
mod folder_sizes;
mod glob;
mod guarded;
#[doc(hidden)]
pub mod home;
#[doc(hidden)]
pub mod interrupt;
#[doc(hidden)]
pub mod invite;
#[doc(hidden)]
pub mod listing;
#[doc(hidden)]
pub mod local_mesh;
#[doc(hidden)]
pub mod login_file;
#[doc(hidden)]
pub mod neighbours;
mod object_name;
#[doc(hidden)]
pub mod open_files;
#[doc(hidden)]
pub mod program_report;
#[doc(hidden)]
pub mod random;
mod rebalance_status;
mod selection;
#[doc(hidden)]
pub mod spot_notice;
#[doc(hidden)]
pub mod stdout;
#[doc(hidden)]
pub mod submission;
#[doc(hidden)]
pub mod target;
#[doc(hidden)]
pub mod telemetry;
#[doc(hidden)]
pub mod terminal;
pub mod threads;
mod timestamps;
#[doc(hidden)]
pub mod traces;
#[doc(hidden)]
pub mod transfer;
#[doc(hidden)]
pub mod units;
#[doc(hidden)]
pub mod verification;
mod versions;

/// A running command.
///
/// An `async fn` is compiled in the crate that polls it. The box keeps a
/// command's code in its own crate and out of the binary's.
pub type CommandFuture = futures::future::LocalBoxFuture<'static, Result<(), failure::Failure>>;
