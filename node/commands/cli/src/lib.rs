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

pub mod answer;
mod await_layout;
mod backup;
mod batch;
pub mod browser;
pub mod commands;
pub mod compression;
mod copy_files;
mod copy_objects;
mod destination;
mod directory_walk;
mod distinct_names;
mod download;
pub mod failover;
pub mod failure;
mod fault_tolerance;
mod folder_sizes;
mod glob;
mod guarded;
pub mod home;
pub mod interrupt;
pub mod invite;
mod key_links;
pub mod listing;
pub mod local_mesh;
pub mod login_file;
pub mod neighbours;
mod object_name;
pub mod open_files;
pub mod program_report;
pub mod random;
mod rebalance_status;
mod selection;
pub mod spot_notice;
pub mod stdout;
pub mod submission;
pub mod target;
pub mod telemetry;
pub mod terminal;
pub mod threads;
mod timestamps;
pub mod traces;
pub mod transfer;
pub mod units;
pub mod verification;
mod versions;

/// A running command.
///
/// An `async fn` is compiled in the crate that polls it. The box keeps a
/// command's code in its own crate and out of the binary's.
pub type CommandFuture = futures::future::LocalBoxFuture<'static, Result<(), failure::Failure>>;
