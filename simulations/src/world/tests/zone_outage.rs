//! An operator's change waits while it would cost names their quorum during the loss of a zone.

use shoal_types::RoleChange;

use super::asking::{Mesh, SECOND, mesh_in};
use super::*;
use crate::host::Death;

/// Asks for `change` while the largest of three zones is away. It must take effect only once that zone is back.
fn check_deferred(change: impl AsyncFnOnce(&Mesh)) {
    let world = || {
        let specs = "aabbccc".chars().map(|zone| HostSpec { zone: zone.into(), ..specs(1).remove(0) });
        let world = World::build(1, config(), NetworkConfig::default(), specs.collect());
        world.form().unwrap();
        world.hosts().into_iter().for_each(|host| world.start(host));
        world
    };
    mesh_in(world, async move |mesh| {
        mesh.pass(3 * SECOND).await;
        mesh.put(0, "b/kept", 1).await;
        (4..7).for_each(|host| mesh.world.crash(HostId(host), Death::Kill));
        mesh.pass(10 * SECOND).await;
        change(&mesh).await;
        mesh.pass(10 * SECOND).await;
        let peer = mesh.peer(0);
        let listed = mesh.ask(async move { peer.list("b/".into(), None, 10).await }).await;
        assert_eq!(listed.map(|page| page.0.len()), Ok(1));

        (4..7).for_each(|host| mesh.world.start(HostId(host)));
        mesh.pass(20 * SECOND).await;
        assert!(!mesh.peer(0).layout().unwrap().is_joint());
        assert!(mesh.peer(0).placement().unwrap().critical_zones.contains(&"c".to_owned()));
    });
}

#[test]
fn draining_the_other_zones_waits_for_a_lost_zone() {
    check_deferred(async |mesh| {
        for host in [1, 3] {
            mesh.give_role(host, RoleChange { weight: Some(0), ..RoleChange::default() }).await;
        }
    });
}

#[test]
fn merging_the_other_zones_waits_for_a_lost_zone() {
    check_deferred(async |mesh| {
        for host in [2, 3] {
            mesh.give_role(host, RoleChange { zone: Some("a".into()), ..RoleChange::default() }).await;
        }
    });
}
