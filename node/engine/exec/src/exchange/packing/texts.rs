//! Packs texts as their lengths, and then their bytes. Short texts that repeat are sent once, and numbered.

use std::ops::Range;
use std::sync::Arc;

use arrow::array::{
    Array, ArrayRef, ByteView, GenericStringArray, Int32Array, OffsetSizeTrait, StringArray, StringViewArray,
};
use arrow::buffer::{Buffer, OffsetBuffer};
use arrow::compute::take;

use super::{PackedBytes, Result, integers, invalid, put_count};
use crate::dictionary::Dictionary;

/// A view holds a text of up to this many bytes itself, after its length.
const INLINE_BYTES: usize = 12;

/// Fewer rows are not worth a dictionary.
const NUMBERED_ROWS_MIN: usize = 256;

/// The first byte of views says how they are packed.
const PLAIN: u8 = 0;
const NUMBERED: u8 = 1;

pub(super) fn pack(texts: &StringArray, out: &mut Vec<u8>) {
    let offsets = texts.value_offsets();
    integers::pack(&offsets.windows(2).map(|ends| ends[1] - ends[0]).collect::<Vec<i32>>(), out);
    out.extend_from_slice(&texts.value_data()[offsets[0] as usize..offsets[texts.len()] as usize]);
}

pub(super) fn pack_views(texts: &StringViewArray, out: &mut Vec<u8>) {
    match numbered(texts.views()) {
        Some((dictionary, numbers)) => {
            out.push(NUMBERED);
            put_count(dictionary.len(), out);
            pack_each(&dictionary.words().iter().map(|word| word.cast_unsigned()).collect::<Vec<_>>(), &[], out);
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
    let (mut dictionary, mut numbers) = (Dictionary::new(), vec![0; views.len()]);
    for (number, view) in numbers.iter_mut().zip(views) {
        *number = (*view as u32 as usize <= INLINE_BYTES).then(|| dictionary.number(view.cast_signed()))??.into();
    }
    (2 * dictionary.len() <= views.len()).then_some((dictionary, numbers))
}

fn pack_each(views: &[u128], buffers: &[Buffer], out: &mut Vec<u8>) {
    let lengths: Vec<i32> = views.iter().map(|view| *view as i32).collect();
    integers::pack(&lengths, out);
    // Texts that follow each other in a buffer are copied together.
    let (mut buffer, mut run) = (0, 0..0);
    let mut copy = |buffer: u32, run: &mut Range<usize>, short: &[u8; INLINE_BYTES], length: usize| {
        if run.start < run.end {
            out.extend_from_slice(&buffers[buffer as usize][std::mem::take(run)]);
        }
        // A copy of a fixed size needs no call.
        out.extend_from_slice(short);
        out.truncate(out.len() - INLINE_BYTES + length);
    };
    for view in views {
        let ByteView { length, buffer_index, offset, .. } = ByteView::from(*view);
        let (length, offset, [_, _, _, _, short @ ..]) = (length as usize, offset as usize, view.to_le_bytes());
        if length <= INLINE_BYTES {
            copy(buffer, &mut run, &short, length);
        } else if (buffer_index, offset) == (buffer, run.end) {
            run.end += length;
        } else {
            copy(buffer, &mut run, &short, 0);
            (buffer, run) = (buffer_index, offset..offset + length);
        }
    }
    copy(buffer, &mut run, &[0; INLINE_BYTES], 0);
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
    let views = StringViewArray::from(&unpack::<i64>(packed, rows)?);
    // Kernels are faster on views without a buffer.
    Ok(if views.lengths().all(|length| length as usize <= INLINE_BYTES) { views.gc() } else { views })
}

/// Unpacks texts without copying their bytes.
pub(super) fn unpack<O: OffsetSizeTrait>(packed: &mut PackedBytes, rows: usize) -> Result<GenericStringArray<O>> {
    let lengths = integers::unpack::<i32>(packed, rows)?;
    let offsets = OffsetBuffer::<O>::try_from_lengths(lengths.iter().map(|length| length.cast_unsigned() as usize));
    let offsets = offsets.map_err(|_| invalid("texts that are too long"))?;
    let bytes = packed.take(offsets[rows].as_usize(), 1)?;
    GenericStringArray::try_new(offsets, bytes.into(), None)
}

#[cfg(test)]
mod tests {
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
