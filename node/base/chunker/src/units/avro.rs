//! Finds the boundaries of Avro blocks.

use super::{HEAD_BYTES_MAX, UnitStep, UnitWalker};

/// Walks the blocks of an Avro file (Avro 1.12, "Object Container Files").
///
/// The header ends in a sync marker. Each block gives its length and is followed by the marker.
#[derive(Debug, Default)]
pub(crate) struct Avro {
    marker: Option<[u8; MARKER_BYTES]>,
    /// The walk has passed a block's data, and the sync marker is next.
    at_marker: bool,
}

const MAGIC: &[u8] = b"Obj\x01";
const MARKER_BYTES: usize = 16;

/// The reason why parsing stopped.
enum ParseFailure {
    /// Parsing needs at least this many bytes.
    Short(usize),
    Bad,
}

/// Reads Avro values in sequence.
struct Reader<'a> {
    bytes: &'a [u8],
    at: usize,
}

impl<'a> Reader<'a> {
    fn take(&mut self, length: u64) -> Result<&'a [u8], ParseFailure> {
        let end =
            usize::try_from(length).ok().and_then(|length| self.at.checked_add(length)).ok_or(ParseFailure::Bad)?;
        let taken = self.bytes.get(self.at..end).ok_or(ParseFailure::Short(end))?;
        self.at = end;
        Ok(taken)
    }

    /// Reads a zigzag varint of at most ten bytes.
    fn long(&mut self) -> Result<i64, ParseFailure> {
        let mut number = 0u64;
        for shift in (0..64).step_by(7) {
            let byte = self.take(1)?[0];
            number |= u64::from(byte & 0x7f) << shift;
            if byte & 0x80 == 0 {
                return Ok((number >> 1) as i64 ^ -((number & 1) as i64));
            }
        }
        Err(ParseFailure::Bad)
    }

    fn length(&mut self) -> Result<u64, ParseFailure> {
        u64::try_from(self.long()?).map_err(|_| ParseFailure::Bad)
    }

    /// Reads the header (magic, metadata map, sync marker) and returns the marker.
    fn head(&mut self) -> Result<[u8; MARKER_BYTES], ParseFailure> {
        if !self.bytes.iter().zip(MAGIC).all(|(byte, magic)| byte == magic) {
            return Err(ParseFailure::Bad);
        }
        self.take(MAGIC.len() as u64)?;
        loop {
            let entries = self.long()?;
            if entries < 0 {
                // A negative count is followed by the entries' size in bytes.
                self.length()?;
            }
            for _ in 0..entries.unsigned_abs() {
                for _key_and_value in 0..2 {
                    let length = self.length()?;
                    self.take(length)?;
                }
            }
            if entries == 0 {
                return self.take(MARKER_BYTES as u64)?.try_into().map_err(|_| ParseFailure::Bad);
            }
        }
    }

    /// Reads a block's header and returns the length of its data.
    fn block(&mut self) -> Result<u64, ParseFailure> {
        self.length()?;
        self.length()
    }
}

impl Avro {
    fn walk(&mut self, bytes: &[u8]) -> Result<UnitStep, ParseFailure> {
        let mut reader = Reader { bytes, at: 0 };
        let Some(marker) = self.marker else {
            self.marker = Some(reader.head()?);
            return Ok(UnitStep::Within(reader.at as u64));
        };
        if self.at_marker {
            if reader.take(MARKER_BYTES as u64)? != marker {
                return Err(ParseFailure::Bad);
            }
            self.at_marker = false;
            return Ok(UnitStep::End(MARKER_BYTES as u64));
        }
        let data_bytes = reader.block()?;
        self.at_marker = true;
        data_bytes.checked_add(reader.at as u64).map(UnitStep::Within).ok_or(ParseFailure::Bad)
    }
}

impl UnitWalker for Avro {
    fn step(&mut self, bytes: &[u8]) -> UnitStep {
        match self.walk(bytes) {
            Ok(step) => step,
            Err(ParseFailure::Short(bytes)) if bytes <= HEAD_BYTES_MAX => UnitStep::Need(bytes),
            Err(ParseFailure::Short(_) | ParseFailure::Bad) => UnitStep::Lost,
        }
    }

    fn rewind(&mut self) {
        self.at_marker = false;
    }
}

/// Returns the length of the file header (`is_head`), or of the next block with its sync marker. Returns `None` if
/// `bytes` holds only part of it.
pub fn avro_bytes(bytes: &[u8], is_head: bool) -> Result<Option<usize>, &'static str> {
    let mut reader = Reader { bytes, at: 0 };
    let read = match is_head {
        true => reader.head().map(drop),
        false => reader.block().and_then(|data| reader.take(data.saturating_add(MARKER_BYTES as u64)).map(drop)),
    };
    match read {
        Ok(()) => Ok(Some(reader.at)),
        Err(ParseFailure::Short(_)) => Ok(None),
        Err(ParseFailure::Bad) => Err("it is not Avro"),
    }
}

/// Returns the number of rows in a whole block, and its data.
pub fn avro_block(bytes: &[u8]) -> Option<(usize, &[u8])> {
    let mut reader = Reader { bytes, at: 0 };
    let (rows, data_bytes) = (reader.length().ok()?, reader.length().ok()?);
    Some((usize::try_from(rows).ok()?, reader.take(data_bytes).ok()?))
}
