//! Measures the values that an Arrow batch stands for without storing them: in dictionaries, runs and NULL columns.

use arrow::array::{Array, ArrayRef, AsArray, make_array};
use arrow::datatypes::DataType;
use shoal_arrow::batches::DECODED_BYTES_TARGET;
use shoal_arrow::value_size::{slot_bytes, value_bytes};

/// An operator may make this much of any row.
const ROW_BYTES_MIN: u64 = 4;

/// Estimates the bytes that an array gains when it is unpacked, at any depth.
pub(crate) fn implied_bytes(values: &dyn Array) -> u64 {
    let rows = values.len() as u64;
    if let Some(coded) = values.as_any_dictionary_opt().filter(|coded| !coded.values().is_empty()) {
        let (entries, keys) = (coded.values(), coded.normalized_keys());
        let repeated = keys.into_iter().map(|key| value_bytes(&entries.slice(key, 1)) as u64);
        return repeated.fold(implied_bytes(entries), u64::saturating_add);
    }
    match values.data_type() {
        DataType::Null => rows,
        DataType::RunEndEncoded(..) => rows.saturating_mul(largest_run_bytes(values)),
        nested if nested.is_nested() => {
            children(values).iter().map(|child| implied_bytes(child)).fold(0, u64::saturating_add)
        }
        _ => 0,
    }
}

/// Plans the conversion of columns to their types in a table. `None` is a column that the file lacks.
///
/// Returns how many rows to convert at once, and the bytes that even one row takes: a nested column is converted whole.
pub(super) fn plan_conversion<'a>(columns: impl Iterator<Item = (Option<&'a ArrayRef>, &'a DataType)>) -> (usize, u64) {
    let (mut row_bytes, mut whole_bytes) = (0_u64, 0_u64);
    for (values, to) in columns {
        let (of_row, of_whole) = match values.map(|values| (values, values.data_type())) {
            None | Some((_, DataType::Null)) => (slot_bytes(to), 0),
            Some((values, _)) if to.is_nested() => (0, implied_bytes(values)),
            Some((values, DataType::RunEndEncoded(..))) => (slot_bytes(to).max(largest_run_bytes(values)), 0),
            Some((_, from)) if from == to => (0, 0),
            Some(_) => (slot_bytes(to), 0),
        };
        (row_bytes, whole_bytes) = (row_bytes.saturating_add(of_row), whole_bytes.saturating_add(of_whole));
    }
    ((DECODED_BYTES_TARGET / row_bytes.max(ROW_BYTES_MIN)).max(1) as usize, whole_bytes.saturating_add(row_bytes))
}

fn largest_run_bytes(runs: &dyn Array) -> u64 {
    let Some(values) = children(runs).pop() else { return 0 };
    (0..values.len()).map(|at| value_bytes(&values.slice(at, 1)) as u64).max().unwrap_or(0)
}

fn children(values: &dyn Array) -> Vec<ArrayRef> {
    values.to_data().child_data().iter().cloned().map(make_array).collect()
}
