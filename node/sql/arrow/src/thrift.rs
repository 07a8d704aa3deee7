//! Reads Thrift's compact protocol, as far as Parquet's page headers and schemas use it.

/// The structs of page headers and schemas nest no deeper than this.
const DEPTH_MAX: usize = 8;

/// The bytes that are not read yet. Each method returns `None` if they are malformed.
pub struct Thrift<'a>(pub &'a [u8]);

/// How the value of a field is encoded.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum WireType {
    Bool,
    Byte,
    Integer,
    Binary,
    List,
    Struct,
}

impl<'a> Thrift<'a> {
    /// Reads the id and type of a struct's next field, or `Some(None)` at its end. `previous` is the id before it.
    pub fn field(&mut self, previous: i16) -> Option<Option<(i16, WireType)>> {
        let header = self.take(1)?[0];
        let wire_type = match header & 0xf {
            0 => return Some(None),
            1 | 2 => WireType::Bool,
            3 => WireType::Byte,
            4..=6 => WireType::Integer,
            8 => WireType::Binary,
            9 => WireType::List,
            12 => WireType::Struct,
            _ => return None,
        };
        let id = match header >> 4 {
            0 => self.integer()?.try_into().ok()?,
            step => previous.checked_add(step.into())?,
        };
        Some(Some((id, wire_type)))
    }

    /// Skips a value that has no list in it.
    pub fn skip(&mut self, wire_type: WireType) -> Option<()> {
        self.skip_at(wire_type, 0)
    }

    fn skip_at(&mut self, wire_type: WireType, depth: usize) -> Option<()> {
        match wire_type {
            WireType::Bool => Some(()),
            WireType::Byte => self.take(1).map(drop),
            WireType::Integer => self.varint().map(drop),
            WireType::Binary => self.binary().map(drop),
            WireType::Struct if depth <= DEPTH_MAX => {
                while let Some((_, inner)) = self.field(0)? {
                    self.skip_at(inner, depth + 1)?;
                }
                Some(())
            }
            WireType::Struct | WireType::List => None,
        }
    }

    /// Reads the header of a list, and returns the number of its items.
    pub fn list_length(&mut self) -> Option<u64> {
        match self.take(1)?[0] >> 4 {
            15 => self.varint(),
            length => Some(length.into()),
        }
    }

    pub fn binary(&mut self) -> Option<&'a [u8]> {
        let bytes = self.varint()?;
        self.take(bytes)
    }

    #[inline]
    pub fn integer(&mut self) -> Option<i64> {
        let zigzag = self.varint()?;
        Some(((zigzag >> 1) ^ (zigzag & 1).wrapping_neg()).cast_signed())
    }

    #[inline]
    pub fn take(&mut self, bytes: u64) -> Option<&'a [u8]> {
        self.0.split_off(..usize::try_from(bytes).ok()?)
    }

    /// Reads an unsigned integer. Parquet's encodings write theirs in the same way.
    #[inline]
    pub(crate) fn varint(&mut self) -> Option<u64> {
        let mut number = 0;
        for shift in (0..64).step_by(7) {
            let byte = self.take(1)?[0];
            number |= u64::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return Some(number);
            }
        }
        None
    }
}
