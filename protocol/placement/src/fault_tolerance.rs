//! Which failures leave every name with a majority of its acceptors.

use std::collections::BTreeMap;

use shoal_types::{Member, PeerId, PlacementRule};

use crate::zone_quotas::ZoneQuotas;

/// With fewer zones than this, no rule lets a group survive the loss of any one.
const ZONES_MIN: usize = 3;

/// The failures that one group of a layout tolerates, whatever names it stores. Only members with weight count.
#[derive(Debug, Clone)]
pub struct FaultTolerance {
    /// The names of the zones, largest first.
    zones: Vec<String>,
    sizes: Vec<usize>,
    /// The index of each member's zone.
    zone_of: BTreeMap<PeerId, usize>,
    acceptors: usize,
    quotas: ZoneQuotas,
}

impl FaultTolerance {
    /// Analyzes a group under a rule. `acceptors` is [`shoal_types::Layout::register_owners`].
    pub fn new(group: &[Member], rule: PlacementRule, acceptors: usize) -> Self {
        let mut zones = Vec::from_iter(by_zone(group));
        zones.sort_by_key(|(_, members)| std::cmp::Reverse(members.len()));
        let sizes: Vec<usize> = zones.iter().map(|(_, members)| members.len()).collect();
        let acceptors = acceptors.min(sizes.iter().sum());
        let numbered = zones.iter().enumerate();
        Self {
            zone_of: numbered.flat_map(|(zone, (_, members))| members.iter().map(move |it| (it.id, zone))).collect(),
            zones: zones.iter().map(|(name, _)| (*name).to_owned()).collect(),
            quotas: ZoneQuotas::new(rule, &sizes, acceptors),
            sizes,
            acceptors,
        }
    }

    /// Returns the number of acceptors of each name.
    pub fn acceptors(&self) -> usize {
        self.acceptors
    }

    /// Returns the number of zones.
    pub fn zones(&self) -> usize {
        self.zones.len()
    }

    /// Returns how many members may fail at once, whichever they are.
    pub fn member_failures(&self) -> usize {
        self.acceptors.saturating_sub(1) / 2
    }

    /// Returns how many whole zones may fail at once, whichever they are.
    pub fn zone_failures(&self) -> usize {
        (1..=self.sizes.len()).take_while(|lost| self.tolerates(&self.sizes[..*lost])).count()
    }

    /// Returns the zones whose loss would leave some names without a quorum, largest first.
    pub fn critical_zones(&self) -> impl Iterator<Item = &str> {
        let zones = self.zones.iter().zip(&self.sizes);
        zones.filter(|(_, size)| !self.tolerates(&[**size])).map(|(zone, _)| zone.as_str())
    }

    /// Returns the outage in which these members are away.
    pub fn outage(&self, is_away: impl Fn(PeerId) -> bool) -> Outage<'_> {
        let mut away = vec![0; self.zones.len()];
        for (member, zone) in &self.zone_of {
            away[*zone] += usize::from(is_away(*member));
        }
        Outage { group: self, away }
    }

    fn tolerates(&self, away: &[usize]) -> bool {
        self.quotas.max_among(away) <= self.member_failures()
    }
}

/// Some members of a group that are away. Each question costs a step for each zone.
#[derive(Debug, Clone)]
pub struct Outage<'a> {
    group: &'a FaultTolerance,
    /// The number of those members in each zone.
    away: Vec<usize>,
}

impl Outage<'_> {
    /// Counts a member as present that was away until now. Peers outside the group are ignored.
    pub fn end_for(&mut self, member: PeerId) {
        if let Some(zone) = self.group.zone_of.get(&member) {
            self.away[*zone] = self.away[*zone].saturating_sub(1);
        }
    }

    /// Returns the most acceptors that any name can lack.
    pub fn missing_acceptors(&self) -> usize {
        self.group.quotas.max_among(&self.away)
    }

    /// Whether every name still has a majority of its acceptors.
    pub fn is_tolerated(&self) -> bool {
        self.group.tolerates(&self.away)
    }
}

/// Whether the balanced rule gives some zone fewer of a name's acceptors than the legacy rule can.
///
/// Other groups keep the legacy rule. With five acceptors it holds
/// for exactly three zones, if one has at least three members and another at least two.
pub fn needs_balancing(group: &[Member], acceptors: usize) -> bool {
    let sizes: Vec<usize> = by_zone(group).values().map(Vec::len).collect();
    let acceptors = acceptors.min(sizes.iter().sum());
    let legacy = ZoneQuotas::new(PlacementRule::Legacy, &sizes, acceptors);
    let balanced = ZoneQuotas::new(PlacementRule::Balanced, &sizes, acceptors);
    sizes.len() >= ZONES_MIN && sizes.iter().any(|size| balanced.max_among(&[*size]) < legacy.max_among(&[*size]))
}

/// Groups the members with weight by their zone.
pub(crate) fn by_zone(group: &[Member]) -> BTreeMap<&str, Vec<&Member>> {
    let mut zones: BTreeMap<&str, Vec<&Member>> = BTreeMap::new();
    for member in group.iter().filter(|member| member.weight > 0) {
        zones.entry(&member.zone).or_default().push(member);
    }
    zones
}
