//! The role of this peer: its name, zone and weight, and whether it leaves.
//!
//! A role may change while the peer runs. It is kept on disk, and sent to the others
//! until the layout contains it.

use serde::{Deserialize, Serialize};
use shoal_ports::Store;
use shoal_stored::{Kind, Stored};
use shoal_types::{Error, Health, Layout, Member, PeerInfo, Result, RoleChange};

use crate::common::shutdown::StopReason;
use crate::membership::members::MembersMsg;
use crate::membership::{Membership, MembershipEvent};

/// The note with the role.
const NOTE: &str = "role";

#[derive(PartialEq, Serialize, Deserialize)]
struct Role {
    name: String,
    zone: String,
    weight: u32,
    leaves: bool,
    revision: u64,
}

impl Stored for Role {
    const KIND: Kind = Kind::Role;
}

impl Role {
    fn of(info: &PeerInfo) -> Self {
        let PeerInfo { name, zone, weight, leaves, revision, .. } = info.clone();
        Self { name, zone, weight, leaves, revision }
    }
}

/// The name of the last start, if there was one. Waits for the disk.
///
/// # Errors
/// Those of the store.
pub fn remembered_name(store: &dyn Store) -> Result<Option<String>> {
    let kept = store.note_get(NOTE)?.map(|note| shoal_stored::decode::<Role>(&note)).transpose()?;
    Ok(kept.map(|kept| kept.name))
}

/// The description with which a peer starts: `configured`, with the zone and weight of
/// the last run, and with what was `given` at this start, which is remembered. Waits
/// for the disk.
///
/// # Errors
/// Those of the store, and [`Error::Invalid`] for an impossible role.
pub fn remembered_role(store: &dyn Store, configured: PeerInfo, given: &RoleChange) -> Result<PeerInfo> {
    given.check()?;
    let kept = store.note_get(NOTE)?.map(|note| shoal_stored::decode::<Role>(&note)).transpose()?;
    let Some(kept) = kept else {
        let info = PeerInfo { revision: 1, ..given.apply(&configured) };
        keep(store, &info)?;
        return Ok(info);
    };
    let (name, before) = (configured.name.clone(), kept.name.clone());
    let Role { name: _, zone, weight, leaves, revision } = kept;
    let mut info = given.apply(&PeerInfo { zone, weight, leaves, revision, ..configured });
    if name != before && info.revision == revision {
        info.revision += 1;
    }
    if info.revision > revision {
        keep(store, &info)?;
    }
    Ok(info)
}

fn keep(store: &dyn Store, info: &PeerInfo) -> Result<()> {
    store.note_put(NOTE, &shoal_stored::encode(&Role::of(info))?)
}

impl Membership {
    /// Changes the role of this peer: first on disk, then for all others.
    pub async fn change_role(&self, change: &RoleChange) -> Result<()> {
        change.check()?;
        if self.is_guest() {
            if change.weight.is_some() || change.zone.is_some() {
                let hint = "name a member, as in: shoal weight 200 MEMBER; to make the guest a member, restart it with \
                            shoal up --forget guest, or without MeshBuilder::guest in Rust";
                return Err(Error::invalid("a guest keeps no data, so it takes no weight and no zone", hint));
            }
            if change.leaves == Some(true) {
                self.leave_as_guest();
                return Ok(());
            }
        }
        let _turn = self.role_lock.lock().await;
        let before = self.info();
        let after = change.apply(&before);
        if after == *before {
            return Ok(());
        }
        if after.leaves && !before.leaves {
            let layout = self.require_layout()?;
            if !self.has_successor(&layout) {
                return Err(Error::invalid(
                    "nobody is there to take over the data of this peer",
                    "start another peer first; to stop this one and keep its data here: shoal down, or Mesh::stop in Rust",
                ));
            }
        }
        let (store, kept) = (self.ports.store.clone(), after.clone());
        self.blocking(move || keep(&*store, &kept)).await?;
        tracing::info!(zone = %after.zone, weight = after.weight, leaves = after.leaves, "role changed");
        self.change_info(|info| *info = PeerInfo { mesh: info.mesh, replicas: info.replicas, ..after });
        self.actor.cast(MembersMsg::Present);
        self.events.notify(MembershipEvent::RoleChanged);
        Ok(())
    }

    /// Stops a guest, which has nothing to hand over. The answer to the request goes out first.
    fn leave_as_guest(&self) {
        let node = self.node.clone();
        self.spawn("farewell", async move {
            node.ports.clock.sleep(node.config.timing.tick).await;
            node.shutdown.notify(StopReason::Left);
        });
    }

    /// The peer has left. If it is started again, it joins as a new member.
    pub(crate) async fn forget_leaving(&self) -> Result<()> {
        let _turn = self.role_lock.lock().await;
        let info = RoleChange { leaves: Some(false), ..RoleChange::default() }.apply(&self.info());
        let store = self.ports.store.clone();
        self.blocking(move || keep(&*store, &info)).await
    }

    /// Whether another member holds data and stays.
    fn has_successor(&self, layout: &Layout) -> bool {
        self.members.look(|table| {
            table.beside(&layout.members).any(|(member, entry)| {
                let stays = |info: &PeerInfo| info.weight > 0 && !info.leaves;
                member.id != self.me
                    && entry.is_some_and(|entry| {
                        entry.is_live() && entry.health == Health::Alive && entry.info.as_deref().is_some_and(stays)
                    })
            })
        })
    }
}

/// Whether a peer has changed since the layout was made.
pub(crate) fn is_outdated(member: &Member, info: &PeerInfo) -> bool {
    info.revision > member.revision
        && (member.weight != info.weight || member.name != info.name || member.zone != info.zone)
}

/// A peer as a member of a future layout.
pub fn member_of(info: &PeerInfo) -> Member {
    Member {
        id: info.id,
        name: info.name.clone(),
        zone: info.zone.clone(),
        weight: info.weight,
        revision: info.revision,
        // The layout knows.
        since: 0,
    }
}

#[cfg(test)]
mod tests {
    use shoal_mocks::{Store as Notes, info};

    use super::*;

    fn zone(zone: &str) -> RoleChange {
        RoleChange { zone: Some(zone.into()), ..RoleChange::default() }
    }

    #[test]
    fn what_was_changed_outlives_a_start_and_what_is_given_goes_before() {
        let store = Notes::default();
        let configured = info(1);
        let start = |given: &RoleChange| remembered_role(&store, configured.clone(), given).unwrap();
        let first = start(&RoleChange::default());
        assert_eq!((first.zone.as_str(), first.revision), (configured.zone.as_str(), 1));
        keep(&store, &zone("rack-2").apply(&first)).unwrap();
        let second = start(&RoleChange::default());
        assert_eq!((second.zone.as_str(), second.revision), ("rack-2", 2));
        let third = start(&zone("rack-3"));
        assert_eq!((third.zone.as_str(), third.revision), ("rack-3", 3));
        // The same again is no change, and another name is one.
        assert_eq!(start(&zone("rack-3")).revision, 3);
        assert_eq!(remembered_name(&store).unwrap(), Some(configured.name.clone()));
        let renamed = PeerInfo { name: "other".into(), ..configured.clone() };
        assert_eq!(remembered_role(&store, renamed.clone(), &RoleChange::default()).unwrap().revision, 4);
        assert_eq!(remembered_role(&store, renamed, &RoleChange::default()).unwrap().revision, 4);
        assert_eq!(remembered_name(&store).unwrap().as_deref(), Some("other"));
    }

    #[test]
    fn what_was_said_before_does_not_undo_what_the_layout_has() {
        let old = info(1);
        let new = zone("elsewhere").apply(&old);
        assert!(is_outdated(&member_of(&old), &new));
        assert!(!is_outdated(&member_of(&new), &old));
        assert!(!is_outdated(&member_of(&new), &new));
    }
}
