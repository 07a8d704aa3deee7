//! Holds texts to the length of a `VARCHAR(n)` or `CHAR(n)`.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, StringArray};
use arrow::datatypes::DataType;
use shoal_types::{Error, Result};

use super::assign::used_items;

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
                ))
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
