//! The bound on how much a function may grow a batch.

use std::ops::Range;

use arrow::array::{Array, ArrayRef, AsArray, UInt32Array};
use arrow::compute::take;
use arrow::datatypes::DataType;
use datafusion::common::{DataFusionError, Result};
use shoal_arrow::allowance;

use crate::error;

/// One call adds at most this many elements to a batch of rows: 256 MiB of `bigint`.
const ELEMENTS_MAX: usize = 1 << 25;

/// This many bytes of a string count as an element.
const ELEMENT_BYTES: usize = 8;

fn elements_max() -> usize {
    ELEMENTS_MAX.min(allowance::call_bytes() / ELEMENT_BYTES)
}

pub(super) fn check_elements(count: usize) -> Result<()> {
    if count > elements_max() { Err(too_many_elements()) } else { Ok(()) }
}

pub(super) fn check_size(array: &dyn Array) -> Result<()> {
    check_elements(elements(array, 0..array.len()))
}

pub(super) fn too_many_elements() -> DataFusionError {
    let what = format!("A function would make more than {} elements for one batch of rows.", elements_max());
    error("COLLECTION_SIZE_LIMIT_EXCEEDED.FUNCTION", format!("{what} Make rows instead, with range or a join."))
}

/// Takes values, of which some may be large and taken many times.
pub(super) fn take_within_limit(pool: &ArrayRef, positions: &UInt32Array) -> Result<ArrayRef> {
    check_elements(growth(pool, positions))?;
    Ok(take(pool, positions, None)?)
}

/// Returns how many more elements the values at these positions have than the pool.
pub(super) fn growth(pool: &ArrayRef, positions: &UInt32Array) -> usize {
    let is_flat = pool.data_type().is_primitive() || matches!(pool.data_type(), DataType::Utf8View);
    let weight = |position: u32| elements(pool, position as usize..position as usize + 1);
    let taken =
        if is_flat { positions.len() } else { positions.iter().map(|position| position.map_or(1, weight)).sum() };
    taken.saturating_sub(elements(pool, 0..pool.len()))
}

/// Counts the elements in some rows, at all depths. Views of strings share their bytes.
fn elements(array: &dyn Array, rows: Range<usize>) -> usize {
    let inner = |offsets: &[i32]| offsets[rows.start] as usize..offsets[rows.end] as usize;
    rows.len()
        + match array.data_type() {
            DataType::List(_) => elements(array.as_list::<i32>().values(), inner(array.as_list().value_offsets())),
            DataType::Map(..) => elements(array.as_map().entries(), inner(array.as_map().value_offsets())),
            DataType::Struct(_) => array.as_struct().columns().iter().map(|field| elements(field, rows.clone())).sum(),
            DataType::Utf8 => inner(array.as_string().value_offsets()).len() / ELEMENT_BYTES,
            DataType::Binary => inner(array.as_binary().value_offsets()).len() / ELEMENT_BYTES,
            _ => 0,
        }
}
