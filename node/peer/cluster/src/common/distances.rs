//! Measures the round trips to other peers, and tells which of them are far.
//!
//! Every call is a sample. A peer that has answered none quickly is probed. `docs/design/sites.md` has the rules.

mod round_trip;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use futures::future::join;
use futures::{FutureExt, StreamExt, stream};
use parking_lot::{Mutex, MutexGuard};
use shoal_messages::{Request, Response};
use shoal_types::{PeerId, Result};
use tokio::sync::Notify;

use self::round_trip::{Distance, RoundTrip};
use crate::common::background;
use crate::common::node::Node;
use crate::common::sites::Sites;

/// Peers that are probed at once, and the pause between two probes of one.
const PROBED_AT_ONCE: usize = 64;
const PROBE_PAUSE: Duration = Duration::from_millis(150);

/// A peer whose probes still scatter after so many is measured again later.
const PROBES_IN_A_ROW_MAX: usize = 32;

/// While no peer is far, so many new links are measured in a minute. Others wait until their round trip is needed.
const NEW_LINKS_MAX: u32 = 32;
const MINUTE: Duration = Duration::from_secs(60);

/// The pause before a peer that is not near is measured again. It doubles up to about eight minutes.
const RECHECK_PAUSE: Duration = Duration::from_secs(2);
const RECHECK_DOUBLINGS_MAX: u32 = 8;

/// Peers that are measured again in one [`RECHECK_PAUSE`].
const RECHECKS_MAX: usize = 16;

/// The near peers that a peer names. All of a site name those with the lowest ids.
const NEIGHBOURS_MAX: usize = 3;

/// A far transfer gets so many times the usual limit, since it may wait behind others, and the time of its own bytes
/// at a rate that twenty transfers have on 10 Mbit/s.
const FAR_LIMIT_TIMES: u32 = 5;
const FAR_BYTES_PER_SECOND_MIN: u64 = 64 << 10;

/// What a peer knows of the distances to others.
#[derive(Default)]
pub(crate) struct Distances {
    table: Mutex<DistanceTable>,
    queued: Notify,
    /// A measurement has ended, and its peer is not near.
    unsettled: Notify,
}

#[derive(Default)]
struct DistanceTable {
    links: BTreeMap<PeerId, Link>,
    /// Each peer is in it once at most.
    queue: VecDeque<PeerId>,
    /// The far peers, each with the neighbours that it has named.
    far: BTreeMap<PeerId, Vec<PeerId>>,
    /// Made from `far` on first use.
    sites: Option<Arc<Sites>>,
    version: u64,
    /// When the present minute ends, and its new links.
    new_links: (Duration, u32),
}

#[derive(Default)]
struct Link {
    round_trip: RoundTrip,
    /// In the queue, or being probed.
    is_queued: bool,
    measurements: u32,
    recheck_at: Duration,
}

impl DistanceTable {
    fn distance(&self, peer: PeerId) -> Distance {
        self.links.get(&peer).map(|link| link.round_trip.distance).unwrap_or_default()
    }

    /// Notes an answered call. A probe comes with `neighbours`.
    fn note(&mut self, peer: PeerId, took: Duration, neighbours: Option<Vec<PeerId>>) {
        let round_trip = &mut self.links.entry(peer).or_default().round_trip;
        let before = round_trip.distance;
        round_trip.note(took, neighbours.is_some());
        match (round_trip.distance, neighbours) {
            (Distance::Far, Some(neighbours)) if self.far.get(&peer) != Some(&neighbours) => {
                if self.far.insert(peer, neighbours).is_none() {
                    let round_trip_ms = round_trip.shortest().unwrap_or(took).as_millis() as u64;
                    tracing::info!(peer = %peer.short(), round_trip_ms, "the peer is at another site");
                }
            }
            (Distance::Near, _) if before != Distance::Near => _ = self.far.remove(&peer),
            _ => return,
        }
        self.changed();
    }

    fn changed(&mut self) {
        (self.sites, self.version) = (None, self.version + 1);
    }
}

impl Node {
    /// The shortest round trip to a peer since its link opened. `None` until it is measured, which this call starts.
    pub fn round_trip(&self, peer: PeerId) -> Option<Duration> {
        if peer == self.me {
            return Some(Duration::ZERO);
        }
        let table = &mut self.distance_table();
        self.queue_if_new(table, peer);
        table.links.get(&peer)?.round_trip.shortest()
    }

    /// The round trip to a peer at another site; `None` for any other peer.
    pub fn far_round_trip(&self, peer: PeerId) -> Option<Duration> {
        let table = self.distance_table();
        table.far.get(&peer).and_then(|_| table.links.get(&peer)?.round_trip.shortest())
    }

    /// Whether a peer is known to be at another site.
    pub fn is_far(&self, peer: PeerId) -> bool {
        self.far_round_trip(peer).is_some()
    }

    /// Whether a peer is known to be at this site.
    pub fn is_near(&self, peer: PeerId) -> bool {
        peer == self.me || self.distance_table().distance(peer) == Distance::Near
    }

    /// Whether a newly linked peer may still turn out to be at the site of some far peer.
    pub fn is_site_pending(&self, peer: PeerId) -> bool {
        let table = self.distance_table();
        let is_pending = |link: &Link| match table.far.get(&peer) {
            // It may not have met its neighbours yet, and is asked again shortly.
            Some(neighbours) => neighbours.is_empty() && link.measurements < 2,
            None => link.is_queued && link.measurements == 0,
        };
        table.far.keys().any(|far| *far != peer) && table.links.get(&peer).is_some_and(is_pending)
    }

    /// How long a transfer of so many bytes to or from a peer may show no progress.
    pub fn transfer_limit(&self, peer: PeerId, bytes: u64) -> Duration {
        match self.is_far(peer) {
            true => self.config.timing.chunk * FAR_LIMIT_TIMES + Duration::from_secs(bytes / FAR_BYTES_PER_SECOND_MIN),
            false => self.config.timing.chunk,
        }
    }

    /// The sites of the far peers.
    pub fn sites(&self) -> Arc<Sites> {
        let DistanceTable { sites, far, .. } = &mut *self.distance_table();
        let group = || Sites::of(&far.iter().map(|(peer, neighbours)| (*peer, &neighbours[..])).collect::<Vec<_>>());
        sites.get_or_insert_with(|| Arc::new(group())).clone()
    }

    /// Grows whenever a peer turns out to be near or far, or changes its site.
    pub fn sites_version(&self) -> u64 {
        self.distance_table().version
    }

    /// The answer to [`Request::Neighbours`].
    pub fn neighbours(&self) -> Vec<PeerId> {
        self.members.look(|members| {
            let table = self.distance_table();
            let near = table.links.iter().filter(|(_, link)| link.round_trip.distance == Distance::Near);
            near.map(|(peer, _)| *peer).filter(|peer| members.is_live(*peer)).take(NEIGHBOURS_MAX).collect()
        })
    }

    /// Forgets the distance to a peer whose link is new or takes another route: it may have moved.
    pub fn measure_anew(&self, peer: PeerId) {
        self.forget_former_peers();
        let (table, now) = (&mut *self.distance_table(), self.ports.clock.now());
        if now >= table.new_links.0 {
            table.new_links = (now + MINUTE, 0);
        }
        table.new_links.1 += 1;
        let is_wanted = table.new_links.1 <= NEW_LINKS_MAX || !table.far.is_empty();
        table.links.entry(peer).and_modify(|link| *link = Link { is_queued: link.is_queued, ..Link::default() });
        table.far.remove(&peer);
        table.far.values_mut().for_each(|neighbours| neighbours.retain(|neighbour| *neighbour != peer));
        table.changed();
        if is_wanted {
            self.queue(table, peer);
        }
    }

    /// Starts to measure the live peers that never were.
    pub fn measure_all(&self) {
        self.members.look(|members| {
            let table = &mut self.distance_table();
            members.live().for_each(|(peer, _)| self.queue_if_new(table, peer));
        });
    }

    /// Probes peers for as long as this one runs. It sends nothing and sets no timer while all are near.
    pub async fn run_probes(self: Arc<Self>) {
        let queued = stream::repeat(()).then(|()| self.next_queued());
        let probes = queued
            .for_each_concurrent(PROBED_AT_ONCE, |peer| self.measure(peer).map(|()| background::record_success()))
            .boxed();
        join(probes, self.run_rechecks()).await;
    }

    /// Notes a call that began at `began` and is answered now.
    pub(super) fn note_call(&self, peer: PeerId, began: Duration) {
        let now = self.ports.clock.now();
        let (took, mut table) = (now.saturating_sub(began), self.distance_table());
        table.note(peer, took, None);
        if table.links.get_mut(&peer).is_some_and(|link| link.round_trip.is_outdated_by(took, now)) {
            drop(table);
            self.measure_anew(peer);
        }
    }

    async fn next_queued(&self) -> PeerId {
        loop {
            let next = self.distance_table().queue.pop_front();
            match next {
                Some(peer) => return peer,
                None => self.distances.queued.notified().await,
            }
        }
    }

    /// Probes a peer until its distance is known, or it does not answer.
    async fn measure(&self, peer: PeerId) {
        for _ in 0..PROBES_IN_A_ROW_MAX {
            if self.is_near(peer) || self.probe(peer).await.is_err() || self.is_near(peer) || self.is_far(peer) {
                break;
            }
            self.ports.clock.sleep(PROBE_PAUSE).await;
        }
        let now = self.ports.clock.now();
        if let Some(link) = self.distance_table().links.get_mut(&peer) {
            link.recheck_at = now + RECHECK_PAUSE * (1 << link.measurements.min(RECHECK_DOUBLINGS_MAX));
            (link.is_queued, link.measurements) = (false, link.measurements + 1);
        }
        if !self.is_near(peer) {
            self.distances.unsettled.notify_one();
        }
    }

    async fn probe(&self, peer: PeerId) -> Result<()> {
        self.require_not_given_up(peer)?;
        let (request, began) = (Request::Neighbours.encode()?, self.ports.clock.now());
        let answer = self.ports.transport.call(peer, request, self.config.timing.call).await?;
        let took = self.ports.clock.now().saturating_sub(began);
        let neighbours = match Response::decode(&answer) {
            Ok(Response::Neighbours(named)) => named.into_iter().take(NEIGHBOURS_MAX).collect(),
            // A refusal measures the distance too.
            Ok(_) | Err(_) => Vec::new(),
        };
        self.distance_table().note(peer, took, Some(neighbours));
        Ok(())
    }

    /// Measures far peers again: they may have been busy, or have new neighbours.
    async fn run_rechecks(&self) {
        loop {
            self.distances.unsettled.notified().await;
            loop {
                if !self.sites().is_empty() {
                    self.measure_all();
                }
                self.ports.clock.sleep(RECHECK_PAUSE).await;
                if !self.queue_rechecks() {
                    break;
                }
            }
        }
    }

    /// Queues the live peers that are due. Returns whether any is due now or later.
    fn queue_rechecks(&self) -> bool {
        let now = self.ports.clock.now();
        self.members.look(|members| {
            let table = &mut self.distance_table();
            let unsettled = table.links.iter().filter(|(peer, link)| {
                link.measurements > 0 && link.round_trip.distance != Distance::Near && members.is_live(**peer)
            });
            let mut times: Vec<_> = unsettled.map(|(peer, link)| (link.recheck_at, *peer)).collect();
            times.sort_unstable();
            times.iter().take(RECHECKS_MAX).filter(|(at, _)| *at <= now).for_each(|(_, peer)| self.queue(table, *peer));
            !times.is_empty()
        })
    }

    fn queue_if_new(&self, table: &mut DistanceTable, peer: PeerId) {
        if table.links.get(&peer).is_none_or(|link| link.measurements == 0) {
            self.queue(table, peer);
        }
    }

    fn queue(&self, table: &mut DistanceTable, peer: PeerId) {
        let link = table.links.entry(peer).or_default();
        if link.round_trip.distance != Distance::Near && !std::mem::replace(&mut link.is_queued, true) {
            table.queue.push_back(peer);
            self.distances.queued.notify_one();
        }
    }

    /// Keeps the table within about twice the size of the member table.
    fn forget_former_peers(&self) {
        self.members.look(|members| {
            let DistanceTable { links, far, .. } = &mut *self.distance_table();
            if links.len() > 2 * members.entries.len() + PROBED_AT_ONCE {
                links.retain(|peer, link| link.is_queued || members.entries.contains_key(peer));
                far.retain(|peer, _| links.contains_key(peer));
            }
        });
    }

    /// Where the member table is needed too, that is locked first.
    fn distance_table(&self) -> MutexGuard<'_, DistanceTable> {
        self.distances.table.lock()
    }
}
