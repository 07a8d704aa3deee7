//! Positions in text, which count characters, and in binary values, which count bytes.

/// What positions count.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum PositionUnit {
    Character,
    Byte,
}

impl PositionUnit {
    pub(super) fn of(data_type: &arrow::datatypes::DataType) -> Self {
        if data_type.is_string() { Self::Character } else { Self::Byte }
    }

    pub(super) fn count(self, value: &[u8]) -> usize {
        if self == Self::Byte { value.len() } else { value.iter().filter(|byte| begins_character(byte)).count() }
    }

    /// Returns the bytes that the first `count` units take, or all that there are.
    pub(super) fn offset(self, value: &[u8], count: usize) -> usize {
        if self == Self::Byte || count >= value.len() || value[..count].is_ascii() {
            return count.min(value.len());
        }
        value.iter().enumerate().filter(|(_, byte)| begins_character(byte)).nth(count).map_or(value.len(), |(at, _)| at)
    }

    /// Returns the bytes that `substring` takes. A negative position counts from the end.
    pub(super) fn range(self, value: &[u8], position: i64, length: i64) -> std::ops::Range<usize> {
        let first = if position < 0 { self.count(value) as i64 + position } else { (position - 1).max(0) };
        let start = self.offset(value, first.max(0) as usize);
        start..start + self.offset(&value[start..], (length + first.min(0)).max(0) as usize)
    }
}

fn begins_character(byte: &u8) -> bool {
    byte & 0xC0 != 0x80
}
