//! Finds the header of a file, and gives it to each split.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use shoal_exec::programs::ProgramFeed;
use shoal_tables::csv::{CsvOptions, HEAD_BYTES, SniffedHeader, separator};
use shoal_tables::scan::{Compression, read_prefix};
use shoal_tables::snapshot::{FileSnapshot, SnapshotSource, SnapshotStore};
use shoal_tables::table::Split;
use shoal_types::{Error, Format, Result};

/// The longest header. Each task gets it with its plan.
const HEADER_BYTES_MAX: usize = 4 << 20;

/// The feed with which each split that does not begin its file gets the header first.
pub(super) async fn repeat_headers(
    snapshots: &[FileSnapshot],
    tasks: &[Vec<Split>],
    store: &Arc<SnapshotStore>,
) -> Result<ProgramFeed> {
    let (mut headers, mut of_file) = (Vec::<Bytes>::new(), BTreeMap::new());
    for file in split_files(tasks) {
        let header = header(&snapshots[file], store).await?;
        let index = headers.iter().position(|known| *known == header).unwrap_or_else(|| {
            headers.push(header);
            headers.len() - 1
        });
        of_file.insert(file, index as u32);
    }
    let of_split = |split: &Split| of_file.get(&split.file).copied().filter(|_| split.start > 0);
    Ok(ProgramFeed::Lines {
        headers,
        header_of: tasks.iter().map(|splits| splits.iter().map(of_split).collect()).collect(),
    })
}

/// Whether a file is CSV with a header.
pub(super) async fn has_header(snapshot: &FileSnapshot, store: &Arc<SnapshotStore>) -> Result<bool> {
    if !is_csv(snapshot) {
        return Ok(false);
    }
    let text = prefix(snapshot, store, HEAD_BYTES).await?;
    Ok(SniffedHeader::of_head(&snapshot.name, &text, &CsvOptions::default()).is_ok_and(|head| head.has_header))
}

/// Whether a file is CSV, in which a record may have several lines.
pub(super) fn is_csv(snapshot: &FileSnapshot) -> bool {
    match &snapshot.source {
        SnapshotSource::Object(manifest) => manifest.format == Format::Csv,
        SnapshotSource::Local { .. }
        | SnapshotSource::Member(_)
        | SnapshotSource::Remote(_)
        | SnapshotSource::Lost(_) => Format::of_name(&snapshot.name) == Format::Csv,
    }
}

fn split_files(tasks: &[Vec<Split>]) -> Vec<usize> {
    let mut files: Vec<usize> =
        tasks.iter().flatten().filter(|split| split.start > 0).map(|split| split.file).collect();
    files.dedup();
    files
}

/// The first line of a file. Of a CSV it is the first record, with the comments above it.
async fn header(snapshot: &FileSnapshot, store: &Arc<SnapshotStore>) -> Result<Bytes> {
    for bytes in [HEAD_BYTES, HEADER_BYTES_MAX] {
        let text = prefix(snapshot, store, bytes).await?;
        let told = CsvOptions { header: Some(true), ..CsvOptions::default() };
        let head = is_csv(snapshot)
            .then(|| SniffedHeader::of(&text, separator(&snapshot.name, &text, false), &told).ok())
            .flatten();
        // A record may end before its newline does: at a carriage return.
        let last = head.map_or(0, |head| (head.dialect.skipped_bytes as usize).saturating_sub(1));
        let newline = text.get(last..).and_then(|rest| memchr::memchr(b'\n', rest));
        if let Some(end) = newline.map(|newline| last + newline + 1).filter(|end| *end < text.len()) {
            return Ok(Bytes::copy_from_slice(&text[..end]));
        }
    }
    Err(Error::invalid(
        format!("the header of '{}' is longer than {} MiB", snapshot.name, HEADER_BYTES_MAX >> 20),
        "a quote in it may never close; --whole-files gives the file to one process",
    ))
}

/// The first bytes of a file, as they are stored.
pub(super) async fn prefix(snapshot: &FileSnapshot, store: &Arc<SnapshotStore>, bytes: usize) -> Result<Vec<u8>> {
    read_prefix(store, store.snapshot(&snapshot.key)?, 0..snapshot.bytes, Compression::None, bytes).await
}
