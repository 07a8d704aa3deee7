//! Deletes tombstones that are no longer needed.
//!
//! Removing a name leaves a tombstone, so that an acceptor that missed the removal
//! cannot bring the old value back. A tombstone is deleted once
//!
//! - every acceptor has accepted it at the same ballot,
//! - every member has deleted the registers that it is no acceptor of,
//!   under this very layout, and
//! - it is older than `grace`, so that no earlier operation is still running.
//!
//! Each member confirms its cleanup once per layout. After that, only the acceptors of
//! a tombstone must be reachable. Each of them checks the layout again when it deletes,
//! so a layout that changes meanwhile does no harm. `shoal_register` proves why this is
//! safe among the acceptors.
//!
//! Cost: a walk through all registers here every quarter of a grace period, and two
//! calls to each acceptor for each tombstone.

mod ages;

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use parking_lot::Mutex;
use shoal_cluster::common::cluster_map::ClusterMap;
use shoal_cluster::common::fault_injection::InjectedBug;
use shoal_cluster::consensus::register_scan;
use shoal_cluster::layout::stability;
use shoal_messages::{Request, Response};
use shoal_register::merkle::hash_of;
use shoal_types::{Ballot, Error, LayoutId, PeerId, RegisterEntry, RegisterKey, RegisterOp, RegisterReply, Result};

use self::ages::TombstoneAges;
use crate::metadata::Metadata;

/// Tombstones deleted at once, by all of their acceptors.
const AT_ONCE: usize = 16;

/// Registers deleted here at once: they share a sync.
const LET_GO_AT_ONCE: usize = 1_000;

/// Members asked at once whether they have cleaned up.
const ASKED_AT_ONCE: usize = 16;

/// The layout under which this peer has deleted all registers that it is no acceptor
/// of.
#[derive(Default)]
pub struct CleanupStatus(Mutex<Option<LayoutId>>);

impl CleanupStatus {
    /// Whether it is done under that layout.
    pub fn is_done(&self, layout: LayoutId) -> bool {
        *self.0.lock() == Some(layout)
    }
}

/// The members that have confirmed their cleanup under a layout. A confirmation stays true while the layout is in
/// force, because no proposer sends a register to a member that is not its acceptor.
#[derive(Default)]
struct CleanMembers {
    layout: Option<LayoutId>,
    members: BTreeSet<PeerId>,
}

/// What a round has deleted so far.
struct Deletions<'a> {
    clean: &'a mut CleanMembers,
    /// Whether all members have cleaned up. They are asked when the first tombstone is due.
    is_allowed: Option<bool>,
    count: usize,
    failure: Option<Error>,
}

impl Metadata {
    /// Deletes tombstones for as long as the peer lives.
    pub async fn run_tombstone_gc(self: Arc<Self>) {
        let (mut ages, mut clean) = (TombstoneAges::default(), CleanMembers::default());
        loop {
            let layout = self.layouts.next_round().await;
            let forgotten = self.remove_tombstones(&layout, &mut ages, &mut clean).await;
            stability::log(forgotten, "deleted tombstones", "not all tombstones could be deleted");
        }
    }

    /// Deletes the registers that this peer is no acceptor of under a settled layout, unless that is done.
    pub async fn forget_moved_registers(&self, layout: &ClusterMap) -> Result<()> {
        let mut from = (!self.cleanup_status.is_done(layout.id())).then_some(register_scan::FIRST);
        while let Some(begin) = from {
            let (mut page, next) = self.consensus.scan_registers(begin).await?;
            page.retain(|entry| !entry.key.placed_by().is_some_and(|name| layout.is_acceptor(self.me, name)));
            self.forget_here(layout, page).await?;
            from = next;
        }
        Ok(())
    }

    /// Scans all registers here. Deletes those that this peer is no acceptor of, and the tombstones that are due.
    /// Returns the number of the latter.
    async fn remove_tombstones(
        &self,
        layout: &ClusterMap,
        ages: &mut TombstoneAges,
        clean: &mut CleanMembers,
    ) -> Result<usize> {
        let (now, grace) = (self.ports.clock.now(), self.config.timing.grace);
        // The acceptors take turns, so that mostly one of them deletes a tombstone.
        let age_min = |rank: u32| grace + grace / stability::ROUNDS * rank;
        let mut scan = ages.scan(now.saturating_sub(age_min(layout.register_owners() as u32)));
        let mut deletions = Deletions { clean, is_allowed: None, count: 0, failure: None };
        let mut from = Some(register_scan::FIRST);
        while let Some(begin) = from {
            let (page, next) = self.consensus.scan_registers(begin).await?;
            let (mut due, elsewhere): (Vec<_>, Vec<_>) = page
                .into_iter()
                .partition(|entry| entry.key.placed_by().is_some_and(|name| layout.is_acceptor(self.me, name)));
            self.forget_here(layout, elsewhere).await?;
            due.retain(|RegisterEntry { key, accepted, value, .. }| {
                let since = is_nothing(key, value.as_ref()).then(|| scan.see(hash_of(key, *accepted))).flatten();
                since.is_some_and(|since| now >= since + age_min(self.acceptor_rank(layout, key)))
            });
            self.forget_tombstones(layout, due, &mut deletions).await;
            from = next;
        }
        *ages = scan.finish(self.ports.clock.now());
        *self.cleanup_status.0.lock() = Some(layout.id());
        deletions.failure.map_or(Ok(deletions.count), Err)
    }

    /// Deletes tombstones on all their acceptors, once all members have cleaned up.
    async fn forget_tombstones(&self, layout: &ClusterMap, mut due: Vec<RegisterEntry>, deletions: &mut Deletions<'_>) {
        if due.is_empty() {
            return;
        }
        if deletions.is_allowed.is_none() {
            if !self.has_injected(InjectedBug::ForgetsUnasked) {
                deletions.failure = self.require_clean(layout, deletions.clean).await.err();
            }
            deletions.is_allowed = Some(deletions.failure.is_none());
        }
        if deletions.is_allowed == Some(false) {
            return;
        }
        let absent = self.unavailable_members(layout).peers;
        let is_reachable = |name: &str| layout.acceptors(name).current.iter().all(|peer| !absent.contains(peer));
        due.retain(|entry| absent.is_empty() || entry.key.placed_by().is_some_and(is_reachable));
        let mut ends = stream::iter(due)
            .map(|entry| async move { self.forget_tombstone(layout, &entry.key, entry.accepted).await })
            .buffer_unordered(AT_ONCE);
        while let Some(end) = ends.next().await {
            match end {
                Ok(is_gone) => deletions.count += usize::from(is_gone),
                Err(error) => deletions.failure = Some(error),
            }
        }
    }

    /// The rank of this peer among the acceptors of a register.
    fn acceptor_rank(&self, layout: &ClusterMap, key: &RegisterKey) -> u32 {
        let acceptors = key.placed_by().map(|name| layout.acceptors(name).current).unwrap_or_default();
        acceptors.iter().take_while(|peer| **peer != self.me).count() as u32
    }

    /// Deletes registers on this peer alone.
    async fn forget_here(&self, layout: &ClusterMap, entries: Vec<RegisterEntry>) -> Result<()> {
        let forget = |entry: RegisterEntry| {
            self.consensus.accept(layout.id(), entry.key, RegisterOp::Forget { ballot: entry.accepted })
        };
        let gone = stream::iter(entries).map(forget).buffer_unordered(LET_GO_AT_ONCE);
        gone.try_for_each(|_| std::future::ready(Ok(()))).await
    }

    /// An error unless all members have cleaned up. It asks those that have not confirmed that yet.
    async fn require_clean(&self, layout: &ClusterMap, clean: &mut CleanMembers) -> Result<()> {
        if clean.layout != Some(layout.id()) {
            *clean = CleanMembers { layout: Some(layout.id()), members: BTreeSet::new() };
        }
        let mut unconfirmed = layout.everyone();
        unconfirmed.retain(|peer| !clean.members.contains(peer));
        let asked = stream::iter(unconfirmed).map(|peer| async move {
            match self.call(peer, Request::CleanupStatus(layout.id())).await? {
                Response::CleanupStatus(true) => Ok(peer),
                Response::CleanupStatus(false) => {
                    Err(Error::NotReady { peer, why: "it has registers that others keep".into() })
                }
                _ => Err(self.unexpected("its cleanup status")),
            }
        });
        let answers: Vec<Result<PeerId>> = asked.buffer_unordered(ASKED_AT_ONCE).collect().await;
        clean.members.extend(answers.iter().flatten());
        answers.into_iter().try_for_each(|answer| answer.map(drop))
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
        (RegisterKey::Object(_) | RegisterKey::Version(..), Some(value)) => shoal_stored::name::is_tombstone(value),
        (RegisterKey::Bucket(_), Some(_)) => false,
    }
}
