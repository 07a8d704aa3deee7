//! Does what a mesh leaves to its operator.

use shoal_types::Layout;

use crate::world::World;

/// Gives up the hosts that are gone for good, if the mesh is too small to remove them by itself.
pub(super) fn remove_lost_members(world: &World) {
    let peers = world.peers();
    let layouts = peers.iter().filter_map(|(_, peer)| Some((peer, peer.layout()?)));
    let voting = layouts.filter(|(peer, layout)| layout.involves(peer.id()));
    let Some((peer, layout)) = voting.max_by_key(|(_, layout)| layout.version) else { return };
    if layout.is_joint() || can_shrink(&layout) {
        return;
    }
    for member in &layout.members {
        let is_up = world.state().hosts.iter().any(|host| host.id == member.id && host.is_up());
        if !is_up {
            // It is refused until the member is known as dead, and asked for again.
            let _ = peer.remove_lost(member.id);
        }
    }
}

/// Whether one member less would bear as many failures.
fn can_shrink(layout: &Layout) -> bool {
    let holders = layout.members.iter().filter(|member| member.weight > 0).count();
    holders > layout.register_owners().max(3) || holders.is_multiple_of(2) && holders > layout.replicas as usize
}
