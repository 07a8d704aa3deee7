//! The PostgreSQL protocol on a peer, for psql, drivers and the tools above them.
//!
//! [`serve`] takes the connections of a listener. Each holds a session, and runs its statements as jobs of the mesh.
//!
//! ```text
//! wire ─▶ connection ─▶ statement, decode ─▶ job ─▶ rows ─▶ encode ─▶ replies ─▶ wire
//! ```
//!
//! | module | job |
//! |---|---|
//! | `server`, `startup` | take a connection: TLS, the key, cancel requests |
//! | `backends` | lists the open connections, and signals them |
//! | `wire`, `replies` | read the client's messages, and write the peer's |
//! | `connection` | answers messages: prepared statements, portals, transactions |
//! | `lexer`, `statement` | split a query into statements, and tell their kinds |
//! | `job`, `rows` | run a statement, and hold the part of its answer that is on its way |
//! | `encode`, `decode` | convert values to and from PostgreSQL's text and binary forms |
//! | `copy` | reads and writes the formats of `COPY` |
//! | `error` | gives each error its SQLSTATE and position |
//!
//! The catalogue and the dialect are the engine's. See `docs/guides/postgres/clients.md`.
//!
//! This crate is internal to Shoal and may change in any release.

mod backends;
mod connection;
mod copy;
mod decode;
mod encode;
mod error;
mod job;
mod lexer;
mod replies;
mod rows;
mod server;
mod startup;
mod statement;
#[cfg(test)]
mod tests;
mod wire;

pub use server::serve;
