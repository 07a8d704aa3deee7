//! Makes views of the texts in a buffer, without copying them and with one check of UTF-8 for all.

use std::ops::Range;
use std::sync::Arc;

use arrow::array::{MAX_INLINE_VIEW_LEN, StringViewArray, make_view};
use arrow::buffer::Buffer;
use arrow::error::ArrowError;
use simdutf8::basic::from_utf8;

use super::{collect_vectorized, vectorized};

/// For each length of a short text, the bits of a view that hold it.
const LETTER_BITS: [u128; 16] = {
    let (mut bits, mut length) = ([0; 16], 0);
    while length <= MAX_INLINE_VIEW_LEN as usize {
        bits[length] = ((1 << (8 * length)) - 1) << 32;
        length += 1;
    }
    bits
};

/// Returns the texts at these `spans` of a buffer. They do not hold the buffer if all fit into their views.
pub fn text_views(buffer: &Buffer, spans: &[Range<u32>]) -> Result<StringViewArray, ArrowError> {
    let (first, last, longest, is_reversed) = vectorized(
        #[inline(always)]
        || {
            let (mut first, mut last, mut longest, mut is_reversed) = (u32::MAX, 0, 0, false);
            for Range { start, end } in spans {
                (first, last) = (first.min(*start), last.max(*end));
                (longest, is_reversed) = (longest.max(end.wrapping_sub(*start)), is_reversed | (start > end));
            }
            (first.min(last), last, longest, is_reversed)
        },
    );
    let invalid = |what: &str| Err(ArrowError::InvalidArgumentError(what.into()));
    let bytes = buffer.as_slice();
    if is_reversed || last as usize > bytes.len().min(i32::MAX as usize) {
        return invalid("a text lies outside its buffer");
    }
    let within = spans.iter().map(|span| (span.start - first) as usize..(span.end - first) as usize);
    if !are_utf8(&bytes[first as usize..last as usize], within) {
        return invalid("a text is not UTF-8");
    }
    let views = collect_vectorized(spans.iter().map(|span| view_of(bytes, span)));
    let buffers: Arc<[Buffer]> = (longest > MAX_INLINE_VIEW_LEN).then(|| buffer.clone()).into_iter().collect();
    // SAFETY: each span lies in the buffer and is UTF-8, and the buffer is there if a view refers to it.
    Ok(unsafe { StringViewArray::new_unchecked(views.into(), buffers, None) })
}

fn are_utf8(bytes: &[u8], mut spans: impl Iterator<Item = Range<usize>>) -> bool {
    bytes.is_ascii()
        || match from_utf8(bytes) {
            Ok(all) => spans.all(|span| span.is_empty() || all.get(span).is_some()),
            // The bytes between the texts may be anything.
            Err(_) => spans.all(|span| from_utf8(&bytes[span]).is_ok()),
        }
}

#[inline(always)]
fn view_of(bytes: &[u8], span: &Range<u32>) -> u128 {
    let (rest, length) = (&bytes[span.start as usize..], span.end - span.start);
    // Reading on behind the text and masking is faster than a copy of variable length.
    let Some(letters) = rest.first_chunk() else { return make_view(&rest[..length as usize], 0, span.start) };
    let letters = u128::from_le_bytes(*letters) << 32;
    u128::from(length)
        | match length {
            ..=MAX_INLINE_VIEW_LEN => letters & LETTER_BITS[length as usize],
            _ => u128::from(letters as u64) | u128::from(span.start) << 96,
        }
}
