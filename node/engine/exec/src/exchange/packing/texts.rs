//! Packs texts as their lengths, and then their bytes.

use arrow::array::{Array, ByteView, GenericStringArray, OffsetSizeTrait, StringArray, StringViewArray};
use arrow::buffer::OffsetBuffer;

use super::{PackedBytes, Result, integers, invalid};

/// A view holds a text of up to this many bytes itself, after its length.
const INLINE_BYTES: usize = 12;

pub(super) fn pack(texts: &StringArray, out: &mut Vec<u8>) {
    let offsets = texts.value_offsets();
    integers::pack(&offsets.windows(2).map(|ends| ends[1] - ends[0]).collect::<Vec<i32>>(), out);
    out.extend_from_slice(&texts.value_data()[offsets[0] as usize..offsets[texts.len()] as usize]);
}

pub(super) fn pack_views(texts: &StringViewArray, out: &mut Vec<u8>) {
    let lengths: Vec<i32> = texts.lengths().map(u32::cast_signed).collect();
    integers::pack(&lengths, out);
    let buffers = texts.data_buffers();
    for view in texts.views() {
        let length = *view as u32 as usize;
        if length <= INLINE_BYTES {
            // A copy of a fixed size needs no call.
            out.extend_from_slice(&view.to_le_bytes()[4..]);
            out.truncate(out.len() - INLINE_BYTES + length);
        } else {
            let ByteView { buffer_index, offset, .. } = ByteView::from(*view);
            out.extend_from_slice(&buffers[buffer_index as usize][offset as usize..][..length]);
        }
    }
}

/// Unpacks texts without copying their bytes.
pub(super) fn unpack<O: OffsetSizeTrait>(packed: &mut PackedBytes, rows: usize) -> Result<GenericStringArray<O>> {
    let lengths = integers::unpack::<i32>(packed, rows)?;
    let offsets = OffsetBuffer::<O>::try_from_lengths(lengths.iter().map(|length| length.cast_unsigned() as usize));
    let offsets = offsets.map_err(|_| invalid("texts that are too long"))?;
    let bytes = packed.take(offsets[rows].as_usize(), 1)?;
    GenericStringArray::try_new(offsets, bytes.into(), None)
}
