//! Decides which absent members leave the layout by themselves, and when. See "Absent members" in
//! `docs/design/layout.md`.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

use shoal_types::{Health, Member, PeerId};

use super::{Exceptions, PlannerInput};
use crate::layout::tolerance::failures_borne;

/// A member with weight that is away.
struct Absence {
    peer: PeerId,
    is_voter: bool,
    /// When it has been away for too long.
    due: Duration,
}

impl PlannerInput<'_> {
    /// When each absent member is removed. Those without which the mesh would bear fewer failures are not listed.
    /// With `go`, the members that hand their data over count as gone.
    pub(super) fn removals(&self, go: bool, exceptions: &Exceptions) -> BTreeMap<PeerId, Duration> {
        let (layout, delay_min) = (self.layout, self.config.timing.repair_delay);
        let has_quorums = self.has_quorums(exceptions.among(layout.voters()), exceptions.voting_holders);
        let members: Vec<&Member> = exceptions.among(&layout.members).collect();
        // A joint layout whose new group lacks a quorum blocks names, and must not wait for a long delay.
        let blocks_names =
            layout.is_joint() && has_quorums && !self.has_quorums(members.iter().copied(), exceptions.holders);
        let delay = if blocks_names { delay_min } else { delay_min.max(self.repair_delay) };
        let is_voter =
            |peer: PeerId| !layout.is_joint() || layout.voters().binary_search_by_key(&peer, |voter| voter.id).is_ok();
        // Newcomers that fail before they have taken over go together. One that stayed might raise the minimum.
        let newcomers = members.iter().filter(|member| !is_voter(member.id));
        let newcomers_due = newcomers.filter_map(|member| self.gone_since(member.id)).min();

        let (mut removals, mut absences) = (BTreeMap::new(), Vec::new());
        let mut present = self.newcomers(exceptions).filter(|(info, at)| info.weight > 0 && *at <= self.now).count();
        present += exceptions.holders - members.iter().filter(|member| member.weight > 0).count();
        for member in members {
            let entry = self.members.entries.get(&member.id);
            let (peer, fate, is_voter) = (member.id, self.fate(member, entry), is_voter(member.id));
            let is_well = peer == self.me.id || entry.is_some_and(|it| it.linked && it.health == Health::Alive);
            let due = match is_voter {
                true => self.gone_since(peer).map(|since| since + if member.weight > 0 { delay } else { delay_min }),
                false => newcomers_due.filter(|_| !is_well).map(|since| since + delay_min),
            };
            match due {
                _ if !fate.stays(go) => {}
                None => present += usize::from(fate.says.map_or(member.weight, |info| info.weight) > 0),
                Some(due) if member.weight > 0 => absences.push(Absence { peer, is_voter, due }),
                Some(due) => _ = removals.insert(peer, due),
            }
        }
        let mut kept = exceptions.holders_min.saturating_sub(present).min(absences.len());
        // An operator has taken so many others out that keeping the absent would cost the names their quorum.
        while has_quorums && kept > failures_borne(layout, present + kept) {
            kept -= 1;
        }
        // Those stay that have the data, and were seen last.
        absences.sort_by_key(|absence| Reverse((absence.is_voter, absence.due)));
        removals.extend(absences[kept..].iter().map(|absence| (absence.peer, absence.due)));
        removals
    }

    pub(super) fn gone_since(&self, peer: PeerId) -> Option<Duration> {
        self.members.gone_since(peer, self.members.entries.get(&peer), self.started).filter(|_| peer != self.me.id)
    }

    /// Whether so few of a group are gone that every name has its quorum there, whatever the zones. It has so many
    /// `holders`, and only its `exceptions` can be gone.
    pub(super) fn has_quorums<'m>(&self, exceptions: impl Iterator<Item = &'m Member>, holders: usize) -> bool {
        let gone = exceptions.filter(|member| member.weight > 0 && self.gone_since(member.id).is_some());
        gone.count() <= failures_borne(self.layout, holders)
    }
}
