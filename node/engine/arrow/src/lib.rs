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
//! | [`fingerprint`] | hashes rows regardless of their order |
//! | [`floats`] | gives equal floats the same bits |
//! | [`kernels`] | has the loops that use vector instructions and prefetches |
//! | [`object_pieces`] | represents the bytes of objects as rows |
//! | [`packing`], [`dictionary`] | pack batches into few bytes, and number short texts |
//! | [`plan_methods`] | writes the methods that most operators have in common |
//! | [`walk`] | walks over plans and expressions |
//! | [`wall_clock`] | reads the mesh time |
//! | [`schema_codec`] | encodes schemas for plans |
//! | [`function_names`], [`table_kind`], [`type_names`] | name functions, readers and types |
//!
//! This crate is internal to Shoal and may change in any release. Use `shoal-engine` instead.

#[doc(hidden)]
pub mod allowance;
#[doc(hidden)]
pub mod answer_reader;
#[doc(hidden)]
pub mod async_methods;
#[doc(hidden)]
pub mod batches;
#[doc(hidden)]
pub mod bloom;
#[doc(hidden)]
pub mod dictionary;
#[doc(hidden)]
pub mod error;
#[doc(hidden)]
pub mod fingerprint;
#[doc(hidden)]
pub mod floats;
#[doc(hidden)]
pub mod function_names;
#[doc(hidden)]
pub mod kernels;
#[doc(hidden)]
pub mod object_pieces;
#[doc(hidden)]
pub mod packing;
#[doc(hidden)]
pub mod plan_methods;
#[doc(hidden)]
pub mod schema_codec;
#[doc(hidden)]
pub mod table_kind;
#[doc(hidden)]
pub mod type_names;
#[doc(hidden)]
pub mod value_size;
#[doc(hidden)]
pub mod walk;
#[doc(hidden)]
pub mod wall_clock;
