//! Converts short texts from views to offsets, without a second check of UTF-8.

use arrow::array::{Array, MAX_INLINE_VIEW_LEN, StringArray, StringViewArray};
use arrow::buffer::OffsetBuffer;

use super::collect_vectorized;

const INLINE_BYTES: usize = MAX_INLINE_VIEW_LEN as usize;

/// Returns the same array as Arrow's cast. `None` if a text is NULL or lies in a buffer, or all fit into no array.
pub fn short_texts_with_offsets(texts: &StringViewArray) -> Option<StringArray> {
    let views = &texts.views()[..];
    i32::try_from(views.len() * INLINE_BYTES).ok().filter(|_| texts.null_count() == 0)?;
    let lengths = collect_vectorized(views.iter().map(|view| *view as u32));
    if lengths.iter().fold(false, |is_long, length| is_long | (*length > MAX_INLINE_VIEW_LEN)) {
        return None;
    }
    let mut letters: Vec<u8> = Vec::with_capacity(lengths.iter().sum::<u32>() as usize + INLINE_BYTES);
    let (room, mut offsets, mut end) = (letters.spare_capacity_mut(), Vec::with_capacity(views.len() + 1), 0);
    offsets.push(0);
    offsets.extend(views.iter().map(move |view| {
        // A copy of a fixed size needs no call. The next text overwrites the padding.
        let place = &mut room[end..end + INLINE_BYTES];
        place[..4].write_copy_of_slice(&((view >> 32) as u32).to_le_bytes());
        place[4..].write_copy_of_slice(&((view >> 64) as u64).to_le_bytes());
        end += *view as u32 as usize;
        end as i32
    }));
    // SAFETY: the bytes up to the last offset have been written. The offsets rise from 0, each by one valid text.
    unsafe {
        letters.set_len(offsets[views.len()] as usize);
        Some(StringArray::new_unchecked(OffsetBuffer::new_unchecked(offsets.into()), letters.into(), None))
    }
}
