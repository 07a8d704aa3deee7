//! Connectors of streams: Kafka, NATS JetStream, MQTT and HTTP.
//!
//! [`Connectors`] implements the port [`Connector`](shoal_ports::Connector). Each kind is a cargo
//! feature. A connector only moves bytes: positions, retries and bad records are the runtime's.
//!
//! | module | job |
//! |---|---|
//! | `connectors` | chooses the kind, and runs it on the threads for other systems |
//! | `configured` | what each kind implements |
//! | `options` | reads the options of a statement, and refuses unknown ones |
//! | `brokers` | dials brokers through the guard, with or without TLS |
//! | `registry` | fetches the schemas of records |
//! | `rows` | turns the rows for a sink into JSON, each with its id |
//! | `freeze` | interrupts a delivery of changes when its peer has been frozen |
//! | `kafka`, `nats`, `mqtt`, `http` | one kind each |
//!
//! This crate is internal to Shoal and may change in any release.

// What the kinds share is unused in a build without some of them.
#![cfg_attr(
    not(all(feature = "http", feature = "kafka", feature = "mqtt", feature = "nats")),
    allow(dead_code, unused_imports)
)]

mod brokers;
mod configured;
mod connectors;
mod freeze;
#[cfg(feature = "http")]
mod http;
#[cfg(feature = "kafka")]
mod kafka;
#[cfg(feature = "mqtt")]
mod mqtt;
#[cfg(feature = "nats")]
mod nats;
mod options;
mod registry;
mod rows;

pub use connectors::Connectors;
