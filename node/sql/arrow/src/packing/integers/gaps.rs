//! Delta encoding of ascending integers, such as the keys or times of a sorted table.
//!
//! Each gap takes 8, 12 or 16 bits: a plane of the low bytes, and then one of the high bits. The first gap is 0.

use arrow::array::ArrowNativeTypeOp;
use arrow::buffer::ScalarBuffer;

use crate::kernels::{collect_vectorized, vectorized};
use crate::packing::{PackedBytes, Result, invalid};

/// Fewer values save too little.
const VALUES_MIN: usize = 16;

/// The distance of each value from the one before it.
pub(super) struct Gaps {
    gaps: Vec<u16>,
    /// 0, 4 or 8.
    high_bits: u8,
}

impl Gaps {
    /// Returns `None` unless the values ascend, and their gaps take less than `width` bytes each.
    ///
    /// The values must lie within `width` bytes of each other, which is at most 6.
    pub(super) fn of<T: ArrowNativeTypeOp>(values: &[T], width: u32) -> Option<Self> {
        let following = values.get(1..).filter(|_| values.len() >= VALUES_MIN)?;
        let gap = |(value, before): (&T, &T)| value.sub_wrapping(*before).as_usize();
        // A descent is negative, and sets the highest bits.
        let all_bits = vectorized(
            #[inline(always)]
            || following.iter().zip(values).map(gap).fold(0, |all, gap| all | gap),
        );
        let high_bits = [0_u8, 4, 8].into_iter().find(|bits| all_bits >> (8 + bits) == 0)?;
        (8 + u32::from(high_bits) < 8 * width).then(|| {
            let mut gaps = Vec::with_capacity(values.len() + 1);
            gaps.push(0);
            gaps.extend(following.iter().zip(values).map(|pair| gap(pair) as u16));
            Self { gaps, high_bits }
        })
    }

    pub(super) fn pack(mut self, out: &mut Vec<u8>) {
        out.push(self.high_bits);
        out.extend(self.gaps.iter().map(|gap| *gap as u8));
        match self.high_bits {
            4 => {
                self.gaps.push(0);
                let pairs = self.gaps.as_chunks::<2>().0.iter();
                out.extend(pairs.map(|[even, odd]| ((even >> 8) | (odd >> 8 << 4)) as u8));
            }
            8 => out.extend(self.gaps.iter().map(|gap| (gap >> 8) as u8)),
            _ => {}
        }
    }
}

pub(super) fn unpack<T: ArrowNativeTypeOp>(packed: &mut PackedBytes, rows: usize) -> Result<ScalarBuffer<T>> {
    let mut value = packed.aligned(1, size_of::<T>())?.typed_data::<T>()[0];
    let (high_bits, low) = (packed.byte()?, packed.take(rows, 1)?);
    let high: Vec<u8> = match high_bits {
        0 => vec![0; rows],
        4 => collect_vectorized(packed.take(rows.div_ceil(2), 1)?.iter().map(|pair| [pair & 15, pair >> 4]))
            .into_flattened(),
        8 => packed.take(rows, 1)?.to_vec(),
        _ => return Err(invalid("gaps of an unknown width")),
    };
    let values = low.iter().zip(high).map(|(low, high)| {
        value = value.add_wrapping(T::usize_as(usize::from(u16::from_le_bytes([*low, high]))));
        value
    });
    Ok(values.collect::<Vec<T>>().into())
}
