//! Groups far peers into sites, by the neighbours that each has named.

use std::collections::{BTreeMap, BTreeSet};

use shoal_types::PeerId;

/// The other sites, as one peer sees them. A site is a group of peers that are near each other.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Sites(BTreeMap<PeerId, PeerId>);

impl Sites {
    /// Groups far peers, each given with its neighbours: the sites are the connected components.
    pub fn of(far: &[(PeerId, &[PeerId])]) -> Self {
        let mut edges: BTreeMap<PeerId, Vec<PeerId>> = BTreeMap::new();
        for (peer, neighbours) in far {
            edges.entry(*peer).or_default().extend(*neighbours);
            neighbours.iter().for_each(|neighbour| edges.entry(*neighbour).or_default().push(*peer));
        }
        let far: BTreeSet<PeerId> = far.iter().map(|(peer, _)| *peer).collect();
        let mut sites = BTreeMap::new();
        for &first in &far {
            let mut reached = vec![first];
            while let Some(peer) = reached.pop() {
                let Some(neighbours) = edges.remove(&peer) else { continue };
                reached.extend(neighbours);
                sites.extend(far.contains(&peer).then_some((peer, first)));
            }
        }
        Self(sites)
    }

    /// Whether no peer is known to be far.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The site of a far peer, named by the lowest id in it. `None` is the site of this peer.
    pub fn site_of(&self, peer: PeerId) -> Option<PeerId> {
        self.0.get(&peer).copied()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn far_peers_share_a_site_if_one_names_the_other_or_both_name_a_third() {
        let [a, b, c, d, alone, unmeasured] = [1, 2, 3, 4, 5, 6].map(|n| PeerId::from_bytes([n; 32]));
        let sites = Sites::of(&[(a, &[]), (b, &[a]), (c, &[unmeasured]), (d, &[unmeasured]), (alone, &[])]);
        assert_eq!([a, b, c, d, alone].map(|peer| sites.site_of(peer)), [a, a, c, c, alone].map(Some));
        assert_eq!(sites.site_of(unmeasured), None);
    }
}
