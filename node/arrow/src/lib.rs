//! What all crates of the engine share: errors, type names and batches.

pub mod answer_reader;
pub mod batches;
pub mod bloom;
pub mod error;
pub mod fingerprint;
pub mod function_names;
pub mod object_pieces;
pub mod schema_codec;
pub mod table_kind;
pub mod type_names;
