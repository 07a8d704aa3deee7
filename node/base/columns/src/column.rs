//! The values of one column, and their encoding as a block.

use std::ops::Range;
use std::sync::OnceLock;

use serde::{Deserialize, Serialize};
use shoal_types::{Error, Result};

/// A block is this mark, its length in four bytes, and a column in postcard.
const MARK: &[u8; 4] = b"\0SHC";
const HEADER_BYTES: usize = 8;

/// The type of a column.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Kind {
    Bool,
    I8,
    I16,
    I32,
    I64,
    U8,
    U16,
    U32,
    U64,
    F32,
    F64,
    Text,
    /// This and the next three hold text, which the engine parses. In the other direction it sends them as `Text`.
    Decimal {
        scale: u8,
    },
    Date,
    Timestamp,
    TimestampUtc,
    /// It is laid out as a list of `U8`.
    Binary,
    List,
    /// Its children are the keys and the values.
    Map,
    Struct,
}

/// A column of any type. A block of rows is a column of the kind `Struct`.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Column {
    pub name: String,
    pub kind: Kind,
    pub rows: usize,
    /// One byte for each row up to the last NULL, which is 1 for a NULL.
    #[serde(with = "serde_bytes")]
    pub nulls: Vec<u8>,
    /// Where each text ends in `values`, or each list or map in the children, as a little-endian `u32`.
    #[serde(with = "serde_bytes")]
    pub ends: Vec<u8>,
    /// Little-endian numbers, or text. A `Bool` takes one byte.
    #[serde(with = "serde_bytes")]
    pub values: Vec<u8>,
    pub children: Vec<Column>,
    /// The children that the reader's struct takes, each with the name of its field.
    #[serde(skip)]
    pub(crate) fields: OnceLock<Vec<(usize, &'static str)>>,
}

impl Kind {
    /// The size of a value, if all have the same.
    pub fn width(self) -> Option<usize> {
        match self {
            Self::Bool | Self::I8 | Self::U8 => Some(1),
            Self::I16 | Self::U16 => Some(2),
            Self::I32 | Self::U32 | Self::F32 => Some(4),
            Self::I64 | Self::U64 | Self::F64 => Some(8),
            _ => None,
        }
    }

    pub fn is_text(self) -> bool {
        matches!(self, Self::Text | Self::Decimal { .. } | Self::Date | Self::Timestamp | Self::TimestampUtc)
    }
}

impl Column {
    /// A column without rows.
    pub fn new(name: impl Into<String>, kind: Kind, children: Vec<Column>) -> Self {
        let (rows, nulls, ends, values, fields) = Default::default();
        Self { name: name.into(), kind, rows, nulls, ends, values, children, fields }
    }

    /// Appends it to `bytes` as a block.
    pub fn encode(&self, bytes: &mut Vec<u8>) -> Result<()> {
        let body = postcard::to_vec(self).map_err(|_| Error::bug("a block of rows cannot be encoded"))?;
        let length = u32::try_from(body.len()).map_err(|_| Error::invalid("a row has more than 4 GiB", "split it"))?;
        bytes.extend(MARK.iter().chain(&length.to_le_bytes()));
        bytes.extend_from_slice(&body);
        Ok(())
    }

    /// Returns the first block and its size; `None` if `bytes` hold only a part of it.
    pub fn decode(bytes: &[u8]) -> Result<Option<(Self, usize)>> {
        let Some((header, rest)) = bytes.split_first_chunk::<HEADER_BYTES>() else { return Ok(None) };
        let [mark @ .., a, b, c, d] = *header;
        if mark != *MARK {
            return Err(damaged());
        }
        let Some(body) = rest.get(..u32::from_le_bytes([a, b, c, d]) as usize) else { return Ok(None) };
        Ok(Some((postcard::from_bytes(body).map_err(|_| damaged())?, HEADER_BYTES + body.len())))
    }

    /// Decodes all blocks of a file or an answer.
    pub fn decode_all(mut bytes: &[u8]) -> Result<Vec<Self>> {
        let mut blocks = Vec::new();
        while !bytes.is_empty() {
            let (block, length) = Self::decode(bytes)?.ok_or_else(damaged)?;
            blocks.push(block);
            bytes = &bytes[length..];
        }
        Ok(blocks)
    }

    #[inline]
    pub fn is_null(&self, row: usize) -> bool {
        self.nulls.get(row) == Some(&1)
    }

    /// Ends a text, a list or a map.
    #[inline]
    pub fn push_end(&mut self, end: usize) {
        self.ends.extend_from_slice(&(end as u32).to_le_bytes());
        self.rows += 1;
    }

    #[inline]
    pub(crate) fn range(&self, row: usize) -> Option<Range<usize>> {
        let end = |row: usize| Some(u32::from_le_bytes(*self.ends.as_chunks().0.get(row)?) as usize);
        Some(row.checked_sub(1).map_or(Some(0), end)?..end(row)?)
    }

    pub(crate) fn bytes(&self) -> usize {
        self.ends.len() + self.values.len() + self.children.iter().map(Self::bytes).sum::<usize>()
    }

    pub(crate) fn clear(&mut self) {
        self.rows = 0;
        [&mut self.nulls, &mut self.ends, &mut self.values].into_iter().for_each(Vec::clear);
        self.children.iter_mut().for_each(Self::clear);
    }
}

fn damaged() -> Error {
    Error::BadFrame { what: "a block of rows is damaged".into() }
}
