//! Frame-of-reference encoding: the least value, and each value's distance from it in as few bytes as the largest needs.

use arrow::array::ArrowNativeTypeOp;
use arrow::buffer::ScalarBuffer;
use arrow::datatypes::ToByteSlice;

use super::{PackedBytes, Result, invalid};

/// In place of a width: the values follow as they are.
const UNPACKED: u8 = 0;

pub(super) fn pack<T: ArrowNativeTypeOp + Ord>(values: &[T], out: &mut Vec<u8>) {
    let first = values.first().copied().unwrap_or_default();
    let (least, most) =
        values.iter().fold((first, first), |(least, most), value| (least.min(*value), most.max(*value)));
    // A range that overflows is negative, and no `usize`.
    match most.sub_wrapping(least).to_usize().map(|range| range as u64) {
        Some(..0x100) => pack_as::<T, 1>(values, least, out),
        Some(..0x1_0000) => pack_as::<T, 2>(values, least, out),
        Some(..0x100_0000) => pack_as::<T, 3>(values, least, out),
        Some(..0x1_0000_0000) if size_of::<T>() > 4 => pack_as::<T, 4>(values, least, out),
        Some(..0x1_0000_0000_0000) if size_of::<T>() > 6 => pack_as::<T, 6>(values, least, out),
        _ => {
            out.push(UNPACKED);
            out.extend_from_slice(values.to_byte_slice());
        }
    }
}

pub(super) fn unpack<T: ArrowNativeTypeOp>(packed: &mut PackedBytes, rows: usize) -> Result<ScalarBuffer<T>> {
    match packed.byte()? {
        UNPACKED => Ok(packed.aligned(rows, size_of::<T>())?.into()),
        1 => unpack_as::<T, 1>(packed, rows),
        2 => unpack_as::<T, 2>(packed, rows),
        3 => unpack_as::<T, 3>(packed, rows),
        4 => unpack_as::<T, 4>(packed, rows),
        6 => unpack_as::<T, 6>(packed, rows),
        _ => Err(invalid("integers of an unknown width")),
    }
}

fn pack_as<T: ArrowNativeTypeOp, const WIDTH: usize>(values: &[T], least: T, out: &mut Vec<u8>) {
    out.push(WIDTH as u8);
    out.extend_from_slice(least.to_byte_slice());
    let start = out.len();
    out.resize(start + values.len() * WIDTH, 0);
    for (bytes, value) in out[start..].as_chunks_mut::<WIDTH>().0.iter_mut().zip(values) {
        bytes.copy_from_slice(&(value.sub_wrapping(least).as_usize() as u64).to_le_bytes()[..WIDTH]);
    }
}

fn unpack_as<T: ArrowNativeTypeOp, const WIDTH: usize>(
    packed: &mut PackedBytes,
    rows: usize,
) -> Result<ScalarBuffer<T>> {
    let least = packed.aligned(1, size_of::<T>())?.typed_data::<T>()[0];
    let value = |bytes: &[u8; WIDTH]| {
        let mut distance = [0; 8];
        distance[..WIDTH].copy_from_slice(bytes);
        least.add_wrapping(T::usize_as(u64::from_le_bytes(distance) as usize))
    };
    Ok(packed.take(rows, WIDTH)?.as_chunks::<WIDTH>().0.iter().map(value).collect::<Vec<T>>().into())
}
