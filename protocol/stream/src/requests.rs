//! A source remembers requests, so that a repeated one adds nothing.
//!
//! The latest are in its register. Older ones move to the *archive*: blocks that it lists as its one run.

use bytes::{Buf, BufMut, Bytes};
use shoal_types::{Block, Live, RequestId, Run};

/// A request is remembered for so long however many follow, and until so many have followed however long that takes.
pub const REMEMBERED_MS: u64 = 5 * 60_000;
pub const REMEMBERED_REQUESTS: u64 = 50_000;

/// The register keeps the requests of so many appends. An appender that has looked the archive up fewer appends
/// ago need not look again.
const RECENT_APPENDS: u64 = 16;

/// Requests move when they are so many, which is too long to be inline.
const MOVED_MIN: usize = 100;

/// With so many that could move, the keeper does not keep up, and appenders move them.
const MOVED_BY_APPENDERS: usize = 2_048;

/// Blocks are joined up to so many requests, which are 512 KiB.
const BLOCK_REQUESTS_MAX: u64 = 16_384;

/// A request that has added rows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MadeRequest {
    pub id: RequestId,
    pub append: u64,
    pub digest: RequestDigest,
}

/// Tells a repeated request from another one under its id. The default stands for any rows.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct RequestDigest(u64);

impl RequestDigest {
    pub fn new(body_hash: u32, rows_hash: u32) -> Self {
        Self(u64::from(body_hash) << 32 | u64::from(rows_hash))
    }

    /// One equal hash is enough: rows can be spelt in several ways, and a body gives other rows once a column is added.
    pub fn matches(self, other: Self) -> bool {
        self.0 == 0 || other.0 == 0 || self.0 >> 32 == other.0 >> 32 || self.0 as u32 == other.0 as u32
    }
}

impl MadeRequest {
    const BYTES: usize = 32;

    /// The requests in a block of the archive.
    pub fn decode(block: &[u8]) -> impl Iterator<Item = Self> {
        block.as_chunks::<{ Self::BYTES }>().0.iter().map(|bytes| &bytes[..]).map(|mut bytes| Self {
            id: RequestId::from_bytes(bytes.get_u128_le().to_le_bytes()),
            append: bytes.get_u64_le(),
            digest: RequestDigest(bytes.get_u64_le()),
        })
    }

    fn encode(&self, block: &mut Vec<u8>) {
        block.put_slice(self.id.as_bytes());
        block.put_u64_le(self.append);
        block.put_u64_le(self.digest.0);
    }
}

fn requests_in(entries: &[(RequestId, u64)]) -> impl DoubleEndedIterator<Item = MadeRequest> {
    entries.chunk_by(|one, next| one.0 == next.0).filter_map(|entries| {
        let (&(id, append), before) = entries.split_last()?;
        Some(MadeRequest { id, append, digest: RequestDigest(before.first().map_or(0, |(_, digest)| *digest)) })
    })
}

/// The request of this id, if it is in the register.
pub fn recent_request(source: &Live, id: RequestId) -> Option<MadeRequest> {
    requests_in(&source.requests[source.requests.iter().position(|(other, _)| *other == id)?..]).next()
}

/// Notes that the last append has the rows of this request.
pub fn remember(source: &mut Live, id: RequestId, digest: RequestDigest) {
    source.requests.extend([(id, digest.0), (id, source.log.end.append)]);
}

/// The blocks of a source's older requests, oldest first. Each has the time when it was written.
pub fn request_archive(source: &Live) -> &[Block] {
    source.runs.first().map_or(&[], |run| &run.blocks)
}

/// Whether the register of `source` has every request that was made since the value `seen`.
pub fn has_requests_since(source: &Live, seen: &Live) -> bool {
    source.runs == seen.runs
        || requests_in(&source.requests).next().is_some_and(|it| it.append <= seen.log.end.append + 1)
}

/// Whether requests come faster than they are archived.
pub fn has_many_requests(source: &Live) -> bool {
    next_archiving(source).is_some_and(|it| it.moved.len() >= 2 * MOVED_BY_APPENDERS)
}

/// Requests on their way from the register to the archive.
#[derive(Debug)]
pub struct Archiving<'a> {
    /// The last blocks, which the new one takes in.
    pub joined: &'a [Block],
    kept: &'a [Block],
    moved: &'a [(RequestId, u64)],
}

/// What to archive next. Those of one append move together.
pub fn next_archiving(source: &Live) -> Option<Archiving<'_>> {
    let latest = requests_in(&source.requests).next_back()?.append;
    let border = latest.min(source.log.end.append.saturating_sub(RECENT_APPENDS));
    let (count, first) = requests_in(&source.requests).enumerate().find(|(_, it)| it.append >= border)?;
    let moved = &source.requests[..source.requests.iter().position(|(id, _)| *id == first.id)?];
    // As in a binary counter, so a request is rewritten seven times at most.
    let (blocks, mut sum) = (request_archive(source), count as u64);
    let joined = blocks.iter().rev().take_while(|block| {
        let is_alike = block.rows < 2 * sum;
        sum += block.rows;
        is_alike && sum <= BLOCK_REQUESTS_MAX
    });
    let (kept, joined) = blocks.split_at(blocks.len() - joined.count());
    (count >= MOVED_MIN).then_some(Archiving { joined, kept, moved })
}

impl Archiving<'_> {
    /// The number of requests in the new block, and its bytes, given those of the joined ones.
    pub fn encode(&self, joined: &[Bytes]) -> (u64, Bytes) {
        let mut block = joined.concat();
        requests_in(self.moved).for_each(|request| request.encode(&mut block));
        ((block.len() / MadeRequest::BYTES) as u64, block.into())
    }

    /// Lists the new block, and forgets those that are old enough. Returns `false` if another peer was faster.
    pub fn commit(&self, source: &mut Live, mut block: Block, now_ms: u64) -> bool {
        if !source.requests.starts_with(self.moved)
            || !request_archive(source).iter().eq(self.kept.iter().chain(self.joined))
        {
            return false;
        }
        block.content.modified_ms = now_ms;
        let mut later = block.rows + self.kept.iter().map(|block| block.rows).sum::<u64>();
        let kept = self.kept.iter().skip_while(|block| {
            later -= block.rows;
            later >= REMEMBERED_REQUESTS && now_ms.saturating_sub(block.content.modified_ms) > REMEMBERED_MS
        });
        source.runs = vec![Run { blocks: kept.cloned().chain([block]).collect() }];
        source.requests.drain(..self.moved.len());
        true
    }
}
