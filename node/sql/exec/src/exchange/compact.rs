//! Compacts batches, so that they hold no more memory than their rows need.

use std::sync::Arc;

use arrow::array::{
    Array, ArrayData, ArrayRef, AsArray, GenericByteViewArray, MutableArrayData, RecordBatch, RecordBatchOptions,
    make_array,
};
use arrow::buffer::Buffer;
use arrow::compute::concat_batches;
use arrow::datatypes::{ByteViewType, DataType, SchemaRef};
use arrow::error::ArrowError;

/// Concatenates pieces into one batch that holds no more memory than its rows need.
pub(super) fn concat_compacted(schema: &SchemaRef, pieces: &[RecordBatch]) -> Result<RecordBatch, ArrowError> {
    match pieces {
        [one] => compact(one),
        several => compact(&concat_batches(schema, several)?),
    }
}

/// Copies the columns that are slices of larger buffers.
pub(crate) fn compact(batch: &RecordBatch) -> Result<RecordBatch, ArrowError> {
    let columns = batch.columns().iter().map(compact_column).collect();
    let options = RecordBatchOptions::new().with_row_count(Some(batch.num_rows()));
    RecordBatch::try_new_with_options(batch.schema(), columns, &options)
}

/// Copies the texts of a column if they take less than half of the buffers that it holds.
pub(crate) fn without_waste(column: ArrayRef) -> ArrayRef {
    fn is_wasteful<T: ByteViewType>(views: &GenericByteViewArray<T>) -> bool {
        let held: usize = views.data_buffers().iter().map(Buffer::capacity).sum();
        held > 0 && held > 2 * views.total_buffer_bytes_used()
    }
    let is_wasteful = match column.data_type() {
        DataType::Utf8View => is_wasteful(column.as_string_view()),
        DataType::BinaryView => is_wasteful(column.as_binary_view()),
        _ => false,
    };
    if is_wasteful { compact_column(&column) } else { column }
}

/// Copies a column if it is a slice of larger buffers. Bitmaps are always copied: their last byte may hold bits of
/// other rows.
fn compact_column(column: &ArrayRef) -> ArrayRef {
    match column.data_type() {
        DataType::Utf8View => {
            let view = column.as_string_view();
            if view.data_buffers().is_empty() { Arc::clone(column) } else { Arc::new(view.gc()) }
        }
        DataType::BinaryView => {
            let view = column.as_binary_view();
            if view.data_buffers().is_empty() { Arc::clone(column) } else { Arc::new(view.gc()) }
        }
        other => {
            let needed = column.to_data().get_slice_memory_size().unwrap_or(usize::MAX);
            let has_bitmap = column.null_count() > 0 || *other == DataType::Boolean || other.is_nested();
            if has_bitmap || column.get_buffer_memory_size() > needed.saturating_mul(2).saturating_add(4096) {
                let data = column.to_data();
                let mut copy = MutableArrayData::new(vec![&data], false, column.len());
                match copy.try_extend(0, 0, column.len()) {
                    Ok(()) => make_array(with_compact_views(copy.freeze())),
                    Err(_) => Arc::clone(column),
                }
            } else {
                Arc::clone(column)
            }
        }
    }
}

/// A copy of a nested column still has all buffers of the texts within it.
fn with_compact_views(data: ArrayData) -> ArrayData {
    match data.data_type() {
        DataType::Utf8View | DataType::BinaryView => compact_column(&make_array(data)).into_data(),
        DataType::List(_) | DataType::LargeList(_) | DataType::Struct(_) | DataType::Map(..) if has_views(&data) => {
            let children = data.child_data().iter().cloned().map(with_compact_views).collect();
            data.clone().into_builder().child_data(children).build().unwrap_or(data)
        }
        _ => data,
    }
}

fn has_views(data: &ArrayData) -> bool {
    matches!(data.data_type(), DataType::Utf8View | DataType::BinaryView) || data.child_data().iter().any(has_views)
}

#[cfg(test)]
mod tests {
    use arrow::array::{Int64Array, ListArray, StringViewArray};
    use arrow::buffer::OffsetBuffer;
    use arrow::datatypes::Field;

    use super::*;

    #[test]
    fn a_slice_of_text_has_the_text_of_its_rows_alone() {
        let texts = StringViewArray::from_iter_values((0..1000).map(|n| format!("{n}: {}", "long text ".repeat(20))));
        let numbers = Int64Array::from_iter_values(0..1000);
        let item = Arc::new(Field::new_list_field(DataType::Utf8View, true));
        let lists = ListArray::new(item, OffsetBuffer::from_lengths([1; 1000]), Arc::new(texts.clone()), None);
        let batch = RecordBatch::try_from_iter([
            ("list", Arc::new(lists) as ArrayRef),
            ("text", Arc::new(texts) as ArrayRef),
            ("number", Arc::new(numbers) as ArrayRef),
        ]);
        let slice = batch.unwrap().slice(10, 5);
        let compacted = compact(&slice).unwrap();
        assert_eq!(compacted, slice);
        assert!(compacted.get_array_memory_size() < 8 << 10, "{}", compacted.get_array_memory_size());
    }
}
