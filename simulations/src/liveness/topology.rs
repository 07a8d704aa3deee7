//! Draws the size, the zones and the weights of a mesh.

use super::Liveness;
use crate::random::Random;
use crate::world::HostSpec;

/// Three zones are the most frequent, since they leave the least room for a wrong placement.
const ZONE_COUNTS: [usize; 10] = [1, 2, 3, 3, 3, 3, 4, 5, 5, 7];

const WEIGHTS: [u32; 10] = [0, 10, 50, 100, 100, 100, 100, 200, 400, 1_000];

impl Liveness {
    /// Draws the number of peers, if the scenario asks for that. Most meshes are small, because those are cheap.
    pub(crate) fn draw_peers(&self, seed: u64) -> Option<u32> {
        let mut random = Random::of(seed, &[800]);
        let most = if random.chance(0.15) { self.peers_max? } else { self.peers_max?.min(10) };
        Some(3 + random.below(u64::from(most.saturating_sub(2))) as u32)
    }

    /// Gives the members their zones and weights.
    pub(crate) fn arrange(&self, members: &mut [HostSpec], seed: u64) {
        let mut random = Random::of(seed, &[801]);
        let sizes = if self.uneven { draw_zone_sizes(members.len(), &mut random) } else { self.zone_sizes.clone() };
        let zones = sizes.iter().enumerate().flat_map(|(zone, size)| std::iter::repeat_n(zone, *size as usize));
        for (member, zone) in members.iter_mut().zip(zones) {
            member.zone = format!("zone-{zone}");
        }
        if self.uneven && random.chance(0.6) {
            for (number, member) in members.iter_mut().enumerate() {
                // Three members have weight in any case.
                let weights = &WEIGHTS[usize::from(number < 3)..];
                member.weight = random.pick(weights).copied().unwrap_or(member.weight);
            }
        }
    }
}

/// Each further member joins the zone of a random earlier one, so large zones grow faster.
fn draw_zone_sizes(members: usize, random: &mut Random) -> Vec<u32> {
    let zones = random.pick(&ZONE_COUNTS).map_or(1, |zones| members.min(*zones));
    let mut zone_of: Vec<usize> = (0..zones).collect();
    while zone_of.len() < members {
        zone_of.push(random.pick(&zone_of).copied().unwrap_or(0));
    }
    (0..zones).map(|zone| zone_of.iter().filter(|other| **other == zone).count() as u32).collect()
}
