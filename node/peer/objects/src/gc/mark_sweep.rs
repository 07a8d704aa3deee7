//! Deletes chunks that nothing references.
//!
//! Each peer asks every member, including itself, which of its chunks are listed by an
//! object or version there (even one that is accepted and not committed), or are in
//! use. That is a *round*. It counts only if all members answer to the end under one
//! settled layout. They need not be there at the same time: a round waits for each
//! absent member, and keeps the answers of the others.
//!
//! A chunk is deleted when two rounds, a grace period apart, have not found it, and
//! nobody wrote or claimed it in between. An upload claims its chunks less than half a
//! grace period before its manifest is accepted (`Lease`), and the answers of a round
//! are at most a quarter of one old (`references`). So a chunk that is about to be
//! listed is found by the second round, or was claimed in between.
//!
//! The state is in memory, and times are monotonic: a restart begins anew, and setting
//! the clock does nothing. See `docs/design/gc.md`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures::{StreamExt, stream};
use shoal_cluster::common::cluster_map::ClusterMap;
use shoal_cluster::common::fault_injection::InjectedBug;
use shoal_cluster::common::rpc;
use shoal_cluster::layout::stability;
use shoal_messages::{ReferencesFrom, Request, Response};
use shoal_types::{ChunkId, LayoutId, PeerId, Result};

use crate::gc::Gc;
use crate::gc::references::short;

/// Chunks looked at in one step.
const PAGE: usize = 1_000;

/// Members asked at once.
pub(super) const ASKED_AT_ONCE: usize = 8;

/// Calls to a member that may fail in one round, although the member seems reachable.
const FAILURES_MAX: u32 = 5;

impl Gc {
    /// Runs rounds for as long as the peer lives.
    pub async fn run(self: Arc<Self>) {
        futures::future::join(self.run_rounds(), Box::pin(self.run_temporary())).await;
    }

    async fn run_rounds(&self) {
        let mut beside = None;
        loop {
            let layout = self.layouts.next_round().await;
            let collected = self.mark_and_sweep(&layout, &mut beside).await;
            stability::log(collected, "deleted unreferenced chunks", "garbage collection round incomplete");
        }
    }

    /// One round; returns how many copies were deleted. Of the chunks that this peer
    /// does not own, it looks at a limited number behind `after_beside`, and moves that
    /// on.
    async fn mark_and_sweep(&self, layout: &ClusterMap, after_beside: &mut Option<ChunkId>) -> Result<usize> {
        let began = self.ports.clock.now();
        let (beside, next) = self.chunks_not_owned(layout, *after_beside).await?;
        let mut found = self.references_of_all(layout, &beside).await?;
        // A guest that misses all rounds of a grace period loses what it holds.
        found.extend(self.held_by_guests(Duration::ZERO).await.chunks);
        if !self.layouts.is_settled(layout) {
            return Err(self.not_ready("members come or go"));
        }
        *after_beside = next;
        let grace = match self.has_injected(InjectedBug::CollectsAtOnce) {
            true => Duration::ZERO,
            false => self.config.timing.grace,
        };
        let now = self.ports.clock.now();
        let began = if grace.is_zero() { now } else { began };
        let (mut after, mut count) = (None, 0);
        loop {
            let page = self.chunk_page(after).await?;
            let Some(last) = page.last().copied() else {
                return Ok(count);
            };
            after = Some(last);
            let (listed, others): (Vec<_>, Vec<_>) = page.into_iter().partition(|chunk| found.contains(&short(*chunk)));
            self.chunks.guard.referenced(&listed);
            let others = others.into_iter().filter(|chunk| layout.is_owner(self.me, *chunk) || beside.contains(chunk));
            let going = self.chunks.guard.collect(others.collect(), began, now, grace);
            count += going.len();
            if !going.is_empty() {
                self.chunks.delete(going).await?;
            }
        }
    }

    /// The references that all members report. It waits for absent members for as long as the layout stays.
    async fn references_of_all(&self, layout: &ClusterMap, beside: &BTreeSet<ChunkId>) -> Result<BTreeSet<u64>> {
        let members = if self.has_injected(InjectedBug::CollectsUnasked) { vec![self.me] } else { layout.everyone() };
        // The members that have not answered yet, each with the number of its failed calls.
        let mut pending: BTreeMap<PeerId, u32> = members.into_iter().map(|member| (member, 0)).collect();
        let mut found = BTreeSet::new();
        while self.layouts.is_settled(layout) {
            let absent = self.unavailable_members(layout).peers;
            let present: Vec<PeerId> = pending.keys().copied().filter(|member| !absent.contains(member)).collect();
            let ask = |member| async move { (member, self.references_of(member, layout.id(), beside).await) };
            let mut answers = stream::iter(present).map(ask).buffer_unordered(ASKED_AT_ONCE);
            while let Some((member, answer)) = answers.next().await {
                match answer {
                    Ok(chunks) => {
                        pending.remove(&member);
                        found.extend(chunks);
                    }
                    Err(error) => {
                        let failures = pending.entry(member).or_default();
                        *failures += 1;
                        if *failures == FAILURES_MAX {
                            return Err(error);
                        }
                    }
                }
            }
            if pending.is_empty() {
                return Ok(found);
            }
            self.layouts.pause_round().await;
        }
        Err(self.not_ready("members come or go"))
    }

    pub(super) async fn chunk_page(&self, after: Option<ChunkId>) -> Result<Vec<ChunkId>> {
        let store = self.ports.store.clone();
        self.blocking(move || store.chunk_list(after, PAGE)).await
    }

    /// Chunks here that this peer does not own at the default number of copies, behind
    /// `after`: as many as one request may ask for; and where to continue, or `None` at
    /// the end. A bucket may want more copies, so not all of them are surplus.
    async fn chunks_not_owned(
        &self,
        layout: &ClusterMap,
        mut after: Option<ChunkId>,
    ) -> Result<(BTreeSet<ChunkId>, Option<ChunkId>)> {
        let mut beside = BTreeSet::new();
        loop {
            let page = self.chunk_page(after).await?;
            let Some(last) = page.last().copied() else {
                return Ok((beside, None));
            };
            after = Some(last);
            for chunk in page.into_iter().filter(|chunk| !layout.is_owner(self.me, *chunk)) {
                if beside.len() >= rpc::HAS_MAX {
                    let last = beside.last().copied();
                    return Ok((beside, last));
                }
                beside.insert(chunk);
            }
        }
    }

    /// All references that one member reports.
    pub(super) async fn references_of(
        &self,
        member: PeerId,
        layout: LayoutId,
        beside: &BTreeSet<ChunkId>,
    ) -> Result<Vec<u64>> {
        self.references_from(member, layout, beside, ReferencesFrom::InUse(None)).await
    }

    /// The references that one member reports from a position on.
    pub(super) async fn references_from(
        &self,
        member: PeerId,
        layout: LayoutId,
        beside: &BTreeSet<ChunkId>,
        mut from: ReferencesFrom,
    ) -> Result<Vec<u64>> {
        let mut all = Vec::new();
        loop {
            let request = Request::ListReferencedChunks { layout, beside: beside.iter().copied().collect(), from };
            match self.call(member, request).await? {
                Response::ReferencedChunks { chunks, next } => {
                    all.extend(chunks);
                    match next {
                        Some(next) => from = next,
                        None => return Ok(all),
                    }
                }
                _ => return Err(self.unexpected("what it refers to")),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use shoal_mocks::{Network, ports};
    use shoal_types::{Layout, Member, MeshId};
    use tokio::sync::mpsc;

    use super::*;
    use crate::tests::{Services, config};

    /// Each round asked about the same surplus copies. In buckets with many copies
    /// those stay, so that later ones were never looked at and never deleted.
    #[tokio::test]
    async fn of_copies_that_others_own_each_has_its_round() {
        let config = config();
        let network = Arc::new(Network::new(config.info.id, mpsc::channel(1).0));
        let services = Services::new(config, ports(network));
        let member =
            |id, weight| Member { id, name: String::new(), zone: String::new(), weight, revision: 0, since: 1 };
        let members = vec![member(PeerId::from_bytes([1; 32]), 100), member(services.me, 0)];
        let layout = Layout::settled(MeshId::from_bytes([1; 16]), 1, members, 3);
        let layout = ClusterMap::new(Arc::new(layout));
        let all: BTreeSet<ChunkId> = (0..2 * rpc::HAS_MAX + 9).map(|n| ChunkId::of(&n.to_le_bytes())).collect();
        for chunk in &all {
            services.ports.store.chunk_put(*chunk, b"").unwrap();
        }
        let (mut asked, mut after) = (BTreeSet::new(), None);
        for round in 1..=3 {
            let (beside, next) = services.gc.chunks_not_owned(&layout, after).await.unwrap();
            assert!(beside.len() <= rpc::HAS_MAX && next.is_none() == (round == 3));
            asked.extend(beside);
            after = next;
        }
        assert_eq!(asked, all);
    }
}
