//! Measures rows by their values, which gives the same size on every peer.
//!
//! A batch's memory depends on whether it was sliced, spilled or sent. Decisions that change the order of rows must
//! not use it.

use arrow::array::{Array, AsArray, OffsetSizeTrait, RecordBatch};
use arrow::datatypes::DataType;

/// The size of a string view. It is also the estimate for a value of a rare type.
pub const VIEW_BYTES: usize = 16;

/// Returns the bytes that a batch's rows need, ignoring any larger buffers behind them.
pub fn row_bytes(batch: &RecordBatch) -> usize {
    batch.columns().iter().map(|column| value_bytes(column)).sum()
}

pub fn value_bytes(column: &dyn Array) -> usize {
    let rows = column.len();
    match column.data_type() {
        DataType::Null | DataType::Boolean => rows.div_ceil(8),
        DataType::Utf8View if column.as_string_view().data_buffers().is_empty() => rows * VIEW_BYTES,
        DataType::Utf8View => rows * VIEW_BYTES + column.as_string_view().total_buffer_bytes_used(),
        DataType::BinaryView => rows * VIEW_BYTES + column.as_binary_view().total_buffer_bytes_used(),
        DataType::Utf8 => offset_span_bytes(column.as_string::<i32>().value_offsets(), None),
        DataType::LargeUtf8 => offset_span_bytes(column.as_string::<i64>().value_offsets(), None),
        DataType::Binary => offset_span_bytes(column.as_binary::<i32>().value_offsets(), None),
        DataType::LargeBinary => offset_span_bytes(column.as_binary::<i64>().value_offsets(), None),
        DataType::FixedSizeBinary(width) => rows * width.unsigned_abs() as usize,
        DataType::List(_) => {
            offset_span_bytes(column.as_list::<i32>().value_offsets(), Some(column.as_list::<i32>().values()))
        }
        DataType::LargeList(_) => {
            offset_span_bytes(column.as_list::<i64>().value_offsets(), Some(column.as_list::<i64>().values()))
        }
        DataType::Map(..) => offset_span_bytes(column.as_map().value_offsets(), Some(column.as_map().entries())),
        DataType::FixedSizeList(..) => value_bytes(column.as_fixed_size_list().values()),
        DataType::Struct(_) => column.as_struct().columns().iter().map(|field| value_bytes(field)).sum(),
        other => rows * other.primitive_width().unwrap_or(VIEW_BYTES),
    }
}

/// Returns the bytes that any value of a type takes, even NULL: all but the contents of texts and lists.
pub fn slot_bytes(of: &DataType) -> u64 {
    match of {
        DataType::Null | DataType::Boolean => 1,
        DataType::Utf8 | DataType::Binary | DataType::List(_) | DataType::Map(..) => 4,
        DataType::FixedSizeBinary(width) => width.unsigned_abs().into(),
        DataType::FixedSizeList(item, count) => {
            slot_bytes(item.data_type()).saturating_mul(count.unsigned_abs().into())
        }
        DataType::Struct(fields) => {
            fields.iter().map(|field| slot_bytes(field.data_type())).fold(1, u64::saturating_add)
        }
        other => other.primitive_width().unwrap_or(VIEW_BYTES) as u64,
    }
}

/// Returns the bytes of offsets plus those of the range that they span, in `items` or else in bytes.
fn offset_span_bytes<O: OffsetSizeTrait>(offsets: &[O], items: Option<&dyn Array>) -> usize {
    let [first, .., last] = offsets else { return 0 };
    let (start, count) = (first.as_usize(), last.as_usize() - first.as_usize());
    size_of_val(offsets) + items.map_or(count, |items| value_bytes(&items.slice(start, count)))
}

#[cfg(test)]
mod tests {
    use arrow::array::ListArray;
    use arrow::datatypes::Int64Type;

    use super::*;

    #[test]
    fn a_slice_of_lists_has_the_size_of_its_own_items() {
        let lists = |count| ListArray::from_iter_primitive::<Int64Type, _, _>(vec![Some([Some(1), None]); count]);
        assert_eq!(value_bytes(&lists(1000).slice(500, 3)), value_bytes(&lists(3)));
        assert_eq!(value_bytes(&lists(3)), 4 * 4 + 6 * 8);
    }
}
