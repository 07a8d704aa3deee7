//! What Shoal promises, held against real processes: one module per promise.
//!
//! Each test starts peers of its own, in directories of its own, on ports that
//! the system chooses, and speaks to them as a user does: by the command line.
//!
//! A test that needs more than a Linux system with Rust is `#[ignore = "needs …"]`, and
//! fails without what it needs. `.ci/run` provides that and runs it.

mod browser;
mod lan;
mod mesh;
mod query_source;
#[path = "../simulations/src/seeds.rs"]
mod seeds;
mod small_disk;

mod admission;
mod append;
mod background;
mod backup;
mod bad_input;
mod bench;
mod buckets;
mod changing;
#[cfg(target_os = "linux")]
mod clocks;
mod deletion;
mod demo;
mod detection;
mod dev;
mod disaster;
mod disks;
mod docs;
mod durability;
mod embedded;
mod erasure;
mod faces;
mod fallback;
mod features;
mod floats;
mod formats;
mod guests;
mod http;
mod interrupted;
mod jobs;
mod keys;
mod layering;
mod library_mesh;
mod live;
mod local_access;
mod log;
mod machines;
mod membership;
mod memory;
mod metrics;
mod names;
mod nat;
mod objects;
mod operators;
mod outcomes;
mod page;
mod phases;
mod processors;
mod programs;
mod queries;
mod reading;
mod released;
mod resume;
mod simulation;
mod slow_link;
#[cfg(feature = "spark")]
mod spark;
mod spot;
mod storage;
mod streaming;
mod tables;
mod tasks;
mod traces;
mod transactions;
mod versions;
mod without_listings;
mod workspace;
mod zones;
