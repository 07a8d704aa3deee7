//! Errors, type names and Arrow helpers that all crates of the engine share.
//!
//! The crates for SQL, optimization, tables and execution do not depend on each other. Anything
//! that two of them must agree on lives here, below them all.
//!
//! | module | job |
//! |---|---|
//! | [`error`] | converts DataFusion's errors to Shoal's, with a hint |
//! | [`batches`] | sets the sizes of batches and records |
//! | [`answer_reader`] | decodes result frames into batches |
//! | [`bloom`] | filters join keys at run time |
//! | [`fingerprint`] | hashes rows regardless of their order |
//! | [`object_pieces`] | represents the bytes of objects as rows |
//! | [`plan_methods`] | writes the methods that most operators have in common |
//! | [`schema_codec`] | encodes schemas for plans |
//! | [`function_names`], [`table_kind`], [`type_names`] | name functions, readers and types |

pub mod answer_reader;
pub mod batches;
pub mod bloom;
pub mod error;
pub mod fingerprint;
pub mod function_names;
pub mod object_pieces;
pub mod plan_methods;
pub mod schema_codec;
pub mod table_kind;
pub mod type_names;
