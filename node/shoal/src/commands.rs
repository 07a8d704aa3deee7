//! One file per command: its options, its examples, and its code.

pub(crate) mod completions;
#[cfg(feature = "bench")]
pub(crate) mod demo;
pub(crate) mod job;
pub(crate) mod man;
pub(crate) mod packages;
pub(crate) mod run;
pub(crate) mod serve;
#[cfg(feature = "spark")]
pub(crate) mod spark;
pub(crate) mod sql;
pub(crate) mod up;
