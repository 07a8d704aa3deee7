use std::collections::{BTreeMap, BTreeSet};

use futures::{StreamExt, stream};
use shoal_cluster::common::ServiceFuture;
use shoal_cluster::common::rpc;
use shoal_messages::{Request, Response};
use shoal_types::{ChunkId, PeerId, Result};

use crate::chunks::Chunks;

/// Members asked at once which chunks they have.
const ASKED_AT_ONCE: usize = 16;

impl Chunks {
    /// Whether a live member has each of these chunks. Mostly costs a call to the first
    /// owners, for some thousand chunks at a time. For chunks that they lack, the other
    /// owners are asked, then all members.
    ///
    /// # Errors
    /// [`shoal_types::Error::NotReady`] without a layout. A member that does not answer
    /// counts as having nothing.
    pub async fn all_available(&self, chunks: BTreeSet<ChunkId>) -> Result<bool> {
        Ok(self.unavailable(chunks).await?.is_empty())
    }

    /// Those of the chunks that no live member has; see [`Chunks::all_available`].
    pub fn unavailable(&self, chunks: BTreeSet<ChunkId>) -> ServiceFuture<'_, Result<BTreeSet<ChunkId>>> {
        Box::pin(async move {
            let layout = self.require_layout()?;
            let live: BTreeSet<PeerId> = self.members.look(|table| table.live_holders().chain([self.me]).collect());
            let owners = |chunk| layout.owners(chunk).all().into_iter().filter(|owner| live.contains(owner));
            let mut missing = chunks;
            let first = missing.iter().filter_map(|chunk| Some((owners(*chunk).next()?, *chunk))).collect();
            self.ask_holders(first, &mut missing).await;
            let others = missing.iter().flat_map(|chunk| owners(*chunk).skip(1).map(|owner| (owner, *chunk))).collect();
            self.ask_holders(others, &mut missing).await;
            // A temporary replica, or one from an older layout.
            let any = missing.iter().flat_map(|chunk| live.iter().map(|peer| (*peer, *chunk))).collect();
            self.ask_holders(any, &mut missing).await;
            Ok(missing)
        })
    }

    /// Asks each peer for its chunks, and removes what it has from `missing`.
    async fn ask_holders(&self, asked: Vec<(PeerId, ChunkId)>, missing: &mut BTreeSet<ChunkId>) {
        let mut by_peer: BTreeMap<PeerId, Vec<ChunkId>> = BTreeMap::new();
        for (peer, chunk) in asked {
            by_peer.entry(peer).or_default().push(chunk);
        }
        let calls = by_peer.iter().flat_map(|(peer, chunks)| chunks.chunks(rpc::HAS_MAX).map(|some| (*peer, some)));
        let calls: Vec<_> = calls
            .map(|(peer, chunks)| async move {
                (chunks, self.call(peer, Request::ChunkHas { chunks: chunks.to_vec() }).await)
            })
            .collect();
        let mut answers = stream::iter(calls).buffer_unordered(ASKED_AT_ONCE);
        while let Some((chunks, answer)) = answers.next().await {
            if let Ok(Response::Has(has)) = answer
                && has.len() == chunks.len()
            {
                chunks.iter().zip(has).filter(|(_, has)| *has).for_each(|(chunk, _)| _ = missing.remove(chunk));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use shoal_mocks::{Network, ports};
    use tokio::sync::mpsc;

    use super::*;
    use crate::tests::{Services, config, mesh};

    #[tokio::test]
    async fn a_chunk_is_held_where_one_says_so_and_not_where_nobody_answers() {
        let (events, _inbound) = mpsc::channel(1);
        let config = config();
        let network = Arc::new(Network::new(config.info.id, events));
        let services = mesh(Services::new(config, ports(network.clone())), &[7, 8, 9]);
        let chunk = ChunkId::of(b"x");
        let is_held = || services.chunks.all_available(BTreeSet::from([chunk]));
        assert_eq!(is_held().await, Ok(false), "nobody answers");
        network.answers_after(0);
        network.answers(Response::Has(vec![false]));
        assert_eq!(is_held().await, Ok(false));
        let asked = network.answered();
        assert!(asked >= 3, "all others were asked");
        network.answers(Response::Has(vec![true]));
        assert_eq!(is_held().await, Ok(true));
        assert!(network.answered() <= asked + 2, "some owners were asked");
        // Whether it is to be here or not.
        network.answers(Response::Has(vec![false]));
        services.ports.store.chunk_put(chunk, b"x").unwrap();
        assert_eq!(is_held().await, Ok(true));
    }
}
