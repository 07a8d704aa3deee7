//! Measures the arguments and results of functions.

use arrow::array::{Array, ArrayRef, AsArray, OffsetSizeTrait};
use arrow::datatypes::DataType;
use datafusion::logical_expr::ColumnarValue;
use shoal_arrow::value_size::value_bytes;

/// Whether values of a type may have any size.
pub(super) fn is_variable(of: &DataType) -> bool {
    !of.is_primitive() && !matches!(of, DataType::Boolean | DataType::Null)
}

/// Returns the bytes of an argument once each of `rows` rows has its own copy.
pub(super) fn argument_bytes(arg: &ColumnarValue, rows: usize) -> f64 {
    match arg {
        ColumnarValue::Array(values) => copied_bytes(values),
        ColumnarValue::Scalar(value) => {
            let bytes = match (value.try_as_str(), value.data_type().primitive_width()) {
                (Some(text), _) => text.map_or(0, str::len) as f64,
                (None, Some(width)) => width as f64,
                (None, None) => value.to_array().map_or(0.0, |one| copied_bytes(&one)),
            };
            bytes * rows as f64
        }
    }
}

/// Returns the memory of values, in which shared texts count once.
pub(super) fn held_bytes(values: &ArrayRef) -> f64 {
    copied_bytes(values).min(values.get_buffer_memory_size() as f64)
}

fn copied_bytes(values: &ArrayRef) -> f64 {
    match values.as_any_dictionary_opt() {
        Some(coded) => value_bytes(coded.values()) as f64 / coded.values().len().max(1) as f64 * values.len() as f64,
        None => value_bytes(values) as f64,
    }
}

/// Counts the innermost items of lists, in all rows.
pub(super) fn items(arg: &ColumnarValue, rows: usize) -> f64 {
    match arg {
        ColumnarValue::Array(lists) => innermost_items(lists) as f64,
        ColumnarValue::Scalar(list) => list.to_array().map_or(0, |list| innermost_items(&list)) as f64 * rows as f64,
    }
}

fn innermost_items(values: &dyn Array) -> usize {
    match values.data_type() {
        DataType::List(_) => items_of_lists::<i32>(values),
        DataType::LargeList(_) => items_of_lists::<i64>(values),
        DataType::FixedSizeList(..) => innermost_items(values.as_fixed_size_list().values()),
        _ => values.len(),
    }
}

fn items_of_lists<O: OffsetSizeTrait>(lists: &dyn Array) -> usize {
    let lists = lists.as_list::<O>();
    let [first, .., last] = lists.value_offsets() else { return 0 };
    innermost_items(&lists.values().slice(first.as_usize(), last.as_usize() - first.as_usize()))
}
