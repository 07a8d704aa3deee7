//! The rule that spreads a name's acceptors over zones, and how a layout records it.
//!
//! See "The placement rule" in `docs/design/layout.md`.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::{Layout, Member};
use crate::MeshId;

/// The bits of [`Member::revision`] that hold the rule of the member's group.
const RULE_BITS: u64 = 0xffff << 48;

/// The value of those bits in a balanced group.
const BALANCED_TAG: u64 = 0xba1a << 48;

/// The end of the id of a mesh that was founded with the balanced rule.
const BALANCED_MESH_SUFFIX: [u8; 6] = *b"rule-2";

/// How the acceptors of a name are spread when there are fewer zones than acceptors.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum PlacementRule {
    /// Each zone has one acceptor, and the rest may be anywhere. Releases before 0.6.0 know only this rule.
    Legacy,
    /// Zones are filled in turns, so five acceptors in three zones are spread as 2, 2 and 1.
    Balanced,
}

impl PlacementRule {
    /// Returns the rule that one group of a layout follows.
    pub fn of(group: &[Member]) -> Self {
        match group.first() {
            Some(member) if member.revision & RULE_BITS == BALANCED_TAG => Self::Balanced,
            Some(_) | None => Self::Legacy,
        }
    }

    /// Records this rule in a group of a future layout.
    pub fn apply_to(self, group: &mut [Member]) {
        for member in group {
            member.revision = match self {
                Self::Legacy => member.role_revision(),
                Self::Balanced => member.revision & !RULE_BITS | BALANCED_TAG,
            };
        }
    }
}

impl fmt::Display for PlacementRule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Legacy => "legacy",
            Self::Balanced => "balanced",
        })
    }
}

impl Member {
    /// Returns the revision of the member's name, zone and weight, without the tag of the placement rule.
    pub fn role_revision(&self) -> u64 {
        if self.revision & RULE_BITS == BALANCED_TAG { self.revision & !RULE_BITS } else { self.revision }
    }
}

impl Layout {
    /// Whether any group follows the balanced rule. Releases before 0.6.0 cannot decode such a layout.
    pub fn has_balanced_group(&self) -> bool {
        self.groups().any(|group| PlacementRule::of(group) == PlacementRule::Balanced)
    }
}

impl MeshId {
    /// Returns the id of a new mesh, whose default rule is the balanced one. It keeps the first ten random bytes.
    pub fn for_new_mesh(mut random: [u8; 16]) -> Self {
        random[16 - BALANCED_MESH_SUFFIX.len()..].copy_from_slice(&BALANCED_MESH_SUFFIX);
        Self::from_bytes(random)
    }

    /// Returns the rule that this mesh uses until an operator chooses one.
    pub fn default_placement_rule(&self) -> PlacementRule {
        if self.as_bytes().ends_with(&BALANCED_MESH_SUFFIX) { PlacementRule::Balanced } else { PlacementRule::Legacy }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{PeerId, wire};

    fn group(rule: PlacementRule) -> Vec<Member> {
        let id = PeerId::from_bytes([1; 32]);
        let mut group = vec![Member { id, name: "a".into(), zone: "b".into(), weight: 1, revision: 7, since: 1 }];
        rule.apply_to(&mut group);
        group
    }

    #[test]
    fn a_rule_is_recorded_beside_the_revision_and_can_be_removed() {
        let mut balanced = group(PlacementRule::Balanced);
        assert_eq!(PlacementRule::of(&balanced), PlacementRule::Balanced);
        assert_eq!(balanced[0].role_revision(), 7);
        PlacementRule::Legacy.apply_to(&mut balanced);
        assert_eq!(balanced[0].revision, 7);
    }

    #[test]
    fn earlier_releases_decode_a_layout_only_if_no_group_is_balanced() {
        type ReleasedLayout = (MeshId, u64, Vec<Member>, Option<Vec<Member>>, u32);
        let legacy = Layout::first(MeshId::for_new_mesh([1; 16]), group(PlacementRule::Legacy).remove(0), 3);
        let switching = legacy.enter_joint(group(PlacementRule::Balanced));
        let balanced = switching.leave_joint();
        let reverting = balanced.enter_joint(group(PlacementRule::Legacy));
        let reverted = reverting.leave_joint();
        let cases = [(legacy, true), (switching, false), (balanced, false), (reverting, false), (reverted, true)];
        for (layout, is_readable) in cases {
            let frame = wire::encode(&layout).unwrap();
            assert_eq!(wire::decode::<Layout>(&frame).unwrap(), layout);
            let (.., replicas) = wire::decode::<ReleasedLayout>(&frame).unwrap();
            assert_eq!(replicas <= Layout::REPLICAS_MAX, is_readable, "{layout:?}");
        }
    }

    #[test]
    fn only_new_meshes_are_balanced_by_default() {
        assert_eq!(MeshId::for_new_mesh([1; 16]).default_placement_rule(), PlacementRule::Balanced);
        assert_eq!(MeshId::from_bytes([1; 16]).default_placement_rule(), PlacementRule::Legacy);
    }
}
