//! Moves the ends of a split to record boundaries.
//!
//! Two neighbours compute the boundary between them from the same bytes, so they agree. The earlier one fails if its last
//! record does not end there. See `docs/design/sources-and-sinks.md`.

use std::ops::Range;

use memchr::memchr;
use shoal_text::csv::Quotes;
use shoal_types::{Error, Result};

use super::InputFile;
use super::splits::Division;

/// The bytes before an offset that are read to tell whether it is inside quotes: at first, and at most.
const LOOKBACK_BYTES_MIN: u64 = 4 << 10;
pub(super) const LOOKBACK_BYTES_MAX: u64 = 256 << 10;

/// Returns the bytes of the records that begin in `range`.
pub(super) fn align(file: &InputFile, range: &Range<u64>, division: &Division) -> Result<Range<u64>> {
    let start = next_record(file, range.start, division)?;
    let end = next_record(file, range.end, division)?;
    if start > end || end < file.len() && file.read_range(end - 1..end)? != b"\n" {
        return Err(indivisible(file, range.end));
    }
    Ok(start..end)
}

pub(super) fn indivisible(file: &InputFile, offset: u64) -> Error {
    file.bad_data(
        format!("the end of the record at byte {offset} cannot be found"),
        "look for an unclosed quote; read a file with very long records in one task, with from.partitions(1)",
    )
}

/// Returns the first record boundary at or after an offset.
fn next_record(file: &InputFile, offset: u64, division: &Division) -> Result<u64> {
    let chunk = file.chunk_at(offset).filter(|_| division.is_cut_at_records);
    let known_boundary = chunk.map_or(0, |(start, _)| *start);
    if offset == known_boundary || offset == file.len() {
        return Ok(offset);
    }
    let mut position = offset - 1;
    let mut quotes = match division.csv.as_ref().filter(|layout| layout.syntax.quote.is_some()) {
        Some(layout) => {
            let start = known_boundary.max(division.preamble_bytes);
            Some(quote_state(file, start..position, layout.syntax.delimiter, division)?)
        }
        None => None,
    };
    let mut reader = file.clone();
    loop {
        reader.move_to(position);
        let block = reader.peek()?;
        let line = &block[..memchr(b'\n', block).map_or(block.len(), |newline| newline + 1)];
        position += line.len() as u64;
        if line.is_empty() || quotes.as_mut().map_or(line.ends_with(b"\n"), |quotes| quotes.advance(line).is_some()) {
            return Ok(position);
        }
    }
}

/// Returns the state of quotes at the end of a range that starts at a record boundary, reading little of it.
fn quote_state(file: &InputFile, range: Range<u64>, delimiter: u8, division: &Division) -> Result<Quotes> {
    for lookback in [LOOKBACK_BYTES_MIN, LOOKBACK_BYTES_MAX] {
        if range.end - range.start <= lookback {
            break;
        }
        let window = file.read_range(range.end - lookback..range.end)?;
        let lines = &window[memchr(b'\n', &window).unwrap_or(0)..];
        // A newline is either outside quotes or inside. If both cases lead to one boundary, it is certain.
        let mut outside = Quotes::new(delimiter);
        let mut inside = Quotes::new(delimiter);
        inside.advance(b"\"");
        let boundary = outside.advance(lines);
        let is_certain = boundary.is_some() && boundary == inside.advance(lines);
        let needs_scan = division.is_cut_at_records && (division.has_quote_in_head || memchr(b'"', &window).is_some());
        if is_certain || lookback == LOOKBACK_BYTES_MAX && !needs_scan {
            return Ok(outside);
        }
    }
    let mut quotes = Quotes::new(delimiter);
    quotes.advance(b"\n");
    file.scan(range, |block| {
        quotes.advance(block);
    })?;
    Ok(quotes)
}
