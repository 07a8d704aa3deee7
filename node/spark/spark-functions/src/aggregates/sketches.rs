//! Sketches: small summaries of many values, which can be stored and combined.
//!
//! Their bytes are those of Apache DataSketches, so Spark and Shoal read each other's.

pub(super) mod distinct_counts;
mod hll;
mod kll;
mod kll_text;
pub(super) mod quantiles;
pub(super) mod set_aggregates;
pub(super) mod sets;
mod theta;
mod theta_format;

use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, BinaryBuilder};
use arrow::compute::cast;
use arrow::datatypes::DataType;
use datafusion::common::Result;

use crate::by_row::add_to_batch;

/// Reads each value of a column of texts or binary values. NULL gives `None`.
pub(super) fn read_each<T>(column: &ArrayRef, read: impl Fn(&[u8]) -> Result<T>) -> Result<Vec<Option<T>>> {
    cast(column, &DataType::BinaryView)?.as_binary_view().iter().map(|bytes| bytes.map(&read).transpose()).collect()
}

/// Writes a binary value for each state.
pub(super) fn write_each<T>(states: &mut [T], write: impl Fn(&mut T, &mut Vec<u8>)) -> Result<ArrayRef> {
    let (mut results, mut bytes, mut total) = (BinaryBuilder::new(), Vec::new(), 0);
    for state in states {
        bytes.clear();
        write(state, &mut bytes);
        total = add_to_batch(total, bytes.len())?;
        results.append_value(&bytes);
    }
    Ok(Arc::new(results.finish()))
}

/// Takes a little-endian number of up to eight bytes from the front.
fn take_number(bytes: &mut &[u8], width: usize) -> Option<u64> {
    Some(bytes.split_off(..width)?.iter().rev().fold(0, |number, byte| (number << 8) | u64::from(*byte)))
}
