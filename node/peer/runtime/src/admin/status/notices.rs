//! Notices for operators: what is wrong or in progress, most urgent first.

use std::collections::BTreeSet;

use shoal_cluster::layout::tolerance;
use shoal_types::{Caller, DiskState, Error, Health, Layout, MemberStatus, PeerId};

use crate::services::Services;

/// Giving a member up is offered only after so long an absence: a restart or an update takes less.
const LOST_AFTER_MS: u64 = 15 * 60_000;

impl Services {
    pub(super) fn notices(
        &self,
        caller: &Caller,
        members: &[MemberStatus],
        unlinked: &BTreeSet<PeerId>,
        refusals: Vec<(String, String)>,
        disk: &DiskState,
    ) -> Vec<String> {
        let layout = self.layout();
        let outlook = layout.as_ref().map(|layout| self.outlook(layout, members)).unwrap_or_default();
        let mut notices: Vec<String> = of_disk(disk).into_iter().collect();
        let unresponsive = &self.chunks.circuit_breaker.unresponsive(self.ports.clock.now());
        // Those that turn this peer away are alive, whatever it takes them for.
        let away = members.iter().filter(|member| member.in_layout && member.health != Health::Alive);
        notices.extend(away.filter_map(|member| {
            let why = self.ports.transport.refusal_by(member.id)?;
            Some(format!("{} runs, and refuses this peer: {why}; mend that, and give no member up", member.info.name))
        }));
        notices.extend(of_members(members, &ImpairedMembers { unlinked, unresponsive }, &outlook));
        let sick = self.disks.sick();
        notices.extend(members.iter().filter(|member| !member.is_self).filter_map(|member| {
            let why = &sick.get(&member.id)?.why;
            Some(format!("the disk of {} failed ({why}): other members take its replicas and tasks", member.info.name))
        }));
        notices.extend(self.layout_notice(members));
        if self.membership.secrets.look(|secrets| secrets.previous.is_some()) {
            notices.push(
                "the secret is being changed: the one before admits too until all members know the new one".into(),
            );
        }
        notices.extend(self.streams.notices(caller));
        notices.extend(self.foreign_cluster_notice());
        notices.extend(refusals.iter().map(|(address, why)| of_refusal(address, why)));
        notices.extend(self.relay_notices(members));
        notices
    }

    fn outlook(&self, layout: &Layout, members: &[MemberStatus]) -> Outlook {
        let is_gone = |member: &&MemberStatus| matches!(member.health, Health::Dead | Health::Leaving);
        let has_weight = |peer: &PeerId| layout.member(*peer).is_some_and(|member| member.weight > 0);
        let gone = members.iter().filter(is_gone).filter(|member| !member.info.leaves).map(|member| member.id);
        let is_smallest = !layout.is_joint() && tolerance::holders(&layout.members) <= tolerance::holders_min(layout);
        let repair_delay_secs = self.settings_of(layout.mesh).repair_delay().as_secs();
        Outlook {
            replicas: layout.replicas as usize,
            repair_delay_secs,
            removal_secs: repair_delay_secs.max(self.config.timing.repair_delay.as_secs()),
            kept: gone.filter(|peer| is_smallest && has_weight(peer)).collect(),
            names: if self.layouts.names_have_quorum() { NameQuorums::All } else { NameQuorums::NotAll },
            refusing: members
                .iter()
                .map(|it| it.id)
                .filter(|id| self.ports.transport.refusal_by(*id).is_some())
                .collect(),
        }
    }

    /// What this peer's search for a mesh, or its joint layout, waits for.
    fn layout_notice(&self, members: &[MemberStatus]) -> Option<String> {
        let Some(layout) = self.layout() else {
            let join = &self.config.join;
            return Some(match self.ports.transport.earlier_release_at() {
                _ if !join.is_empty() => format!("this peer is looking for its mesh at {}", join.join(", ")),
                None => "this peer is looking for its mesh".into(),
                Some(address) => format!(
                    "this peer founds no mesh, because the peer at {address} runs an earlier release and may be in its \
                     mesh: stop all peers, upgrade them, and start them again. To found another mesh: shoal up --new"
                ),
            });
        };
        if self.is_frozen(layout.id()) {
            let frozen = "a recovery has begun, and no name is read or changed until it ends";
            return Some(format!("{frozen}; if it was interrupted, run it again: shoal recover"));
        }
        if !layout.is_joint() {
            return None;
        }
        let waits = self.layouts.transition_error().and_then(|why| waits(&why, members)).unwrap_or_default();
        Some(format!("layout {} is being taken up: data is moving to its new owners{waits}", layout.version))
    }

    fn foreign_cluster_notice(&self) -> Option<String> {
        let met = self.layouts.foreign_cluster()?;
        let (mesh, replicas) = (met.theirs.mesh.short(), met.theirs.replicas);
        let ours = self.layout().map(|layout| layout.replicas).filter(|ours| *ours != replicas);
        Some(match (met.stay_apart, ours) {
            (true, Some(ours)) => format!(
                "another mesh ({mesh}) with the same secret is reachable, which keeps {replicas} copies of each chunk, \
             and this one {ours}: both hold data, or were started with --replicas, and they stay apart; copy the data \
             of one over, and start its peers with empty directories and without --replicas or MeshBuilder::replicas"
            ),
            (true, None) => format!(
                "another mesh ({mesh}) with the same secret is reachable, and both hold data: they stay apart; \
             copy the data of one over, and start its peers with empty directories"
            ),
            (false, _) => {
                format!(
                    "another mesh ({mesh}) with the same secret has been met: one that holds no data joins the other"
                )
            }
        })
    }
}

/// A connection that failed, or one that was refused. Of the latter only the host is
/// known.
fn of_refusal(address: &str, why: &str) -> String {
    let why = why.strip_prefix(address).and_then(|why| why.strip_prefix(": ")).unwrap_or(why);
    let has_port = address.rsplit_once(':').is_some_and(|(_, port)| port.parse::<u16>().is_ok());
    match has_port {
        true => format!("no link to {address}: {why}"),
        false => format!("somebody at {address} was not let in: {why}"),
    }
}

/// What is wrong with this peer's disk, and what to do.
fn of_disk(disk: &DiskState) -> Option<String> {
    match disk {
        DiskState::Fine => None,
        DiskState::Full { free_bytes, needed_bytes } => Some(format!(
            "the disk of this peer is full ({free_bytes} bytes free, {needed_bytes} needed): it takes no new chunks; \
             make room on it (shoal rm, then shoal gc), or add a peer"
        )),
        DiskState::FullForNames { free_bytes, needed_bytes } => Some(format!(
            "the disk of this peer is too full even for names ({free_bytes} bytes free, {needed_bytes} needed): it takes \
             only removals; make room on it (shoal rm, then shoal gc)"
        )),
        DiskState::Failed { why } => Some(format!(
            "the disk of this peer failed ({why}): fix or replace it; after a failed sync, restart this peer"
        )),
        DiskState::Gone { why } => Some(format!("the data directory of this peer is gone ({why}): the peer stops")),
    }
}

/// Members that are alive and cannot be used fully.
struct ImpairedMembers<'a> {
    /// Without a link to this peer.
    unlinked: &'a BTreeSet<PeerId>,
    /// Does not acknowledge copies.
    unresponsive: &'a BTreeSet<PeerId>,
}

/// What becomes of absent members.
#[derive(Default)]
struct Outlook {
    replicas: usize,
    /// After so long others replace their replicas.
    repair_delay_secs: u64,
    /// After so long they leave the layout.
    removal_secs: u64,
    /// These never do so by themselves: the mesh would bear fewer failures.
    kept: BTreeSet<PeerId>,
    names: NameQuorums,
    /// These run, and turn this peer away.
    refusing: BTreeSet<PeerId>,
}

/// Which names are certain to have a majority of their acceptors alive.
#[derive(Clone, Copy, Default)]
enum NameQuorums {
    #[default]
    All,
    NotAll,
}

/// Says what the live members cannot decide. The layout needs a majority of all, and a name one of its acceptors.
fn of_quorums(alive: usize, all: usize, names: NameQuorums, remedy: &str) -> Option<String> {
    let consequence = match (alive * 2 > all || all == 0, names) {
        (true, NameQuorums::All) => return None,
        (true, NameQuorums::NotAll) => {
            "too few for some names: these may lack their quorum, and listings fail until more members return"
        }
        (false, NameQuorums::All) => {
            "too few to add or remove a member: every name still has its quorum, so reads and writes go on"
        }
        (false, NameQuorums::NotAll) => {
            "too few to decide: names without a quorum are neither read nor changed, and no member is added or removed"
        }
    };
    Some(format!("{alive} of {all} members are alive, {consequence}; {remedy}"))
}

/// Says how to get a quorum back. Giving members up loses data, so it is offered only if all that are missing have been
/// dead for long, and none of them is known to run.
fn quorum_remedy(members: &[MemberStatus], refusing: &BTreeSet<PeerId>) -> &'static str {
    let is_gone = |member: &MemberStatus| matches!(member.health, Health::Dead | Health::Leaving);
    let seems_lost = |it: &MemberStatus| is_gone(it) && it.since_ms >= LOST_AFTER_MS && !refusing.contains(&it.id);
    let mut missing = members.iter().filter(|it| it.in_layout && it.health != Health::Alive).peekable();
    match missing.peek().is_some() && missing.all(seems_lost) {
        true => "start the others again; if they are lost for good: shoal recover",
        false => "start the others again, or see why they are not reached: docs/operate/troubleshooting.md#no-quorum",
    }
}

/// Members of the layout that are missing, and the consequences. Others take the place
/// of a dead one if enough are left: `replicas` at least, and more than half of all.
fn of_members(members: &[MemberStatus], unreached: &ImpairedMembers<'_>, outlook: &Outlook) -> Vec<String> {
    let belonging: Vec<&MemberStatus> = members.iter().filter(|member| member.in_layout).collect();
    let alive: Vec<_> = belonging.iter().filter(|member| member.health == Health::Alive).collect();
    let keeping = alive.iter().filter(|member| member.info.weight > 0).count();
    let (all, alive) = (belonging.len(), alive.len());
    // A member votes until it has handed its data over.
    let voting = alive + belonging.iter().filter(|it| it.health == Health::Leaving && it.info.leaves).count();
    let decides = voting * 2 > all;
    let mut notices = Vec::from_iter(of_quorums(voting, all, outlook.names, quorum_remedy(members, &outlook.refusing)));
    let copies = match (keeping >= outlook.replicas, outlook.repair_delay_secs) {
        (true, 0) => "others make copies in its place".into(),
        (true, secs) => format!("others make copies in its place once it has been away for {}", format_delay(secs)),
        (false, _) => "nobody is left to make the copies that it has".into(),
    };
    let delay = format_delay(outlook.removal_secs);
    for member in belonging {
        let name = &member.info.name;
        let may_be_lost = member.since_ms >= LOST_AFTER_MS;
        let remedy = match outlook.repair_delay_secs > 0 && may_be_lost {
            true => format!("; if it is lost for good: shoal leave --lost {name}"),
            false => String::new(),
        };
        match member.health {
            Health::Dead | Health::Leaving if decides && outlook.kept.contains(&member.id) => {
                let state = if member.health == Health::Dead { "is dead" } else { "has stopped" };
                let remedy = match may_be_lost {
                    true => format!(", add a peer in its place, or give it up (shoal leave --lost {name})"),
                    false => String::new(),
                };
                notices.push(format!(
                    "{name} {state}; {copies}. It stays a member, since a smaller mesh would bear fewer failures, and \
                     no space is freed meanwhile: start it again{remedy}"
                ));
            }
            Health::Dead if !decides => notices.push(format!("{name} is dead")),
            Health::Dead => notices.push(format!(
                "{name} is dead; {copies}, and the layout goes on without it once it has been dead for {delay}{remedy}"
            )),
            Health::Leaving if member.info.leaves => {
                notices.push(format!("{name} is leaving: it goes once others keep what it holds"));
            }
            Health::Leaving if !decides => notices.push(format!("{name} has stopped")),
            Health::Leaving => {
                notices.push(format!("{name} has stopped; {copies}, and the layout waits for it for {delay}{remedy}"))
            }
            Health::Suspected => notices.push(format!("{name} does not answer")),
            Health::Alive if alive > 2 && unreached.unlinked.contains(&member.id) => notices.push(format!(
                "there is no link to {name}, which is alive for others: no change of members comes to its end \
                 without; see whether one of the two can be reached at its addresses (shoal doctor). A peer with \
                 links to both relays for them"
            )),
            Health::Alive if unreached.unresponsive.contains(&member.id) => notices.push(format!(
                "{name} does not acknowledge the copies that are put: others take them where there are others, and it \
                 is tried again now and then; see whether its disk hangs"
            )),
            Health::Alive => {}
        }
    }
    notices
}

/// Formats seconds in the largest unit of which they are two or more, exactly.
fn format_delay(secs: u64) -> String {
    let units = [(86_400, "d"), (3_600, "h"), (60, "min")];
    let (size, unit) =
        units.into_iter().find(|(size, _)| secs > *size && secs.is_multiple_of(*size)).unwrap_or((1, "s"));
    format!("{} {unit}", secs / size)
}

/// What a joint layout waits for, if time alone does not help.
fn waits(why: &Error, members: &[MemberStatus]) -> Option<String> {
    let name = |peer: &PeerId| {
        let member = members.iter().find(|member| member.id == *peer);
        member.map_or_else(|| peer.short(), |member| member.info.name.clone())
    };
    match why {
        Error::DiskFull { peer, .. } => {
            let name = name(peer);
            Some(format!(
                "; the disk of {name} has no room for its share: make some, give it less (shoal weight), or \
                 remove it again (shoal leave {name})"
            ))
        }
        Error::DiskFailed { peer, .. } => {
            let name = name(peer);
            Some(format!("; the disk of {name} failed: replace it, or remove the peer (shoal leave {name})"))
        }
        Error::NoQuorum { .. } => Some("; the old members stay until more members are reachable".into()),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use shoal_mocks::info;

    use super::*;

    fn member(n: u8, health: Health) -> MemberStatus {
        let info = info(n);
        MemberStatus { id: info.id, in_layout: true, share_ppm: 0, is_self: n == 1, health, info, since_ms: 0 }
    }

    fn told(health: &[Health], replicas: usize) -> Vec<String> {
        let members: Vec<MemberStatus> = (1u8..).zip(health).map(|(n, health)| member(n, *health)).collect();
        let one = |at: usize| members.get(at).map(|member| member.id).into_iter().collect();
        let outlook = Outlook { replicas, removal_secs: 60, ..Outlook::default() };
        of_members(&members, &ImpairedMembers { unlinked: &one(1), unresponsive: &one(2) }, &outlook)
    }

    #[test]
    fn what_comes_of_a_death_depends_on_who_is_left() {
        use Health::{Alive, Dead, Leaving};
        let made = told(&[Alive, Dead, Leaving, Alive, Alive, Alive], 3);
        assert!(made.iter().all(|one| one.contains("others make copies") && one.contains("60 s")), "{made:?}");
        let none = told(&[Alive, Dead, Alive], 3);
        assert!(none[0].contains("nobody is left") && none[0].contains("60 s"), "{none:?}");
        assert!(none[1].contains("does not acknowledge"), "{none:?}");
        let few = told(&[Alive, Dead, Leaving], 3);
        assert!(few[0].starts_with("1 of 3 members are alive, too few"), "{few:?}");
        assert_eq!(few[1..].iter().filter(|told| told.contains("copies") || told.contains("60 s")).count(), 0);
        assert_eq!(few.len(), 3);
        assert!(told(&[Alive, Alive, Alive], 3)[0].contains("no link"), "others see it");
        assert_eq!(told(&[Alive, Alive], 2), Vec::<String>::new(), "there are no others");
    }

    #[test]
    fn a_recovery_is_offered_only_if_all_missing_members_have_long_been_dead() {
        let mut members = [member(1, Health::Alive), member(2, Health::Dead), member(3, Health::Dead)];
        let is_offered = |members: &[MemberStatus], refusing: &[PeerId]| {
            quorum_remedy(members, &refusing.iter().copied().collect()).contains("shoal recover")
        };
        members[1].since_ms = LOST_AFTER_MS;
        assert!(!is_offered(&members, &[]));
        members[2].since_ms = LOST_AFTER_MS;
        assert!(is_offered(&members, &[]));
        assert!(!is_offered(&members, &[members[2].id]));
        members[2].health = Health::Suspected;
        assert!(!is_offered(&members, &[]));
    }

    #[test]
    fn a_member_that_hands_its_data_over_counts_for_the_majority() {
        let mut members = [member(1, Health::Alive), member(2, Health::Leaving), member(3, Health::Dead)];
        members[1].info.leaves = true;
        let none = &BTreeSet::new();
        let told = of_members(&members, &ImpairedMembers { unlinked: none, unresponsive: none }, &Outlook::default());
        assert!(told.iter().all(|notice| !notice.contains("too few")), "{told:?}");
    }

    #[test]
    fn a_long_delay_is_told_in_hours_with_the_way_to_end_it() {
        let (none, secs) = (&BTreeSet::new(), 15 * 3_600);
        let outlook = Outlook { replicas: 2, repair_delay_secs: secs, removal_secs: secs, ..Outlook::default() };
        for health in [Health::Dead, Health::Leaving] {
            let mut members = [member(1, Health::Alive), member(2, Health::Alive), member(3, health)];
            let early = of_members(&members, &ImpairedMembers { unlinked: none, unresponsive: none }, &outlook);
            assert!(!early[0].contains("--lost"), "{early:?}");
            members[2].since_ms = LOST_AFTER_MS;
            let told = of_members(&members, &ImpairedMembers { unlinked: none, unresponsive: none }, &outlook);
            let end = format!("for 15 h; if it is lost for good: shoal leave --lost {}", members[2].info.name);
            assert!(told[0].contains("away for 15 h") && told[0].ends_with(&end), "{told:?}");
        }
    }

    #[test]
    fn who_was_turned_away_is_told_from_who_is_not_reached() {
        assert_eq!(of_refusal("10.0.0.7:7400", "10.0.0.7:7400: refused"), "no link to 10.0.0.7:7400: refused");
        assert_eq!(of_refusal("10.0.0.7", "another secret"), "somebody at 10.0.0.7 was not let in: another secret");
    }

    #[test]
    fn a_layout_that_waits_for_a_disk_says_whose_it_is() {
        let members = [member(1, Health::Alive), member(2, Health::Alive)];
        let full = Error::DiskFull { peer: members[1].id, free_bytes: 1, needed_bytes: 2 };
        let name = &members[1].info.name;
        assert!(waits(&full, &members).unwrap().contains(&format!("shoal leave {name}")));
        let unready = Error::NotReady { peer: members[1].id, why: String::new() };
        assert_eq!(waits(&unready, &members), None);
    }
}
