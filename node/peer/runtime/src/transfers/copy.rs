//! Makes one transfer on this peer.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use futures::{StreamExt, TryStreamExt};
use shoal_cluster::common::client_load::ClientRequest;
use shoal_objects::metadata::conditional_write::PutCondition;
use shoal_objects::objects::request::{ContentMd5, ContentOptions};
use shoal_ports::ByteStream;
use shoal_types::{Error, ErrorCode, Location, Result, Transfer, TransferOutcome, shown_url};

use crate::transfers::{COPIES_AT_ONCE, COPY_BYTES, Transfers};

impl Transfers {
    /// Copies the current version of a file, and counts its bytes in `read`.
    pub(super) async fn copy(&self, transfer: &Transfer, read: &Arc<AtomicU64>) -> Result<TransferOutcome> {
        let fit = (self.objects.upload_memory_bytes() / COPY_BYTES).clamp(1, COPIES_AT_ONCE as u64);
        let slots = (COPIES_AT_ONCE as u64).div_ceil(fit) as u32;
        let _slots = self.slots.acquire_many(slots).await.map_err(|_| Error::Cancelled)?;
        let _request = ClientRequest::begin(&self.node);
        let (from_version, content) = self.open(&transfer.from).await?;
        read.store(0, Relaxed);
        let read = read.clone();
        let content = content.inspect_ok(move |piece| _ = read.fetch_add(piece.len() as u64, Relaxed)).boxed();
        let (bytes, to_version) = match &transfer.to {
            Location::Object(name) => {
                let options = ContentOptions { format: None, md5: ContentMd5::Left, reading: None };
                let stored = self.objects.put(name.clone(), options, PutCondition::Always.into(), content).await?;
                (stored.manifest.bytes, stored.manifest.etag.0)
            }
            Location::Url(url) => {
                let upload = self.remote()?.upload(url, content);
                upload.await.map(|file| (file.bytes, file.version))?
            }
        };
        Ok(TransferOutcome { peer: self.me, bytes, from_version, to_version })
    }

    /// The current version of a file, and the bytes of exactly that version.
    async fn open(&self, location: &Location) -> Result<(String, ByteStream)> {
        match location {
            Location::Object(name) => {
                let manifest = self.metadata.require(name).await?;
                manifest.require_object(name.as_str())?;
                Ok((manifest.etag.0.clone(), self.objects.read(&manifest, None)))
            }
            Location::Url(url) => {
                let remote = self.remote()?;
                let missing = || {
                    Error::not_found(format!("there is no file '{}'", shown_url(url)), "")
                        .with_code(ErrorCode::UndefinedFile)
                };
                let file = remote.head(url).await?.ok_or_else(missing)?;
                Ok((file.version.clone(), remote.stream(&file)))
            }
        }
    }
}
