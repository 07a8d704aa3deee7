//! Writes a stream as a file: whole if it is short, else in parts.
//!
//! The stream is polled by the caller, whose threads pay for making it. Only the requests run on
//! this crate's threads.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt};
use object_store::{MultipartUpload, ObjectStoreExt, PutPayload, PutResult};
use shoal_ports::ByteStream;
use shoal_types::{Error, RemoteFile, Result, shown_url};

use super::{Stores, version_by_etag};
use crate::fault::Fault;
use crate::location::Location;
use crate::threads::{runtime, start};

/// The size of the first parts. S3 wants 5 MiB or more.
const PART_BYTES: usize = 8 << 20;

/// Parts double in size after each so many, which lets a file reach 484 GiB.
const PARTS_OF_ONE_SIZE: usize = 2_000;

/// S3's limit.
const PARTS_MAX: usize = 10_000;

const PARTS_IN_FLIGHT: usize = 4;

impl Stores {
    pub(crate) async fn upload(self: Arc<Self>, location: Location, content: ByteStream) -> Result<RemoteFile> {
        let mut parts = PartSplitter { content: content.fuse().boxed(), rest: Bytes::new(), count: 0, bytes: 0 };
        let first = parts.next().await?;
        let writer = ObjectWriter { stores: self, location: Arc::new(location) };
        let put = if first.content_length() < PART_BYTES {
            let ObjectWriter { stores, location } = writer.clone();
            start(async move { stores.replace(&location, first).await }).await?
        } else {
            writer.write_parts(first, &mut parts).await?
        };
        let file = RemoteFile::unversioned(writer.location.url.as_str(), parts.bytes);
        match put.e_tag {
            Some(etag) => Ok(RemoteFile { version: version_by_etag(&etag), ..file }),
            None => {
                start(async move { writer.stores.head(&writer.location).await }).await?.ok_or_else(|| file.changed())
            }
        }
    }
}

#[derive(Clone)]
struct ObjectWriter {
    stores: Arc<Stores>,
    location: Arc<Location>,
}

impl ObjectWriter {
    async fn write_parts(&self, first: PutPayload, parts: &mut PartSplitter) -> Result<PutResult> {
        let Self { stores, location } = self.clone();
        // This task outlives a caller that is dropped, so that an upload that it begins is aborted.
        let begin = runtime()?.spawn(async move {
            let begun =
                stores.with("write", &location, |store, path| async move { Ok(store.put_multipart(&path).await?) });
            begun.await.map(|upload| UploadGuard(Some(upload)))
        });
        let mut upload = begin.await.map_err(|_| Error::bug("the client of a remote store panicked"))??;
        let sent = self.send_parts(&mut upload, first, parts).await;
        let writer = self.clone();
        start(async move {
            let completed = match (sent, &mut upload.0) {
                (Ok(()), Some(open)) => writer.explained(open.complete().await).await,
                (sent, _) => sent.and(Err(Error::Cancelled)),
            };
            if let Some(open) = upload.0.take().filter(|_| completed.is_err()) {
                // Awaited, because a command may exit as soon as it has the error.
                let _ = tokio::spawn(abort(open)).await;
            }
            completed
        })
        .await
    }

    async fn send_parts(&self, upload: &mut UploadGuard, mut part: PutPayload, parts: &mut PartSplitter) -> Result<()> {
        let mut in_flight = VecDeque::new();
        while let Some(open) = upload.0.as_mut().filter(|_| part.content_length() > 0) {
            if parts.count > PARTS_MAX {
                let what = format!("'{}' would be longer than 484 GiB", shown_url(&self.location.url));
                return Err(Error::invalid(what, "write several files"));
            }
            let (writer, bytes, sending) = (self.clone(), part.content_length(), open.put_part(part));
            in_flight.push_back(start(async move {
                writer.explained(sending.await).await.map(|()| writer.stores.count_written(bytes))
            }));
            if in_flight.len() >= PARTS_IN_FLIGHT
                && let Some(oldest) = in_flight.pop_front()
            {
                oldest.await?;
            }
            part = parts.next().await?;
        }
        futures::future::try_join_all(in_flight).await.map(drop)
    }

    async fn explained<T>(&self, outcome: object_store::Result<T>) -> Result<T> {
        let fault = match outcome {
            Ok(value) => return Ok(value),
            Err(error) => Fault::from(error),
        };
        if matches!(fault, Fault::Missing) {
            // A file of that name may be an older one, so finding it would prove nothing.
            let url = shown_url(&self.location.url);
            let what = format!("the server no longer knows the upload of '{url}', which may or may not be complete");
            return Err(Error::invalid(
                what,
                "it was aborted, or the answer to its last step was lost; write it again",
            ));
        }
        Err(fault.explain("write", &self.location, &self.stores.context.settings(&self.location).await?))
    }
}

/// An upload that is aborted when it is dropped, since its parts would be stored and billed for ever.
struct UploadGuard(Option<Box<dyn MultipartUpload>>);

impl Drop for UploadGuard {
    fn drop(&mut self) {
        if let (Some(upload), Ok(runtime)) = (self.0.take(), runtime()) {
            runtime.spawn(abort(upload));
        }
    }
}

async fn abort(mut upload: Box<dyn MultipartUpload>) {
    if upload.abort().await.is_err() {
        tracing::warn!("an unfinished upload to a remote store could not be aborted");
    }
}

/// Cuts a stream into parts without copying it.
struct PartSplitter {
    content: ByteStream,
    /// What the last part left of the last piece.
    rest: Bytes,
    count: usize,
    bytes: u64,
}

impl PartSplitter {
    /// The next part. It is short or empty only at the end.
    async fn next(&mut self) -> Result<PutPayload> {
        let (mut pieces, mut lacking) = (Vec::new(), PART_BYTES << (self.count / PARTS_OF_ONE_SIZE));
        while lacking > 0 {
            if self.rest.is_empty() {
                let Some(piece) = self.content.try_next().await? else { break };
                self.rest = piece;
                continue;
            }
            let piece = self.rest.split_to(lacking.min(self.rest.len()));
            lacking -= piece.len();
            self.bytes += piece.len() as u64;
            pieces.push(piece);
        }
        self.count += 1;
        Ok(pieces.into_iter().collect())
    }
}
