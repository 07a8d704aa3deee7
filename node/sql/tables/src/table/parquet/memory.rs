//! Bounds the memory that a read of Parquet takes, before a page is unpacked.
//!
//! A reader holds the stored bytes of a row group's columns and, of each column, the dictionary and a page or a batch.
//! The footer decides how many rows a batch has. The headers of the pages say what is really unpacked.

use bytes::Bytes;
use parquet::basic::Type;
use parquet::errors::{ParquetError, Result as ParquetResult};
use parquet::file::metadata::{ColumnChunkMetaData, ParquetMetaData, RowGroupMetaData};
use shoal_arrow::allowance::{self, MORE_MEMORY};
use shoal_arrow::batches::{BATCH_ROWS, DECODED_BYTES_TARGET};
use shoal_arrow::error::RefusedInput;
use shoal_arrow::parquet_pages::pages;
use shoal_types::Error;

/// The estimate for a decoded value with its levels, or for the offset of a text.
const VALUE_BYTES: u64 = 8;

/// Returns the rows of a batch of this file: fewer than usual if its rows are large. Any columns give the same batches.
pub(crate) fn batch_rows(metadata: &ParquetMetaData) -> usize {
    let of_group = |group: &RowGroupMetaData| rows_that_fit(group_bytes(group), group.num_rows().unsigned_abs());
    metadata.row_groups().iter().map(of_group).min().unwrap_or(BATCH_ROWS)
}

/// Returns the rows of a batch, if so many `rows` take so many `bytes`. It is a power of two.
pub(crate) fn rows_that_fit(bytes: u64, rows: u64) -> usize {
    if bytes <= DECODED_BYTES_TARGET || rows == 0 {
        return BATCH_ROWS;
    }
    let fit = DECODED_BYTES_TARGET / bytes.div_ceil(rows);
    1 << fit.clamp(1, BATCH_ROWS as u64).ilog2()
}

/// Returns an upper bound on the bytes of a whole file in memory, once all of it is decoded.
pub(crate) fn decoded_file_bytes(metadata: &ParquetMetaData, file: &[u8]) -> u64 {
    let of_chunk = |chunk: &ColumnChunkMetaData| {
        let start = chunk.dictionary_page_offset().filter(|at| *at > 0).unwrap_or_else(|| chunk.data_page_offset());
        let stored = usize::try_from(start).ok().and_then(|start| file.get(start..)).unwrap_or_default();
        let stored = stored.get(..chunk.compressed_size().unsigned_abs() as usize).unwrap_or(stored);
        let claimed = ColumnPages::of(stored);
        claimed.dictionary_bytes.saturating_add(claimed.unpacked_bytes).max(text_bytes(chunk))
    };
    metadata.row_groups().iter().flat_map(RowGroupMetaData::columns).map(of_chunk).fold(0, u64::saturating_add)
}

fn group_bytes(group: &RowGroupMetaData) -> u64 {
    group.columns().iter().map(decoded_bytes).fold(0, u64::saturating_add)
}

/// Estimates a column chunk's bytes once it is decoded, by the footer.
fn decoded_bytes(chunk: &ColumnChunkMetaData) -> u64 {
    let of_values = chunk.num_values().unsigned_abs().saturating_mul(fixed_bytes(chunk).max(VALUE_BYTES));
    of_values.max(chunk.uncompressed_size().unsigned_abs()).max(text_bytes(chunk))
}

fn fixed_bytes(chunk: &ColumnChunkMetaData) -> u64 {
    let is_fixed = chunk.column_type() == Type::FIXED_LEN_BYTE_ARRAY;
    if is_fixed { chunk.column_descr().type_length().unsigned_abs().into() } else { 0 }
}

/// Returns the bytes of all texts of a chunk with their repeats, as far as the footer tells.
fn text_bytes(chunk: &ColumnChunkMetaData) -> u64 {
    let fixed = fixed_bytes(chunk).saturating_mul(chunk.num_values().unsigned_abs());
    chunk.unencoded_byte_array_data_bytes().unwrap_or(0).unsigned_abs().max(fixed)
}

/// What the headers of one column's pages claim.
#[derive(Default)]
pub(super) struct ColumnPages {
    stored_bytes: u64,
    dictionary_bytes: u64,
    /// The largest data page that is unpacked into a buffer of its own.
    largest_bytes: u64,
    /// The sums over all data pages.
    unpacked_bytes: u64,
    values: u64,
}

impl ColumnPages {
    pub(super) fn of(range: &[u8]) -> Self {
        let mut column = Self { stored_bytes: range.len() as u64, ..Self::default() };
        for page in pages(range) {
            let (unpacked, values) = (u64::from(page.unpacked_bytes), u64::from(page.values));
            if page.is_dictionary {
                // Room is made for the entries before they are read.
                column.dictionary_bytes += if values > unpacked { values * VALUE_BYTES } else { unpacked };
                continue;
            }
            if unpacked != page.bytes.len() as u64 {
                column.largest_bytes = column.largest_bytes.max(unpacked);
            }
            column.unpacked_bytes += unpacked;
            column.values += values;
        }
        column
    }

    fn decoded_bytes(&self) -> u64 {
        self.unpacked_bytes.max(self.values.saturating_mul(VALUE_BYTES))
    }

    /// Whether the size of a batch matters, so that the footer is worth a look.
    pub(super) fn is_large(&self) -> bool {
        self.decoded_bytes() > DECODED_BYTES_TARGET
    }

    /// Estimates the bytes of one batch of the column, which begins at byte `start` of its file.
    pub(super) fn batch_bytes(&self, start: u64, metadata: &ParquetMetaData, batch_rows: usize) -> u64 {
        let has_start = |chunk: &ColumnChunkMetaData| {
            let (at, bytes) = chunk.byte_range();
            (at..at.saturating_add(bytes)).contains(&start)
        };
        let group = metadata.row_groups().iter().find(|group| group.columns().iter().any(has_start));
        let rows = group.map_or(0, |group| group.num_rows().unsigned_abs());
        self.decoded_bytes() / rows.div_ceil(batch_rows as u64).max(1)
    }

    pub(super) fn held_bytes(&self, batch_bytes: u64) -> u64 {
        self.stored_bytes + self.dictionary_bytes + self.largest_bytes.max(batch_bytes)
    }
}

pub(super) fn measure(ranges: &[Bytes]) -> Vec<ColumnPages> {
    ranges.iter().map(|range| ColumnPages::of(range)).collect()
}

/// Fails if a reader would hold more than this peer can give it.
pub(super) fn check_fit(bytes: u64) -> ParquetResult<()> {
    let (mib, mib_max) = (bytes.div_ceil(1 << 20), allowance::charged_bytes() >> 20);
    if mib <= mib_max {
        return Ok(());
    }
    Err(ParquetError::External(Box::new(RefusedInput(Error::invalid(
        format!("a row group of a Parquet file needs {mib} MiB at once; the limit is {mib_max} MiB"),
        format!(
            "unless the file is damaged, read fewer columns, or write it with smaller row groups and pages; {MORE_MEMORY}"
        ),
    )))))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_large_rows_make_a_batch_shorter() {
        assert_eq!(rows_that_fit(1 << 30, 1 << 20), BATCH_ROWS);
        assert_eq!(rows_that_fit(1 << 20, 1), BATCH_ROWS);
        assert_eq!(rows_that_fit(1_000_000_000, 1_000), 32);
        assert_eq!(rows_that_fit(u64::MAX, 2), 1);
    }
}
