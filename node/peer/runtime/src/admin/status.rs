//! The mesh as this peer sees it, for `shoal status`.

mod notices;
mod relayed_pairs;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use shoal_cluster::common::ServiceFuture;
use shoal_cluster::common::cluster_map::ClusterMap;
use shoal_cluster::common::member_table::MemberEntry;
use shoal_types::{Caller, Health, Member, MemberStatus, PeerId, PeerInfo, Result, Status};

use crate::services::Services;

/// A live member without a link after so long will hardly get one.
const LINKED_WITHIN: Duration = Duration::from_secs(10);

impl Services {
    /// Notices name only what lies in the caller's buckets.
    pub(crate) fn status<'a>(&'a self, caller: &'a Caller) -> ServiceFuture<'a, Result<Status>> {
        Box::pin(async move {
            let layout = self.layout();
            let shares = match layout.clone() {
                Some(layout) => self.blocking(move || Ok(layout.shares())).await?,
                None => BTreeMap::new(),
            };
            let (clock, members_of_layout) = (&self.ports.clock, layout.iter().flat_map(|layout| &layout.members));
            let now = clock.now();
            let since_ms = |since| u64::try_from(now.saturating_sub(since).as_millis()).unwrap_or(u64::MAX);
            let member = |info: PeerInfo, health, since_ms| MemberStatus {
                id: info.id,
                in_layout: layout.as_ref().is_some_and(|layout| layout.member(info.id).is_some()),
                share_ppm: shares.get(&info.id).copied().unwrap_or(0),
                is_self: info.id == self.me,
                health: if info.leaves && health == Health::Alive { Health::Leaving } else { health },
                info: if info.is_guest { PeerInfo { weight: 0, ..info } } else { info },
                since_ms,
            };
            let mut gone = BTreeSet::new();
            let ours = PeerInfo { addresses: self.ports.transport.addresses(), ..(*self.info()).clone() };
            let mut members = vec![member(ours, Health::Alive, since_ms(self.started))];
            let (others, unlinked, refusals) = self.members.look(|table| {
                let unlinked = table.entries.iter().filter(|(_, entry)| {
                    !entry.linked && entry.health == Health::Alive && now.saturating_sub(entry.since) > LINKED_WITHIN
                });
                let unlinked: BTreeSet<PeerId> = unlinked.map(|(peer, _)| *peer).collect();
                gone.extend(
                    table.entries.values().filter(|entry| entry.is_gone()).flat_map(|entry| entry.addresses.to_vec()),
                );
                let others = table.entries.iter().filter(|(_, entry)| !has_left(layout.as_deref(), entry)).map(
                    |(peer, entry)| {
                        let info = match &entry.info {
                            Some(info) => (**info).clone(),
                            None => unknown(*peer, entry, layout.as_deref()),
                        };
                        member(info, entry.health, since_ms(entry.since))
                    },
                );
                // A dead member has no link, which is no news.
                let refusals = table.refusals.iter().filter(|(address, _)| !gone.contains(address)).cloned();
                (others.collect::<Vec<_>>(), unlinked, refusals.collect::<Vec<_>>())
            });
            members.extend(others);
            // Members of the layout that were not seen since this peer started.
            let seen: BTreeSet<PeerId> = members.iter().map(|member| member.id).collect();
            for known in members_of_layout.filter(|known| !seen.contains(&known.id)) {
                members.push(member(from_layout(known), Health::Dead, since_ms(self.started)));
            }
            members.sort_by(|a, b| a.info.name.cmp(&b.info.name).then(a.id.cmp(&b.id)));
            let (usage, disk) = self.disk_status().await;
            Ok(Status {
                mesh: layout.as_ref().map(|layout| layout.mesh),
                notices: self.notices(caller, &members, &unlinked, refusals, &disk),
                members,
                layout: layout.map(|layout| layout.layout().as_ref().clone()),
                chunks: usage.chunks,
                chunk_bytes: usage.chunk_bytes,
                disk_free_bytes: usage.free_bytes,
                moving: self.repair.recovery(),
                secret_generation: self.membership.secrets.look(|secrets| secrets.generation),
                secret_changing: self.membership.secrets.look(|secrets| secrets.previous.is_some()),
            })
        })
    }
}

/// Whether a peer has left the mesh on request: others have its data, and it would
/// return as a new member. A guest has left as soon as it is gone.
fn has_left(layout: Option<&ClusterMap>, entry: &MemberEntry) -> bool {
    if entry.is_guest() && entry.is_gone() {
        return true;
    }
    let is_leaving =
        |info: &Arc<PeerInfo>| info.leaves && layout.is_some_and(|layout| layout.member(info.id).is_none());
    entry.health == Health::Leaving && entry.info.as_ref().is_some_and(is_leaving)
}

/// A peer that SWIM has reported, and that was never linked.
fn unknown(id: PeerId, entry: &MemberEntry, layout: Option<&ClusterMap>) -> PeerInfo {
    let known = layout.and_then(|layout| layout.member(id)).map_or_else(|| nothing_of(id), from_layout);
    PeerInfo { addresses: entry.addresses.to_vec(), incarnation: entry.incarnation, ..known }
}

fn from_layout(member: &Member) -> PeerInfo {
    PeerInfo { name: member.name.clone(), zone: member.zone.clone(), weight: member.weight, ..nothing_of(member.id) }
}

fn nothing_of(id: PeerId) -> PeerInfo {
    PeerInfo {
        id,
        name: id.short(),
        zone: String::new(),
        weight: 0,
        addresses: Vec::new(),
        version: String::new(),
        incarnation: 0,
        machine: 0,
        pid: 0,
        slots: 0,
        gateway: None,
        leaves: false,
        revision: 0,
        mesh: None,
        replicas: None,
        is_guest: false,
    }
}
