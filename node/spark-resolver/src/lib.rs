//! The engine's front end for Spark: resolves plans to logical plans.

mod aggregate;
mod column;
mod expression;
mod filter;
mod growth;
mod project;
mod python;
mod read;
mod resolved;
mod resolver;
mod scope;
mod select;
mod sort;
mod syntax;
mod write;
