//! Errors, type names and Arrow helpers that all crates of the engine share.
//!
//! The crates for SQL, optimization, tables and execution do not depend on each other. Anything
//! that two of them must agree on lives here, below them all.
//!
//! | module | job |
//! |---|---|
//! | [`error`] | converts DataFusion's errors to Shoal's, with a hint |
//! | [`batches`] | sets the sizes of batches and records |
//! | [`allowance`], [`value_size`] | bound and measure what functions and readers make |
//! | [`answer_reader`] | decodes result frames into batches |
//! | [`async_methods`] | writes asynchronous methods of traits that compile quickly |
//! | [`bloom`] | filters join keys at run time |
//! | [`cancellation`] | stops planning and functions that nobody waits for |
//! | [`fingerprint`] | hashes rows regardless of their order |
//! | [`floats`] | gives equal floats the same bits |
//! | [`kernels`] | has the loops that use vector instructions and prefetches |
//! | [`object_pieces`] | represents the bytes of objects as rows |
//! | [`packing`], [`dictionary`] | pack batches into few bytes, and number short texts |
//! | [`parquet_footer`], [`parquet_pages`], [`thrift`] | read and check the footers and pages of Parquet files |
//! | [`type_limits`] | refuses types that nest too deep |
//! | [`plan_methods`] | writes the methods that most operators have in common |
//! | [`typing_cost`] | estimates what it costs DataFusion to find the type of an expression |
//! | [`walk`] | walks over plans and expressions |
//! | [`wall_clock`] | reads the mesh time |
//! | [`schema_codec`] | encodes schemas for plans |
//! | [`function_names`], [`table_kind`], [`type_names`] | name functions, readers and types |
//!
//! This crate is internal to Shoal and may change in any release. Use `shoal-engine` instead.

pub mod allowance;
pub mod answer_reader;
pub mod async_methods;
pub mod batches;
pub mod bloom;
pub mod cancellation;
pub mod dictionary;
pub mod error;
pub mod fingerprint;
pub mod floats;
pub mod function_names;
pub mod kernels;
pub mod object_pieces;
pub mod packing;
pub mod parquet_footer;
pub mod parquet_pages;
pub mod plan_methods;
pub mod schema_codec;
pub mod table_kind;
pub mod thrift;
pub mod type_limits;
pub mod type_names;
pub mod typing_cost;
pub mod value_size;
pub mod walk;
pub mod wall_clock;
