//! The layout: the members of the mesh, and the share of each.

mod placement_rule;

pub use placement_rule::PlacementRule;
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize};

use crate::{MeshId, PeerId};

/// One member of a layout.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Member {
    pub id: PeerId,
    /// A name for people; by default the host's name.
    pub name: String,
    /// Peers that may fail together (a rack, a room, a provider). Replicas
    /// go to distinct zones while there are enough.
    pub zone: String,
    /// Its share of the data relative to the others'. 0 holds none.
    pub weight: u32,
    /// The revision of the member's attributes from which this was made.
    pub revision: u64,
    /// The layout version in which it joined. A member that left and returns has a later one:
    /// the register state that it had before is discarded.
    pub since: u64,
}

/// A version of the mesh's membership, by which data is placed.
///
/// Linearizable: version `v + 1` is decided by a majority of the members of version `v`, or of
/// those being replaced while it is joint. The owners of a key are a pure function of this
/// value. So two peers with the same version agree on them without asking.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Layout {
    pub mesh: MeshId,
    /// Never `u64::MAX`, so that there is a next one.
    #[serde(deserialize_with = "version")]
    pub version: u64,
    /// Sorted by id, distinct.
    #[serde(deserialize_with = "group")]
    pub members: Vec<Member>,
    /// The members being replaced. While they are here the layout is *joint*: register quorums
    /// are needed among both groups, reads look in both, and writes go to both.
    #[serde(deserialize_with = "previous")]
    pub previous: Option<Vec<Member>>,
    /// Copies of each chunk (R), capped by the number of members: 1–7. Placement depends on it,
    /// so the founder of the mesh sets it for all later versions.
    #[serde(deserialize_with = "replicas")]
    pub replicas: u32,
    /// The rule that chooses the acceptors among `members`.
    pub rule: PlacementRule,
    /// The rule among `previous`. It has no meaning unless the layout is joint.
    pub previous_rule: PlacementRule,
}

/// Identifies a layout. Versions of two meshes do not compare.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct LayoutId {
    pub mesh: MeshId,
    pub version: u64,
}

impl Layout {
    /// The default number of copies of each chunk.
    pub const REPLICAS: u32 = 3;
    pub const REPLICAS_MAX: u32 = 7;

    pub fn id(&self) -> LayoutId {
        LayoutId { mesh: self.mesh, version: self.version }
    }

    /// The first version: a mesh of one peer, with this number of copies of each chunk.
    pub fn first(mesh: MeshId, member: Member, replicas: u32) -> Self {
        let replicas = replicas.clamp(1, Self::REPLICAS_MAX);
        Self::settled(mesh, 1, vec![Member { since: 1, ..member }], replicas)
    }

    /// Returns a layout that is not joint, under the legacy rule. `members` must be sorted by id.
    pub fn settled(mesh: MeshId, version: u64, members: Vec<Member>, replicas: u32) -> Self {
        let rule = PlacementRule::Legacy;
        Self { mesh, version, members, previous: None, replicas, rule, previous_rule: rule }
    }

    /// Sets the rule of the present members.
    #[must_use]
    pub fn with_rule(self, rule: PlacementRule) -> Self {
        Self { rule, ..self }
    }

    /// The next version, which is joint: `members` replace the present ones. A peer that is in
    /// neither group of this version joins with the next.
    pub fn enter_joint(&self, mut members: Vec<Member>) -> Self {
        members.sort_by_key(|member| member.id);
        members.dedup_by_key(|member| member.id);
        let version = self.version + 1;
        for member in &mut members {
            member.since = self.since(member.id).unwrap_or(version);
        }
        Self { version, members, previous: Some(self.members.clone()), previous_rule: self.rule, ..*self }
    }

    /// The next version, which is joint as well: other members replace the same ones as in this
    /// version, because the intended ones are gone.
    pub fn amend_joint(&self, members: Vec<Member>) -> Self {
        Self { previous: Some(self.voters().to_vec()), previous_rule: self.voters_rule(), ..self.enter_joint(members) }
    }

    /// The members that decide the next version. While joint, that is the group being replaced:
    /// every decision needs its agreement, so it can go on alone if the new members are gone.
    pub fn voters(&self) -> &[Member] {
        self.previous.as_deref().unwrap_or(&self.members)
    }

    /// Returns the rule among the [voters](Self::voters).
    pub fn voters_rule(&self) -> PlacementRule {
        if self.is_joint() { self.previous_rule } else { self.rule }
    }

    /// The next version, without the previous members.
    pub fn leave_joint(&self) -> Self {
        Self { version: self.version + 1, previous: None, ..self.clone() }
    }

    /// Whether members are being replaced.
    pub fn is_joint(&self) -> bool {
        self.previous.is_some()
    }

    pub fn member(&self, id: PeerId) -> Option<&Member> {
        find(&self.members, id)
    }

    /// The version in which `id` joined, if it is a member of this version or of the one it
    /// replaces.
    pub fn since(&self, id: PeerId) -> Option<u64> {
        self.groups().find_map(|group| find(group, id)).map(|member| member.since)
    }

    /// Whether `id` is a member of this version, or of the one it replaces.
    pub fn involves(&self, id: PeerId) -> bool {
        self.groups().any(|group| find(group, id).is_some())
    }

    /// Acceptors of a name. A majority of them survives the loss of as many peers as a chunk's
    /// replicas do (`2 R - 1`).
    pub fn register_owners(&self) -> usize {
        (2 * self.replicas.max(1) - 1) as usize
    }

    /// Acceptors of a name within a group. Members without weight are never acceptors.
    pub fn register_owners_among(&self, group: &[Member]) -> usize {
        self.register_owners().min(group.iter().filter(|member| member.weight > 0).count())
    }

    /// The groups of members, a quorum of each of which is needed: the present one, and while
    /// joint the previous one.
    pub fn groups(&self) -> impl Iterator<Item = &[Member]> {
        std::iter::once(self.members.as_slice()).chain(self.previous.as_deref())
    }

    /// Returns the same groups, each with its rule.
    pub fn groups_with_rules(&self) -> impl Iterator<Item = (&[Member], PlacementRule)> {
        self.groups().zip([self.rule, self.previous_rule])
    }

    /// The members of all groups, each once, by id.
    pub fn everyone(&self) -> Vec<PeerId> {
        let mut ids: Vec<PeerId> = self.groups().flatten().map(|member| member.id).collect();
        ids.sort();
        ids.dedup();
        ids
    }
}

/// A member of a group, which is sorted by id.
fn find(group: &[Member], id: PeerId) -> Option<&Member> {
    group.binary_search_by_key(&id, |member| member.id).ok().map(|at| &group[at])
}

// What a layout from elsewhere must satisfy: members are found by binary search.

fn version<'de, D: Deserializer<'de>>(deserializer: D) -> Result<u64, D::Error> {
    let version = u64::deserialize(deserializer)?;
    if version == u64::MAX { Err(D::Error::custom("a layout version that none can follow")) } else { Ok(version) }
}

fn replicas<'de, D: Deserializer<'de>>(deserializer: D) -> Result<u32, D::Error> {
    let replicas = u32::deserialize(deserializer)?;
    let is_sane = (1..=Layout::REPLICAS_MAX).contains(&replicas);
    if is_sane { Ok(replicas) } else { Err(D::Error::custom("a number of copies out of range")) }
}

fn group<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<Member>, D::Error> {
    sorted(Vec::deserialize(deserializer)?)
}

fn previous<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Vec<Member>>, D::Error> {
    Option::<Vec<Member>>::deserialize(deserializer)?.map(sorted).transpose()
}

fn sorted<E: serde::de::Error>(members: Vec<Member>) -> Result<Vec<Member>, E> {
    let is_sorted = members.is_sorted_by(|one, other| one.id < other.id);
    if is_sorted { Ok(members) } else { Err(E::custom("the members of a layout out of order, or twice")) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire;

    fn member(n: u8) -> Member {
        let id = PeerId::from_bytes([n; 32]);
        Member { id, name: String::new(), zone: String::new(), weight: 1, revision: 0, since: 0 }
    }

    fn members(ids: &[u8]) -> Vec<Member> {
        ids.iter().map(|n| member(*n)).collect()
    }

    #[test]
    fn who_stays_was_taken_in_when_it_was_and_who_comes_back_anew() {
        let since = |layout: &Layout| layout.members.iter().map(|member| member.since).collect::<Vec<_>>();
        let first = Layout::first(MeshId::from_bytes([1; 16]), member(1), 3);
        let two = first.enter_joint(members(&[1, 2]));
        assert_eq!((since(&first), since(&two), since(&two.leave_joint())), (vec![1], vec![1, 2], vec![1, 2]));
        // It is being removed and has not gone: its state still counts.
        let without = two.leave_joint().enter_joint(members(&[1]));
        let instead = without.amend_joint(members(&[1, 2, 3]));
        assert_eq!(since(&instead), [1, 2, 5]);
        let back = without.leave_joint().enter_joint(members(&[1, 2]));
        assert_eq!((back.version, since(&back)), (6, vec![1, 6]));
    }

    #[test]
    fn every_later_version_has_as_many_copies_as_the_first() {
        let first = Layout::first(MeshId::from_bytes([1; 16]), member(1), 2);
        let joint = first.enter_joint(members(&[1, 2]));
        let later = [&joint.amend_joint(members(&[1, 3])), &joint.leave_joint(), &joint];
        assert!(later.iter().all(|layout| layout.replicas == 2));
        assert_eq!(joint.register_owners(), 3);
        assert_eq!(joint.groups().map(|group| joint.register_owners_among(group)).collect::<Vec<_>>(), [2, 1]);
        let of = |replicas| Layout::first(MeshId::from_bytes([1; 16]), member(1), replicas).replicas;
        assert_eq!([0, 1, 7, 8].map(of), [1, 1, 7, 7]);
    }

    #[test]
    fn a_layout_out_of_order_without_a_next_version_or_of_absurd_many_copies_is_not_read() {
        let layout = |version, present: &[u8], previous: Option<&[u8]>| Layout {
            mesh: MeshId::from_bytes([1; 16]),
            version,
            members: members(present),
            previous: previous.map(members),
            replicas: 3,
            ..Layout::first(MeshId::from_bytes([1; 16]), member(1), 3)
        };
        let good = layout(u64::MAX - 1, &[1, 2], Some(&[2, 3]));
        assert_eq!(wire::decode::<Layout>(&wire::encode(&good).unwrap()).unwrap(), good);
        for bad in [
            layout(u64::MAX, &[1], None),
            layout(1, &[2, 1], None),
            layout(1, &[1, 1], None),
            layout(1, &[1], Some(&[3, 2])),
            Layout { replicas: 0, ..good.clone() },
            Layout { replicas: 8, ..good.clone() },
            Layout { replicas: u32::MAX, ..good.clone() },
        ] {
            assert!(wire::decode::<Layout>(&wire::encode(&bad).unwrap()).is_err(), "{bad:?}");
        }
    }
}
