//! Leases: an upload keeps its chunks until a manifest lists them, however long it takes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use shoal_cluster::common::ServiceFuture;
use shoal_cluster::common::durability::Durability;
use shoal_cluster::common::fault_injection::InjectedBug;
use shoal_cluster::common::node::Node;
use shoal_cluster::common::rpc;
use shoal_cluster::common::timestamp::Timestamp;
use shoal_messages::{Request, Response};
use shoal_ports::TaskHandle;
use shoal_types::{ChunkId, Error, ErrorClass, LayoutId, PeerId, ReplicationFactor, Result};

use crate::gc::Gc;
use crate::gc::guests::GUEST_GRACE;
use crate::gc::holds::{ChunkHolds, Hold};

/// Writes of unknown outcome whose chunks are remembered. The oldest make room.
const IN_DOUBT_MAX: usize = 4_096;

/// The grace period of a peer that is no member yet. A collection does not miss such a peer when it is cut off, so its
/// leases end within the time for which a collection waits.
const NON_MEMBER_GRACE: Duration = Duration::from_secs(2);

/// Until when a manifest may list its chunks, by the time from which they were written
/// or claimed. While it lives, they are also kept from a collection on demand.
#[derive(Clone)]
pub(crate) struct Lease {
    since: Timestamp,
    /// The layout whose owners have them.
    layout: Option<LayoutId>,
    grace: Duration,
    holds: LeaseHolds,
    /// What else is to last until the chunks are listed.
    _guard: Option<Arc<dyn Send + Sync>>,
}

type LeaseHolds = Arc<Mutex<Vec<Hold>>>;

/// The chunks that writers here are about to list.
#[derive(Default)]
pub(super) struct LeasedChunks {
    holds: ChunkHolds,
    in_doubt: Mutex<WritesInDoubt>,
}

/// Writes of names that may still take effect, by number, with the times at which they began.
#[derive(Default)]
struct WritesInDoubt {
    next: u64,
    writes: BTreeMap<u64, (Duration, Vec<LeaseHolds>)>,
}

impl Lease {
    /// A lease for chunks that are written from now on.
    pub(crate) fn new(node: &Node) -> Self {
        let (layout, grace) = (node.layout(), node.config.timing.grace);
        let is_member = layout.as_ref().is_some_and(|layout| layout.involves(node.me));
        Self {
            since: Timestamp::now(node),
            layout: layout.map(|layout| layout.id()),
            grace: match (node.is_guest(), is_member) {
                (true, _) if node.has_injected(InjectedBug::TrustsOldLease) => Duration::MAX,
                (true, _) => grace.min(GUEST_GRACE),
                (false, true) => grace,
                (false, false) => grace.min(NON_MEMBER_GRACE),
            },
            holds: Arc::default(),
            _guard: None,
        }
    }

    /// Keeps `guard` for as long as this lease.
    pub(crate) fn with_guard<T: Send + Sync + 'static>(self, guard: Option<Arc<T>>) -> Self {
        Self { _guard: guard.map(|guard| guard as Arc<dyn Send + Sync>), ..self }
    }

    /// Whether it is time to renew it.
    pub(crate) fn is_due(&self, node: &Node) -> bool {
        self.since.age(node) >= self.grace / 4 || self.is_of_another_layout(node)
    }

    /// Whether the chunks must be claimed again before a manifest lists them, to be
    /// asked at the moment of the write.
    pub(crate) fn expiry(&self, node: &Arc<Node>) -> impl Fn() -> bool + Send + Sync + use<> {
        let (node, lease) = (node.clone(), self.clone());
        move || lease.since.age(&node) >= lease.grace / 2 || lease.is_of_another_layout(&node)
    }

    fn is_of_another_layout(&self, node: &Node) -> bool {
        node.layout().map(|layout| layout.id()) != self.layout
    }
}

/// Claims the chunks of an upload now and then, for as long as this lives.
pub(crate) struct LeaseRenewer {
    /// Those that were written.
    pub(crate) chunks: Arc<Mutex<Vec<ChunkId>>>,
    task: TaskHandle,
}

impl LeaseRenewer {
    pub(crate) fn new(gc: &Arc<Gc>, durability: Durability) -> Self {
        let chunks: Arc<Mutex<Vec<ChunkId>>> = Arc::default();
        let (renewing, written) = (gc.clone(), chunks.clone());
        let task = gc.spawn("lease of an upload", async move {
            loop {
                renewing.ports.clock.sleep(renewing.config.timing.grace / 4).await;
                let written = written.lock().clone();
                if let Err(error) = renewing.claim(&written, durability).await {
                    tracing::info!(%error, "could not renew the lease of an upload");
                }
            }
        });
        Self { chunks, task }
    }
}

impl Drop for LeaseRenewer {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Gc {
    /// Adds chunks to a lease. Call it before they are written or claimed.
    pub(crate) fn add_to_lease(&self, lease: &Lease, chunks: Vec<ChunkId>) {
        lease.holds.lock().push(self.leased.holds.hold(chunks));
    }

    /// Runs the `write` of a name that lists the chunks of `leases`. If it is dropped or its outcome is unknown, an
    /// acceptor may get it later: the chunks then stay leased for half a grace period.
    pub(crate) async fn list_leased<T>(&self, leases: &[Lease], write: impl Future<Output = Result<T>>) -> Result<T> {
        let holds: Vec<LeaseHolds> =
            leases.iter().map(|lease| lease.holds.clone()).filter(|holds| !holds.lock().is_empty()).collect();
        let number = (!holds.is_empty()).then(|| {
            let now = self.ports.clock.now();
            let mut in_doubt = self.leased.in_doubt.lock();
            let number = in_doubt.next;
            in_doubt.next += 1;
            in_doubt.writes.insert(number, (now, holds));
            if in_doubt.writes.len() > IN_DOUBT_MAX {
                in_doubt.writes.pop_first();
            }
            number
        });
        let written = write.await;
        let is_refusal = |error: &Error| {
            matches!(error, Error::DiskFull { .. }) || error.class() == ErrorClass::User && !error.is_in_doubt()
        };
        let is_settled = written.as_ref().err().is_none_or(is_refusal);
        if let Some(number) = number.filter(|_| is_settled) {
            self.leased.in_doubt.lock().writes.remove(&number);
        }
        written
    }

    /// The leased chunks in the order of their ids, after `after`, at most `limit`.
    pub(super) fn leased_page(&self, after: Option<ChunkId>, limit: usize) -> Vec<ChunkId> {
        let (now, grace) = (self.ports.clock.now(), self.config.timing.grace);
        self.leased.in_doubt.lock().writes.retain(|_, (began, _)| now < *began + grace / 2);
        self.leased.holds.page(after, limit)
    }

    /// Those of the chunks that are leased.
    pub(super) fn leased_among(&self, chunks: &BTreeSet<ChunkId>) -> Vec<ChunkId> {
        let mut leased = if chunks.is_empty() { Vec::new() } else { self.leased_page(None, usize::MAX) };
        leased.retain(|chunk| chunks.contains(chunk));
        leased
    }

    /// Has the owners keep `chunks` for a manifest that is about to list them, with so
    /// many copies each. A chunk that an owner lacks is written again, unless the peer
    /// that stands in for an unresponsive owner has it. Costs a call for some thousand
    /// chunks of an owner.
    ///
    /// # Errors
    /// [`Error::ChunkLost`] if no member has one of them any more.
    pub(crate) fn claim<'a>(
        &'a self,
        chunks: &'a [ChunkId],
        durability: Durability,
    ) -> ServiceFuture<'a, Result<Lease>> {
        Box::pin(async move {
            let lease = Lease::new(self);
            self.add_to_lease(&lease, chunks.to_vec());
            let layout = self.require_layout()?;
            let replicas = layout.number(durability.copies);
            let owners = |chunk| {
                let healthy =
                    layout.owners_where(chunk, replicas, |peer| self.is_live(peer) && !self.disks.is_sick(peer));
                match healthy.len() >= replicas.min(2) {
                    true => healthy,
                    false => layout.owners_where(chunk, replicas, |peer| self.is_live(peer)),
                }
            };
            let by_owner = |chunk: &ChunkId| (*chunk, owners(*chunk));
            let mut missing = self.unclaimed(chunks.iter().map(by_owner), durability.copies).await?;
            let unresponsive = self.chunks.circuit_breaker.unresponsive(self.ports.clock.now());
            if !missing.is_empty() && !unresponsive.is_empty() {
                let answers = |peer| self.is_live(peer) && !unresponsive.contains(&peer);
                let others = missing.iter().map(|chunk| (*chunk, layout.owners_where(*chunk, replicas, answers)));
                let (stood_in, alone): (Vec<_>, Vec<_>) = others.partition(|(_, others)| others.len() == replicas);
                missing = self.unclaimed(stood_in, durability.copies).await?;
                missing.extend(alone.into_iter().map(|(chunk, _)| chunk));
            }
            for chunk in missing {
                let (bytes, _) = self.chunks.read(chunk, None).await?;
                self.chunks.put(bytes, durability).await?;
            }
            Ok(lease)
        })
    }

    /// The chunks that not all of their keepers have confirmed.
    async fn unclaimed(
        &self,
        chunks: impl IntoIterator<Item = (ChunkId, Vec<PeerId>)>,
        copies: ReplicationFactor,
    ) -> Result<BTreeSet<ChunkId>> {
        let mut wanted: BTreeMap<PeerId, BTreeSet<ChunkId>> = BTreeMap::new();
        for (chunk, keepers) in chunks {
            for keeper in keepers {
                wanted.entry(keeper).or_default().insert(chunk);
            }
        }
        let mut missing: BTreeSet<ChunkId> = BTreeSet::new();
        for (owner, chunks) in wanted {
            for asked in Vec::from_iter(chunks).chunks(rpc::HAS_MAX) {
                match self.call(owner, Request::RenewChunkLease { chunks: asked.to_vec(), copies }).await {
                    Ok(Response::Has(has)) if has.len() == asked.len() => {
                        missing.extend(asked.iter().zip(has).filter(|(_, has)| !has).map(|(chunk, _)| *chunk));
                    }
                    Ok(_) => return Err(self.unexpected("a claim")),
                    Err(error) => {
                        tracing::info!(%error, owner = %owner.short(), "a peer did not renew a lease");
                        missing.extend(asked);
                    }
                }
            }
        }
        Ok(missing)
    }
}

#[cfg(test)]
mod tests {
    use shoal_mocks::{Hurry, Network, ports};
    use shoal_ports::{Clock, Ports};
    use tokio::sync::mpsc;

    use super::*;
    use crate::tests::{Services, config, mesh};

    #[tokio::test]
    async fn the_lease_of_a_peer_that_is_no_member_ends_before_a_collection_scans() {
        let (config, clock) = (config(), Arc::new(Hurry::default()));
        let network = Arc::new(Network::new(config.info.id, mpsc::channel(1).0));
        let services = Services::new(config, Ports { clock: clock.clone(), ..ports(network) });
        let node = services.gc.node.clone();
        let of_stranger = Lease::new(&node).expiry(&node);
        clock.sleep(crate::gc::on_demand::SETTLE).await;
        assert!(of_stranger());
        let _services = mesh(services, &[1]);
        let of_member = Lease::new(&node).expiry(&node);
        clock.sleep(crate::gc::on_demand::SETTLE).await;
        assert!(!of_member());
    }
}
