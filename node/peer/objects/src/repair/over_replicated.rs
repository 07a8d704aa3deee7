//! Deletes replicas that this peer holds and does not own.
//!
//! Such replicas remain after this peer replaced an unreachable owner, or after its
//! share of the layout shrank. They are deleted once every owner has confirmed its own
//! copy twice, under a settled layout. Other members may be away.
//!
//! Between the two questions this peer reports that it has no copy, so that nobody
//! counts on it. A write that arrives meanwhile keeps the copy.
//!
//! The second question is a claim. An owner that missed the put may otherwise delete
//! its copy as garbage, by answers that it collected before the put.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use shoal_cluster::common::cluster_map::ClusterMap;
use shoal_cluster::common::fault_injection::InjectedBug;
use shoal_cluster::common::rpc;
use shoal_cluster::layout::stability;
use shoal_messages::{Request, Response};
use shoal_types::{ChunkId, PeerId, ReplicationFactor, Result};

use crate::chunks::guard::with_copies;
use crate::repair::Repair;

/// Chunks looked at in one step.
const PAGE: usize = 1_000;

/// How owners are asked for their copies.
#[derive(Clone, Copy)]
enum Question {
    Has,
    /// Also protects the copy from garbage collection for a grace period.
    Claim,
}

impl Repair {
    /// Looks for surplus replicas for as long as the peer lives.
    pub async fn run_surplus_removal(self: Arc<Self>) {
        // A round that has panicked may have left its marks.
        self.chunks.guard.unmark_all();
        let mut before = None;
        loop {
            self.ports.clock.sleep(self.config.timing.repair_interval).await;
            let Some(layout) = self.layouts.settled_layout() else {
                before = None;
                continue;
            };
            // A replica that stands in for a sick disk is no surplus.
            let absent = self.unwritable_members(&layout).peers;
            // After a change repair comes first; and members that were unreachable may
            // be so again.
            let earlier = before.replace((layout.id(), absent.clone()));
            if let Some((_, absent_earlier)) = earlier.filter(|(earlier, _)| *earlier == layout.id()) {
                stability::log(
                    self.remove_surplus(&layout, &(&absent | &absent_earlier)).await,
                    "deleted surplus copies",
                    "not all surplus copies could be deleted",
                );
                self.chunks.guard.unmark_all();
            }
        }
    }

    /// Looks at all copies here, except those with an `absent` owner; returns how many were deleted.
    async fn remove_surplus(self: &Arc<Self>, layout: &ClusterMap, absent: &BTreeSet<PeerId>) -> Result<usize> {
        let (mut after, mut count) = (None, 0);
        loop {
            let store = self.ports.store.clone();
            let page = self.blocking(move || with_copies(&*store, after, PAGE)).await?;
            let Some((last, _)) = page.last().copied() else {
                return Ok(count);
            };
            after = Some(last);
            let surplus = page.into_iter().filter(|(chunk, copies)| !layout.is_owner_of(self.me, *chunk, *copies));
            let has_all_owners = |(chunk, copies): &(ChunkId, ReplicationFactor)| {
                layout.owners_of(*chunk, *copies).current.iter().all(|owner| !absent.contains(owner))
            };
            let surplus = surplus.filter(has_all_owners).collect();
            let surplus = self.kept_by_all_owners(layout, surplus, Question::Has).await?;
            self.chunks.guard.mark_for_deletion(surplus.iter().map(|(chunk, _)| *chunk));
            let surplus = BTreeMap::from_iter(self.kept_by_all_owners(layout, surplus, Question::Claim).await?);
            if !self.layouts.is_settled(layout) {
                return Ok(count);
            }
            let going = self.chunks.guard.start_deletion(surplus.keys().copied().collect());
            if going.is_empty() {
                continue;
            }
            let going = self.still_surplus(going, surplus).await?;
            count += going.len();
            self.chunks.delete(going).await?;
        }
    }

    /// Those of `going` whose number of copies is the same as when their owners were
    /// asked. A put may have raised it since, and count on the copy here.
    async fn still_surplus(
        self: &Arc<Self>,
        going: Vec<ChunkId>,
        asked: BTreeMap<ChunkId, ReplicationFactor>,
    ) -> Result<Vec<ChunkId>> {
        let (store, ending) = (self.ports.store.clone(), self.clone());
        let look = move || {
            let (mut going, mut stay) = (going, Vec::new());
            going.retain(|chunk| {
                let wanted = store.chunk_copies(*chunk).map(Option::unwrap_or_default);
                let is_as_asked = wanted.is_ok_and(|copies| asked.get(chunk) == Some(&copies));
                if !is_as_asked {
                    stay.push(*chunk);
                }
                is_as_asked
            });
            ending.chunks.guard.finish_deletion(&stay);
            Ok(going)
        };
        self.blocking(look).await
    }

    /// Those of `chunks` that all of their owners confirm to have.
    async fn kept_by_all_owners(
        &self,
        layout: &ClusterMap,
        mut chunks: Vec<(ChunkId, ReplicationFactor)>,
        question: Question,
    ) -> Result<Vec<(ChunkId, ReplicationFactor)>> {
        if self.has_injected(InjectedBug::ShedsUnasked) {
            return Ok(chunks);
        }
        let mut asked: BTreeMap<(PeerId, u8), Vec<ChunkId>> = BTreeMap::new();
        for (chunk, copies) in &chunks {
            for owner in layout.owners_of(*chunk, *copies).current {
                asked.entry((owner, u8::from(*copies))).or_default().push(*chunk);
            }
        }
        let mut missing = BTreeSet::new();
        for ((owner, copies), chunks) in asked {
            for asked in chunks.chunks(rpc::HAS_MAX) {
                let request = match question {
                    Question::Has => Request::ChunkHas { chunks: asked.to_vec() },
                    Question::Claim => Request::RenewChunkLease { chunks: asked.to_vec(), copies: copies.into() },
                };
                match self.call(owner, request).await? {
                    Response::Has(has) if has.len() == asked.len() => {
                        missing.extend(asked.iter().zip(has).filter(|(_, has)| !has).map(|(chunk, _)| *chunk));
                    }
                    _ => return Err(self.unexpected("which chunks it has")),
                }
            }
        }
        chunks.retain(|(chunk, _)| !missing.contains(chunk));
        Ok(chunks)
    }
}
