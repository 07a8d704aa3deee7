//! Encodes rows as JSON lines, CSV, plain lines or typed blocks.

use bytes::Bytes;
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};
use shoal_columns::BlockWriter;
use shoal_types::{Error, Result};

use super::csv::CsvWriter;
use crate::Value;
use crate::encoding::{Canonical, encode, encode_json};
use crate::pipeline::files::shape::Shape;

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(super) enum RowFormat {
    Json,
    Csv,
    Lines,
    Columns,
}

pub(super) enum RowEncoder {
    Json { is_pair: bool, buffer: Vec<u8> },
    Csv(CsvWriter),
    Lines { buffer: Vec<u8> },
    Columns(BlockWriter),
}

impl RowEncoder {
    pub(super) fn new<T: Value>(format: RowFormat) -> Result<Self> {
        let shape = Shape::of::<T>();
        // Serde does not tell a pair from an array of two.
        let is_pair = shape == Shape::Tuple(2) && std::any::type_name::<T>().starts_with('(');
        Ok(match format {
            RowFormat::Json => Self::Json { is_pair, buffer: Vec::new() },
            RowFormat::Csv => Self::Csv(CsvWriter::new(shape, is_pair)?),
            RowFormat::Lines => Self::Lines { buffer: Vec::new() },
            RowFormat::Columns => Self::Columns(BlockWriter::new::<T>()?),
        })
    }

    /// Appends a row and its line break.
    pub(super) fn encode<T: Serialize>(&mut self, row: &T, text: &mut Vec<u8>) -> Result<()> {
        match self {
            Self::Json { is_pair, buffer } => {
                buffer.clear();
                encode_json(row, buffer)?;
                push_object(buffer, *is_pair, text);
            }
            Self::Csv(writer) => writer.write(row, text)?,
            Self::Columns(writer) => return writer.push(&Canonical(row), text),
            Self::Lines { buffer } => {
                buffer.clear();
                encode(row, buffer)?;
                push_line(buffer, text)?;
            }
        }
        text.push(b'\n');
        Ok(())
    }

    /// The start of a file with the rows so far.
    pub(super) fn header(&self) -> Result<Bytes> {
        let mut header = Vec::new();
        match self {
            Self::Csv(writer) => return Ok(writer.header().into()),
            Self::Columns(writer) => writer.columns().encode(&mut header)?,
            Self::Json { .. } | Self::Lines { .. } => {}
        }
        Ok(header.into())
    }
}

/// SQL reads each line as a row, so each must be an object.
fn push_object(json: &[u8], is_pair: bool, text: &mut Vec<u8>) {
    let pieces: &[&[u8]] = match json {
        [b'{', ..] => &[json],
        [b'[', pair @ .., b']'] if is_pair => {
            let mut values = serde_json::Deserializer::from_slice(pair).into_iter::<IgnoredAny>();
            values.next();
            let comma = values.byte_offset();
            &[b"{\"key\":", &pair[..comma], b",\"value\":", &pair[comma + 1..], b"}"]
        }
        _ => &[b"{\"value\":", json, b"}"],
    };
    pieces.iter().for_each(|piece| text.extend_from_slice(piece));
}

fn push_line(serialized: &[u8], text: &mut Vec<u8>) -> Result<()> {
    let line: &[u8] = postcard::from_bytes(serialized).map_err(|_| Error::bug("a row for store_lines is no string"))?;
    if let Some(end) = memchr::memchr(b'\n', line) {
        let start = String::from_utf8_lossy(&line[..end.min(60)]);
        let what = format!("the row that begins with '{start}' contains a line break");
        return Err(Error::invalid(what, "split it with flat_map, or use store_in or store_csv"));
    }
    text.extend_from_slice(line);
    // Readers take one carriage return for a part of the line break.
    text.extend(line.ends_with(b"\r").then_some(b'\r'));
    Ok(())
}
