//! Joins the bytes of an append to the end of an object.

use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use shoal_types::{ChunkRef, Error, Etag, Format, Manifest, ObjectName, Result};

use crate::objects::Objects;
use crate::objects::append_payload::AppendPayload;
use crate::objects::upload::ChunkUpload;

/// A last chunk of at least so many bytes that ends with a record is left as it is, and
/// the appended bytes begin a new one. Otherwise each appended line would rewrite a
/// full chunk. A much smaller limit would create many chunks.
const SEALED_BYTES: usize = 4 << 20;

impl Objects {
    /// The manifest after an append; `before` is that of the existing object, if any,
    /// and `count` the number of this append since the last put. New chunks are on
    /// their owners. Reads only the last chunk of the object.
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
            end = self.ends_record(name, end).await?;
        }
        let all_is_here = kept.is_empty() && payload.rest.is_empty();
        let joined = all_is_here.then(|| joined(&end.last, &payload.head));
        let etag = match (&joined, before) {
            (Some(all), _) => self.etag_of(all.clone()).await?,
            // No peer has all of the content in one place.
            (None, Some(before)) if before.bytes > 0 => Etag::of_append(&before.etag, payload.blake3.as_bytes(), count),
            (None, _) => Etag(payload.blake3.to_hex().to_string()),
        };
        let inline = joined.filter(|all| all.len() <= Manifest::INLINE_BYTES_MAX);
        if inline.is_none() {
            if end.is_closed && end.last.len() >= SEALED_BYTES {
                kept.extend(before.and_then(|before| before.chunks.last()).cloned());
                end.last = Bytes::new();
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

    async fn ends_record(&self, name: &ObjectName, end: ObjectTail) -> Result<ObjectTail> {
        let (compute, name) = (self.ports.compute.clone(), name.clone());
        self.blocking(move || {
            let is_closed = compute.ends_record(name.as_str(), end.format, &end.last);
            Ok(ObjectTail { is_closed, ..end })
        })
        .await
    }

    /// The chunks of the object's end and of the payload.
    async fn write_tail(
        self: &Arc<Self>,
        name: &ObjectName,
        end: ObjectTail,
        payload: &AppendPayload,
    ) -> Result<Vec<ChunkRef>> {
        let mut upload = ChunkUpload::new(self, self.metadata.durability(name).await?);
        // It was cut by the object's format at that time, which may have changed since.
        let is_alike = payload.format == end.format;
        if end.last.is_empty() && is_alike {
            if !payload.head.is_empty() {
                upload.push(payload.head.clone()).await?;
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
            let cuts;
            (cutter, cuts) = self
                .blocking(move || {
                    let mut cuts = Vec::new();
                    for piece in pieces {
                        cuts.extend(cutter.push(piece)?);
                    }
                    if is_last {
                        cuts.extend(cutter.finish()?);
                    }
                    Ok((cutter, cuts))
                })
                .await?;
            for cut in cuts {
                upload.push(cut).await?;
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

fn joined(last: &Bytes, head: &Bytes) -> Bytes {
    if last.is_empty() {
        return head.clone();
    }
    let mut all = BytesMut::with_capacity(last.len() + head.len());
    all.extend_from_slice(last);
    all.extend_from_slice(head);
    all.freeze()
}

#[cfg(test)]
mod tests {
    use super::*;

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
