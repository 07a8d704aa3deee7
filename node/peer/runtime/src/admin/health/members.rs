//! Collects the condition of all members.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::{StreamExt, stream};
use shoal_messages::{Request, Response};
use shoal_types::{ClusterRecoveryStats, DiskState, Health, PeerCondition, PeerId, Result};

use crate::admin::fsck::ReplicationReport;
use crate::admin::health::{Checkup, MemberCheck};
use crate::services::Services;

/// Members asked at once how they are.
const ASKED_AT_ONCE: usize = 64;

/// How long all of them together have to answer.
const ASKED_FOR: Duration = Duration::from_secs(3);

impl Services {
    /// Asks all members for their condition, and completes the report.
    pub(super) async fn member_report(self: &Arc<Self>, is_quick: bool, counts: &ReplicationReport) -> Result<Checkup> {
        let layout = self.require_layout()?;
        let everyone = layout.everyone();
        let live: BTreeSet<PeerId> = self.members.look(|table| {
            let others = table.live().map(|(peer, _)| peer);
            others.chain([self.me]).filter(|peer| layout.involves(*peer)).collect()
        });
        let frame = Request::Condition.encode()?;
        let asked = stream::iter(live.clone()).map(|peer| self.clone().ask_condition(peer, frame.clone()));
        let in_time = self.ports.clock.sleep(ASKED_FOR);
        let answers: Vec<_> = asked.buffer_unordered(ASKED_AT_ONCE).take_until(in_time).collect().await;
        let mut mesh = ClusterRecoveryStats { silent: live.len() as u32, ..ClusterRecoveryStats::default() };
        let mut conditions = BTreeMap::new();
        for (peer, answer) in answers {
            match answer {
                Ok(condition) => {
                    mesh =
                        ClusterRecoveryStats { silent: mesh.silent.saturating_sub(1), ..mesh.with(condition.moving) };
                    conditions.insert(peer, condition);
                }
                Err(error) => tracing::info!(%error, peer = %peer.short(), "a member did not report its condition"),
            }
        }
        let named = layout.groups().flatten().map(|member| (member.id, member.name.clone()));
        let named: BTreeMap<PeerId, String> = named.collect();
        let mut members: Vec<MemberCheck> = everyone
            .into_iter()
            .map(|id| {
                let health = match id == self.me {
                    true => Health::Alive,
                    false => {
                        self.members.look(|table| table.entries.get(&id).map_or(Health::Dead, |entry| entry.health))
                    }
                };
                let (copies_missing, bytes_missing) = counts.missing_at.get(&id).copied().unwrap_or_default();
                let name = named.get(&id).cloned().unwrap_or_else(|| id.short());
                // The chunks of a silent member are unknown, so it counts as away, unless its disk explains that.
                let has_failed = |condition: &PeerCondition| matches!(condition.disk, DiskState::Failed { .. });
                let condition = conditions.remove(&id).filter(|it| has_failed(it) || !counts.silent.contains(&id));
                MemberCheck { id, name, health, condition, copies_missing, bytes_missing }
            })
            .collect();
        members.sort_by(|a, b| a.name.cmp(&b.name).then(a.id.cmp(&b.id)));
        let holders = layout.members.iter().filter(|member| member.weight > 0).count() as u64;
        Ok(Checkup {
            waiting_views: Vec::new(),
            full_queues: Vec::new(),
            is_quick,
            wanted: u64::from(layout.replicas).min(holders),
            replicas: layout.replicas.into(),
            names: counts.names,
            object_bytes: counts.object_bytes,
            versions: counts.versions,
            chunks: counts.chunks,
            copies: counts.copies,
            copies_beyond: counts.copies_beyond,
            copies_missing: counts.missing_at.values().map(|(copies, _)| copies).sum(),
            bytes_missing: counts.missing_at.values().map(|(_, bytes)| bytes).sum(),
            chunks_lost: counts.lost.len() as u64,
            objects_lost: counts.objects_lost,
            lost: counts.lost_names.clone(),
            is_exact: counts.is_exact(),
            is_joint: layout.is_joint(),
            members,
            moving: (mesh.peers > 0).then_some(mesh),
        })
    }

    /// Asks a member, perhaps this peer itself.
    async fn ask_condition(self: Arc<Self>, peer: PeerId, frame: Bytes) -> (PeerId, Result<PeerCondition>) {
        if peer == self.me {
            return (peer, self.condition().await);
        }
        let answer = match self.call_frame(peer, frame).await {
            Ok(Response::Condition(condition)) => Ok(condition),
            Ok(_) => Err(self.unexpected("how it is")),
            Err(error) => Err(error),
        };
        (peer, answer)
    }
}
