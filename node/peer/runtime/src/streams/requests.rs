//! Finds the requests that a source has taken, and moves the older ones out of its register.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use futures::future::try_join_all;
use parking_lot::Mutex;
use shoal_cluster::common::fault_injection::InjectedBug;
use shoal_stream::{MadeRequest, REMEMBERED_MS, RequestDigest};
use shoal_types::{AppendReceipt, Block, Error, Format, Live, ObjectName, RequestId, Result};

use crate::streams::Streams;

/// The blocks whose filters a peer keeps, at up to 64 KiB each. A source has about ten.
const FILTERS_MAX: usize = 512;

/// What tells a request from others.
#[derive(Clone, Copy)]
pub(super) struct AppendRequest {
    pub(super) id: RequestId,
    pub(super) digest: RequestDigest,
}

impl AppendRequest {
    /// The answer to a request of so many rows, whose id is that of `made`.
    pub(super) fn repeat(
        &self,
        made: MadeRequest,
        name: &ObjectName,
        source: &Live,
        rows: u64,
    ) -> Result<AppendReceipt> {
        if !self.digest.matches(made.digest) {
            return Err(Error::invalid(
                format!("'{name}' has taken other rows under this id, as append {}", made.append),
                "nothing was added; append these under an id of their own",
            ));
        }
        Ok(AppendReceipt { append: made.append, rows, watermark_us: source.log.end.watermark_us, is_repeated: true })
    }
}

/// For blocks of archives, by ETag: the sorted hashes of their ids. So a new id reads no block.
#[derive(Default)]
pub(super) struct RequestFilters(Mutex<LeastRecentlyUsed>);

#[derive(Default)]
struct LeastRecentlyUsed {
    filters: BTreeMap<String, (u64, Vec<u32>)>,
    uses: u64,
}

impl RequestFilters {
    fn rules_out(&self, block: &Block, hashes: &[u32]) -> bool {
        let LeastRecentlyUsed { filters, uses } = &mut *self.0.lock();
        let Some((used, filter)) = filters.get_mut(&block.content.etag.0) else { return false };
        *uses += 1;
        *used = *uses;
        hashes.iter().all(|hash| filter.binary_search(hash).is_err())
    }

    fn insert(&self, block: &Block, bytes: &[u8]) {
        if self.0.lock().filters.contains_key(&block.content.etag.0) {
            return;
        }
        let mut filter: Vec<u32> = MadeRequest::decode(bytes).map(|it| short_hash(it.id.as_bytes())).collect();
        filter.sort_unstable();
        let LeastRecentlyUsed { filters, uses } = &mut *self.0.lock();
        if filters.len() >= FILTERS_MAX {
            let oldest = filters.values().map(|(used, _)| *used).min();
            filters.retain(|_, (used, _)| Some(*used) != oldest);
        }
        *uses += 1;
        filters.insert(block.content.etag.0.clone(), (*uses, filter));
    }
}

impl Streams {
    /// Those of the requests `ids` that this value of a source remembers.
    pub(super) async fn find_requests(&self, source: &Live, ids: &[RequestId]) -> Result<Vec<MadeRequest>> {
        let mut found: Vec<_> = ids.iter().filter_map(|id| shoal_stream::recent_request(source, *id)).collect();
        if found.len() == ids.len() || self.has_injected(InjectedBug::ForgetsOldAppends) {
            return Ok(found);
        }
        let hashes: Vec<u32> = ids.iter().map(|id| short_hash(id.as_bytes())).collect();
        for block in shoal_stream::request_archive(source) {
            if !self.request_filters.rules_out(block, &hashes)
                && let Some(bytes) = self.load_requests(block).await?
            {
                self.request_filters.insert(block, &bytes);
                found.extend(MadeRequest::decode(&bytes).filter(|it| ids.contains(&it.id)));
            }
        }
        Ok(found)
    }

    /// Archives the requests that are due, and returns the new value.
    pub(super) async fn archive_requests(&self, name: &ObjectName, source: &Live) -> Result<Option<Arc<Live>>> {
        let Some(archiving) = shoal_stream::next_archiving(source) else { return Ok(None) };
        let loads: Vec<_> = archiving.joined.iter().map(|block| self.load_requests(block)).collect();
        let joined: Vec<Bytes> = try_join_all(loads).await?.into_iter().flatten().collect();
        let (rows, bytes) = archiving.encode(&joined);
        let stored = self.objects.store_unlisted(name, Format::Bytes, bytes).await?;
        let (block, now_ms) = (Block { rows, content: stored.content.clone() }, self.ports.clock.wall_ms());
        self.update(name, source.id, &[stored], |found| Ok(archiving.commit(found, block.clone(), now_ms))).await
    }

    /// `None` for a lost block that no client still retries a request of: it must not stop the source for ever.
    async fn load_requests(&self, block: &Block) -> Result<Option<Bytes>> {
        let age_ms = self.time.expiry_ms().saturating_sub(block.content.modified_ms);
        match self.load(&block.content).await {
            Err(Error::ChunkLost { .. }) if age_ms > REMEMBERED_MS => Ok(None),
            loaded => loaded.map(Some),
        }
    }
}

pub(super) fn short_hash(bytes: &[u8]) -> u32 {
    let [a, b, c, d, ..] = *blake3::hash(bytes).as_bytes();
    u32::from_le_bytes([a, b, c, d])
}
