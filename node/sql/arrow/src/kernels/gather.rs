//! Gathers rows of a column that is larger than the processor's cache. Arrow's `take` and `interleave` do not prefetch.

use std::sync::Arc;

use arrow::array::{Array, ArrayData, ArrayRef, AsArray, StringViewArray, make_array};
use arrow::buffer::{BooleanBuffer, Buffer, NullBuffer, ScalarBuffer};
use arrow::datatypes::{ArrowNativeType, DataType};
use arrow::error::ArrowError;

use super::{PREFETCH_ROWS, exceeds_cache, prefetch};

/// The arrays of one column, taken apart for random access.
#[derive(Debug)]
pub struct ColumnGatherer {
    data_type: DataType,
    values: FixedValues,
    /// Those of each array, if any has NULLs.
    nulls: Option<Vec<Option<NullBuffer>>>,
}

#[derive(Debug)]
enum FixedValues {
    Of4(Vec<ScalarBuffer<u32>>),
    Of8(Vec<ScalarBuffer<u64>>),
    Of16(Vec<ScalarBuffer<i128>>),
    /// With the buffers to which all of them refer.
    Views(Vec<ScalarBuffer<u128>>, Arc<[Buffer]>),
}

impl ColumnGatherer {
    /// Returns `None` where Arrow's kernels are as good: for few rows, rare types, and long texts in several arrays.
    pub fn new(arrays: &[&dyn Array]) -> Option<Self> {
        let data_type = arrays.first()?.data_type().clone();
        let width = if data_type == DataType::Utf8View { size_of::<u128>() } else { data_type.primitive_width()? };
        let rows: usize = arrays.iter().map(|array| array.len()).sum();
        if !exceeds_cache(rows * width) || arrays.iter().any(|array| *array.data_type() != data_type) {
            return None;
        }
        let values = match (&data_type, width) {
            (DataType::Utf8View, _) => {
                let mut buffers = arrays.iter().map(|array| array.as_string_view().data_buffers());
                let first = Arc::clone(buffers.next()?);
                buffers.all(|buffers| buffers.is_empty()).then(|| FixedValues::Views(values_of(arrays), first))?
            }
            // They are aligned only for their parts.
            (DataType::Interval(_), _) => return None,
            (_, 4) => FixedValues::Of4(values_of(arrays)),
            (_, 8) => FixedValues::Of8(values_of(arrays)),
            (_, 16) => FixedValues::Of16(values_of(arrays)),
            _ => return None,
        };
        let has_nulls = arrays.iter().any(|array| array.null_count() > 0);
        let nulls = has_nulls.then(|| arrays.iter().map(|array| array.nulls().cloned()).collect());
        Some(Self { data_type, values, nulls })
    }

    /// Returns the rows at these positions, each the number of an array above the 32 bits of one of its rows.
    pub fn gather<P: Copy + Into<u64>>(&self, positions: &[P]) -> Result<ArrayRef, ArrowError> {
        let nulls = self.nulls.as_ref().map(|nulls| {
            NullBuffer::new(BooleanBuffer::collect_bool(positions.len(), |at| {
                let (array, row) = array_and_row(positions[at]);
                nulls[array].as_ref().is_none_or(|nulls| nulls.is_valid(row))
            }))
        });
        let values = match &self.values {
            FixedValues::Of4(arrays) => gather_values(arrays, positions).into_inner(),
            FixedValues::Of8(arrays) => gather_values(arrays, positions).into_inner(),
            FixedValues::Of16(arrays) => gather_values(arrays, positions).into_inner(),
            FixedValues::Views(arrays, buffers) => {
                let views = gather_values(arrays, positions);
                // SAFETY: each view is from a valid array, which has these buffers or none.
                return Ok(Arc::new(unsafe { StringViewArray::new_unchecked(views, Arc::clone(buffers), nulls) }));
            }
        };
        let data = ArrayData::builder(self.data_type.clone()).len(positions.len()).nulls(nulls);
        data.add_buffer(values).build().map(make_array)
    }
}

fn values_of<T: ArrowNativeType>(arrays: &[&dyn Array]) -> Vec<ScalarBuffer<T>> {
    let values = |data: ArrayData| ScalarBuffer::new(data.buffers()[0].clone(), data.offset(), data.len());
    arrays.iter().map(|array| values(array.to_data())).collect()
}

fn gather_values<T: ArrowNativeType, P: Copy + Into<u64>>(
    arrays: &[ScalarBuffer<T>],
    positions: &[P],
) -> ScalarBuffer<T> {
    let value = move |(at, position): (usize, &P)| {
        if let Some((array, row)) = positions.get(at + PREFETCH_ROWS).copied().map(array_and_row) {
            prefetch(&arrays[array], row);
        }
        let (array, row) = array_and_row(*position);
        arrays[array][row]
    };
    positions.iter().enumerate().map(value).collect::<Vec<T>>().into()
}

#[inline(always)]
fn array_and_row(position: impl Into<u64>) -> (usize, usize) {
    let position = position.into();
    ((position >> 32) as usize, position as u32 as usize)
}
