//! How many of a name's acceptors each zone may hold.

use shoal_types::PlacementRule;

/// The numbers of acceptors that the zones of one group hold of any name.
///
/// Every zone holds `base` acceptors, or all of its members if it has fewer. The `spare` acceptors are the next in
/// rank, of which one zone holds at most `spare_per_zone`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ZoneQuotas {
    pub(crate) base: usize,
    pub(crate) spare: usize,
    spare_per_zone: usize,
}

impl ZoneQuotas {
    /// `sizes` has the number of members of each zone. Their sum is at least `acceptors`.
    pub(crate) fn new(rule: PlacementRule, sizes: &[usize], acceptors: usize) -> Self {
        if rule == PlacementRule::Legacy && sizes.len() < acceptors {
            return Self { base: 1, spare: acceptors - sizes.len(), spare_per_zone: acceptors };
        }
        let filled = |turns: usize| sizes.iter().map(|size| turns.min(*size)).sum::<usize>();
        let base = (1..=acceptors).take_while(|turns| filled(*turns) <= acceptors).count();
        Self { base, spare: acceptors - filled(base), spare_per_zone: 1 }
    }

    /// Returns the most acceptors of one name that can be among some members. `counts` has their number in each zone.
    pub(crate) fn max_among(&self, counts: &[usize]) -> usize {
        let base: usize = counts.iter().map(|count| self.base.min(*count)).sum();
        let spare: usize = counts.iter().map(|count| count.saturating_sub(self.base).min(self.spare_per_zone)).sum();
        base + spare.min(self.spare)
    }
}
