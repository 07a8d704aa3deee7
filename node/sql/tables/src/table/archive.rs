//! Replaces zip archives by the files in them, which are named `archive.zip/member`.

use std::io::{self, Read, Seek, SeekFrom};
use std::sync::Arc;

use bytes::Bytes;
use shoal_arrow::table_kind::TableKind;
use shoal_glob::Glob;
use shoal_types::{Error, ErrorCode, Format, Result};
use tokio::runtime::Handle;
use zip::result::ZipError;
use zip::{CompressionMethod, ZipArchive};

use super::records::bad;
use super::{TABLE_FILES_MAX, format_of};
use crate::snapshot::{ByteSource, FileSnapshot, SnapshotSource, SnapshotStore, ZipMember};
use crate::workbook;

/// An archive's directory is read in blocks of this size.
const BLOCK_BYTES: u64 = 1 << 20;

/// An error lists this many members.
const NAMES_SHOWN_MAX: usize = 10;

/// Splits `'a.zip/2026/*.csv'` into the name or glob of the archives and that of the members.
pub fn split_archive_path(pattern: &str) -> Option<(&str, &str)> {
    let end = pattern.to_ascii_lowercase().find(".zip/")? + ".zip".len();
    Some((&pattern[..end], &pattern[end + 1..]))
}

/// Replaces each zip among `files` by its members that match `wanted`, or by its tables if that is empty.
///
/// A zip is recognised by its extension. A single file of unknown format is recognised by its first bytes.
pub async fn expand_archives(
    files: Vec<FileSnapshot>,
    wanted: &str,
    kind: TableKind,
    source: &ByteSource,
) -> Result<Vec<FileSnapshot>> {
    let store = Arc::new(SnapshotStore::new([], source.clone()));
    let (is_alone, mut expanded) = (files.len() == 1, Vec::with_capacity(files.len()));
    for file in files {
        let is_named = file.name.to_ascii_lowercase().ends_with(".zip");
        let is_unknown = is_alone && format_of(&file) == Format::Bytes && !workbook::is_named(&file.name);
        let is_zip = format_of(&file) == Format::Bytes && is_named
            || is_unknown && store.read(&file, 0..file.bytes.min(4)).await? == b"PK\x03\x04"[..];
        if !is_zip {
            expanded.push(file);
            continue;
        }
        let entries = list(&file, &store).await?;
        if entries.iter().any(|entry| workbook::is_main_part(&entry.name)) {
            expanded.push(file);
            continue;
        }
        for entry in select(&file, &entries, wanted, kind)? {
            if expanded.len() == TABLE_FILES_MAX {
                let what = format!("with its members the table has more than {TABLE_FILES_MAX} files");
                return Err(bad(&file, what, "name fewer of them, as in 'a.zip/2026/*.csv'"));
            }
            expanded.push(entry.snapshot(&file)?);
        }
    }
    Ok(expanded)
}

/// A file in an archive's directory.
struct ArchiveEntry {
    name: String,
    bytes: u64,
    packed_bytes: u64,
    header_start: u64,
    crc: u32,
    method: CompressionMethod,
    is_encrypted: bool,
}

impl ArchiveEntry {
    fn snapshot(&self, archive: &FileSnapshot) -> Result<FileSnapshot> {
        let is_deflated = self.method == CompressionMethod::DEFLATE;
        let Self { header_start, packed_bytes, crc, .. } = *self;
        let key = blake3::hash(format!("{}\0member\0{header_start}\0{}", archive.key, self.name).as_bytes());
        let member = ZipMember { archive: archive.clone(), header_start, packed_bytes, is_deflated, crc };
        let snapshot = FileSnapshot {
            key: key.to_hex()[..32].to_owned(),
            name: format!("{}/{}", archive.name, self.name),
            bytes: self.bytes,
            source: SnapshotSource::Member(Box::new(member)),
        };
        if self.is_encrypted {
            return Err(bad(&snapshot, "it is encrypted".into(), "unzip it first, with its password"));
        }
        if !is_deflated && self.method != CompressionMethod::STORE {
            return Err(bad(&snapshot, "it is compressed by another method than deflate".into(), "unzip it first"));
        }
        Ok(snapshot)
    }

    /// Whether the file is hidden, as all below `__MACOSX` are.
    fn is_hidden(&self) -> bool {
        self.name.split('/').any(|part| part.starts_with('.') || part.starts_with('_') && !part.contains('='))
    }

    /// Ranks the file as a table for a reader: 2 if it is of the reader's format, 1 if it may be, else 0.
    fn rank(&self, kind: TableKind) -> u8 {
        let format = Format::of_name(crate::scan::Compression::of_name(&self.name).1);
        match (kind, format) {
            (TableKind::ByName | TableKind::Workbook, _) if workbook::is_named(&self.name) => 2,
            (TableKind::Text | TableKind::Lines | TableKind::Words, Format::Text) => 2,
            (TableKind::ByName | TableKind::Orc, _) if super::orc::is_named(&self.name) => 2,
            (_, Format::Text) => 1,
            (_, Format::Bytes) => 0,
            (TableKind::ByName, _)
            | (TableKind::Csv, Format::Csv)
            | (TableKind::Json, Format::Json)
            | (TableKind::Parquet, Format::Parquet)
            | (TableKind::Avro, Format::Avro) => 2,
            _ => 0,
        }
    }
}

/// Selects the members that a query means.
fn select<'a>(
    archive: &FileSnapshot,
    entries: &'a [ArchiveEntry],
    wanted: &str,
    kind: TableKind,
) -> Result<Vec<&'a ArchiveEntry>> {
    if let Some(entry) = entries.iter().find(|entry| entry.name == wanted) {
        return Ok(vec![entry]);
    }
    let visible = || entries.iter().filter(|entry| !entry.is_hidden());
    let mut selected: Vec<&ArchiveEntry> = if wanted.is_empty() || wanted.ends_with('/') {
        // A README beside the tables is no part of them.
        let below = || visible().filter(|entry| entry.name.starts_with(wanted));
        let best = below().map(|entry| entry.rank(kind)).max();
        below().filter(|entry| Some(entry.rank(kind)) == best).collect()
    } else {
        let glob = Glob::new(wanted)?;
        visible().filter(|entry| glob.is_match(&entry.name)).collect()
    };
    if selected.is_empty() {
        let names: Vec<&str> = visible().take(NAMES_SHOWN_MAX).map(|entry| entry.name.as_str()).collect();
        return Err(match names.is_empty() {
            true => bad(archive, "there is no file in it".into(), "hidden files must be named: 'a.zip/_b.csv'"),
            false => Error::not_found(
                format!("there is nothing named '{wanted}' in {}", archive.name),
                format!("among its files are {}", names.join(", ")),
            )
            .with_code(ErrorCode::UndefinedFile),
        });
    }
    selected.sort_by(|one, other| one.name.cmp(&other.name));
    Ok(selected)
}

/// Reads an archive's directory.
async fn list(archive: &FileSnapshot, store: &Arc<SnapshotStore>) -> Result<Vec<ArchiveEntry>> {
    let file = BlockingFile {
        snapshot: archive.clone(),
        store: Arc::clone(store),
        runtime: Handle::current(),
        at: 0,
        block: (0, Bytes::new()),
    };
    let read = move || {
        let zip = ZipArchive::new(file)?;
        let mut entries = Vec::new();
        for at in 0..zip.len() {
            let entry = zip.by_index_data(at)?;
            if entry.is_file() {
                entries.push(ArchiveEntry {
                    name: entry.name()?.replace('\\', "/").trim_start_matches("./").to_owned(),
                    bytes: entry.size(),
                    packed_bytes: entry.compressed_size(),
                    header_start: entry.header_start(),
                    crc: entry.crc32(),
                    method: entry.compression(),
                    is_encrypted: entry.encrypted(),
                });
            }
        }
        Ok(entries)
    };
    let listed = tokio::task::spawn_blocking(read).await;
    listed.unwrap_or(Err(ZipError::UnsupportedArchive("its directory contradicts itself"))).map_err(|error| {
        let cause = match &error {
            ZipError::Io(error) => error.get_ref().and_then(|cause| cause.downcast_ref::<Error>()).cloned(),
            _ => None,
        };
        cause
            .unwrap_or_else(|| bad(archive, format!("it is no zip: {error}"), "it may have been cut off: get it again"))
    })
}

/// A snapshot as a file for a blocking thread.
struct BlockingFile {
    snapshot: FileSnapshot,
    store: Arc<SnapshotStore>,
    runtime: Handle,
    at: u64,
    /// The last block that was read, and its offset.
    block: (u64, Bytes),
}

impl Read for BlockingFile {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.at >= self.snapshot.bytes {
            return Ok(0);
        }
        let start = self.at - self.at % BLOCK_BYTES;
        if self.block.0 != start || self.block.1.is_empty() {
            let read = self.store.read(&self.snapshot, start..self.snapshot.bytes.min(start + BLOCK_BYTES));
            self.block = (start, self.runtime.block_on(read).map_err(io::Error::other)?);
        }
        let read = self.block.1.get((self.at - start) as usize..).unwrap_or_default().read(buffer)?;
        self.at += read as u64;
        Ok(read)
    }
}

impl Seek for BlockingFile {
    fn seek(&mut self, to: SeekFrom) -> io::Result<u64> {
        let at = match to {
            SeekFrom::Start(at) => Some(at),
            SeekFrom::End(by) => self.snapshot.bytes.checked_add_signed(by),
            SeekFrom::Current(by) => self.at.checked_add_signed(by),
        };
        self.at = at.ok_or(io::ErrorKind::InvalidInput)?;
        Ok(self.at)
    }
}
