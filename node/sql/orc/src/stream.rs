//! Reads a stream's bytes, runs of bytes, and bits. A clone goes on from the same place.

use std::sync::Arc;

use arrow::array::BooleanBufferBuilder;
use arrow::buffer::BooleanBuffer;
use bytes::Bytes;

use crate::budget::Budget;
use crate::compression::Compression;
use crate::error::{Result, damaged};

/// A stream, of which one block at a time is unpacked.
#[derive(Clone)]
pub(crate) struct ByteStream {
    packed: Bytes,
    compression: Compression,
    block: Bytes,
    at: usize,
    /// It is charged for the largest block so far.
    budget: Arc<Budget>,
    charged: usize,
}

impl ByteStream {
    pub(crate) fn new(packed: Bytes, compression: Compression, budget: Arc<Budget>) -> Self {
        Self { packed, compression, block: Bytes::new(), at: 0, budget, charged: 0 }
    }

    #[inline]
    pub(crate) fn byte(&mut self) -> Result<u8> {
        while self.at == self.block.len() {
            self.next_block()?;
        }
        self.at += 1;
        Ok(self.block[self.at - 1])
    }

    /// The caller has charged for `count`.
    pub(crate) fn bytes(&mut self, count: usize) -> Result<Vec<u8>> {
        let mut bytes = Vec::with_capacity(count);
        while bytes.len() < count {
            if self.at == self.block.len() {
                self.next_block()?;
            }
            let end = self.block.len().min(self.at + count - bytes.len());
            bytes.extend_from_slice(&self.block[self.at..end]);
            self.at = end;
        }
        Ok(bytes)
    }

    pub(crate) fn varint(&mut self) -> Result<u128> {
        let mut value = 0;
        for shift in (0..u128::BITS).step_by(7) {
            let byte = self.byte()?;
            value |= u128::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return Ok(value);
            }
        }
        Err(damaged("a number has more than 128 bits"))
    }

    pub(crate) fn signed_varint(&mut self) -> Result<i128> {
        self.varint().map(|zigzag| (zigzag >> 1) as i128 ^ -((zigzag & 1) as i128))
    }

    fn next_block(&mut self) -> Result<()> {
        if self.packed.is_empty() {
            return Err(damaged("a stream has fewer values than its stripe says"));
        }
        let (block, bytes) = self.compression.next_block(&mut self.packed)?;
        self.budget.charge(1, bytes.saturating_sub(self.charged))?;
        (self.block, self.at, self.charged) = (block, 0, self.charged.max(bytes));
        Ok(())
    }
}

/// Run-length encoded bytes.
#[derive(Clone)]
pub(crate) struct ByteRuns {
    stream: ByteStream,
    left: u8,
    repeated: Option<u8>,
}

impl ByteRuns {
    pub(crate) fn new(stream: ByteStream) -> Self {
        Self { stream, left: 0, repeated: None }
    }

    pub(crate) fn read(&mut self, count: usize) -> Result<Vec<i8>> {
        (0..count).map(|_| self.byte().map(u8::cast_signed)).collect()
    }

    fn byte(&mut self) -> Result<u8> {
        if self.left == 0 {
            (self.left, self.repeated) = match self.stream.byte()? {
                header @ ..0x80 => (header + 3, Some(self.stream.byte()?)),
                header => (header.wrapping_neg(), None),
            };
        }
        self.left -= 1;
        self.repeated.map_or_else(|| self.stream.byte(), Ok)
    }
}

/// Bits in run-length encoded bytes, the highest first.
#[derive(Clone)]
pub(crate) struct BitRuns {
    bytes: ByteRuns,
    current: u8,
    left: u8,
}

impl BitRuns {
    pub(crate) fn new(stream: ByteStream) -> Self {
        Self { bytes: ByteRuns::new(stream), current: 0, left: 0 }
    }

    pub(crate) fn read(&mut self, count: usize) -> Result<BooleanBuffer> {
        let mut bits = BooleanBufferBuilder::new(count);
        for _ in 0..count {
            if self.left == 0 {
                (self.current, self.left) = (self.bytes.byte()?, 8);
            }
            self.left -= 1;
            bits.append((self.current >> self.left) & 1 == 1);
        }
        Ok(bits.finish())
    }
}
