//! Checks the offset index of a Parquet file, by which readers go to a page without walking over those before it.

use parquet::errors::{ParquetError, Result};
use parquet::file::metadata::{ColumnChunkMetaData, ParquetMetaData, RowGroupMetaData};
use parquet::file::page_index::offset_index::PageLocation;

use super::pages;

/// Where the index says that pages begin, in ascending order.
#[derive(Debug)]
pub struct PageOffsets(pub(super) Vec<u64>);

impl PageOffsets {
    /// Fails if the index has a page outside of its column, or a row outside of its row group.
    pub fn of(footer: &ParquetMetaData) -> Result<Self> {
        let mut offsets = Vec::new();
        for (number, group) in footer.row_groups().iter().enumerate().filter(|(_, group)| group.num_rows() != 0) {
            for (at, chunk) in group.columns().iter().enumerate() {
                let Some(index) = footer.page_index().and_then(|index| index.offset_index(number, at)) else {
                    continue;
                };
                if !are_within(index.page_locations(), group, chunk) {
                    return Err(damaged());
                }
                offsets.extend(index.page_locations().iter().map(|page| page.offset.unsigned_abs()));
            }
        }
        offsets.sort_unstable();
        Ok(Self(offsets))
    }

    /// Fails if the index points into a page of the range at `start`. No check would have seen a header there.
    pub fn check(&self, start: u64, range: &[u8]) -> Result<()> {
        let [first, end] = [start, start + range.len() as u64].map(|bound| self.0.partition_point(|at| *at < bound));
        let ends = pages(range).map(|page| page.bytes.as_ptr_range().end.addr() - range.as_ptr().addr());
        let mut starts = [0].into_iter().chain(ends).map(|at| start + at as u64);
        match self.0[first..end].iter().all(|offset| starts.any(|at| at == *offset)) {
            true => Ok(()),
            false => Err(damaged()),
        }
    }
}

fn are_within(pages: &[PageLocation], group: &RowGroupMetaData, chunk: &ColumnChunkMetaData) -> bool {
    let (start, bytes) = chunk.byte_range();
    let is_within = |page: &PageLocation| {
        let extent = u64::try_from(page.offset).ok().zip(u64::try_from(page.compressed_page_size).ok());
        extent.is_some_and(|(at, page_bytes)| at >= start && at + page_bytes <= start + bytes)
            && page.first_row_index <= group.num_rows()
    };
    pages.iter().all(is_within)
        && pages.first().is_none_or(|first| first.first_row_index == 0)
        && pages.is_sorted_by_key(|page| page.first_row_index)
}

fn damaged() -> ParquetError {
    ParquetError::General("the index of the file's pages is damaged".into())
}
