//! Holds texts to the length of a `VARCHAR(n)` or `CHAR(n)`.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, RecordBatch, StringArray};
use arrow::datatypes::DataType;
use datafusion::common::Result as DfResult;
use shoal_types::{Error, ErrorCode, Result};

use super::assign::used_items;

/// A longer `CHAR(n)` is not padded, which bounds how much a batch grows.
const PADDED_LENGTH_MAX: u32 = 255;

/// Fills the texts of each column that has a length up with spaces, as Spark stores a `CHAR(n)`.
pub(crate) fn pad(rows: RecordBatch, lengths: &[Option<u32>]) -> DfResult<RecordBatch> {
    if lengths.iter().all(Option::is_none) {
        return Ok(rows);
    }
    let (schema, mut columns, _) = rows.into_parts();
    for (values, length) in columns.iter_mut().zip(lengths) {
        if let (Some(texts), Some(length @ ..=PADDED_LENGTH_MAX)) = (values.as_string_opt::<i32>(), *length) {
            let padded = texts.iter().map(|text| Some(format!("{:1$}", text?, length as usize)));
            *values = Arc::new(padded.collect::<StringArray>());
        }
    }
    Ok(RecordBatch::try_new(schema, columns)?)
}

/// Returns the values of a `CHAR(n)` as queries will read them.
pub(super) fn without_padding(values: &ArrayRef) -> ArrayRef {
    let Some(texts) = values.as_string_opt::<i32>() else { return Arc::clone(values) };
    Arc::new(texts.iter().map(|text| Some(text?.trim_end_matches(' '))).collect::<StringArray>())
}

/// Returns the values of a column, whose type has texts of these `lengths`. As SQL asks, spaces beyond the length of
/// a plain text are cut off.
pub(super) fn fit_lengths(values: &ArrayRef, lengths: &[Option<u32>], column: &str) -> Result<ArrayRef> {
    let check = |values: ArrayRef| check_lengths(&values, &mut lengths.iter().copied(), column).map(|()| values);
    check(Arc::clone(values)).or_else(|error| {
        let (Some(texts), [Some(length)]) = (values.as_string_opt::<i32>(), lengths) else { return Err(error) };
        let cut = |text| match split_at_length(text, *length) {
            Some((kept, excess)) if excess.bytes().all(|byte| byte == b' ') => kept,
            _ => text,
        };
        check(Arc::new(texts.iter().map(|text| text.map(cut)).collect::<StringArray>()))
    })
}

fn check_lengths(values: &dyn Array, lengths: &mut dyn Iterator<Item = Option<u32>>, column: &str) -> Result<()> {
    let parts = match values.data_type() {
        DataType::Struct(_) => values.as_struct().flatten().1,
        DataType::List(_) => vec![used_items(values.as_list().offsets(), values.as_list::<i32>().values()).1],
        DataType::Map(..) => vec![used_items(values.as_map().offsets(), values.as_map().entries()).1],
        DataType::Utf8 => {
            let Some(length) = lengths.next().flatten() else { return Ok(()) };
            let mut texts = values.as_string::<i32>().iter().flatten();
            return texts.find(|text| split_at_length(text, length).is_some()).map_or(Ok(()), |text| {
                Err(Error::invalid(
                    format!(
                        "the value '{text:.80}' is too long for the column {column}, which holds {length} characters"
                    ),
                    format!("nothing was changed; cut it with left(…, {length}), or declare VARCHAR without a length"),
                )
                .with_code(ErrorCode::TooLong))
            });
        }
        _ => Vec::new(),
    };
    parts.iter().try_for_each(|part| check_lengths(part, lengths, column))
}

/// Splits a text that has more characters than `length`.
fn split_at_length(text: &str, length: u32) -> Option<(&str, &str)> {
    if text.len() <= length as usize {
        return None;
    }
    Some(text.split_at(text.char_indices().nth(length as usize)?.0))
}
