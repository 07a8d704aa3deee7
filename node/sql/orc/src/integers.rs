//! Decodes both versions of the run-length encoding of integers.

use arrow::buffer::OffsetBuffer;

use crate::budget::Budget;
use crate::error::{Result, damaged};
use crate::stream::ByteStream;

/// The widths in bits that a header's five bits stand for.
const WIDTHS: [u32; 32] = [
    1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 17, 18, 19, 20, 21, 22, 23, 24, 26, 28, 30, 32, 40, 48, 56,
    64,
];

#[derive(Clone)]
pub(crate) struct IntegerRuns {
    stream: ByteStream,
    is_version_2: bool,
    is_signed: bool,
    /// What the last read has left of a run: fewer than 512 values.
    rest: Vec<i64>,
}

impl IntegerRuns {
    pub(crate) fn unsigned(stream: ByteStream, is_version_2: bool) -> Self {
        Self { stream, is_version_2, is_signed: false, rest: Vec::new() }
    }

    pub(crate) fn signed(self) -> Self {
        Self { is_signed: true, ..self }
    }

    /// The caller has charged for `count`.
    pub(crate) fn read(&mut self, count: usize) -> Result<Vec<i64>> {
        let mut values = Vec::with_capacity(count + 512);
        values.append(&mut self.rest);
        while values.len() < count {
            let header = self.stream.byte()?;
            match header >> 6 {
                _ if !self.is_version_2 => self.version_1(header, &mut values)?,
                0 => self.short_repeat(header, &mut values)?,
                1 => self.direct(header, &mut values)?,
                2 => self.patched_base(header, &mut values)?,
                _ => self.delta(header, &mut values)?,
            }
        }
        self.rest.extend(values.drain(count..));
        Ok(values)
    }

    /// Reads lengths, and charges a byte for each unit of them. Returns their offsets and their sum.
    pub(crate) fn offsets(&mut self, count: usize, budget: &Budget) -> Result<(OffsetBuffer<i32>, usize)> {
        let lengths = self.read(count)?;
        if lengths.iter().any(|length| u32::try_from(*length).is_err()) {
            return Err(damaged("a length is negative, or has more than 32 bits"));
        }
        let lengths = lengths.iter().map(|length| *length as usize);
        let total = lengths.clone().fold(0, usize::saturating_add);
        budget.charge(total, 1)?;
        i32::try_from(total).map_err(damaged)?;
        Ok((OffsetBuffer::from_lengths(lengths), total))
    }

    fn version_1(&mut self, header: u8, out: &mut Vec<i64>) -> Result<()> {
        if header >= 0x80 {
            return (0..header.wrapping_neg()).try_for_each(|_| self.varint().map(|value| out.push(value)));
        }
        let (step, first) = (i64::from(self.stream.byte()?.cast_signed()), self.varint()?);
        out.extend((0..i64::from(header) + 3).map(|at| first.wrapping_add(at * step)));
        Ok(())
    }

    fn short_repeat(&mut self, header: u8, out: &mut Vec<i64>) -> Result<()> {
        let value = self.big_endian((header >> 3) + 1)?;
        out.extend(std::iter::repeat_n(decode_sign(value, self.is_signed), usize::from(header & 7) + 3));
        Ok(())
    }

    fn direct(&mut self, header: u8, out: &mut Vec<i64>) -> Result<()> {
        let (count, is_signed) = (self.run_length(header)?, self.is_signed);
        self.unpack(count, width(header >> 1), |value| out.push(decode_sign(value, is_signed)))
    }

    /// Values above a base. The high bits of the few large ones follow as patches.
    fn patched_base(&mut self, header: u8, out: &mut Vec<i64>) -> Result<()> {
        let (count, third, fourth) = (self.run_length(header)?, self.stream.byte()?, self.stream.byte()?);
        let (value_bits, patch_bits, gap_bits) = (width(header >> 1), width(third), u32::from(fourth >> 5) + 1);
        let entry_bits = WIDTHS.into_iter().find(|bits| *bits >= patch_bits + gap_bits);
        let entry_bits = entry_bits.ok_or_else(|| damaged("a patch has more than 64 bits"))?;
        let base_bytes = (third >> 5) + 1;
        let (base, sign) = (self.big_endian(base_bytes)?, 1 << (base_bytes * 8 - 1));
        let base = if base & sign == 0 { base as i64 } else { -((base ^ sign) as i64) };
        let (mut at, mut entries) = (out.len(), Vec::new());
        self.unpack(count, value_bits, |value| out.push(base.wrapping_add_unsigned(value)))?;
        self.unpack((fourth & 31).into(), entry_bits, |entry| entries.push(entry))?;
        for entry in entries {
            at += (entry >> patch_bits) as usize;
            let value = out.get_mut(at).ok_or_else(|| damaged("a patch lies outside its run"))?;
            *value = value.wrapping_add_unsigned((entry & ((1 << patch_bits) - 1)).unbounded_shl(value_bits));
        }
        Ok(())
    }

    fn delta(&mut self, header: u8, out: &mut Vec<i64>) -> Result<()> {
        let (count, first, step) = (self.run_length(header)?, self.varint()?, self.stream.signed_varint()? as i64);
        if (header >> 1) & 31 == 0 {
            out.extend((0..count as i64).map(|at| first.wrapping_add(step.wrapping_mul(at))));
            return Ok(());
        }
        let mut last = first.wrapping_add(step);
        out.extend([first, last]);
        let deltas = count.checked_sub(2).ok_or_else(|| damaged("a run of deltas has one value"))?;
        self.unpack(deltas, width(header >> 1), |delta| {
            last = if step < 0 { last.wrapping_sub_unsigned(delta) } else { last.wrapping_add_unsigned(delta) };
            out.push(last);
        })
    }

    fn run_length(&mut self, header: u8) -> Result<usize> {
        Ok(usize::from(u16::from_be_bytes([header & 1, self.stream.byte()?])) + 1)
    }

    fn varint(&mut self) -> Result<i64> {
        Ok(decode_sign(self.stream.varint()? as u64, self.is_signed))
    }

    fn big_endian(&mut self, bytes: u8) -> Result<u64> {
        (0..bytes).try_fold(0, |value, _| Ok((value << 8) | u64::from(self.stream.byte()?)))
    }

    /// Reads bit-packed values. No width needs more than 64 bits at hand: those above 30 are whole bytes.
    fn unpack(&mut self, count: usize, bits: u32, mut take: impl FnMut(u64)) -> Result<()> {
        let (mut held, mut held_bits) = (0_u64, 0);
        for _ in 0..count {
            while held_bits < bits {
                (held, held_bits) = ((held << 8) | u64::from(self.stream.byte()?), held_bits + 8);
            }
            held_bits -= bits;
            take((held >> held_bits) & (u64::MAX >> (64 - bits)));
        }
        Ok(())
    }
}

fn width(code: u8) -> u32 {
    WIDTHS[usize::from(code & 31)]
}

fn decode_sign(value: u64, is_zigzag: bool) -> i64 {
    if is_zigzag { (value >> 1) as i64 ^ -((value & 1) as i64) } else { value as i64 }
}
