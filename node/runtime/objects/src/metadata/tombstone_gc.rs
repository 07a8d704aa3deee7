//! Deletes tombstones that are no longer needed.
//!
//! Removing a name leaves a tombstone, so that an acceptor that missed the removal
//! cannot bring the old value back. A tombstone is deleted once
//!
//! - every acceptor has accepted it at the same ballot,
//! - every member has deleted the registers that it is no acceptor of (`cleanup`),
//!   under this very layout, and
//! - it is older than `grace`, so that no earlier operation is still running.
//!
//! All members must be reachable. Each acceptor checks the layout again when it
//! deletes, so a layout that changes meanwhile does no harm. `shoal_register` proves
//! why this is safe among the acceptors.
//!
//! Cost: a walk through all registers here every quarter of a grace period, a call to
//! each member if there is anything to delete, and two calls to each acceptor for each
//! tombstone.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use shoal_cluster::common::cluster_map::ClusterMap;
use shoal_cluster::common::fault_injection::InjectedBug;
use shoal_cluster::common::lock;
use shoal_cluster::consensus::register_scan;
use shoal_cluster::layout::stability;
use shoal_types::{
    Ballot, Error, LayoutId, NameValue, RegisterKey, RegisterOp, RegisterReply, Request, Response, Result, wire,
};

use crate::metadata::Metadata;

/// Tombstones deleted at once, by all of their acceptors.
const AT_ONCE: usize = 16;

/// Registers deleted here at once: they share a sync.
const LET_GO_AT_ONCE: usize = 1_000;

/// Members asked at once whether they have cleaned up.
const ASKED_AT_ONCE: usize = 16;

/// Tombstones whose age is remembered, some 200 bytes each. Others follow later.
const REMOVALS_MAX: usize = 100_000;

/// The layout under which this peer has deleted all registers that it is no acceptor
/// of.
#[derive(Default)]
pub struct CleanupStatus(Mutex<Option<LayoutId>>);

impl CleanupStatus {
    /// Whether it is done under that layout.
    pub fn is_done(&self, layout: LayoutId) -> bool {
        *lock(&self.0) == Some(layout)
    }
}

/// Tombstones with the ballot at which they were accepted here, and since when they are
/// known.
type Removals = BTreeMap<RegisterKey, (Ballot, Duration)>;

impl Metadata {
    /// Deletes tombstones for as long as the peer lives.
    pub async fn run_tombstone_gc(self: Arc<Self>) {
        let mut removals = Removals::new();
        loop {
            let layout = self.layouts.next_stable_round().await;
            let forgotten = self.remove_tombstones(&layout, &mut removals).await;
            stability::log(forgotten, "deleted tombstones", "not all tombstones could be deleted");
        }
    }

    /// Looks at all registers here; returns how many tombstones were deleted.
    async fn remove_tombstones(&self, layout: &ClusterMap, removals: &mut Removals) -> Result<usize> {
        let present = self.cleanup(layout, removals).await?;
        *removals = present;
        let (now, grace) = (self.ports.clock.now(), self.config.timing.grace);
        let due: Vec<(RegisterKey, Ballot)> = removals
            .iter()
            .filter(|(key, (_, since))| {
                now >= *since + grace + grace / stability::ROUNDS * self.acceptor_rank(layout, key)
            })
            .map(|(key, (ballot, _))| (key.clone(), *ballot))
            .collect();
        if due.is_empty() {
            return Ok(0);
        }
        if !self.has_injected(InjectedBug::ForgetsUnasked) {
            self.require_clean(layout).await?;
        }
        let mut ends = stream::iter(due)
            .map(|(key, ballot)| async move { (self.forget_tombstone(layout, &key, ballot).await, key) })
            .buffer_unordered(AT_ONCE);
        let (mut count, mut failed) = (0, None);
        while let Some((end, key)) = ends.next().await {
            match end {
                Ok(true) => {
                    removals.remove(&key);
                    count += 1;
                }
                Ok(false) => {}
                Err(error) => failed = Some(error),
            }
        }
        failed.map_or(Ok(count), Err)
    }

    /// The rank of this peer among the acceptors of a register.
    fn acceptor_rank(&self, layout: &ClusterMap, key: &RegisterKey) -> u32 {
        let acceptors = key.placed_by().map(|name| layout.acceptors(name).current).unwrap_or_default();
        acceptors.iter().take_while(|peer| **peer != self.me).count() as u32
    }

    /// Walks through all registers here: deletes those that this peer is no acceptor
    /// of, and returns the tombstones among the others.
    async fn cleanup(&self, layout: &ClusterMap, known: &Removals) -> Result<Removals> {
        let now = self.ports.clock.now();
        let mut removals = Removals::new();
        let mut from = Some(register_scan::FIRST);
        while let Some(begin) = from {
            let (page, next) = self.consensus.scan_registers(begin).await?;
            let (here, elsewhere): (Vec<_>, Vec<_>) = page
                .into_iter()
                .partition(|entry| entry.key.placed_by().is_some_and(|name| layout.is_acceptor(self.me, name)));
            for entry in here.into_iter().filter(|entry| is_nothing(&entry.key, entry.value.as_ref())) {
                let since = known.get(&entry.key).filter(|(ballot, _)| *ballot == entry.accepted);
                if since.is_some() || removals.len() < REMOVALS_MAX {
                    removals.insert(entry.key, (entry.accepted, since.map_or(now, |(_, since)| *since)));
                }
            }
            let mut gone = stream::iter(elsewhere)
                .map(|entry| {
                    let op = RegisterOp::Forget { ballot: entry.accepted };
                    self.consensus.accept(layout.id(), entry.key, op)
                })
                .buffer_unordered(LET_GO_AT_ONCE);
            while let Some(end) = gone.next().await {
                end?;
            }
            from = next;
        }
        *lock(&self.cleanup_status.0) = Some(layout.id());
        Ok(removals)
    }

    /// An error unless all members have cleaned up.
    async fn require_clean(&self, layout: &ClusterMap) -> Result<()> {
        let asked = stream::iter(layout.everyone()).map(|peer| async move {
            match self.call(peer, Request::CleanupStatus(layout.id())).await? {
                Response::CleanupStatus(true) => Ok(()),
                Response::CleanupStatus(false) => {
                    Err(Error::NotReady { peer, why: "it has registers that others keep".into() })
                }
                _ => Err(self.unexpected("its cleanup status")),
            }
        });
        asked.buffer_unordered(ASKED_AT_ONCE).try_for_each(|()| std::future::ready(Ok(()))).await
    }

    /// Deletes a tombstone that all acceptors have accepted at this ballot; returns
    /// whether they have.
    async fn forget_tombstone(&self, layout: &ClusterMap, key: &RegisterKey, ballot: Ballot) -> Result<bool> {
        if !self.has_injected(InjectedBug::ForgetsUnasked) {
            let all = self.read_all_acceptors(layout, key).await?;
            if all.iter().any(|accepted| accepted.ballot != ballot) {
                return self.read_repair(layout, key).await.map(|_| false);
            }
        }
        let mut gone = true;
        for (_, answer) in self.ask_acceptors(layout, key, &RegisterOp::Forget { ballot }).await {
            gone &= answer? == RegisterReply::Forgotten(true);
        }
        Ok(gone)
    }
}

/// Whether a register contains a tombstone or nothing.
fn is_nothing(key: &RegisterKey, value: Option<&Bytes>) -> bool {
    match (key, value) {
        (RegisterKey::Layout(..), _) => false,
        (_, None) => true,
        (RegisterKey::Object(_) | RegisterKey::Version(..), Some(value)) => {
            matches!(wire::decode(value), Ok(NameValue::Tombstone { .. } | NameValue::TombstoneWithRequests { .. }))
        }
        (RegisterKey::Bucket(_), Some(_)) => false,
    }
}
