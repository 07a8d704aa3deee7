//! One repair round.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use shoal_cluster::common::cluster_map::ClusterMap;
use shoal_cluster::layout::unavailable::UnavailableMembers;
use shoal_types::{PeerId, Result};

use crate::metadata::moved_registers::HandoverProgress;
use crate::repair::Repair;
use crate::repair::merkle_diff::MerkleDiff;
use crate::repair::re_replication::ReplicationScan;
use crate::repair::skipped_targets::SkippedTargets;

/// What a round looks at.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum RoundScope<'a> {
    /// Everything, asked for by id.
    Everything,
    /// Chunks whose available owners have changed since these were unavailable, asked
    /// for by id.
    Since(&'a UnavailableMembers),
    /// Chunks that differ by their Merkle trees; some members may have just come back.
    Differing { back: &'a BTreeSet<PeerId> },
}

impl Repair {
    /// Sends chunks to the owners that lack them, except to the `absent` members.
    /// `is_new`: no round has succeeded under this layout with the same members gone.
    /// `may_end`: it ends when a member goes away meanwhile.
    pub(super) async fn run_round(
        self: &Arc<Self>,
        layout: &ClusterMap,
        absent: &UnavailableMembers,
        scope: RoundScope<'_>,
        is_new: bool,
        may_end: bool,
    ) -> Result<()> {
        self.require_stored_layout()?;
        let is_at_rest = absent.is_empty() && !layout.is_joint();
        if !is_at_rest {
            self.clear_trees();
        }
        self.progress.begin(layout, self.ports.clock.now());
        if layout.is_joint() {
            let note = |step| match step {
                HandoverProgress::Found(count) => self.progress.note(|moving| moving.names_seen += count),
                HandoverProgress::Moved => self.progress.note(|moving| moving.names_settled += 1),
            };
            self.metadata.rewrite_moved_registers(layout, note).await?;
        }
        let (before, differing) = match scope {
            RoundScope::Everything => (None, None),
            RoundScope::Since(before) => (Some(before), None),
            RoundScope::Differing { back } => (None, Some(self.merkle_diff(layout, back).await?)),
        };
        if differing.as_ref().is_some_and(MerkleDiff::is_nothing) {
            return Ok(());
        }
        let skipped = SkippedTargets::default();
        let scan = ReplicationScan {
            repair: self,
            layout,
            absent,
            before,
            differing: differing.as_ref(),
            skipped: &skipped,
            detours: is_new || layout.is_joint() || !layout.involves(self.me),
            may_end,
            is_patient: AtomicBool::new(true),
        };
        scan.run().await?;
        if scope == RoundScope::Everything && is_at_rest {
            // The next round of each peer needs a tree to compare with.
            self.publish_trees(layout).await?;
        }
        // A full disk holds up a change of members only if a live member would take replicas away that nobody has
        // room for. Every copy stays where it is until its owners have theirs.
        let is_handover = layout.is_joint() || !layout.involves(self.me);
        let loses_nothing = skipped.has_all_stand_ins() || releases_only_the_dead(layout, absent);
        if is_handover && loses_nothing && skipped.lacks_only_room() {
            return Ok(());
        }
        skipped.into_result()
    }
}

/// Whether the layout is joint, and all members that give up their whole share with it are gone.
fn releases_only_the_dead(layout: &ClusterMap, absent: &UnavailableMembers) -> bool {
    let keeps_a_share = |peer| layout.member(peer).is_some_and(|member| member.weight > 0);
    let mut holders = layout.groups().flatten().filter(|member| member.weight > 0);
    layout.is_joint() && holders.all(|member| keeps_a_share(member.id) || absent.gone.contains(&member.id))
}
