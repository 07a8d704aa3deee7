//! Stores the layout on disk.

use shoal_ports::Store;
use shoal_types::{Error, Layout, MeshId, PeerId, RecoveryRecord, Result};

use crate::common::given_up;
use crate::consensus::witness_note::WitnessNote;
use crate::layout::merge::keeps_nothing;

/// The note with the layout; empty if the mesh was given up.
const NOTE: &str = "layout";

/// The note with the latest recovery. It counts for nothing if it is empty, or gives no member up.
const RECOVERY_NOTE: &str = "recovery";

/// The note with the recovery before the latest, which [`forget_recovery`] returns to.
const EARLIER_RECOVERY_NOTE: &str = "earlier-recovery";

pub(super) fn read(store: &dyn Store) -> Result<Option<Layout>> {
    let note = store.note_get(NOTE)?.filter(|note| !note.is_empty());
    note.map(|note| shoal_stored::decode(&note)).transpose()
}

pub(super) fn write(store: &dyn Store, layout: &Layout) -> Result<()> {
    store.note_put(NOTE, &shoal_stored::encode(layout)?)
}

pub(super) fn forget(store: &dyn Store) -> Result<()> {
    store.note_put(NOTE, &[])
}

pub(super) fn read_recovery(store: &dyn Store) -> Result<Option<RecoveryRecord>> {
    let note = store.note_get(RECOVERY_NOTE)?.filter(|note| !note.is_empty());
    let record: Option<RecoveryRecord> = note.map(|note| shoal_stored::decode(&note)).transpose()?;
    Ok(record.filter(|record| !record.given_up.is_empty()))
}

pub(super) fn write_recovery(store: &dyn Store, me: PeerId, record: &RecoveryRecord) -> Result<()> {
    if let Some(earlier) = read_recovery(store)?
        && excluding_recovery(store, me)?.is_none()
    {
        store.note_put(EARLIER_RECOVERY_NOTE, &shoal_stored::encode(&earlier)?)?;
    }
    store.note_put(RECOVERY_NOTE, &shoal_stored::encode(record)?)
}

/// Returns the recovery that has given the peer `me` up, or that has frozen it without counting it as a survivor.
///
/// # Errors
/// Those of the store.
pub fn excluding_recovery(store: &dyn Store, me: PeerId) -> Result<Option<RecoveryRecord>> {
    let Some(record) = read_recovery(store)?.filter(|record| !record.layout.involves(me)) else { return Ok(None) };
    let is_frozen = |ours: Layout| ours.mesh == record.layout.mesh && ours.version < record.layout.version;
    Ok((record.given_up.contains(&me) || read(store)?.is_some_and(is_frozen)).then_some(record))
}

/// Makes a stopped peer forget its [`excluding_recovery`]. The survivors of that recovery still keep it out.
///
/// # Errors
/// Those of the store.
pub fn forget_recovery(store: &dyn Store, me: PeerId) -> Result<()> {
    if excluding_recovery(store, me)?.is_none() {
        return Ok(());
    }
    store.note_put(RECOVERY_NOTE, &store.note_get(EARLIER_RECOVERY_NOTE)?.unwrap_or_default())
}

/// Prepares the remembered layout for a start with `wanted` copies of each chunk, if a
/// number is given. A mesh of this peer alone without data may change its number: it is forgotten, and a
/// new one formed. Waits for the disk.
///
/// # Errors
/// Those of the store, [`Error::OtherReplicas`] if the mesh has another number, and
/// [`Error::Invalid`] if a recovery has given this peer up, or it has forgotten its promises.
pub fn ready_layout(store: &dyn Store, me: PeerId, wanted: Option<u32>) -> Result<()> {
    if read_recovery(store)?.is_some_and(|record| record.given_up.contains(&me)) {
        return Err(given_up::refusal(me));
    }
    WitnessNote::read(store, me)?;
    let Some(layout) = read(store)? else { return Ok(()) };
    match wanted.filter(|wanted| *wanted != layout.replicas) {
        None => Ok(()),
        Some(_) if layout.everyone() == [me] && keeps_nothing(store)? => forget(store),
        Some(wanted) => Err(Error::OtherReplicas { mesh: layout.mesh, theirs: layout.replicas, wanted }),
    }
}

/// Prepares the remembered layout for a start as a guest, after [`ready_layout`]. A mesh of this peer alone without
/// data is forgotten. A member without weight may become a guest: the others then drop it from the layout.
///
/// # Errors
/// Those of the store, and [`Error::Invalid`] if this peer has a share of the data.
pub fn ready_guest(store: &dyn Store, me: PeerId) -> Result<()> {
    let Some(layout) = read(store)? else { return Ok(()) };
    if layout.everyone() == [me] && keeps_nothing(store)? {
        return forget(store);
    }
    if layout.groups().flatten().any(|member| member.id == me && member.weight > 0) {
        return Err(Error::invalid(
            "this peer keeps data of its mesh, and a guest keeps none",
            "start it without --guest and hand its data over first: shoal leave; or give the guest another --dir. \
             In Rust, these are MeshBuilder::guest, Mesh::leave and MeshBuilder::dir",
        ));
    }
    Ok(())
}

/// The layout of the last run. Waits for the disk.
///
/// # Errors
/// Those of the store.
pub fn remembered_layout(store: &dyn Store) -> Result<Option<Layout>> {
    read(store)
}

/// Prepares the remembered layout for joining the mesh `theirs`. Another mesh is forgotten if it is this peer alone
/// without data; returns whether it was. Waits for the disk.
///
/// # Errors
/// Those of the store, and [`Error::Invalid`] if this peer has data or a vote in another mesh. Nothing is changed then.
pub fn ready_invited(store: &dyn Store, me: PeerId, theirs: MeshId) -> Result<bool> {
    let Some(ours) = read(store)?.filter(|ours| ours.mesh != theirs) else { return Ok(false) };
    let is_empty = keeps_nothing(store)?;
    if is_empty && (ours.everyone() == [me] || !ours.involves(me)) {
        return forget(store).map(|()| true);
    }
    let (ours, theirs, role) = (ours.mesh.short(), theirs.short(), if is_empty { "is a member" } else { "has data" });
    Err(Error::invalid(
        format!("the invite is to the mesh {theirs}, and this directory {role} of another ({ours})"),
        "to join, give the peer an empty directory with --dir, or MeshBuilder::dir in Rust; to go on in its own mesh, \
         start it without the invite",
    ))
}

#[cfg(test)]
mod tests {
    use shoal_mocks::{Store as Kept, info};
    use shoal_types::ChunkId;

    use super::*;
    use crate::membership::role::member_of;

    fn layout() -> Layout {
        Layout::first(MeshId::from_bytes([1; 16]), member_of(&info(1)), 2)
    }

    fn recovery(version: u64, survivor: u8, lost: u8) -> RecoveryRecord {
        let members = vec![shoal_types::Member { since: 5, ..member_of(&info(survivor)) }];
        RecoveryRecord { layout: Layout { version, members, ..layout() }, given_up: [info(lost).id].into() }
    }

    #[test]
    fn only_recoveries_that_exclude_a_peer_are_forgotten() {
        let me = info(1).id;
        for own in [None, Some(recovery(10, 1, 9))] {
            // The first gives this peer up, and the second only freezes it.
            for lost in [1, 3] {
                let store = Kept::default();
                write(&store, &layout()).unwrap();
                for record in own.iter().chain(&[recovery(20, 2, lost), recovery(30, 2, lost)]) {
                    write_recovery(&store, me, record).unwrap();
                }
                for _ in 0..2 {
                    forget_recovery(&store, me).unwrap();
                    assert_eq!(read_recovery(&store).unwrap(), own);
                }
                ready_layout(&store, me, None).unwrap();
            }
        }
    }

    #[test]
    fn a_peer_becomes_a_guest_only_if_it_has_no_share_of_any_data() {
        let (store, me) = (Kept::default(), info(1).id);
        let beside = |weight| {
            let members = vec![shoal_types::Member { weight, ..member_of(&info(1)) }, member_of(&info(2))];
            layout().enter_joint(members).leave_joint()
        };
        write(&store, &beside(100)).unwrap();
        assert!(ready_guest(&store, me).unwrap_err().hint().contains("shoal leave"));
        write(&store, &beside(0)).unwrap();
        ready_guest(&store, me).unwrap();
        write(&store, &layout()).unwrap();
        ready_guest(&store, me).unwrap();
        assert_eq!(read(&store).unwrap(), None, "an empty mesh of its own is forgotten");
        write(&store, &layout()).unwrap();
        store.chunk_put(ChunkId::of(b"x"), b"x").unwrap();
        assert!(ready_guest(&store, me).is_err());
    }

    #[test]
    fn a_mesh_has_another_number_only_where_it_is_one_peer_that_keeps_nothing() {
        let (store, me) = (Kept::default(), info(1).id);
        let other = Err(Error::OtherReplicas { mesh: layout().mesh, theirs: 2, wanted: 3 });
        let two = layout().enter_joint(vec![member_of(&info(1)), member_of(&info(2))]);
        write(&store, &two.leave_joint()).unwrap();
        assert_eq!(ready_layout(&store, me, Some(3)), other);
        write(&store, &layout()).unwrap();
        store.chunk_put(ChunkId::of(b"x"), b"x").unwrap();
        assert_eq!(ready_layout(&store, me, Some(3)), other);
        assert_eq!(read(&store).unwrap(), Some(layout()));
        store.chunk_delete(ChunkId::of(b"x")).unwrap();
        ready_layout(&store, me, Some(3)).unwrap();
        assert_eq!(read(&store).unwrap(), None);
    }
}
