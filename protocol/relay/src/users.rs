//! The peers that use this one as their relay.

use std::collections::BTreeMap;
use std::time::Duration;

use shoal_types::PeerId;

/// Two peers that talk through a third.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RelayedPair {
    pub from: PeerId,
    pub to: PeerId,
    pub relay: PeerId,
    /// By the observer's monotonic clock.
    pub since: Duration,
}

/// For each linked peer, the others that reach it through this one, and since when. The links bound its size.
#[derive(Default)]
pub struct RelayUsers(BTreeMap<PeerId, BTreeMap<PeerId, Duration>>);

impl RelayUsers {
    pub fn add(&mut self, from: PeerId, to: PeerId, now: Duration) {
        self.0.entry(to).or_default().entry(from).or_insert(now);
    }

    pub fn remove(&mut self, from: PeerId, to: PeerId) {
        if let Some(users) = self.0.get_mut(&to) {
            users.remove(&from);
        }
    }

    /// Forgets a peer whose link has closed. Returns the peers that reached it through this one.
    pub fn link_down(&mut self, peer: PeerId) -> Vec<PeerId> {
        self.0.values_mut().for_each(|users| _ = users.remove(&peer));
        self.0.remove(&peer).unwrap_or_default().into_keys().collect()
    }

    /// Each pair once, also if both of its peers use `relay`, which is this peer.
    pub fn pairs(&self, relay: PeerId) -> impl Iterator<Item = RelayedPair> {
        let all = self.0.iter().flat_map(move |(to, users)| {
            users.iter().map(move |(from, since)| RelayedPair { from: *from, to: *to, relay, since: *since })
        });
        all.filter(|pair| pair.from < pair.to || self.0.get(&pair.from).is_none_or(|it| !it.contains_key(&pair.to)))
    }
}
