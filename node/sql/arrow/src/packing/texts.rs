//! Packs texts as their lengths, and then their bytes. Short texts that repeat are sent once, and numbered.

use std::sync::Arc;

use arrow::array::{ArrayRef, ByteView, GenericStringArray, Int32Array, OffsetSizeTrait, StringArray, StringViewArray};
use arrow::buffer::Buffer;
use arrow::compute::take;

use super::{PackedBytes, Result, integers, invalid, put_count, put_lengths};
use crate::dictionary::Dictionary;
use crate::kernels::{PREFETCH_ROWS, prefetch, text_views};

/// A view holds a text of up to this many bytes itself, after its length.
const INLINE_BYTES: usize = 12;

/// Fewer rows are not worth a dictionary.
const NUMBERED_ROWS_MIN: usize = 256;

/// The first byte of views says how they are packed.
const PLAIN: u8 = 0;
const NUMBERED: u8 = 1;

pub(super) fn pack(texts: &StringArray, out: &mut Vec<u8>) {
    let letters = put_lengths(texts.offsets(), out);
    out.extend_from_slice(&texts.value_data()[letters]);
}

pub(super) fn pack_views(texts: &StringViewArray, out: &mut Vec<u8>) {
    match numbered(texts.views()) {
        Some((dictionary, numbers)) => {
            out.push(NUMBERED);
            put_count(dictionary.word_count(), out);
            pack_each(&dictionary.views(), &[], out);
            integers::pack(&numbers, out);
        }
        None => {
            out.push(PLAIN);
            pack_each(texts.views(), texts.data_buffers(), out);
        }
    }
}

/// Returns the distinct texts and the number of each row's, if the texts are short and repeat.
fn numbered(views: &[u128]) -> Option<(Dictionary, Vec<i32>)> {
    if views.len() < NUMBERED_ROWS_MIN {
        return None;
    }
    Dictionary::of_short_texts(views).filter(|(dictionary, _)| 2 * dictionary.word_count() <= views.len())
}

fn pack_each(views: &[u128], buffers: &[Buffer], out: &mut Vec<u8>) {
    let lengths: Vec<i32> = views.iter().map(|view| *view as i32).collect();
    integers::pack(&lengths, out);
    out.reserve(lengths.iter().map(|length| length.cast_unsigned() as usize).sum::<usize>() + INLINE_BYTES);
    let long_text = |view: &u128| {
        let ByteView { length, buffer_index, offset, .. } = ByteView::from(*view);
        (length as usize > INLINE_BYTES).then(|| &buffers[buffer_index as usize][offset as usize..][..length as usize])
    };
    for (row, view) in views.iter().enumerate() {
        if let Some(later) = views.get(row + PREFETCH_ROWS / 2).and_then(long_text) {
            prefetch(later, 0);
            prefetch(later, later.len() - 1);
        }
        if let Some(text) = long_text(view) {
            out.extend_from_slice(text);
        } else {
            // A copy of a fixed size needs no call.
            let end = out.len() + *view as u32 as usize;
            out.extend_from_slice(&view.to_le_bytes()[4..]);
            out.truncate(end);
        }
    }
}

pub(super) fn unpack_views(packed: &mut PackedBytes, rows: usize) -> Result<ArrayRef> {
    if packed.byte()? == PLAIN {
        return Ok(Arc::new(unpack_each(packed, rows)?));
    }
    let count = packed.count()?;
    let (texts, numbers) = (unpack_each(packed, count)?, integers::unpack::<i32>(packed, rows)?);
    let is_known = numbers.iter().fold(true, |is_known, number| is_known & ((number.cast_unsigned() as usize) < count));
    if !is_known || !texts.data_buffers().is_empty() {
        return Err(invalid("a number without a short text"));
    }
    take(&texts, &Int32Array::new(numbers, None), None)
}

fn unpack_each(packed: &mut PackedBytes, rows: usize) -> Result<StringViewArray> {
    // A view reaches only so far into a buffer.
    if packed.0.len() > i32::MAX as usize {
        return Ok(StringViewArray::from(&unpack::<i64>(packed, rows)?));
    }
    let mut end = 0_u32;
    let span = |length: &i32| {
        let start = end;
        end = end.saturating_add(length.cast_unsigned());
        start..end
    };
    let spans: Vec<_> = integers::unpack::<i32>(packed, rows)?.iter().map(span).collect();
    text_views(&packed.take(end as usize, 1)?.into(), &spans)
}

/// Unpacks texts without copying their bytes.
pub(super) fn unpack<O: OffsetSizeTrait>(packed: &mut PackedBytes, rows: usize) -> Result<GenericStringArray<O>> {
    let offsets = packed.offsets::<O>(rows)?;
    let bytes = packed.take(offsets[rows].as_usize(), 1)?;
    GenericStringArray::try_new(offsets, bytes.into(), None)
}

#[cfg(test)]
mod tests {
    use arrow::array::Array;

    use super::*;

    /// Returns the bytes of packed texts, once they have come back.
    fn packed_bytes(text: fn(usize) -> String) -> Vec<u8> {
        let (texts, mut bytes) = (StringViewArray::from_iter_values((0..3000).map(text)), Vec::new());
        pack_views(&texts, &mut bytes);
        let back = unpack_views(&mut PackedBytes(bytes.clone().into()), texts.len()).unwrap();
        assert_eq!(back.as_ref(), &texts as &dyn Array);
        bytes
    }

    #[test]
    fn short_texts_that_repeat_take_a_byte_each() {
        assert!(packed_bytes(|row| format!("país {}", row % 20)).len() < 3300);
        assert_eq!(packed_bytes(|row| format!("país {row}"))[0], PLAIN);
        assert_eq!(packed_bytes(|row| "país ".repeat(row % 20))[0], PLAIN);
    }

    #[test]
    fn a_number_without_a_text_is_an_error() {
        let mut bytes = packed_bytes(|row| (row % 20).to_string());
        *bytes.last_mut().unwrap() = 20;
        assert!(unpack_views(&mut PackedBytes(bytes.into()), 3000).is_err());
    }
}
