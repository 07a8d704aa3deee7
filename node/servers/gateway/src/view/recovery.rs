use serde::{Deserialize, Serialize};
use shoal_runtime::RecoveryReport;
use shoal_types::Member;

/// What a recovery costs, or would.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct RecoveryView {
    /// Whether the survivors go on; `false` in a preview.
    pub recovered: bool,
    /// The members that are given up.
    pub lost: Vec<RecoveryMemberView>,
    pub survivors: Vec<RecoveryMemberView>,
    /// The share of names that no survivor keeps, from 0 to 1.
    pub names_lost_share: f64,
    /// The share of names that may fall back to an older version, from 0 to 1.
    pub names_outdated_share: f64,
    /// Objects that the survivors know.
    pub objects: u64,
    /// Those with a chunk that no survivor holds, and the first hundred of them.
    pub damaged: u64,
    pub damaged_names: Vec<String>,
}

/// A member in a [`RecoveryView`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecoveryMemberView {
    pub id: String,
    pub name: String,
}

/// How far a recovery, or its preview, has got.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecoveryProgressView {
    pub objects: u64,
}

impl From<&RecoveryReport> for RecoveryView {
    fn from(report: &RecoveryReport) -> Self {
        Self {
            recovered: report.is_done,
            lost: by_name(&report.lost),
            survivors: by_name(&report.survivors),
            names_lost_share: f64::from(report.names_lost_ppm) / 1e6,
            names_outdated_share: f64::from(report.names_outdated_ppm) / 1e6,
            objects: report.objects,
            damaged: report.damaged,
            damaged_names: report.damaged_names.iter().map(ToString::to_string).collect(),
        }
    }
}

fn by_name(members: &[Member]) -> Vec<RecoveryMemberView> {
    let view = |member: &Member| RecoveryMemberView { id: member.id.to_string(), name: member.name.clone() };
    let mut views: Vec<_> = members.iter().map(view).collect();
    views.sort_by(|one, other| one.name.cmp(&other.name));
    views
}
