//! The loops over rows that safe Rust cannot express, behind safe functions.
//!
//! Each checks what it relies on in its own file. None gives other values than the portable code does.

#![allow(unsafe_code)] // For instructions that are chosen at run time, and arrays that are valid by construction.

mod bit_groups;
mod dictionary_array;
mod gather;
mod prefetch;
#[cfg(test)]
mod tests;
mod text_offsets;
mod text_views;
mod vectorized;

pub use bit_groups::unpack_bit_groups;
pub use dictionary_array::dictionary_array;
pub use gather::ColumnGatherer;
pub use prefetch::{PREFETCH_ROWS, exceeds_cache, prefetch, rows_ahead};
pub use text_offsets::short_texts_with_offsets;
pub use text_views::text_views;
pub use vectorized::{collect_vectorized, vectorized};
