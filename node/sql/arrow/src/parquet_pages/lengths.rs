//! Checks the pages that begin with the lengths of their strings: `DELTA_LENGTH_BYTE_ARRAY` and `DELTA_BYTE_ARRAY`.
//!
//! The `parquet` crate allocates as many lengths as such a page says, so a damaged count would end the process. The
//! count is inside the compressed bytes, so these pages are decompressed twice. Other pages cost nothing.

use std::sync::Arc;

use bytes::Bytes;
use parquet::basic::Encoding;
use parquet::column::page::Page;
use parquet::errors::{ParquetError, Result};
use parquet::file::metadata::{ColumnChunkMetaData, ParquetMetaData, RowGroupMetaData};
use parquet::file::serialized_reader::SerializedPageReader;
use parquet::schema::types::ColumnDescriptor;
use shoal_types::Error;

use super::{pages, verify_pages};
use crate::allowance::{self, MORE_MEMORY};
use crate::error::RefusedInput;
use crate::thrift::Thrift;

/// The memory for the lengths of one value's prefix and suffix.
const LENGTHS_BYTES: u64 = 8;

/// Whether a range that begins with a page has any that [`check_lengths`] looks at.
fn has_lengths(range: &[u8]) -> bool {
    pages(range).any(|page| page.has_lengths)
}

/// Checks ranges of a file that begin with a page. Each comes with its offset.
pub fn check_lengths<'a>(footer: &ParquetMetaData, ranges: impl IntoIterator<Item = (u64, &'a Bytes)>) -> Result<()> {
    let mut ranges: Vec<_> = ranges.into_iter().filter(|(_, range)| has_lengths(range)).collect();
    if ranges.is_empty() {
        return Ok(());
    }
    ranges.sort_unstable_by_key(|(start, _)| *start);
    for chunk in chunks(footer) {
        let (start, bytes) = chunk.byte_range();
        let [first, end] = [start, start + bytes].map(|bound| ranges.partition_point(|(at, _)| *at < bound));
        ranges[first..end].iter().try_for_each(|(_, range)| check_range(chunk, range))?;
    }
    Ok(())
}

/// Verifies all pages of a whole file, and checks their lengths.
pub fn check_file_pages(footer: &ParquetMetaData, file: &Bytes) -> Result<()> {
    for chunk in chunks(footer) {
        let (start, bytes) = chunk.byte_range();
        let range = file.get(start as usize..(start + bytes) as usize).unwrap_or_default();
        verify_pages(range)?;
        if has_lengths(range) {
            check_range(chunk, &file.slice_ref(range))?;
        }
    }
    Ok(())
}

fn chunks(footer: &ParquetMetaData) -> impl Iterator<Item = &ColumnChunkMetaData> {
    footer.row_groups().iter().flat_map(RowGroupMetaData::columns)
}

fn check_range(chunk: &ColumnChunkMetaData, range: &Bytes) -> Result<()> {
    let needed = pages(range).map(|page| {
        u64::from(page.unpacked_bytes) + if page.has_lengths { u64::from(page.values) * LENGTHS_BYTES } else { 0 }
    });
    let (mib, mib_max) = (needed.max().unwrap_or(0).div_ceil(1 << 20), allowance::charged_bytes() >> 20);
    if mib > mib_max {
        return Err(ParquetError::External(Box::new(RefusedInput(Error::invalid(
            format!("a page of a Parquet file needs {mib} MiB at once; the limit is {mib_max} MiB"),
            format!("unless the file is damaged, write it with smaller pages; {MORE_MEMORY}"),
        )))));
    }
    let alone = chunk.clone().into_builder().set_dictionary_page_offset(None).set_data_page_offset(0);
    let alone = alone.set_total_compressed_size(range.len() as i64).build()?;
    for page in SerializedPageReader::new(Arc::new(range.clone()), &alone, 0, None)? {
        if !has_few_lengths(&page?, chunk.column_descr()).unwrap_or(false) {
            return Err(ParquetError::General("the lengths of a page's strings are damaged".into()));
        }
    }
    Ok(())
}

/// Whether a page has no more lengths than values. Returns `None` if it is malformed.
fn has_few_lengths(page: &Page, column: &ColumnDescriptor) -> Option<bool> {
    let has_prefixes = match page.encoding() {
        Encoding::DELTA_BYTE_ARRAY => true,
        Encoding::DELTA_LENGTH_BYTE_ARRAY => false,
        _ => return Some(true),
    };
    let (mut rest, values) = (Thrift(page.buffer()), u64::from(page.num_values()));
    match page {
        Page::DataPage { rep_level_encoding, def_level_encoding, .. } => {
            skip_levels(&mut rest, *rep_level_encoding, column.max_rep_level(), values)?;
            skip_levels(&mut rest, *def_level_encoding, column.max_def_level(), values)?;
        }
        Page::DataPageV2 { rep_levels_byte_len, def_levels_byte_len, .. } => {
            rest.take(u64::from(*rep_levels_byte_len) + u64::from(*def_levels_byte_len))?;
        }
        Page::DictionaryPage { .. } => return Some(true),
    }
    let first = PackedHeader::read(&mut rest)?;
    if first.count > values || !has_prefixes {
        return Some(first.count <= values);
    }
    first.skip_blocks(&mut rest)?;
    Some(PackedHeader::read(&mut rest)?.count <= values)
}

fn skip_levels(rest: &mut Thrift<'_>, encoding: Encoding, level_max: i16, values: u64) -> Option<()> {
    let bytes = match encoding {
        _ if level_max == 0 => 0,
        Encoding::RLE => u32::from_le_bytes(rest.take(4)?.try_into().ok()?).into(),
        _ => (values * u64::from(level_max.checked_ilog2()? + 1)).div_ceil(8),
    };
    rest.take(bytes).map(drop)
}

/// The header of integers in the encoding `DELTA_BINARY_PACKED`.
struct PackedHeader {
    block_values: u64,
    miniblocks: u64,
    count: u64,
}

impl PackedHeader {
    fn read(rest: &mut Thrift<'_>) -> Option<Self> {
        let header = Self { block_values: rest.varint()?, miniblocks: rest.varint()?, count: rest.varint()? };
        // The first integer is part of the header.
        rest.varint().map(|_| header)
    }

    /// Each block has its least delta, a bit width for each miniblock, and the miniblocks that hold values.
    fn skip_blocks(&self, rest: &mut Thrift<'_>) -> Option<()> {
        let (miniblock_values, mut left) =
            (self.block_values.checked_div(self.miniblocks)?, self.count.saturating_sub(1));
        while left > 0 {
            rest.varint()?;
            for width in rest.take(self.miniblocks)? {
                if left > 0 {
                    rest.take(miniblock_values.checked_mul((*width).into())? / 8)?;
                    left = left.saturating_sub(miniblock_values);
                }
            }
        }
        Some(())
    }
}

#[cfg(test)]
mod tests {
    use arrow::array::{ArrayRef, ListBuilder, RecordBatch, StringArray, StringBuilder};
    use parquet::arrow::ArrowWriter;
    use parquet::basic::Compression;
    use parquet::file::metadata::PageIndexPolicy;
    use parquet::file::properties::{WriterProperties, WriterVersion};

    use super::*;
    use crate::parquet_footer::read_footer;

    /// A file with strings that are required, optional and in lists.
    fn file(rows: usize, version: WriterVersion, encoding: Encoding, compression: Compression) -> Vec<u8> {
        let texts = || (0..rows).map(|row| "x".repeat(row * row % 13));
        let mut lists = ListBuilder::new(StringBuilder::new());
        texts().for_each(|text| lists.append_value([Some(text)]));
        let columns: [(&str, ArrayRef, bool); 4] = [
            ("required", Arc::new(StringArray::from_iter_values(texts())), false),
            ("optional", Arc::new(texts().map(Some).collect::<StringArray>()), true),
            ("lists", Arc::new(lists.finish()), true),
            ("nulls", Arc::new(StringArray::new_null(rows)), true),
        ];
        let batch = RecordBatch::try_from_iter_with_nullable(columns).unwrap();
        let properties = WriterProperties::builder().set_writer_version(version).set_dictionary_enabled(false);
        let properties = properties.set_encoding(encoding).set_compression(compression).build();
        let mut writer = ArrowWriter::try_new(Vec::new(), batch.schema(), Some(properties)).unwrap();
        writer.write(&batch).unwrap();
        writer.into_inner().unwrap()
    }

    /// Returns whether the file passes, as a whole and as ranges.
    fn check(file: Vec<u8>) -> [bool; 2] {
        let file = Bytes::from(file);
        let footer = read_footer(&file, PageIndexPolicy::Skip).unwrap();
        let ranges = chunks(&footer).map(ColumnChunkMetaData::byte_range);
        let ranges = Vec::from_iter(ranges.map(|(at, bytes)| (at, file.slice(at as usize..(at + bytes) as usize))));
        assert!(ranges.iter().all(|(_, range)| has_lengths(range)));
        let by_ranges = check_lengths(&footer, ranges.iter().rev().map(|(at, range)| (*at, range)));
        [check_file_pages(&footer, &file).is_ok(), by_ranges.is_ok()]
    }

    #[test]
    fn sound_pages_pass_and_each_count_that_is_too_high_is_found() {
        for version in [WriterVersion::PARQUET_1_0, WriterVersion::PARQUET_2_0] {
            for (encoding, headers) in [(Encoding::DELTA_LENGTH_BYTE_ARRAY, 3), (Encoding::DELTA_BYTE_ARRAY, 6)] {
                for rows in [1, 2, 33, 129, 130, 1_000] {
                    assert_eq!(check(file(rows, version, encoding, Compression::SNAPPY)), [true; 2], "{rows}");
                }
                let sound = file(200, version, encoding, Compression::UNCOMPRESSED);
                // Blocks of 128 values in 4 miniblocks, and 200 values.
                let is_header = |at: &usize| sound[*at..].starts_with(b"\x80\x01\x04\xc8\x01");
                assert_eq!((0..sound.len()).filter(is_header).count(), headers);
                for at in (0..sound.len()).filter(is_header) {
                    let mut damaged = sound.clone();
                    damaged[at + 3] += 1;
                    assert_eq!(check(damaged), [false; 2], "{version:?}, {encoding}, byte {at}");
                }
            }
        }
    }
}
