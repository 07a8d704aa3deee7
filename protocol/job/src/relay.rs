//! Spreads a large fragment along a tree, so that the coordinator sends it to a few peers and not to all.
//!
//! The tree grows in the order in which peers ask. So each is referred to one that has asked before it.

use shoal_types::PeerId;

/// The number of peers that get a fragment from the same one.
const FAN_OUT: usize = 4;

/// The coordinator sends a shorter fragment to all: that is quicker than passing it on.
const BYTES_MIN: usize = 64 << 10;

/// The peers that have asked a coordinator for one fragment.
#[derive(Debug, Default)]
pub struct Relay {
    askers: Vec<PeerId>,
}

impl Relay {
    /// The peer from which `asker` is to fetch a fragment of so many bytes. With `None` the coordinator sends it.
    ///
    /// A peer that asks again has had no luck elsewhere.
    pub fn refer(&mut self, asker: PeerId, bytes: usize) -> Option<PeerId> {
        if bytes < BYTES_MIN || self.askers.contains(&asker) {
            return None;
        }
        let parent = (self.askers.len() / FAN_OUT).checked_sub(1);
        self.askers.push(asker);
        parent.map(|at| self.askers[at])
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    fn peers() -> impl Iterator<Item = PeerId> {
        (0..=u8::MAX).map(|n| PeerId::from_bytes([n; 32]))
    }

    #[test]
    fn nobody_sends_a_large_fragment_to_more_than_a_few() {
        let (mut relay, mut sent) = (Relay::default(), BTreeMap::new());
        for peer in peers() {
            let source = relay.refer(peer, BYTES_MIN);
            assert!(source < Some(peer), "{source:?} has not asked before");
            *sent.entry(source).or_insert(0) += 1;
        }
        assert_eq!(sent.into_values().max(), Some(FAN_OUT));
    }

    #[test]
    fn a_short_fragment_and_a_second_request_are_not_referred() {
        let mut relay = Relay::default();
        assert!(peers().all(|peer| relay.refer(peer, BYTES_MIN - 1).is_none()));
        assert!(peers().filter_map(|peer| relay.refer(peer, BYTES_MIN)).count() > 0);
        assert!(peers().all(|peer| relay.refer(peer, BYTES_MIN).is_none()));
    }
}
