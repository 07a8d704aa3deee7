//! Compiles the examples of the manual as documentation tests.

#[doc = include_str!("../../../../docs/guides/rust/actors.md")]
mod actors {}

#[doc = include_str!("../../../../docs/guides/rust/iteration.md")]
mod iteration {}

#[doc = include_str!("../../../../docs/guides/rust/pipelines.md")]
mod pipelines {}

#[doc = include_str!("../../../../docs/guides/rust/shipping.md")]
mod shipping {}

#[doc = include_str!("../../../../docs/guides/rust/sources-and-sinks.md")]
mod sources_and_sinks {}

#[doc = include_str!("../../../../docs/guides/rust/tables.md")]
mod tables {}

#[doc = include_str!("../../../../docs/guides/rust/tasks.md")]
mod tasks {}
