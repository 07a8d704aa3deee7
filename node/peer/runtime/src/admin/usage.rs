//! The processor time, memory and links of peers. They are measured on request, and nothing is kept.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::{StreamExt, stream};
use shoal_messages::{Request, Response};
use shoal_types::{LinkRoute, PeerId, PeerLink, PeerUsage, ProcessUsage, Result};

use crate::services::Services;

/// Peers that are asked at once.
const ASKED_AT_ONCE: usize = 64;

/// How long all of them together have to answer.
const ASKED_FOR: Duration = Duration::from_secs(1);

/// The links in one answer, which must fit into a frame.
const LINKS_MAX: usize = 10_000;

impl Services {
    /// The usage of the live peers, this one included. Those that do not answer in time are left out.
    pub(crate) async fn mesh_usage(&self) -> BTreeMap<PeerId, PeerUsage> {
        let live: Vec<PeerId> = self.members.look(|table| table.live().map(|(peer, _)| peer).collect());
        let mut all = BTreeMap::from([(self.me, self.usage())]);
        for (peer, answer, _) in self.call_timed(live, Request::Usage).await {
            if let Ok(Response::Usage(usage)) = answer {
                all.insert(peer, usage);
            }
        }
        all
    }

    pub(crate) fn usage(&self) -> PeerUsage {
        let mut usage = PeerUsage::default();
        usage.process = self.process_usage();
        usage.uptime_ms = self.ports.clock.now().saturating_sub(self.started).as_millis() as u64;
        for link in self.links() {
            *if link.route == LinkRoute::None { &mut usage.unlinked } else { &mut usage.linked } += 1;
            usage.relayed += u32::from(link.relay.is_some());
        }
        usage
    }

    pub(crate) fn process_usage(&self) -> ProcessUsage {
        self.process_meter.get().map(|measure| measure()).unwrap_or_default()
    }

    /// Has a peer, perhaps this one, measure its links.
    pub(crate) async fn links_of(&self, peer: PeerId) -> Result<Vec<PeerLink>> {
        match self.call(peer, Request::Links).await? {
            Response::Links(links) => Ok(links),
            _ => Err(self.unexpected("a question for links")),
        }
    }

    /// The links of this peer with their round trips, the missing ones first.
    pub(crate) async fn measure_links(&self) -> Vec<PeerLink> {
        let mut links = self.links();
        links.sort_by_key(|link| link.route);
        links.truncate(LINKS_MAX);
        let linked = links.iter().filter(|link| link.route != LinkRoute::None).map(|link| link.peer).collect();
        let mut round_trips = BTreeMap::new();
        // A peer answers this at once from its memory.
        for (peer, answer, took) in self.call_timed(linked, Request::RunsPrograms).await {
            if answer.is_ok() {
                round_trips.insert(peer, took.as_micros() as u64);
            }
        }
        for link in &mut links {
            link.round_trip_us = round_trips.get(&link.peer).copied();
        }
        links
    }

    fn links(&self) -> Vec<PeerLink> {
        let relays: BTreeMap<_, _> = self.relays.own_pairs().iter().map(|pair| (pair.to, pair.relay)).collect();
        let link = |peer, is_linked| match relays.get(&peer) {
            Some(relay) => PeerLink::through(peer, *relay),
            None => PeerLink::new(peer, if is_linked { LinkRoute::Direct } else { LinkRoute::None }),
        };
        self.members.look(|table| {
            let living = table.entries.iter().filter(|(_, entry)| !entry.is_gone());
            living.map(|(peer, entry)| link(*peer, entry.linked)).collect()
        })
    }

    /// The answers that come within [`ASKED_FOR`], each with the time that it took.
    async fn call_timed(&self, peers: Vec<PeerId>, request: Request) -> Vec<(PeerId, Result<Response>, Duration)> {
        let (clock, request) = (&self.ports.clock, &request);
        let calls = stream::iter(peers).map(|peer| async move {
            let began = clock.now();
            let answer = self.call(peer, request.clone()).await;
            (peer, answer, clock.now().saturating_sub(began))
        });
        calls.buffer_unordered(ASKED_AT_ONCE).take_until(clock.sleep(ASKED_FOR)).collect().await
    }
}
