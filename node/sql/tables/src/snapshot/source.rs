//! Reads a snapshot's bytes from chunks, a local file or another store.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::{Bytes, BytesMut};
use shoal_ports::{Planning, TaskIo};
use shoal_types::{ChunkId, Error, Result};

use super::{FileSnapshot, SnapshotSource, local_file};

/// The port through which chunks are read: the planner's or a task's.
#[derive(Clone)]
pub enum ByteSource {
    Planning(Arc<dyn Planning>),
    Task(Arc<dyn TaskIo>),
}

/// Bytes scanned so far.
#[derive(Debug, Default)]
pub struct ScanCounters {
    pub local_bytes: AtomicU64,
    pub remote_bytes: AtomicU64,
}

impl ScanCounters {
    fn count(&self, bytes: usize, local: bool) {
        let counter = if local { &self.local_bytes } else { &self.remote_bytes };
        counter.fetch_add(bytes as u64, Ordering::Relaxed);
    }
}

impl ByteSource {
    /// Reads a chunk or a range of it. Fails if a range comes back with the wrong length.
    pub(crate) async fn chunk(
        &self,
        chunk: ChunkId,
        range: Option<(u32, u32)>,
        counters: &ScanCounters,
    ) -> Result<Bytes> {
        let (bytes, local) = match self {
            Self::Planning(planning) => (planning.read_chunk(chunk, range).await?, true),
            Self::Task(io) => io.read_chunk(chunk, range).await?,
        };
        counters.count(bytes.len(), local);
        match range {
            Some((start, end)) if bytes.len() != end.saturating_sub(start) as usize => Err(Error::BadFrame {
                what: format!("{} bytes of chunk {} for {start}..{end}", bytes.len(), chunk.short()),
            }),
            _ => Ok(bytes),
        }
    }

    /// Reads a range of a snapshot, chunk by chunk.
    pub(crate) async fn range(
        &self,
        snapshot: &FileSnapshot,
        range: Range<u64>,
        counters: &ScanCounters,
    ) -> Result<Bytes> {
        if range.start >= range.end {
            return Ok(Bytes::new());
        }
        if range.end > snapshot.bytes {
            // Ranges come from the file's own footer and indexes.
            return Err(Error::BadData {
                object: snapshot.name.clone(),
                what: format!("it refers to bytes {}..{}, and has only {}", range.start, range.end, snapshot.bytes),
                hint: "the file is damaged: put it again".into(),
            });
        }
        match &snapshot.source {
            SnapshotSource::Local { path, modified_ns } => {
                let bytes = local_file::read(path, &snapshot.name, *modified_ns, range).await?;
                counters.count(bytes.len(), true);
                Ok(bytes)
            }
            SnapshotSource::Remote(file) => {
                let (bytes, local) = match self {
                    Self::Planning(planning) => (planning.read_remote(file, range).await?, true),
                    Self::Task(io) => io.read_remote(file, range).await?,
                };
                counters.count(bytes.len(), local);
                Ok(bytes)
            }
            SnapshotSource::Lost(lost) => Err(lost.error.clone()),
            SnapshotSource::Member(_) => Err(Error::bug("a member of a zip is read without being unpacked")),
            SnapshotSource::Object(manifest) => {
                if let Some(inline) = &manifest.inline {
                    return inline_range(snapshot, inline, range);
                }
                let mut parts = Vec::new();
                for (at, chunk) in manifest.offsets() {
                    let end = at + u64::from(chunk.bytes);
                    if at >= range.end || end <= range.start {
                        continue;
                    }
                    let whole = range.start <= at && end <= range.end;
                    // The offsets lie within a chunk, whose length is a u32.
                    let inside = ((range.start.max(at) - at) as u32, (range.end.min(end) - at) as u32);
                    parts.push(self.chunk(chunk.id, (!whole).then_some(inside), counters).await?);
                }
                Ok(concat_parts(parts))
            }
        }
    }
}

fn inline_range(snapshot: &FileSnapshot, inline: &Bytes, range: Range<u64>) -> Result<Bytes> {
    let range = range.start as usize..range.end as usize;
    if range.end > inline.len() {
        return Err(Error::BadFrame { what: format!("the manifest of {} holds too few bytes", snapshot.name) });
    }
    Ok(inline.slice(range))
}

fn concat_parts(mut parts: Vec<Bytes>) -> Bytes {
    if parts.len() == 1 {
        return parts.swap_remove(0);
    }
    let mut all = BytesMut::with_capacity(parts.iter().map(Bytes::len).sum());
    for part in parts {
        all.extend_from_slice(&part);
    }
    all.freeze()
}
