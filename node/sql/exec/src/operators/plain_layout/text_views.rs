//! Converts text views to texts with offsets.

use arrow::array::{Array, StringArray, StringViewArray};
use arrow::buffer::OffsetBuffer;
use arrow::error::ArrowError;
use shoal_arrow::kernels::short_texts_with_offsets;

/// A view holds a text of up to this many bytes itself, behind its length.
const INLINE_BYTES: usize = 12;

/// Returns the same array as Arrow's cast. It copies a short text as one block of fixed size, without a call.
pub(super) fn with_offsets(texts: &StringViewArray) -> Result<StringArray, ArrowError> {
    let (views, nulls) = (texts.views(), texts.nulls().filter(|nulls| nulls.null_count() > 0));
    if let Some(plain) = short_texts_with_offsets(texts) {
        return Ok(plain);
    }
    let length =
        |row: usize| if nulls.is_some_and(|nulls| nulls.is_null(row)) { 0 } else { views[row] as u32 as usize };
    let bytes: usize = (0..views.len()).map(length).sum();
    if i32::try_from(bytes).is_err() {
        return Err(ArrowError::OffsetOverflowError(bytes));
    }
    let (mut letters, mut offsets, mut end) = (vec![0; bytes + INLINE_BYTES], vec![0; views.len() + 1], 0);
    for (row, (view, offset)) in views.iter().zip(&mut offsets[1..]).enumerate() {
        let length = length(row);
        if length <= INLINE_BYTES {
            letters[end..][..INLINE_BYTES].copy_from_slice(&view.to_le_bytes()[4..]);
        } else {
            letters[end..][..length].copy_from_slice(texts.value(row).as_bytes());
        }
        end += length;
        *offset = end as i32;
    }
    letters.truncate(bytes);
    StringArray::try_new(OffsetBuffer::new(offsets.into()), letters.into(), nulls.cloned())
}

#[cfg(test)]
mod tests {
    use arrow::array::{AsArray, BooleanArray};
    use arrow::compute::{cast, nullif};
    use arrow::datatypes::DataType;
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn texts_that_all_lie_in_their_views_are_the_same() {
        let texts = ["twelve bytes", "", "é€", "five5", "a"];
        assert_eq!(with_offsets(&StringViewArray::from(texts.to_vec())).unwrap(), StringArray::from(texts.to_vec()));
    }

    proptest! {
        #[test]
        fn the_texts_are_those_of_arrows_cast(
            rows in prop::collection::vec(("[a-zé€]{0,14}", prop::bool::weighted(0.2)), 0..40),
            skipped in 0..3usize,
        ) {
            let (texts, is_null): (Vec<String>, Vec<bool>) = rows.into_iter().unzip();
            let views = nullif(&StringViewArray::from(texts), &BooleanArray::from(is_null)).unwrap();
            let views = views.slice(skipped.min(views.len()), views.len().saturating_sub(skipped));
            let (ours, expected) = (with_offsets(views.as_string_view()).unwrap(), cast(&views, &DataType::Utf8).unwrap());
            prop_assert_eq!(ours.value_data(), expected.as_string::<i32>().value_data());
            prop_assert_eq!(&ours, expected.as_string::<i32>());
        }
    }
}
