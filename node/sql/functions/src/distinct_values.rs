//! Calls a function once for each distinct value of a batch, if only one argument varies and it has few values.

use arrow::array::{Array, ArrayRef, AsArray, MAX_INLINE_VIEW_LEN, UInt32Array};
use arrow::compute::take;
use arrow::datatypes::DataType;
use datafusion::common::Result as DfResult;
use datafusion::logical_expr::{ColumnarValue, ScalarFunctionArgs};
use xxhash_rust::xxh3::xxh3_64;

/// A smaller batch is computed row by row. So is one whose first rows of this number are nearly all distinct.
const SAMPLED_ROWS: usize = 512;
const SAMPLED_VALUES_MAX: usize = 490;

/// The table has twice as many slots.
const VALUES_MAX: usize = 1 << 12;

/// These take less time for a row than finding its value does.
const CHEAP_FUNCTIONS: [&str; 14] = [
    "arrow_cast",
    "ascii",
    "bit_length",
    "character_length",
    "coalesce",
    "comparable",
    "ends_with",
    "key_hash",
    "length",
    "nullif",
    "octet_length",
    "opaque",
    "starts_with",
    "substr",
];

/// The word of a NULL. No text has that length, and no number is so wide.
const NULL: u128 = u128::MAX;

/// Invokes an immutable function. Only values that occur are computed, so no new error can appear.
pub(crate) fn invoke_once_per_value(
    name: &str,
    mut call: ScalarFunctionArgs,
    invoke: impl FnOnce(ScalarFunctionArgs) -> DfResult<ColumnarValue>,
) -> DfResult<ColumnarValue> {
    let returns = call.return_field.data_type();
    let mut varying = call.args.iter_mut().filter_map(|arg| match arg {
        ColumnarValue::Array(values) => Some(values),
        ColumnarValue::Scalar(_) => None,
    });
    let (Some(values), None) = (varying.next(), varying.next()) else { return invoke(call) };
    let is_costly = values.len() >= SAMPLED_ROWS
        && (values.data_type().is_string() || returns.is_string())
        && !matches!(returns, DataType::Struct(_) | DataType::Dictionary(..))
        && !CHEAP_FUNCTIONS.contains(&name);
    let Some((first_rows, numbers)) = is_costly.then(|| number_values(values)).flatten() else { return invoke(call) };
    *values = take(values, &first_rows, None)?;
    call.number_rows = first_rows.len();
    Ok(match invoke(call)? {
        ColumnarValue::Array(results) => ColumnarValue::Array(take(&results, &numbers, None)?),
        constant => constant,
    })
}

/// Returns the first row of each distinct value, and the number of each row's value.
fn number_values(values: &ArrayRef) -> Option<(UInt32Array, UInt32Array)> {
    let hashed = |text: &str| u128::from(xxh3_64(text.as_bytes())) << 64 | text.len() as u128;
    match values.data_type() {
        DataType::Utf8View => {
            let texts = values.as_string_view();
            let is_inline = |row: usize| texts.views()[row] as u32 <= MAX_INLINE_VIEW_LEN;
            let word = |row| if is_inline(row) { texts.views()[row] } else { hashed(texts.value(row)) };
            number_words(values, word, |row, first| is_inline(row) || texts.value(row) == texts.value(first))
        }
        DataType::Utf8 => {
            let texts = values.as_string::<i32>();
            number_words(values, |row| hashed(texts.value(row)), |row, first| texts.value(row) == texts.value(first))
        }
        other => {
            let (width, data) = (other.primitive_width()?, values.to_data());
            let (narrow, wide) =
                ((width == 4).then(|| data.buffer::<u32>(0)), (width == 8).then(|| data.buffer::<u64>(0)));
            match (narrow, wide) {
                (Some(words), _) => number_words(values, |row| words[row].into(), |_, _| true),
                (_, Some(words)) => number_words(values, |row| words[row].into(), |_, _| true),
                _ => None,
            }
        }
    }
}

/// Equal values have equal words. `is_same` tells whether two rows with equal words have equal values.
fn number_words(
    values: &ArrayRef,
    word_of: impl Fn(usize) -> u128,
    is_same: impl Fn(usize, usize) -> bool,
) -> Option<(UInt32Array, UInt32Array)> {
    let (nulls, values_max) = (values.nulls(), VALUES_MAX.min(values.len() / 2));
    let mut slots = [u16::MAX; 2 * VALUES_MAX];
    let (mut words, mut first_rows, mut numbers) = (Vec::new(), Vec::<u32>::new(), Vec::with_capacity(values.len()));
    for row in 0..values.len() {
        let word = if nulls.is_some_and(|nulls| nulls.is_null(row)) { NULL } else { word_of(row) };
        let mut slot = (mix(mix(word as u64) ^ (word >> 64) as u64) >> 32) as usize % slots.len();
        while words.get(usize::from(slots[slot])).is_some_and(|other| *other != word) {
            slot = (slot + 1) % slots.len();
        }
        match first_rows.get(usize::from(slots[slot])) {
            Some(first) if word == NULL || is_same(row, *first as usize) => {}
            Some(_) => return None,
            None if words.len() == values_max || row < SAMPLED_ROWS && words.len() == SAMPLED_VALUES_MAX => {
                return None;
            }
            None => {
                slots[slot] = words.len() as u16;
                words.push(word);
                first_rows.push(row as u32);
            }
        }
        numbers.push(u32::from(slots[slot]));
    }
    Some((first_rows.into(), numbers.into()))
}

#[inline]
fn mix(word: u64) -> u64 {
    (word ^ word >> 32).wrapping_mul(0xd6e8_feb8_6659_fd93)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use arrow::array::StringViewArray;
    use arrow::compute::cast;
    use arrow::datatypes::Field;

    use super::*;

    /// Calls the identity, and returns the number of rows that it was given.
    fn rows_computed(values: &ArrayRef) -> usize {
        let field = Arc::new(Field::new("x", DataType::Utf8, true));
        let call = ScalarFunctionArgs {
            args: vec![ColumnarValue::Array(Arc::clone(values))],
            arg_fields: vec![Arc::clone(&field)],
            number_rows: values.len(),
            return_field: field,
            config_options: Arc::default(),
        };
        let mut rows = 0;
        let result = invoke_once_per_value("identity", call, |mut call| {
            rows = call.number_rows;
            Ok(call.args.remove(0))
        });
        assert_eq!(&result.unwrap().into_array(0).unwrap(), values);
        rows
    }

    #[test]
    fn each_value_is_computed_once_unless_most_differ() {
        for (distinct, computed) in [(1, 2), (40, 41), (1_000, 1_001), (1 << 40, 8_000)] {
            let number = |row: u64| xxh3_64(&row.to_le_bytes()) % distinct;
            let text = |row| (row % 50 > 0).then(|| format!("{:0>1$}", number(row), number(row) as usize % 20));
            let texts = (0..8_003).map(text).collect::<StringViewArray>().slice(3, 8_000);
            for of in [DataType::Utf8View, DataType::Utf8, DataType::Int64, DataType::Float32] {
                let rows = rows_computed(&cast(&texts, &of).unwrap());
                assert!(rows <= computed && rows + 5 > computed, "{rows} of {of}");
            }
        }
    }
}
