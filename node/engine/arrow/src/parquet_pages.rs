//! Reads the headers of Parquet pages, and verifies their checksums, where the writer stored them.

mod lengths;

use bytes::Bytes;
use parquet::errors::{ParquetError, Result as ParquetResult};

pub use self::lengths::{check_file_lengths, check_lengths, has_lengths};
use crate::thrift::{Thrift, WireType};

/// A Thrift field of type `i32` whose id follows that of the field before.
const NEXT_I32: u8 = 0x15;

/// The numbers of two kinds of pages.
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
    has_lengths: bool,
    checksum: Option<u32>,
    /// What follows its header.
    pub bytes: &'a [u8],
}

/// Returns the pages with which a range begins.
pub fn pages(range: &[u8]) -> impl Iterator<Item = StoredPage<'_>> {
    let mut rest = Thrift(range);
    std::iter::from_fn(move || read_page(&mut rest))
}

/// Verifies ranges that begin with a page. Other ranges, such as indexes, pass.
pub fn verify_pages(ranges: &[Bytes]) -> ParquetResult<()> {
    for range in ranges {
        for page in pages(range) {
            if page.checksum.is_some_and(|checksum| checksum != crc32(page.bytes)) {
                return Err(ParquetError::General("a page fails its checksum, so the file is damaged".into()));
            }
        }
    }
    Ok(())
}

fn crc32(bytes: &[u8]) -> u32 {
    let mut crc = flate2::Crc::new();
    crc.update(bytes);
    crc.sum()
}

fn read_page<'a>(rest: &mut Thrift<'a>) -> Option<StoredPage<'a>> {
    let (kind, unpacked_bytes, bytes) = (next_i32(rest)?, next_i32(rest)?, next_i32(rest)?);
    let checksum = next_i32(rest);
    // The header of each kind of page follows, and begins with the number of values.
    let mut header = Thrift(rest.0.get(1..)?);
    let mut fields = std::iter::from_fn(|| next_i32(&mut header));
    let values = fields.next().unwrap_or(0);
    // In version 2, the numbers of NULLs and rows come before the encoding.
    let encoding = fields.nth(if kind == DATA_PAGE_V2 { 2 } else { 0 });
    let has_lengths = encoding.is_some_and(|encoding| ENCODINGS_WITH_LENGTHS.contains(&encoding));
    rest.skip(WireType::Struct)?;
    let (is_dictionary, bytes) = (kind == DICTIONARY_PAGE, rest.take(bytes.into())?);
    Some(StoredPage { is_dictionary, unpacked_bytes, values, has_lengths, checksum, bytes })
}

fn next_i32(rest: &mut Thrift<'_>) -> Option<u32> {
    rest.0 = rest.0.strip_prefix(&[NEXT_I32])?;
    Some(rest.integer()? as u32)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    /// A data page with statistics in its header.
    fn page(content: &[u8]) -> Vec<u8> {
        let mut page = Vec::new();
        for value in [0, content.len() as i32, content.len() as i32, crc32(content) as i32] {
            page.push(NEXT_I32);
            let mut rest = ((value << 1) ^ (value >> 31)) as u32;
            while rest > 0x7f {
                page.push(rest as u8 | 0x80);
                rest >>= 7;
            }
            page.push(rest as u8);
        }
        [&page, &b"\x1c\x15\x02\x4c\x18\x02ab\x11\0\0\0"[..], content].concat()
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn a_changed_bit_in_a_later_page_is_found(content in prop::collection::vec(any::<u8>(), 1..300), at: usize) {
            let mut pages = [page(b"first"), page(&content)].concat();
            prop_assert!(verify_pages(&[pages.clone().into(), content.clone().into()]).is_ok());
            let at = pages.len() - 1 - at % content.len();
            pages[at] ^= 4;
            prop_assert!(verify_pages(&[pages.into()]).is_err());
        }
    }
}
