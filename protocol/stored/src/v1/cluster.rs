//! Layouts, and the notes in which a peer remembers its mesh.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::Id;

/// The bits of a member's revision that hold the placement rule of its group, and their value for the balanced rule.
const RULE_BITS: u64 = 0xffff << 48;
const BALANCED_TAG: u64 = 0xba1a << 48;

/// Is added to the number of replicas if a group is balanced.
const BALANCED_FLAG: u32 = 0x40;

#[derive(Serialize, Deserialize)]
#[serde(from = "TaggedLayout")]
pub(super) struct Layout {
    mesh: Id,
    version: u64,
    members: Vec<Member>,
    previous: Option<Vec<Member>>,
    replicas: u32,
    rule: PlacementRule,
    previous_rule: PlacementRule,
}

#[derive(Deserialize)]
struct TaggedLayout {
    mesh: Id,
    version: u64,
    members: Vec<Member>,
    previous: Option<Vec<Member>>,
    replicas: u32,
}

#[derive(Serialize, Deserialize)]
struct Member {
    id: Id,
    name: String,
    zone: String,
    weight: u32,
    revision: u64,
    since: u64,
}

#[derive(Serialize)]
#[serde(rename_all = "lowercase")]
enum PlacementRule {
    Legacy,
    Balanced,
}

#[derive(Serialize, Deserialize)]
pub(super) struct RecoveryRecord {
    layout: Layout,
    given_up: Vec<Id>,
}

#[derive(Serialize, Deserialize)]
pub(super) struct MeshSettings {
    mesh: Id,
    generation: u64,
    values: BTreeMap<String, u64>,
}

#[derive(Serialize, Deserialize)]
pub(super) struct Addresses {
    peers: BTreeMap<Id, Vec<String>>,
}

#[derive(Serialize, Deserialize)]
pub(super) struct Incarnation {
    last: u64,
}

#[derive(Serialize, Deserialize)]
pub(super) struct Joined {
    mesh: Id,
    since: u64,
}

#[derive(Serialize, Deserialize)]
pub(super) struct Role {
    name: String,
    zone: String,
    weight: u32,
    leaves: bool,
    revision: u64,
}

#[derive(Serialize, Deserialize)]
pub(super) struct StoredSecrets {
    secrets: Secrets,
    former: Vec<[u8; 8]>,
}

#[derive(Serialize, Deserialize)]
struct Secrets {
    generation: u64,
    current: String,
    previous: Option<String>,
}

#[derive(Serialize, Deserialize)]
pub(super) struct WitnessNote {
    history: PromiseHistory,
    seen: BTreeMap<Id, PromiseMark>,
    refused: Option<Id>,
}

#[derive(Serialize, Deserialize)]
struct PromiseHistory {
    runs: Vec<PromiseMark>,
    dropped_count: u64,
}

#[derive(Serialize, Deserialize)]
struct PromiseMark {
    run: u64,
    count: u64,
}

#[derive(Serialize, Deserialize)]
pub(super) struct HistoryVerdict {
    witness: Option<String>,
}

impl From<TaggedLayout> for Layout {
    fn from(TaggedLayout { mesh, version, mut members, mut previous, replicas }: TaggedLayout) -> Self {
        let rule = take_rule(&mut members);
        let previous_rule = take_rule(previous.as_deref_mut().unwrap_or_default());
        Self { mesh, version, members, previous, replicas: replicas & !BALANCED_FLAG, rule, previous_rule }
    }
}

/// Removes the tag from the members of a group, and returns the rule that it stood for.
fn take_rule(group: &mut [Member]) -> PlacementRule {
    let is_tagged = |member: &Member| member.revision & RULE_BITS == BALANCED_TAG;
    let rule = if group.first().is_some_and(is_tagged) { PlacementRule::Balanced } else { PlacementRule::Legacy };
    group.iter_mut().filter(|member| is_tagged(member)).for_each(|member| member.revision &= !RULE_BITS);
    rule
}
