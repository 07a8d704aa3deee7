//! Joins the bytes of an append to the end of an object.

use std::sync::Arc;

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use shoal_types::{ChunkRef, Error, Etag, Format, Manifest, ObjectName, Result};

use crate::objects::Objects;
use crate::objects::append_payload::AppendPayload;
use crate::objects::upload::ChunkUpload;

/// A chunk of at least so many bytes that ends with a record is never rewritten. A much smaller limit would create
/// many chunks.
const SEALED_BYTES: u64 = 4 << 20;

/// A shorter last chunk is joined to the next append: its file takes so much anyway.
const BLOCK_BYTES: usize = 4 << 10;

/// Short chunks are merged once they make one that is so many times as long as the first of them (size-tiered
/// compaction). A byte is then written about five times on its way to a sealed chunk.
const FAN_IN: u64 = 8;

/// The most chunks that one append reads. The merging leaves fewer short ones than that.
const TAIL_CHUNKS_MAX: usize = 128;

/// Chunks that are read at the same time.
const READ_AT_ONCE: usize = 8;

impl Objects {
    /// The manifest after an append; `before` is that of the existing object, if any,
    /// and `count` the number of this append since the last put. New chunks are on
    /// their owners, under the lease of the payload. Reads only the short chunks at the end of the object.
    ///
    /// ```text
    ///   before:    | chunk | chunk | last |
    ///   payload:                          | head | rest | rest |
    ///   merged:    | chunk | chunk | last and head, | rest | rest |
    ///                                cut anew
    /// ```
    ///
    /// # Errors
    /// [`Error::Invalid`] if the object would be too long, and those of reading and
    /// writing chunks.
    pub(super) async fn merge_tail(
        self: &Arc<Self>,
        name: &ObjectName,
        before: Option<&Manifest>,
        payload: &AppendPayload,
        format: Format,
        count: u64,
    ) -> Result<Manifest> {
        let bytes = before.map_or(0, |before| before.bytes).checked_add(payload.bytes);
        let bytes = bytes.ok_or_else(|| Error::invalid(format!("'{name}' would be longer than 16 EiB"), ""))?;
        let (mut kept, last) = match before {
            Some(before) => self.split_last_chunk(before).await?,
            None => (Vec::new(), Bytes::new()),
        };
        let mut end = ObjectTail { format, last, is_closed: true };
        if !end.last.is_empty() {
            end.is_closed = self.ends_record(name, format, end.last.clone()).await?;
        }
        let is_short = before.is_none_or(|before| before.bytes <= SEALED_BYTES) && kept.len() < TAIL_CHUNKS_MAX;
        let joined = match payload.rest.is_empty() && (kept.is_empty() || is_short) {
            true => Some(self.read_joined(&kept, &[&end.last, &payload.head]).await?),
            false => None,
        };
        let etag = match (&joined, before) {
            (Some(all), _) => self.etag_of(all.clone()).await?,
            // No peer has all of the content in one place.
            (None, Some(before)) if before.bytes > 0 => Etag::of_append(&before.etag, payload.blake3.as_bytes(), count),
            (None, _) => Etag(payload.blake3.to_hex().to_string()),
        };
        let inline = joined.filter(|all| all.len() <= Manifest::INLINE_BYTES_MAX);
        if inline.is_some() {
            kept.clear();
        } else {
            if let Some(before) = before.filter(|before| !before.chunks.is_empty()) {
                let from = first_to_rewrite(&before.chunks, payload.bytes, end.is_closed);
                end.last = match kept.get(from..) {
                    Some(merged) => self.read_joined(merged, &[&end.last]).await?,
                    None => Bytes::new(),
                };
                kept = before.chunks[..from].to_vec();
            }
            kept.extend(self.write_tail(name, end, payload).await?);
        }
        let modified_ms = self.ports.clock.wall_ms();
        let reading = before.and_then(|before| before.reading.clone());
        Ok(Manifest { bytes, etag, md5: None, format, modified_ms, chunks: kept, inline, reading })
    }

    /// The chunks that stay, and the bytes of the last one.
    async fn split_last_chunk(&self, before: &Manifest) -> Result<(Vec<ChunkRef>, Bytes)> {
        if let Some(inline) = &before.inline {
            return Ok((Vec::new(), inline.clone()));
        }
        match before.chunks.split_last() {
            Some((last, kept)) => Ok((kept.to_vec(), self.chunks.read(last.id, None).await?.0)),
            None => Ok((Vec::new(), Bytes::new())),
        }
    }

    /// The bytes of `chunks`, followed by `more`.
    async fn read_joined(&self, chunks: &[ChunkRef], more: &[&Bytes]) -> Result<Bytes> {
        let reads: Vec<_> = chunks.iter().map(|chunk| self.chunks.read(chunk.id, None)).collect();
        let mut pieces: Vec<Bytes> = Vec::new();
        let mut reads = stream::iter(reads).buffered(READ_AT_ONCE);
        while let Some((piece, _)) = reads.try_next().await? {
            pieces.push(piece);
        }
        pieces.extend(more.iter().filter(|piece| !piece.is_empty()).map(|piece| (*piece).clone()));
        Ok(if pieces.len() == 1 { pieces.swap_remove(0) } else { pieces.concat().into() })
    }

    /// Whether a chunk may end behind these bytes, which begin with a record.
    async fn ends_record(&self, name: &ObjectName, format: Format, bytes: Bytes) -> Result<bool> {
        // One task reads all of a compressed file.
        if matches!(format, Format::Gzip | Format::Zstd | Format::Bzip2) {
            return Ok(true);
        }
        let (compute, name) = (self.ports.compute.clone(), name.clone());
        self.blocking(move || {
            // A few lines may not tell a CSV's separator, on which it depends where a quote opens.
            let may_be_quoted = format == Format::Csv
                && (bytes.len() as u64) < SEALED_BYTES
                && bytes.iter().filter(|byte| **byte == b'"').count() % 2 == 1;
            Ok(!may_be_quoted && compute.ends_record(name.as_str(), format, &bytes))
        })
        .await
    }

    /// Sends the object's last chunk. An unfinished line becomes a chunk of its own, so that the next append rewrites
    /// only that.
    async fn push_last(
        &self,
        upload: &mut ChunkUpload,
        name: &ObjectName,
        format: Format,
        mut cut: Bytes,
    ) -> Result<()> {
        let lines =
            if format.is_text() { cut.iter().rposition(|byte| *byte == b'\n').map_or(0, |at| at + 1) } else { 0 };
        if (BLOCK_BYTES..cut.len()).contains(&lines) && self.ends_record(name, format, cut.slice(..lines)).await? {
            upload.push(cut.split_to(lines)).await?;
        }
        upload.push(cut).await
    }

    /// The chunks of the object's end and of the payload.
    async fn write_tail(
        self: &Arc<Self>,
        name: &ObjectName,
        end: ObjectTail,
        payload: &AppendPayload,
    ) -> Result<Vec<ChunkRef>> {
        let mut upload = ChunkUpload::new(self, self.metadata.durability(name).await?).under(&payload.lease);
        // It was cut by the object's format at that time, which may have changed since.
        let is_alike = payload.format == end.format;
        if end.last.is_empty() && is_alike {
            if !payload.rest.is_empty() {
                upload.push(payload.head.clone()).await?;
            } else if !payload.head.is_empty() {
                self.push_last(&mut upload, name, end.format, payload.head.clone()).await?;
            }
            let (mut chunks, ..) = upload.finish().await?;
            chunks.extend(payload.rest.iter().cloned());
            return Ok(chunks);
        }
        let mut cutter = self.ports.compute.cutter(name.as_str(), end.format);
        // Behind an open quote, a CSV is cut elsewhere. Few objects end in one.
        let cuts_hold = is_alike && (end.is_closed || end.format != Format::Csv);
        let mut pieces = vec![end.last, payload.head.clone()];
        pieces.retain(|piece| !piece.is_empty());
        let mut to_read = if cuts_hold { [].iter() } else { payload.rest.iter() };
        loop {
            let is_last = pieces.is_empty();
            let mut cuts;
            (cutter, cuts) = self
                .blocking(move || {
                    let mut cuts = Vec::new();
                    for piece in pieces {
                        cuts.extend(cutter.push(piece)?);
                    }
                    if is_last {
                        while let last = cutter.finish()?
                            && !last.is_empty()
                        {
                            cuts.extend(last);
                        }
                    }
                    Ok((cutter, cuts))
                })
                .await?;
            let last = if is_last && payload.rest.is_empty() { cuts.pop() } else { None };
            for cut in cuts {
                upload.push(cut).await?;
            }
            if let Some(last) = last {
                self.push_last(&mut upload, name, end.format, last).await?;
            }
            if is_last {
                break;
            }
            pieces = match to_read.next() {
                Some(chunk) => vec![self.chunks.read(chunk.id, None).await?.0],
                None => Vec::new(),
            };
        }
        let (mut chunks, ..) = upload.finish().await?;
        if cuts_hold {
            chunks.extend(payload.rest.iter().cloned());
        }
        Ok(chunks)
    }

    /// The ETag of content that is in memory.
    async fn etag_of(&self, all: Bytes) -> Result<Etag> {
        self.blocking(move || Ok(Etag(blake3::hash(&all).to_hex().to_string()))).await
    }
}

/// The end of an object.
struct ObjectTail {
    format: Format,
    last: Bytes,
    /// Whether it ends with a complete record.
    is_closed: bool,
}

/// The most bytes of an object that an append of `added` bytes reads.
pub(super) fn tail_bytes(before: &Manifest, added: u64) -> usize {
    let from = if before.bytes <= SEALED_BYTES { 0 } else { first_to_rewrite(&before.chunks, added, false) };
    before.chunks[from..].iter().map(|chunk| chunk.bytes as usize).sum()
}

/// The index of the first chunk that is merged with `added` bytes; behind the last if none is. `is_closed` says whether
/// the last one ends with a record.
fn first_to_rewrite(chunks: &[ChunkRef], added: u64, is_closed: bool) -> usize {
    let is_joined = chunks.last().is_some_and(|last| !is_closed || (last.bytes as usize) < BLOCK_BYTES);
    let (mut from, mut behind) = (chunks.len() - usize::from(is_joined), 0);
    for (at, chunk) in chunks.iter().enumerate().rev().take(TAIL_CHUNKS_MAX) {
        let bytes = u64::from(chunk.bytes);
        if bytes >= SEALED_BYTES || behind >= SEALED_BYTES {
            break;
        }
        behind += bytes;
        if behind.saturating_add(added) >= (FAN_IN * bytes).min(SEALED_BYTES) {
            from = at;
        }
    }
    from
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn appends_of_any_length_write_a_few_times_their_bytes_and_leave_few_chunks() {
        let chunk = |bytes: u64| ChunkRef { id: shoal_types::ChunkId::of(b""), bytes: bytes as u32 };
        for added in [2_000, 5_000, 10_000, 100_000, 1_500_000] {
            let (mut chunks, mut written, appends) = (Vec::new(), 0, (20 << 20) / added);
            for _ in 0..appends {
                let from = first_to_rewrite(&chunks, added, true);
                assert!(from >= first_to_rewrite(&chunks, added, false), "its memory is reserved by this");
                let merged = added + chunks.drain(from..).map(|chunk| u64::from(chunk.bytes)).sum::<u64>();
                written += merged;
                chunks.push(chunk(merged));
                assert!(chunks.len() < 40, "{added}: {} chunks", chunks.len());
            }
            assert!(written <= 7 * added * appends, "{added}: {written} bytes");
        }
        assert_eq!(first_to_rewrite(&[chunk(1 << 20), chunk(SEALED_BYTES)], 1, false), 1, "it ends within a record");
    }

    // Chunks that were cut as plain bytes were listed as those of a CSV that another
    // client had put meanwhile, with half a record in each.
    #[tokio::test]
    async fn what_was_cut_by_another_format_is_cut_anew() {
        let services = crate::tests::alone().await;
        let name: ObjectName = "b/x".parse().unwrap();
        for (format, expected) in [(Format::Csv, vec![8]), (Format::Bytes, vec![4, 4])] {
            let mut rest = ChunkUpload::new(&services.objects, services.metadata.durability(&name).await.unwrap());
            rest.push(Bytes::from("1\n2\n")).await.unwrap();
            let (rest, _, lease) = rest.finish().await.unwrap();
            let (head, blake3) = (Bytes::from("a\n\"\n"), blake3::hash(b"any"));
            let payload = AppendPayload { format: Format::Bytes, head, rest, lease, bytes: 8, blake3 };
            let joined = services.objects.merge_tail(&name, None, &payload, format, 1).await.unwrap();
            let lengths: Vec<u32> = joined.chunks.iter().map(|chunk| chunk.bytes).collect();
            assert_eq!((joined.format, lengths), (format, expected));
        }
    }
}
