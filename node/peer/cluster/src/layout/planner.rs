//! Plans the members of the next layout.

mod absences;
mod exceptions;
mod outage;
mod rule;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use shoal_types::{Health, Layout, Member, PeerId, PeerInfo};

use self::exceptions::Exceptions;
use crate::common::config::PeerConfig;
use crate::common::member_table::{MemberEntry, MemberTable};
use crate::layout::merge::ClusterInfo;
use crate::membership::role::{is_outdated, member_of};

/// How long a newcomer must be there before it is added: many that come at once need
/// few versions.
const SETTLE: Duration = Duration::from_millis(300);

/// All that the next layout depends on.
#[derive(Clone, Copy)]
pub(super) struct PlannerInput<'a> {
    pub(super) layout: &'a Layout,
    /// This peer's own description.
    pub(super) me: &'a PeerInfo,
    pub(super) members: &'a MemberTable,
    /// Peers that belong to another mesh.
    pub(super) foreign: &'a BTreeMap<PeerId, ClusterInfo>,
    /// Members that an operator has declared lost.
    pub(super) lost: &'a BTreeSet<PeerId>,
    pub(super) config: &'a PeerConfig,
    /// The mesh's setting.
    pub(super) repair_delay: Duration,
    /// False only for a planted bug.
    pub(super) balances: bool,
    pub(super) now: Duration,
    /// When this peer started.
    pub(super) started: Duration,
}

/// When the next change of the members is due, as of a version of the member table.
pub(super) struct NextChange {
    exceptions: Exceptions,
    due: Option<Duration>,
}

impl NextChange {
    /// The next change now. The one `before`, under the same layout, holds until the
    /// member table changes. Then only the peers that are no usual members are looked at.
    pub(super) fn after(before: Option<Self>, view: &PlannerInput<'_>) -> Self {
        let exceptions = match before {
            Some(before) if before.exceptions.are_current(view) => return before,
            Some(before) => before.exceptions.update(view),
            None => Exceptions::of(view),
        };
        Self { due: view.next_change(&exceptions), exceptions }
    }

    /// Whether a change is due: a newcomer is to be added, a member was dead for longer
    /// than the repair delay, or one has changed its zone or weight.
    pub(super) fn is_due(&self, now: Duration) -> bool {
        self.due.is_some_and(|moment| moment <= now)
    }
}

/// What happens to a member in the next layout.
struct RemovalPlan<'a> {
    /// Whether it leaves at once, because somebody wants that.
    leaves: bool,
    /// Its current description.
    says: Option<&'a PeerInfo>,
}

impl RemovalPlan<'_> {
    /// Whether it is in the next layout, unless it is absent for too long. Without `go`, one that hands its data over is.
    fn stays(&self, go: bool) -> bool {
        !self.leaves || !go && self.says.is_some_and(|info| info.leaves)
    }
}

impl<'a> PlannerInput<'a> {
    /// When a member is due to be added, to leave or to be described anew.
    fn next_change(&self, exceptions: &Exceptions) -> Option<Duration> {
        let changes = exceptions.among(&self.layout.members).any(|member| {
            let fate = self.fate(member, self.members.entries.get(&member.id));
            fate.leaves || fate.says.is_some_and(|info| is_outdated(member, info))
        });
        let changes = changes || self.is_rule_outdated(exceptions);
        let additions = self.newcomers(exceptions).map(|(_, moment)| moment);
        let moments = self.removals(true, exceptions).into_values().chain(additions);
        moments.chain(changes.then_some(Duration::ZERO)).min()
    }

    /// The joint layout that should follow, if any; for a joint one, with other members
    /// in place of the same old ones.
    ///
    /// A peer that sees less than a majority of the voters proposes none. It may be
    /// linked to acceptors that would agree, while the members it would drop are well
    /// and hold the data.
    pub(super) fn next(&self) -> Option<Layout> {
        if !self.sees_majority() {
            return None;
        }
        let is_safe = |wanted: &Vec<Member>| self.can_hold(wanted) && !self.worsens_zone_outage(wanted);
        let wanted = Some(self.wanted(true)).filter(is_safe);
        // Members that leave stay until there is another to take over.
        let wanted = wanted.or_else(|| Some(self.wanted(false)).filter(is_safe))?;
        let rule = self.rule_for(&wanted);
        (wanted != self.layout.members || rule != self.layout.rule)
            .then(|| self.layout.amend_joint(wanted).with_rule(rule))
    }

    /// The members of the next layout, by id. With `go`, those that leave are left out.
    fn wanted(&self, go: bool) -> Vec<Member> {
        let exceptions = &Exceptions::of(self);
        let (mut wanted, removals) = (Vec::<Member>::new(), self.removals(go, exceptions));
        for (member, entry) in self.members.beside(&self.layout.members) {
            let fate = self.fate(member, entry);
            if fate.stays(go) && removals.get(&member.id).is_none_or(|moment| *moment > self.now) {
                let says = fate.says.filter(|info| is_outdated(member, info));
                wanted.push(says.map_or_else(|| member.clone(), member_of));
            }
        }
        let newcomers = self.newcomers(exceptions).filter(|(_, moment)| *moment <= self.now);
        wanted.extend(newcomers.map(|(info, _)| member_of(info)));
        wanted.sort_by_key(|member| member.id);
        wanted
    }

    /// Whether these members could hold the data and decide: one with weight, and more
    /// than half of all, must be live. A layout of dead members would be the last one.
    fn can_hold(&self, wanted: &[Member]) -> bool {
        let is_live = |peer| self.members.is_live(peer) && !self.foreign.contains_key(&peer);
        let is_there = |member: &&Member| member.id == self.me.id || is_live(member.id);
        let there = wanted.iter().filter(is_there);
        wanted.iter().filter(is_there).any(|member| member.weight > 0) && there.count() > wanted.len() / 2
    }

    fn sees_majority(&self) -> bool {
        let me = self.me.id;
        let deciders = self.layout.voters();
        let members = self.members.beside(deciders);
        let is_ours = |peer| !self.foreign.contains_key(&peer);
        let seen = members.filter(|(member, entry)| {
            member.id == me || entry.is_some_and(|entry| entry.is_live() && is_ours(member.id))
        });
        seen.count() > deciders.len() / 2
    }

    fn fate(&self, member: &Member, entry: Option<&'a MemberEntry>) -> RemovalPlan<'a> {
        let leaves = |info: &PeerInfo| info.leaves || info.is_guest;
        if member.id == self.me.id {
            return RemovalPlan { leaves: leaves(self.me), says: Some(self.me) };
        }
        // Two meshes may have added a peer at the same time, and it belongs to the other.
        if self.foreign.contains_key(&member.id) || self.lost.contains(&member.id) {
            return RemovalPlan { leaves: true, says: None };
        }
        let says = entry.and_then(|entry| entry.info.as_deref());
        let is_linked = entry.is_some_and(|entry| entry.linked);
        RemovalPlan { leaves: says.is_some_and(leaves), says: says.filter(|_| is_linked) }
    }

    /// Peers to be added, each with the time from which it is.
    fn newcomers(&self, exceptions: &Exceptions) -> impl Iterator<Item = (&'a PeerInfo, Duration)> {
        exceptions.peers().filter(|peer| self.layout.member(*peer).is_none()).filter_map(|peer| {
            let entry = self.members.entries.get(&peer)?;
            let is_there = entry.is_live() && entry.health == Health::Alive;
            let info = entry.info.as_deref().filter(|_| is_there)?;
            let is_free = info.mesh.is_none_or(|mesh| mesh == self.layout.mesh) && !self.foreign.contains_key(&peer);
            let fits = !info.is_guest && info.replicas.is_none_or(|replicas| replicas == self.layout.replicas);
            (!info.leaves && is_free && fits).then_some((info, entry.since + SETTLE))
        })
    }
}

/// How many live members propose a change before `me`, counted up to `most`.
pub(super) fn proposer_rank(layout: &Layout, me: PeerId, members: &MemberTable, most: u64) -> u64 {
    let present = &layout.members;
    let is_present = |peer| layout.member(peer).is_some();
    let previous = layout.previous.iter().flatten().map(|member| member.id).filter(|peer| !is_present(*peer));
    let everyone = present.iter().map(|member| member.id).chain(previous);
    let before = everyone.filter(|peer| *peer < me && members.is_live(*peer));
    before.take(most as usize).count() as u64
}

#[cfg(test)]
mod tests {
    use shoal_types::MeshId;
    use shoal_types::PlacementRule;

    use super::*;

    fn info(n: u8) -> PeerInfo {
        PeerInfo {
            id: PeerId::from_bytes([n; 32]),
            name: format!("peer-{n}"),
            zone: "here".into(),
            weight: 100,
            addresses: vec![],
            version: "0".into(),
            incarnation: 1,
            machine: 1,
            pid: 1,
            slots: 2,
            gateway: None,
            leaves: false,
            revision: 0,
            mesh: None,
            replicas: None,
            is_guest: false,
        }
    }

    fn entry(n: u8, health: Health, since: Duration) -> MemberEntry {
        MemberEntry {
            addresses: [].into(),
            incarnation: 1,
            info: Some(info(n).into()),
            health,
            linked: health == Health::Alive,
            since,
        }
    }

    /// A settled layout of the peers 1 to `size`.
    fn layout(size: u8, replicas: u32) -> Layout {
        let members = (1..=size).map(|n| member_of(&info(n))).collect();
        Layout::settled(MeshId::from_bytes([0; 16]), 4, members, replicas)
    }

    fn check(others: &[(u8, Health)], now_s: u64, expected: Option<&[u8]>) {
        check_in(&layout(3, 3), others, now_s, expected);
    }

    fn check_in(layout: &Layout, others: &[(u8, Health)], now_s: u64, expected: Option<&[u8]>) {
        let entries = others.iter().map(|(n, health)| (info(*n).id, entry(*n, *health, Duration::ZERO))).collect();
        let table = MemberTable { entries, ..MemberTable::default() };
        let view = PlannerInput {
            layout,
            members: &table,
            foreign: &BTreeMap::new(),
            lost: &BTreeSet::new(),
            repair_delay: Duration::ZERO,
            balances: true,
            me: &info(1),
            config: &PeerConfig::new(info(1)),
            now: Duration::from_secs(now_s),
            started: Duration::ZERO,
        };
        let next = view.next();
        let change = NextChange::after(None, &view);
        if !view.sees_majority() {
            assert!(next.is_none());
        } else if next.is_some() {
            assert!(change.is_due(view.now));
        } else {
            assert!(!change.is_due(view.now));
            // Nothing is missed before that moment, and something happens then.
            let at = |now| PlannerInput { now, ..view }.next().is_some();
            let moments = (now_s..now_s + 200).map(Duration::from_secs);
            assert_eq!(moments.into_iter().find(|now| at(*now)), change.due);
        }
        let members: Option<Vec<u8>> =
            next.map(|next| next.members.iter().map(|member| member.id.as_bytes()[0]).collect());
        assert_eq!(members.as_deref(), expected);
    }

    #[test]
    fn nothing_changes_while_everyone_is_there() {
        check(&[(2, Health::Alive), (3, Health::Alive)], 1000, None);
    }

    #[test]
    fn a_newcomer_is_taken_in() {
        check(&[(2, Health::Alive), (3, Health::Alive), (4, Health::Alive)], 1, Some(&[1, 2, 3, 4]));
    }

    #[test]
    fn the_dead_stay_for_the_repair_delay_and_then_go() {
        let (four, alive) = (layout(4, 3), [(2, Health::Alive), (3, Health::Alive)]);
        for others in [&[alive[0], alive[1], (4, Health::Dead)][..], &alive] {
            check_in(&four, others, 30, None);
            check_in(&four, others, 61, Some(&[1, 2, 3]));
        }
    }

    #[test]
    fn no_layout_shrinks_by_itself_to_where_it_bears_fewer_failures() {
        // Replicas, members, those alive, and the members that are left.
        let cases = [
            (3, 3, 2, 3),
            (3, 5, 4, 5),
            (3, 5, 3, 5),
            (3, 6, 5, 5),
            (3, 6, 4, 5),
            (3, 9, 7, 7),
            (2, 3, 2, 3),
            (2, 5, 4, 4),
            (1, 3, 2, 3),
            (4, 4, 3, 4),
            (5, 8, 6, 7),
        ];
        for (replicas, size, alive, left) in cases {
            let health = |n| if n <= alive { Health::Alive } else { Health::Dead };
            let others: Vec<(u8, Health)> = (2..=size).map(|n| (n, health(n))).collect();
            let members: Vec<u8> = (1..=left).collect();
            check_in(&layout(size, replicas), &others, 1000, (left < size).then_some(&members[..]));
        }
    }

    #[test]
    fn a_newcomer_replaces_a_member_that_was_kept() {
        check(&[(2, Health::Alive), (3, Health::Dead), (4, Health::Alive)], 61, Some(&[1, 2, 4]));
    }

    #[test]
    fn newcomers_that_die_go_together_and_an_absent_member_with_data_stays() {
        let joint = layout(3, 3).enter_joint(layout(5, 3).members);
        let others = [(2, Health::Alive), (3, Health::Dead), (4, Health::Dead), (5, Health::Suspected)];
        check_in(&joint, &others, 61, Some(&[1, 2, 3]));
    }

    #[test]
    fn who_leaves_goes_at_once_and_not_before_somebody_is_there_to_take_over() {
        let leaving = |n: u8| {
            let mut entry = entry(n, Health::Alive, Duration::ZERO);
            entry.info = Some(PeerInfo { leaves: true, revision: 1, ..info(n) }.into());
            (info(n).id, entry)
        };
        let other = |n: u8, health| (info(n).id, entry(n, health, Duration::ZERO));
        let layout = layout(3, 3);
        let me = PeerInfo { leaves: true, revision: 1, ..info(1) };
        let next = |me: &PeerInfo, others: [(PeerId, MemberEntry); 2], now_s| {
            let members = MemberTable { entries: others.into_iter().collect(), ..MemberTable::default() };
            let (config, foreign) = (PeerConfig::new(info(1)), BTreeMap::new());
            let (now, started) = (Duration::from_secs(now_s), Duration::ZERO);
            let view = PlannerInput {
                layout: &layout,
                me,
                members: &members,
                foreign: &foreign,
                lost: &BTreeSet::new(),
                repair_delay: Duration::ZERO,
                balances: true,
                config: &config,
                now,
                started,
            };
            view.next().map(|next| next.members.iter().map(|member| member.id.as_bytes()[0]).collect::<Vec<_>>())
        };
        assert_eq!(next(&info(1), [leaving(2), other(3, Health::Alive)], 1), Some(vec![1, 3]));
        assert_eq!(next(&me, [leaving(2), other(3, Health::Alive)], 1), Some(vec![3]));
        // The only member that stays is dead.
        assert_eq!(next(&me, [leaving(2), other(3, Health::Dead)], 1), None);
        assert_eq!(next(&me, [leaving(2), other(3, Health::Dead)], 61), None);
        // With the dead one, the last that stays would have no quorum.
        assert_eq!(next(&info(1), [leaving(2), other(3, Health::Dead)], 61), Some(vec![1]));
        assert_eq!(next(&me, [leaving(2), leaving(3)], 1), None);
    }

    #[test]
    fn a_plan_that_follows_the_changes_is_the_one_made_from_all_members() {
        let (layout, me, mut table) = (layout(7, 3), info(1), MemberTable::default());
        let (config, foreign, lost) = (PeerConfig::new(info(1)), BTreeMap::new(), BTreeSet::new());
        let (mut followed, mut moments) = (None, BTreeSet::new());
        for step in 0..1_000u64 {
            let now = Duration::from_secs(step);
            // Now and then more changes than the table remembers.
            for change in 0..if step % 50 == 0 { 500 } else { step % 3 } {
                let [n, kind, ..] = *blake3::hash(&(step << 16 | change).to_le_bytes()).as_bytes();
                let n = 2 + n % 8;
                let says = |info: PeerInfo| MemberEntry { info: Some(info.into()), ..entry(n, Health::Alive, now) };
                let entry = match kind % 16 {
                    0 => None,
                    1 => Some(says(PeerInfo { leaves: true, revision: 1, ..info(n) })),
                    2 => Some(says(PeerInfo { weight: 0, ..info(n) })),
                    3 => Some(entry(n, Health::Suspected, now)),
                    4..10 => Some(entry(n, Health::Dead, now)),
                    _ => Some(entry(n, Health::Alive, now)),
                };
                table.set(info(n).id, entry);
            }
            let view = PlannerInput {
                layout: &layout,
                me: &me,
                members: &table,
                foreign: &foreign,
                lost: &lost,
                repair_delay: Duration::ZERO,
                balances: true,
                config: &config,
                now,
                started: Duration::ZERO,
            };
            let (next, anew) = (NextChange::after(followed.take(), &view), NextChange::after(None, &view));
            assert!(next.exceptions.peers().eq(anew.exceptions.peers()), "step {step}");
            assert_eq!(view.next_change(&next.exceptions), anew.due, "step {step}");
            moments.insert(anew.due);
            followed = Some(next);
        }
        assert!(moments.len() > 10);
    }

    /// Plans for the live peers 1 to `peers` in three zones, of which `size` are members under the rule `present`.
    /// Returns the size and the rule of the next layout.
    fn plan_zones((size, present): (u8, PlacementRule), peers: u8) -> Option<(usize, PlacementRule)> {
        let zoned = |n: u8| PeerInfo { zone: (n % 3).to_string(), ..info(n) };
        let members = (1..=size).map(|n| member_of(&zoned(n))).collect();
        let layout = Layout { members, rule: present, ..layout(0, 3) };
        let live = |n| MemberEntry { info: Some(zoned(n).into()), ..entry(n, Health::Alive, Duration::ZERO) };
        let entries = (2..=peers).map(|n| (info(n).id, live(n))).collect();
        let view = PlannerInput {
            layout: &layout,
            me: &zoned(1),
            members: &MemberTable { entries, ..MemberTable::default() },
            foreign: &BTreeMap::new(),
            lost: &BTreeSet::new(),
            config: &PeerConfig::new(info(1)),
            repair_delay: Duration::ZERO,
            balances: true,
            now: Duration::from_secs(1),
            started: Duration::ZERO,
        };
        let next = view.next();
        assert_eq!(NextChange::after(None, &view).is_due(view.now), next.is_some());
        next.map(|next| (next.members.len(), next.rule))
    }

    #[test]
    fn names_are_balanced_where_it_makes_a_difference() {
        use PlacementRule::{Balanced, Legacy};
        assert_eq!(plan_zones((6, Legacy), 6), None);
        assert_eq!(plan_zones((6, Legacy), 7), Some((7, Balanced)));
        assert_eq!(plan_zones((9, Legacy), 9), Some((9, Balanced)));
        assert_eq!(plan_zones((9, Balanced), 9), None);
    }

    #[test]
    fn a_minority_drops_nobody() {
        check(&[], 1000, None);
        check(&[(2, Health::Dead), (3, Health::Dead)], 1000, None);
        check(&[(4, Health::Alive), (5, Health::Alive)], 1000, None);
    }

    #[test]
    fn the_smallest_live_members_come_first() {
        let layout = Layout {
            members: [1u8, 3, 5].iter().map(|n| member_of(&info(*n))).collect(),
            previous: Some([2u8, 3, 4].iter().map(|n| member_of(&info(*n))).collect()),
            ..layout(0, 3)
        };
        let health = |n| if n == 3 { Health::Dead } else { Health::Alive };
        let entries = (1..=5).map(|n| (info(n).id, entry(n, health(n), Duration::ZERO))).collect();
        let members = MemberTable { entries, ..MemberTable::default() };
        let turns: Vec<u64> = (1..=5).map(|n| proposer_rank(&layout, info(n).id, &members, 9)).collect();
        assert_eq!(turns, [0, 1, 2, 2, 3]);
        assert_eq!(proposer_rank(&layout, info(5).id, &members, 2), 2);
    }
}
