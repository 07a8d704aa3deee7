//! The engine's front end for Spark: resolves plans to logical plans.
//!
//! ```text
//! Query ─▶ SparkFrontEnd ─▶ Resolver: each relation from its inputs ─▶ answer ─▶ the engine's planner
//! ```
//!
//! In a logical plan each column has an opaque name. Spark's name, its qualifier and the DataFrames that have it stand
//! beside the plan, and so does the order of the rows. The last projection sorts, and gives names from which
//! [`answer_fields`] reads Spark's schema. Where values become columns, [`values_query`] finds them first.
//!
//! This crate is internal to Shoal: any release may change its items.

mod aggregate;
mod answer;
mod column;
mod column_values;
mod expression;
mod filter;
mod front_end;
mod growth;
mod hive_text;
mod jdbc;
mod kept;
mod project;
mod python;
mod read;
mod relations;
mod resolved;
mod resolver;
mod scope;
mod select;
mod sort;
mod stored_definition;
mod syntax;
mod write;

pub use answer::answer_fields;
pub use column_values::{fill_values, values_query};
pub use front_end::SparkFrontEnd;
pub use hive_text::hive_lines;
pub use jdbc::source_with_sealed_passwords;
pub use kept::kept_columns;
pub use python::{STREAM_WRITER, python_command};
pub use read::table_version;
pub use read::{listing_read, plain_path, with_listed_files};
pub use stored_definition::{defined_rows, external_rows, view_settings, with_view_settings};
