//! Decides from the survivors' answers whether a mesh needs a recovery, and with which layout it goes on.
//! See `docs/design/recovery.md`.

use std::collections::{BTreeMap, BTreeSet};

use shoal_placement::{AcceptorGroup, FaultTolerance, PlacementKey};
use shoal_types::{Error, Layout, Member, PeerId, RecoveryRecord, Result, Survivor};

/// A recovered layout has a multiple of this as its version. The lost members may have gone on by themselves, but not
/// by half as many versions.
const VERSION_STEP: u64 = 1_000_000;

/// Names that are sampled to estimate shares.
const SAMPLED_NAMES: u64 = 20_000;

/// How the survivors go on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RecoveryPlan {
    /// The latest layout that any survivor knows.
    pub base: Layout,
    /// Its members that are given up.
    pub lost: Vec<Member>,
    pub record: RecoveryRecord,
}

/// The shares of all names that a recovery puts at risk, in millionths.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NamesAtRisk {
    /// None of their acceptors has survived.
    pub lost_ppm: u32,
    /// Some have, but the lost ones were a majority: only these may have known the last write.
    pub outdated_ppm: u32,
}

impl RecoveryPlan {
    /// Plans from what the peers within reach have answered, `me` among them. `named` are the members that the operator
    /// takes for lost; `None` stands for all that do not answer.
    ///
    /// # Errors
    /// [`Error::Invalid`] if the mesh needs no recovery, if `named` are not exactly the members that are gone, or if
    /// the survivors cannot hold data.
    pub fn new(
        me: PeerId,
        ours: &Layout,
        answers: &BTreeMap<PeerId, Survivor>,
        named: Option<&[PeerId]>,
    ) -> Result<Self> {
        let layouts = answers.values().filter_map(|answer| answer.layout.as_ref());
        let base = layouts.filter(|it| it.mesh == ours.mesh).max_by_key(|it| it.version).unwrap_or(ours);
        let records = answers.values().filter_map(|answer| answer.record.as_ref());
        let records: Vec<&RecoveryRecord> = records.filter(|record| record.layout.mesh == base.mesh).collect();
        let mut given_up: BTreeSet<PeerId> = records.iter().flat_map(|record| &record.given_up).copied().collect();
        let latest = records.iter().map(|record| record.layout.version).fold(base.version, u64::max);

        let everyone: BTreeMap<PeerId, &Member> = base.groups().flatten().map(|member| (member.id, member)).collect();
        let survives =
            |peer: &PeerId| everyone.contains_key(peer) && answers.contains_key(peer) && !given_up.contains(peer);
        if !survives(&me) {
            return Err(Error::invalid(
                "this peer is no member of the mesh",
                "run the command on a surviving member, or on a guest",
            ));
        }
        let lost: Vec<Member> = everyone.values().filter(|it| !survives(&it.id)).map(|it| Member::clone(it)).collect();
        if let Some(peer) = named.into_iter().flatten().find(|peer| survives(peer)) {
            let what = format!("{} is alive, and is not given up", everyone[peer].name);
            return Err(Error::invalid(what, "name only members that are lost for good; see them with: shoal status"));
        }
        // A recovery that was begun has frozen registers, and only another one ends that.
        if latest == base.version && has_quorum(base, |peer| !survives(&peer)) {
            let (alive, all) = (everyone.len() - lost.len(), everyone.len());
            let what = format!("the mesh has its quorum and needs no recovery: {alive} of {all} members are alive");
            return Err(Error::invalid(what, "it replaces dead members by itself; see: shoal status"));
        }
        let survivors: Vec<&Survivor> = answers.iter().filter(|(peer, _)| survives(peer)).map(|(_, it)| it).collect();
        for member in lost.iter().filter(|member| !given_up.contains(&member.id)) {
            require_gone(member, &survivors)?;
        }
        if let Some(named) = named {
            require_named(named, &lost, &given_up)?;
        }
        let version = latest.saturating_add(VERSION_STEP / 2).checked_next_multiple_of(VERSION_STEP);
        let layout = layout_of(base, &survivors, version)?;
        given_up.extend(lost.iter().map(|member| member.id));
        Ok(Self { base: base.clone(), lost, record: RecoveryRecord { layout, given_up } })
    }

    /// Estimates from the placement alone. In a joint layout the old acceptors count, since the new ones may not have
    /// a name yet. Takes some 50 ms.
    pub fn names_at_risk(&self) -> NamesAtRisk {
        let group = AcceptorGroup::new(self.base.voters(), self.base.voters_rule(), self.base.register_owners());
        let mut lost = 0;
        let mut outdated = 0;
        for sample in 0..SAMPLED_NAMES {
            let key = PlacementKey::from_u64(sample.wrapping_mul(0x9e37_79b9_7f4a_7c15));
            let acceptors = group.acceptors(key);
            match acceptors.iter().filter(|peer| self.record.given_up.contains(peer)).count() {
                gone if gone == acceptors.len() => lost += 1,
                gone if gone > acceptors.len() / 2 => outdated += 1,
                _ => {}
            }
        }
        let ppm = |count: u64| (count * 1_000_000 / SAMPLED_NAMES) as u32;
        NamesAtRisk { lost_ppm: ppm(lost), outdated_ppm: ppm(outdated) }
    }
}

/// Whether the others can decide the next layout, and every name.
fn has_quorum(layout: &Layout, is_lost: impl Fn(PeerId) -> bool) -> bool {
    let voters = layout.voters();
    let acceptors = layout.register_owners_among(voters);
    let alive = voters.iter().filter(|member| !is_lost(member.id)).count();
    alive > voters.len() / 2
        && FaultTolerance::new(voters, layout.voters_rule(), acceptors).outage(is_lost).is_tolerated()
}

fn require_gone(member: &Member, survivors: &[&Survivor]) -> Result<()> {
    match survivors.iter().find(|survivor| survivor.alive.contains(&member.id)) {
        Some(witness) => Err(Error::invalid(
            format!("{} does not answer, but {} still takes it for alive", member.name, witness.member.name),
            "a death is known after some seconds: try again; if it is alive, see why it is not reached: shoal doctor",
        )),
        None => Ok(()),
    }
}

fn require_named(named: &[PeerId], lost: &[Member], given_up: &BTreeSet<PeerId>) -> Result<()> {
    let is_lost = |peer: &PeerId| given_up.contains(peer) || lost.iter().any(|member| member.id == *peer);
    if let Some(peer) = named.iter().find(|peer| !is_lost(peer)) {
        let what = format!("peer {} is no member of the mesh", peer.short());
        return Err(Error::invalid(what, "see the members with: shoal status"));
    }
    match lost.iter().find(|member| !named.contains(&member.id)) {
        Some(member) => Err(Error::invalid(
            format!("{} does not answer either, and is not named as lost", member.name),
            "start it again, or give it up too",
        )),
        None => Ok(()),
    }
}

/// The settled layout of the survivors. Each keeps the version in which it joined, and so its registers.
fn layout_of(base: &Layout, survivors: &[&Survivor], version: Option<u64>) -> Result<Layout> {
    // Ballots have 32 bits for the version.
    let version = version
        .filter(|version| *version < u64::from(u32::MAX) - VERSION_STEP)
        .ok_or_else(|| Error::invalid("this mesh has used up its layout versions", "copy its data to a new mesh"))?;
    let member = |survivor: &&Survivor| Member {
        since: base.since(survivor.member.id).unwrap_or(version),
        ..survivor.member.clone()
    };
    let mut members: Vec<Member> = survivors.iter().map(member).collect();
    members.sort_by_key(|member| member.id);
    if members.iter().all(|member| member.weight == 0) {
        let hint = "give one a weight, and run the command again: shoal weight 100 MEMBER --no-wait";
        return Err(Error::invalid("no survivor has a weight, so none could hold data", hint));
    }
    Ok(Layout::settled(base.mesh, version, members, base.replicas))
}

#[cfg(test)]
mod tests {
    use shoal_mocks::info;
    use shoal_types::MeshId;

    use super::*;
    use crate::membership::role::member_of;

    fn layout(count: u8) -> Layout {
        let members = (1..=count).map(|n| Member { since: 1, weight: 100, ..member_of(&info(n)) }).collect();
        Layout::settled(MeshId::from_bytes([1; 16]), 7, members, 3)
    }

    /// The first `alive` members answer.
    fn answers(layout: &Layout, alive: usize) -> BTreeMap<PeerId, Survivor> {
        let answer = |member: &Member| {
            (member.id, Survivor { member: member.clone(), layout: Some(layout.clone()), record: None, alive: vec![] })
        };
        layout.members[..alive].iter().map(answer).collect()
    }

    fn plan(count: u8, alive: usize, named: Option<&[PeerId]>) -> Result<RecoveryPlan> {
        RecoveryPlan::new(info(1).id, &layout(count), &answers(&layout(count), alive), named)
    }

    #[test]
    fn only_a_mesh_that_cannot_go_on_is_recovered() {
        for (count, alive, is_needed) in [(2, 2, false), (2, 1, true), (3, 2, false), (5, 3, false), (7, 4, true)] {
            assert_eq!(plan(count, alive, None).is_ok(), is_needed, "{alive} of {count}");
        }
        let ids = |numbers: &[u8]| numbers.iter().map(|n| info(*n).id).collect::<Vec<_>>();
        for (named, why) in [(ids(&[2, 3, 4, 5]), "is alive"), (ids(&[3, 4]), "not named"), (ids(&[9]), "no member")] {
            assert!(plan(5, 2, Some(&named)).unwrap_err().to_string().contains(why), "{why}");
        }
        let mut doubting = answers(&layout(5), 2);
        doubting.get_mut(&info(2).id).unwrap().alive.push(info(5).id);
        let refusal = RecoveryPlan::new(info(1).id, &layout(5), &doubting, None).unwrap_err();
        assert!(refusal.to_string().contains("takes it for alive"), "{refusal}");
    }

    #[test]
    fn a_recovery_that_was_begun_is_finished_by_a_later_one_even_if_the_lost_are_back() {
        let first = plan(5, 2, None).unwrap();
        let mut back = answers(&layout(5), 5);
        back.get_mut(&info(2).id).unwrap().record = Some(first.record.clone());
        let second = RecoveryPlan::new(info(1).id, &layout(5), &back, None).unwrap();
        assert_eq!((first.record.layout.version, second.record.layout.version), (VERSION_STEP, 2 * VERSION_STEP));
        assert_eq!((second.lost, second.record.layout.members), (first.lost, first.record.layout.members));
    }

    #[test]
    fn names_are_at_risk_where_the_lost_were_a_majority_of_their_acceptors() {
        let risk = |count, alive| plan(count, alive, None).unwrap().names_at_risk();
        assert_eq!(risk(2, 1), NamesAtRisk { lost_ppm: 0, outdated_ppm: 0 });
        assert_eq!(risk(5, 2), NamesAtRisk { lost_ppm: 0, outdated_ppm: 1_000_000 });
        // One member of ten is an acceptor of half of the names.
        let NamesAtRisk { lost_ppm, outdated_ppm } = risk(10, 1);
        assert!((470_000..530_000).contains(&lost_ppm) && lost_ppm + outdated_ppm == 1_000_000, "{lost_ppm}");
    }
}
