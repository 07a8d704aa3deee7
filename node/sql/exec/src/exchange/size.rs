//! Measures rows by their values, which gives the same size on every peer.

pub use shoal_arrow::value_size::VIEW_BYTES;
pub(crate) use shoal_arrow::value_size::{row_bytes, value_bytes};
