//! Frame-of-reference encoding: the least value, and each value's distance from it in as few bytes as the largest needs.
//!
//! Three, five or six bytes are two *planes*: the low bytes of all values, then the high ones. Vector instructions
//! convert only between widths that are powers of two. Ascending values are stored as their gaps if that is shorter.

mod gaps;

use arrow::array::ArrowNativeTypeOp;
use arrow::buffer::ScalarBuffer;
use arrow::datatypes::ToByteSlice;

use super::{PackedBytes, Result, invalid};
use crate::kernels::{collect_vectorized, vectorized};

/// In place of a width: the values follow as they are.
const UNPACKED: u8 = 0;

/// In place of a width: the first value and the gaps follow.
const GAPS: u8 = 7;

pub(super) fn pack<T: ArrowNativeTypeOp + Ord>(values: &[T], out: &mut Vec<u8>) {
    let first = values.first().copied().unwrap_or_default();
    let (least, most) = vectorized(
        #[inline(always)]
        || values.iter().fold((first, first), |(least, most), value| (least.min(*value), most.max(*value))),
    );
    // A range that overflows is negative, and no `usize`.
    let width = most.sub_wrapping(least).to_usize().map(|range| (usize::BITS - range.leading_zeros()).div_ceil(8));
    if let Some(width @ 2..=6) = width
        && (first, values.last()) == (least, Some(&most))
        && let Some(gaps) = gaps::Gaps::of(values, width)
    {
        out.push(GAPS);
        out.extend_from_slice(first.to_byte_slice());
        return gaps.pack(out);
    }
    match width {
        Some(0 | 1) => pack_as::<T, 1, 0>(values, least, out),
        Some(2) => pack_as::<T, 2, 0>(values, least, out),
        Some(3) => pack_as::<T, 2, 1>(values, least, out),
        Some(4) if size_of::<T>() > 4 => pack_as::<T, 4, 0>(values, least, out),
        Some(5) => pack_as::<T, 4, 1>(values, least, out),
        Some(6) => pack_as::<T, 4, 2>(values, least, out),
        _ => {
            out.push(UNPACKED);
            out.extend_from_slice(values.to_byte_slice());
        }
    }
}

pub(super) fn unpack<T: ArrowNativeTypeOp>(packed: &mut PackedBytes, rows: usize) -> Result<ScalarBuffer<T>> {
    match packed.byte()? {
        UNPACKED => Ok(packed.aligned(rows, size_of::<T>())?.into()),
        1 => unpack_as::<T, 1, 0>(packed, rows),
        2 => unpack_as::<T, 2, 0>(packed, rows),
        3 => unpack_as::<T, 2, 1>(packed, rows),
        4 => unpack_as::<T, 4, 0>(packed, rows),
        5 => unpack_as::<T, 4, 1>(packed, rows),
        6 => unpack_as::<T, 4, 2>(packed, rows),
        GAPS => gaps::unpack(packed, rows),
        _ => Err(invalid("integers of an unknown width")),
    }
}

fn pack_as<T: ArrowNativeTypeOp, const LOW: usize, const HIGH: usize>(values: &[T], least: T, out: &mut Vec<u8>) {
    out.push((LOW + HIGH) as u8);
    out.extend_from_slice(least.to_byte_slice());
    pack_plane::<T, LOW, 0>(values, least, out);
    if HIGH > 0 {
        pack_plane::<T, HIGH, LOW>(values, least, out);
    }
}

/// Appends `WIDTH` bytes of each distance, from its byte `FIRST` on.
fn pack_plane<T: ArrowNativeTypeOp, const WIDTH: usize, const FIRST: usize>(values: &[T], least: T, out: &mut Vec<u8>) {
    let start = out.len();
    out.resize(start + values.len() * WIDTH, 0);
    let plane = out[start..].as_chunks_mut::<WIDTH>().0;
    vectorized(
        #[inline(always)]
        move || {
            for (bytes, value) in plane.iter_mut().zip(values) {
                let distance = value.sub_wrapping(least).as_usize() as u64;
                bytes.copy_from_slice(&(distance >> (8 * FIRST)).to_le_bytes()[..WIDTH]);
            }
        },
    );
}

fn unpack_as<T: ArrowNativeTypeOp, const LOW: usize, const HIGH: usize>(
    packed: &mut PackedBytes,
    rows: usize,
) -> Result<ScalarBuffer<T>> {
    let least = packed.aligned(1, size_of::<T>())?.typed_data::<T>()[0];
    let value = move |distance: u64| least.add_wrapping(T::usize_as(distance as usize));
    let (low, high) = (packed.take(rows, LOW)?, packed.take(rows, HIGH)?);
    let low = low.as_chunks::<LOW>().0.iter();
    if HIGH == 0 {
        return Ok(collect_vectorized(low.map(move |low| value(number_of(low)))).into());
    }
    let planes = low.zip(high.as_chunks::<HIGH>().0);
    Ok(collect_vectorized(planes.map(move |(low, high)| value(number_of(low) | number_of(high) << (8 * LOW)))).into())
}

#[inline(always)]
fn number_of<const WIDTH: usize>(low: &[u8; WIDTH]) -> u64 {
    let mut bytes = [0; 8];
    bytes[..WIDTH].copy_from_slice(low);
    u64::from_le_bytes(bytes)
}
