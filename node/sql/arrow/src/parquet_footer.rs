//! Reads the footers of Parquet files.
//!
//! The `parquet` crate builds a file's schema by recursion without a limit, so a deep schema would overflow the stack.
//! These functions check the schema before that crate sees it. `node/clippy.toml` bans the direct calls.

#![allow(clippy::disallowed_methods, reason = "these are the calls that all others share")]

mod schema_check;

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use parquet::DecodeResult;
use parquet::arrow::arrow_reader::{ArrowReaderMetadata, ArrowReaderOptions};
use parquet::errors::{ParquetError, Result};
use parquet::file::FOOTER_SIZE;
use parquet::file::metadata::{
    ColumnChunkMetaData, FooterTail, PageIndexPolicy, ParquetMetaData, ParquetMetaDataPushDecoder,
    ParquetMetaDataReader,
};
use parquet::file::reader::ChunkReader;

use self::schema_check::check_schema;
use crate::parquet_pages::check_file_pages;

/// Reads the footer of a file that is in memory or on disk.
pub fn read_footer(file: &impl ChunkReader, page_index: PageIndexPolicy) -> Result<ParquetMetaData> {
    let read = |range: Range<u64>| file.get_bytes(range.start, (range.end - range.start) as usize);
    let tail = read(file.len().saturating_sub(FOOTER_SIZE as u64)..file.len())?;
    check_schema(&read(footer_range(&tail, file.len())?)?)?;
    let footer = ParquetMetaDataReader::new().with_page_index_policy(page_index).parse_and_finish(file)?;
    check_extents(&footer, file.len()).map(|()| footer)
}

/// Like [`read_footer`], for a reader of Arrow batches. It also checks the pages.
pub fn read_arrow_footer(file: &Bytes, options: ArrowReaderOptions) -> Result<ArrowReaderMetadata> {
    let footer = read_footer(file, options.column_index_policy())?;
    check_file_pages(&footer, file)?;
    ArrowReaderMetadata::try_new(Arc::new(footer), options)
}

/// Reads the footer of a file of `file_bytes` through `read`. The first read takes `guess` bytes from its end.
pub async fn fetch_footer<Read: Future<Output = Result<Bytes>>>(
    file_bytes: u64,
    guess: Option<usize>,
    page_index: PageIndexPolicy,
    read: impl Fn(Range<u64>) -> Read,
) -> Result<ParquetMetaData> {
    let mut decoder = ParquetMetaDataPushDecoder::try_new(file_bytes)?.with_page_index_policy(page_index);
    let end = file_bytes.saturating_sub(guess.unwrap_or(0).max(FOOTER_SIZE) as u64)..file_bytes;
    let tail = read(end.clone()).await?;
    decoder.push_range(end.clone(), tail.clone())?;
    let range = footer_range(&tail, file_bytes)?;
    match range.start.checked_sub(end.start).and_then(|start| tail.get(start as usize..)) {
        Some(footer) => check_schema(footer)?,
        None => {
            let footer = read(range.clone()).await?;
            check_schema(&footer)?;
            decoder.push_range(range, footer)?;
        }
    }
    loop {
        let ranges = match decoder.try_decode()? {
            DecodeResult::Data(footer) => return check_extents(&footer, file_bytes).map(|()| footer),
            DecodeResult::NeedsData(ranges) => ranges,
            DecodeResult::Finished => return Err(ParquetError::General("the file has no footer".into())),
        };
        for range in ranges {
            let bytes = read(range.clone()).await?;
            decoder.push_range(range, bytes)?;
        }
    }
}

/// Refuses a footer that puts a column outside of the file. Readers would panic on a negative offset or length.
fn check_extents(footer: &ParquetMetaData, file_bytes: u64) -> Result<()> {
    let is_within = |column: &ColumnChunkMetaData| {
        let start = u64::try_from(column.dictionary_page_offset().unwrap_or(column.data_page_offset()));
        let extent = start.ok().zip(u64::try_from(column.compressed_size()).ok());
        extent.is_some_and(|(start, bytes)| start + bytes <= file_bytes)
    };
    // A row group without rows has no data page, and so no offset of one.
    match footer.row_groups().iter().position(|group| group.num_rows() != 0 && !group.columns().iter().all(is_within)) {
        Some(number) => Err(ParquetError::General(format!("row group {number} is not within the file"))),
        None => Ok(()),
    }
}

/// Returns where the footer lies, given some last bytes of the file.
fn footer_range(end: &[u8], file_bytes: u64) -> Result<Range<u64>> {
    let too_short = || ParquetError::EOF("the file is shorter than its footer".into());
    let tail = FooterTail::try_new(end.last_chunk().ok_or_else(too_short)?)?;
    if tail.is_encrypted_footer() {
        return Err(ParquetError::General("the file's footer is encrypted".into()));
    }
    let end = file_bytes.checked_sub(FOOTER_SIZE as u64).ok_or_else(too_short)?;
    Ok(end.checked_sub(tail.metadata_length() as u64).ok_or_else(too_short)?..end)
}
