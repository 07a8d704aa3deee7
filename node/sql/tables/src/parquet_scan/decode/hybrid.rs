//! Decodes Parquet's hybrid of run-length encoding and bit packing, which holds dictionary keys and NULL flags.

use bytes::{Buf, Bytes};
use parquet::errors::Result as ParquetResult;
use shoal_arrow::kernels::{unpack_bit_groups, vectorized};

use super::damaged;

/// Values are packed in groups of this many, so a group has as many bytes as a value has bits.
const GROUP: usize = 8;

/// Each value of a group can be loaded as eight bytes from a window of this size.
const WINDOW_BYTES: usize = 40;

/// An unsigned integer into which values are decoded.
pub(super) trait UnpackedKey: Copy + Default + Ord + Into<u32> + 'static {
    /// The loop for any width, and one with constant shifts for each width that keys usually have.
    const UNPACKERS: &[Unpacker<Self>];

    /// Keeps the low bits of a value.
    fn of(value: u32) -> Self;
}

type Unpacker<K> = fn(&[u8], usize, &mut [[K; GROUP]]);

macro_rules! key {
    ($key:ty: $($width:literal)*) => {
        impl UnpackedKey for $key {
            const UNPACKERS: &[Unpacker<Self>] = &[$(unpack_groups::<Self, $width>),*];

            #[inline(always)]
            fn of(value: u32) -> Self {
                value as Self
            }
        }
    };
}

key!(u8: 0 1 2 3 4 5 6 7 8);
key!(u16: 0 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16);
key!(u32: 0 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16 17 18);

pub(super) struct HybridDecoder {
    bytes: Bytes,
    /// The bits of a value, at most 32.
    width: usize,
    /// What is left of the present run: repeats of `repeated`, or packed groups.
    repeats: usize,
    repeated: u32,
    groups: usize,
    /// The values of the last group that have not been asked for.
    spare: Vec<u32>,
}

impl HybridDecoder {
    pub(super) fn new(bytes: Bytes, width: u8) -> ParquetResult<Self> {
        if width > 32 {
            return Err(damaged("has keys of more than 32 bits"));
        }
        Ok(Self { bytes, width: width.into(), repeats: 0, repeated: 0, groups: 0, spare: Vec::new() })
    }

    /// Reads bare bits, as the oldest writers store NULL flags.
    pub(super) fn of_bits(bytes: Bytes) -> Self {
        Self { groups: bytes.len(), bytes, width: 1, repeats: 0, repeated: 0, spare: Vec::new() }
    }

    /// Skips the next `count` values if they are one run of `value`, and returns whether it did.
    pub(super) fn skip_run(&mut self, value: u32, count: usize) -> ParquetResult<bool> {
        if !self.spare.is_empty() {
            return Ok(false);
        }
        if self.repeats == 0 && self.groups == 0 {
            self.begin_run()?;
        }
        let is_run = self.repeats >= count && self.repeated == value;
        if is_run {
            self.repeats -= count;
        }
        Ok(is_run)
    }

    pub(super) fn read(&mut self, count: usize) -> ParquetResult<Vec<u32>> {
        self.read_low_bits(count)
    }

    /// Reads keys into a dictionary of so many entries, all of which `K` can number.
    pub(super) fn read_keys<K: UnpackedKey>(&mut self, count: usize, entries: usize) -> ParquetResult<Vec<K>> {
        let check = |greatest: u32| match count == 0 || (greatest as usize) < entries {
            true => Ok(()),
            false => Err(damaged("has a key that its dictionary lacks")),
        };
        if self.width > 8 * size_of::<K>() {
            let wide = self.read(count)?;
            return check(greatest(&wide)).map(|()| wide.into_iter().map(K::of).collect());
        }
        let keys = self.read_low_bits(count)?;
        check(greatest(&keys)).map(|()| keys)
    }

    fn read_low_bits<K: UnpackedKey>(&mut self, count: usize) -> ParquetResult<Vec<K>> {
        let mut values = Vec::with_capacity(count + GROUP);
        values.extend(self.spare.drain(..).map(K::of));
        while values.len() < count {
            let wanted = count - values.len();
            if self.repeats > 0 {
                let repeats = self.repeats.min(wanted);
                values.resize(values.len() + repeats, K::of(self.repeated));
                self.repeats -= repeats;
            } else if self.groups > 0 {
                self.unpack(self.groups.min(wanted.div_ceil(GROUP)), &mut values);
            } else {
                self.begin_run()?;
            }
        }
        self.spare.extend(values.drain(count..).map(K::into));
        Ok(values)
    }

    fn begin_run(&mut self) -> ParquetResult<()> {
        let length = self.bytes.iter().take(10).position(|byte| *byte < 0x80).ok_or_else(|| damaged("ends early"))? + 1;
        let header = self.bytes[..length].iter().rev().fold(0u64, |high, byte| high << 7 | u64::from(byte & 0x7f));
        self.bytes.advance(length);
        let count = usize::try_from(header >> 1).unwrap_or(usize::MAX);
        if header & 1 == 1 {
            self.groups = count;
            return Ok(());
        }
        let value = self.bytes.get(..self.width.div_ceil(8)).ok_or_else(|| damaged("ends early"))?;
        (self.repeats, self.repeated) = (count, value.iter().rev().fold(0, |high, byte| high << 8 | u32::from(*byte)));
        self.bytes.advance(self.width.div_ceil(8));
        Ok(())
    }

    fn unpack<K: UnpackedKey>(&mut self, groups: usize, values: &mut Vec<K>) {
        let (width, mut rest) = (self.width, &self.bytes[..]);
        self.groups -= groups;
        // The last groups of a page have no whole window.
        let inner = rest.len().saturating_sub(WINDOW_BYTES).checked_div(width).map_or(0, |inner| inner.min(groups));
        let start = values.len();
        values.resize(start + inner * GROUP, K::default());
        let unpacked = values[start..].as_chunks_mut().0;
        let done = unpack_bit_groups(rest, width, unpacked, K::of);
        K::UNPACKERS.get(width).unwrap_or(&K::UNPACKERS[0])(&rest[done * width..], width, &mut unpacked[done..]);
        rest = &rest[inner * width..];
        for _ in inner..groups {
            let mut window = [0; WINDOW_BYTES];
            let length = rest.len().min(WINDOW_BYTES);
            window[..length].copy_from_slice(&rest[..length]);
            // Some writers cut the last group short.
            let present = (length * 8).checked_div(width).map_or(GROUP, |present| present.min(GROUP));
            values.extend_from_slice(&unpack_group(&window, width)[..present]);
            rest = &rest[width.min(rest.len())..];
            if present < GROUP {
                self.groups = 0;
                break;
            }
        }
        let read = self.bytes.len() - rest.len();
        self.bytes.advance(read);
    }
}

fn greatest<K: UnpackedKey>(keys: &[K]) -> u32 {
    vectorized(
        #[inline(always)]
        || keys.iter().fold(K::default(), |greatest, key| greatest.max(*key)),
    )
    .into()
}

fn unpack_groups<K: UnpackedKey, const WIDTH: usize>(bytes: &[u8], width: usize, groups: &mut [[K; GROUP]]) {
    let width = if WIDTH == 0 { width } else { WIDTH };
    for (at, group) in groups.iter_mut().enumerate() {
        if let Some(window) = bytes[at * width..].first_chunk() {
            *group = unpack_group(window, width);
        }
    }
}

#[inline(always)]
fn unpack_group<K: UnpackedKey>(window: &[u8; WINDOW_BYTES], width: usize) -> [K; GROUP] {
    let mask = (1u64 << width) - 1;
    let mut group = [K::default(); GROUP];
    for (at, value) in group.iter_mut().enumerate() {
        let bit = at * width;
        // The remainder changes nothing, and spares a bounds check.
        let bytes = window[bit / 8 % 32..].first_chunk().copied().unwrap_or_default();
        *value = K::of((u64::from_le_bytes(bytes) >> (bit % 8) & mask) as u32);
    }
    group
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn packed_values_of_every_width_are_read_in_any_steps() {
        for width in 0..=32usize {
            let values: Vec<u32> = (0..480u64).map(|at| (at * 0x9e37_79b9 % (1 << width)) as u32).collect();
            let mut bytes = vec![0; 60 * width];
            for bit in (0..480 * width).filter(|bit| values[bit / width] >> (bit % width) & 1 == 1) {
                bytes[bit / 8] |= 1 << (bit % 8);
            }
            let mut portable = [[0; GROUP]; 8];
            u32::UNPACKERS.get(width).unwrap_or(&u32::UNPACKERS[0])(&bytes, width, &mut portable);
            assert_eq!(portable.as_flattened(), &values[..64], "{width} bits");
            bytes.insert(0, 60 << 1 | 1);
            for step in [1, 3, 32, 480] {
                let mut hybrid = HybridDecoder::new(bytes.clone().into(), width as u8).unwrap();
                let read: Vec<u32> = (0..480 / step).flat_map(|_| hybrid.read(step).unwrap()).collect();
                assert_eq!(read, values, "{width} bits");
                assert!(hybrid.read(1).is_err());
            }
        }
    }

    #[test]
    fn a_group_that_is_cut_short_gives_only_the_values_that_it_has() {
        let hybrid = || HybridDecoder::new(Bytes::from_static(&[2 << 1, 9, 0xff, 0x7f, 0x21]), 4).unwrap();
        assert_eq!(hybrid().read(4).unwrap(), [9, 9, 1, 2]);
        assert!(hybrid().read(5).is_err());
    }
}
