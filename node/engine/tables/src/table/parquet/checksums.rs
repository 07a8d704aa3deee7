//! Reads the headers of Parquet pages, and verifies their checksums, where the writer stored them.

use bytes::Bytes;
use parquet::errors::{ParquetError, Result as ParquetResult};

/// A Thrift field of type `i32` whose id follows that of the field before.
const NEXT_I32: u8 = 0x15;

/// A page header nests its structs no deeper than this.
const DEPTH_MAX: usize = 8;

/// The number of a dictionary page among the kinds of pages.
const DICTIONARY_PAGE: u32 = 2;

/// A page as it is stored, and what its header claims.
pub(super) struct StoredPage<'a> {
    pub is_dictionary: bool,
    pub unpacked_bytes: u32,
    pub values: u32,
    checksum: Option<u32>,
    pub bytes: &'a [u8],
}

/// Returns the pages with which a range begins.
pub(super) fn pages(range: &[u8]) -> impl Iterator<Item = StoredPage<'_>> {
    let mut rest = Thrift(range);
    std::iter::from_fn(move || rest.page())
}

/// Verifies ranges that begin with a page. Other ranges, such as indexes, pass.
pub(super) fn verify_pages(ranges: &[Bytes]) -> ParquetResult<()> {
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

/// Reads Thrift's compact protocol, as far as page headers use it.
struct Thrift<'a>(&'a [u8]);

impl<'a> Thrift<'a> {
    fn page(&mut self) -> Option<StoredPage<'a>> {
        let (kind, unpacked_bytes, bytes) = (self.next_i32()?, self.next_i32()?, self.next_i32()?);
        let checksum = self.next_i32();
        // The header of each kind of page follows, and begins with the number of values.
        let values = Thrift(self.0.get(1..)?).next_i32().unwrap_or(0);
        self.skip_struct(0)?;
        let (is_dictionary, bytes) = (kind == DICTIONARY_PAGE, self.take(bytes.into())?);
        Some(StoredPage { is_dictionary, unpacked_bytes, values, checksum, bytes })
    }

    fn next_i32(&mut self) -> Option<u32> {
        self.0 = self.0.strip_prefix(&[NEXT_I32])?;
        let zigzag = self.varint()? as u32;
        Some((zigzag >> 1) ^ (zigzag & 1).wrapping_neg())
    }

    /// Skips the remaining fields of a struct.
    fn skip_struct(&mut self, depth: usize) -> Option<()> {
        loop {
            let field = self.take(1)?[0];
            if field == 0 {
                return Some(());
            }
            if field >> 4 == 0 {
                // The field's id follows in full.
                self.varint()?;
            }
            match field & 0xf {
                // Booleans, integers, bytes and structs.
                1 | 2 => {}
                4..=6 => self.varint().map(drop)?,
                8 => self.varint().and_then(|bytes| self.take(bytes)).map(drop)?,
                12 if depth < DEPTH_MAX => self.skip_struct(depth + 1)?,
                _ => return None,
            }
        }
    }

    fn varint(&mut self) -> Option<u64> {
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

    fn take(&mut self, bytes: u64) -> Option<&'a [u8]> {
        let (taken, rest) = self.0.split_at_checked(usize::try_from(bytes).ok()?)?;
        self.0 = rest;
        Some(taken)
    }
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
