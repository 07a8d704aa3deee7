//! Checks the pages of Parquet files before they are decoded: their headers, and their checksums where there are any.

mod header;
mod lengths;
mod offsets;
mod panics;

use parquet::errors::{ParquetError, Result as ParquetResult};

pub use self::header::StoredPage;
use self::header::read_page;
pub use self::lengths::{check_file_pages, check_lengths};
pub use self::offsets::PageOffsets;
pub use self::panics::{guarded_batches, guarded_stream};
use crate::thrift::Thrift;

/// Returns the pages with which a range begins.
pub fn pages(range: &[u8]) -> impl Iterator<Item = StoredPage<'_>> {
    let mut rest = Thrift(range);
    std::iter::from_fn(move || read_page(&mut rest))
}

/// Fails unless a range consists of whole pages with the right checksums. [`pages`] then returns all of them.
pub fn verify_pages(range: &[u8]) -> ParquetResult<()> {
    let mut rest = Thrift(range);
    while !rest.0.is_empty() {
        let page = read_page(&mut rest).ok_or_else(|| ParquetError::General("a page's header is damaged".into()))?;
        if page.checksum.is_some_and(|checksum| checksum != crc32(page.bytes)) {
            return Err(ParquetError::General("a page fails its checksum, so the file is damaged".into()));
        }
    }
    Ok(())
}

fn crc32(bytes: &[u8]) -> u32 {
    let mut crc = flate2::Crc::new();
    crc.update(bytes);
    crc.sum()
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
            page.push(0x15);
            let mut rest = ((value << 1) ^ (value >> 31)) as u32;
            while rest > 0x7f {
                page.push(rest as u8 | 0x80);
                rest >>= 7;
            }
            page.push(rest as u8);
        }
        [&page, &b"\x1c\x15\x02\x4c\x18\x02ab\x11\0\0\0"[..], content].concat()
    }

    #[test]
    fn a_header_is_read_in_any_layout_or_refused() {
        // Ids in their long form and out of order: 3 stored bytes, a data page of 5 values, 1,000 unpacked bytes.
        let unusual = b"\x05\x06\x06\x05\x02\x00\x4c\x05\x04\x0c\x05\x02\x0a\0\x05\x04\xd0\x0f\0abc";
        let read =
            |range| Vec::from_iter(pages(range).map(|it| (it.unpacked_bytes, it.values, it.has_lengths, it.bytes)));
        assert_eq!(read(unusual), [(1_000, 5, true, &b"abc"[..])]);
        assert!(verify_pages(unusual).is_ok());

        let sound = page(b"abc");
        let size_as_bytes = [&sound[..2], b"\x18", &sound[3..]].concat();
        let with_list = [&sound[..sound.len() - 4], b"\x99\0\0abc"].concat();
        for range in [&size_as_bytes[..], &with_list, &sound[..sound.len() - 1], &[&sound[..], b"x"].concat()] {
            assert!(verify_pages(range).is_err(), "{range:?}");
        }
    }

    #[test]
    fn an_index_must_not_point_into_a_page() {
        let (first, range) = (page(b"first").len() as u64, [page(b"first"), page(&page(b"hidden"))].concat());
        let check = |offset| PageOffsets(vec![4, 100, offset, 900]).check(100, &range).is_ok();
        assert_eq!(Vec::from_iter((101..100 + range.len() as u64).filter(|offset| check(*offset))), [100 + first]);
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn a_changed_bit_in_a_later_page_is_found(content in prop::collection::vec(any::<u8>(), 1..300), at: usize) {
            let mut pages = [page(b"first"), page(&content)].concat();
            prop_assert!(verify_pages(&pages).is_ok());
            let at = pages.len() - 1 - at % content.len();
            pages[at] ^= 4;
            prop_assert!(verify_pages(&pages).is_err());
        }
    }
}
