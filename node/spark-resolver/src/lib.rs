//! The engine's front end for Spark: resolves plans to logical plans.

mod column;
mod pending;
mod resolved;
mod resolver;
