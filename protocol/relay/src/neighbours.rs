//! The peers with a direct link, and which of them to ask for a route.

use std::collections::VecDeque;

use shoal_types::{Health, PeerId, PeerInfo, PeerMap};

/// Relays that have worked lately, which every search asks.
const PROVEN_MAX: usize = 3;

/// Guests that a search asks once members have failed.
const GUESTS_ASKED: usize = 2;

struct Neighbour {
    health: Health,
    is_guest: bool,
}

#[derive(Default)]
pub(crate) struct Neighbours {
    linked: PeerMap<Neighbour>,
    proven: VecDeque<PeerId>,
}

impl Neighbours {
    pub(crate) fn insert(&mut self, peer: PeerId, info: &PeerInfo, health: Health) {
        self.linked.insert(peer, Neighbour { health, is_guest: info.is_guest });
    }

    /// Returns its health, if it was a neighbour.
    pub(crate) fn remove(&mut self, peer: PeerId) -> Option<Health> {
        self.linked.swap_remove(&peer).map(|neighbour| neighbour.health)
    }

    /// Returns its health before, if it is a neighbour.
    pub(crate) fn set_health(&mut self, peer: PeerId, health: Health) -> Option<Health> {
        self.linked.get_mut(&peer).map(|neighbour| std::mem::replace(&mut neighbour.health, health))
    }

    pub(crate) fn contains(&self, peer: PeerId) -> bool {
        self.linked.contains_key(&peer)
    }

    /// Notes that a neighbour has served as a relay.
    pub(crate) fn prove(&mut self, relay: PeerId) {
        self.proven.retain(|proven| *proven != relay);
        self.proven.push_front(relay);
        self.proven.truncate(PROVEN_MAX);
    }

    /// The neighbours to ask after so many failed searches: proven ones, so many members, and perhaps some guests.
    /// Searches of one width take them in turn, from a place that `draw` decides.
    pub(crate) fn candidates(&self, members: usize, failures: u32, draw: usize) -> Vec<PeerId> {
        let is_fit = |neighbour: &Neighbour| neighbour.health == Health::Alive;
        let next = |is_guest: bool, wanted: usize| {
            let fit = self.linked.iter().filter(move |(_, it)| is_fit(it) && it.is_guest == is_guest);
            let count = fit.clone().count();
            let start = (draw + failures as usize * wanted) % count.max(1);
            fit.cycle().skip(start).take(wanted.min(count)).map(|(peer, _)| *peer)
        };
        let guests = if failures > 0 { GUESTS_ASKED } else { 0 };
        let mut asked: Vec<PeerId> = next(false, members).chain(next(true, guests)).collect();
        for proven in &self.proven {
            if self.linked.get(proven).is_some_and(is_fit) && !asked.contains(proven) {
                asked.push(*proven);
            }
        }
        asked
    }
}
