//! Reads the header of a Parquet page.
//!
//! The `parquet` crate reads a known field by its id, whatever type it claims. So a header counts only if all such fields
//! have their own types: then both readers see the same values.

use crate::thrift::{Thrift, WireType};

/// The numbers of the kinds of pages.
const DATA_PAGE: u32 = 0;
const DICTIONARY_PAGE: u32 = 2;
const DATA_PAGE_V2: u32 = 3;

/// The numbers of the encodings `DELTA_LENGTH_BYTE_ARRAY` and `DELTA_BYTE_ARRAY`.
const ENCODINGS_WITH_LENGTHS: [u32; 2] = [6, 7];

/// A page as it is stored, and what its header claims.
pub struct StoredPage<'a> {
    /// Whether it holds a column's dictionary, and not its rows.
    pub is_dictionary: bool,
    /// Its size once it is decompressed.
    pub unpacked_bytes: u32,
    /// The number of its values, NULLs included.
    pub values: u32,
    pub(super) has_lengths: bool,
    pub(super) checksum: Option<u32>,
    /// What follows its header.
    pub bytes: &'a [u8],
}

/// Returns `None` if the header is malformed, or the page is cut short.
pub(super) fn read_page<'a>(rest: &mut Thrift<'a>) -> Option<StoredPage<'a>> {
    // The number of values and the encoding, from the header of each kind of page.
    let (mut data, mut dictionary, mut data_v2) = (None, None, None);
    let [kind, unpacked_bytes, stored_bytes, checksum] = read_struct(rest, |rest, id, wire_type| {
        match id {
            5..=8 if wire_type != WireType::Struct => return None,
            5 => data = Some(read_struct(rest, skip).map(|[values, encoding, _, _]| (values, encoding))?),
            7 => dictionary = Some(read_struct(rest, flag_at(3)).map(|[values, _]| (values, None))?),
            8 => {
                data_v2 = Some(read_struct(rest, flag_at(7)).map(|[values, _, _, encoding, _, _]| (values, encoding))?)
            }
            _ => rest.skip(wire_type)?,
        }
        Some(())
    })?;
    let (values, encoding) = match kind? {
        DATA_PAGE => data?,
        DICTIONARY_PAGE => dictionary?,
        DATA_PAGE_V2 => data_v2?,
        _ => (Some(0), None),
    };
    Some(StoredPage {
        is_dictionary: kind == Some(DICTIONARY_PAGE),
        unpacked_bytes: unpacked_bytes?,
        values: values?,
        has_lengths: encoding.is_some_and(|encoding| ENCODINGS_WITH_LENGTHS.contains(&encoding)),
        checksum,
        bytes: rest.take(stored_bytes?.into())?,
    })
}

/// Reads a struct whose first `N` fields are integers, and returns those. `read_other` gets the other fields.
fn read_struct<'a, const N: usize>(
    rest: &mut Thrift<'a>,
    mut read_other: impl FnMut(&mut Thrift<'a>, i16, WireType) -> Option<()>,
) -> Option<[Option<u32>; N]> {
    let (mut integers, mut previous) = ([None; N], 0);
    while let Some((id, wire_type)) = rest.field(previous)? {
        match usize::try_from(id).ok().and_then(|id| integers.get_mut(id.checked_sub(1)?)) {
            Some(_) if wire_type != WireType::Integer => return None,
            // Writers give a checksum with or without its sign.
            Some(integer) => *integer = Some(rest.integer()? as u32),
            None => read_other(rest, id, wire_type)?,
        }
        previous = id;
    }
    Some(integers)
}

fn skip(rest: &mut Thrift<'_>, _: i16, wire_type: WireType) -> Option<()> {
    rest.skip(wire_type)
}

/// Skips fields, of which the one with the id `flag` must be a boolean.
fn flag_at(flag: i16) -> impl Fn(&mut Thrift<'_>, i16, WireType) -> Option<()> {
    move |rest, id, wire_type| rest.skip(wire_type).filter(|()| id != flag || wire_type == WireType::Bool)
}
