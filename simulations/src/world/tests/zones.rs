//! The placement rule changes under writes and crashes, and listings count zones.

use bytes::Bytes;
use shoal_runtime::{InjectedMemberBug, PutCondition};
use shoal_types::{Error, PlacementRule, Result};

use super::asking::{Mesh, SECOND, mesh_in};
use super::*;
use crate::host::Death;
use crate::seeds;

/// Runs a test on one host for each letter, which is its zone.
fn mesh_in_zones(zones: &str, seed: u64, test: impl AsyncFnOnce(Mesh)) {
    let world = || {
        let specs = zones.chars().map(|zone| HostSpec { zone: zone.into(), ..specs(1).remove(0) });
        let world = World::build(seed, config(), NetworkConfig::default(), specs.collect());
        world.form().unwrap();
        world.hosts().into_iter().for_each(|host| world.start(host));
        world
    };
    mesh_in(world, async move |mesh| {
        mesh.pass(3 * SECOND).await;
        test(mesh).await;
    });
}

/// Restarts all hosts. With a bug, they keep the rule of a mesh that was founded before 0.6.0.
async fn restart_all(mesh: &Mesh, bug: Option<InjectedMemberBug>) {
    mesh.world.state().planted_member_bug = bug;
    mesh.world.hosts().into_iter().for_each(|host| mesh.world.crash(host, Death::Kill));
    mesh.pass(SECOND / 10).await;
    mesh.world.hosts().into_iter().for_each(|host| mesh.world.start(host));
}

async fn put_number(mesh: &Mesh, n: usize) {
    mesh.put_bytes(0, &format!("b/{n}"), Bytes::from(n.to_string()), PutCondition::Always).await.unwrap();
}

/// Writes further names until the balanced rule is in force.
async fn write_until_switched(mesh: &Mesh, written: &mut usize) {
    while !mesh.peer(0).placement().unwrap().in_force {
        put_number(mesh, *written).await;
        *written += 1;
        mesh.pass(SECOND / 5).await;
        assert!(*written < 300, "the switch does not end");
    }
}

async fn count_names(mesh: &Mesh) -> Result<usize> {
    let peer = mesh.peer(0);
    Ok(mesh.ask(async move { peer.list("b/".into(), None, 1000).await }).await?.0.len())
}

async fn kill(mesh: &Mesh, hosts: impl IntoIterator<Item = u32>) {
    for host in hosts {
        mesh.world.crash(HostId(host), Death::Kill);
    }
    mesh.pass(10 * SECOND).await;
}

#[test]
#[cfg_attr(not(feature = "planted"), ignore = "planted bugs: .ci/planted runs it")]
fn every_name_survives_a_zone_after_a_switch_that_a_member_has_missed() {
    for seed in seeds::sample(1..20) {
        mesh_in_zones("aaabbbccc", seed, async move |mesh| {
            let mut written = 0;
            restart_all(&mesh, Some(InjectedMemberBug::CrowdsOneZone)).await;
            mesh.pass(20 * SECOND).await;
            let layout = mesh.peer(0).layout().unwrap();
            assert!(layout.rule == PlacementRule::Legacy && !layout.is_joint());
            for _ in 0..40 {
                put_number(&mesh, written).await;
                written += 1;
            }
            let absent = HostId(1 + seed as u32 % 5);
            restart_all(&mesh, None).await;
            mesh.pass(SECOND / 20 * seed as u32).await;
            mesh.world.crash(absent, Death::Kill);
            write_until_switched(&mesh, &mut written).await;
            mesh.world.start(absent);
            mesh.pass(5 * SECOND).await;

            kill(&mesh, 6..9).await;
            assert_eq!(count_names(&mesh).await, Ok(written));
            for n in 0..written {
                assert_eq!(mesh.get(absent.0, &format!("b/{n}")).await.unwrap(), n.to_string());
            }
        });
    }
}

#[test]
fn a_lost_zone_leaves_the_layout_and_the_rule_returns_with_it() {
    mesh_in_zones("aabbccc", 1, async |mesh| {
        mesh.put(0, "b/kept", 1).await;
        kill(&mesh, 4..7).await;
        mesh.pass(70 * SECOND).await;
        let layout = mesh.peer(0).layout().unwrap();
        assert!(!layout.is_joint() && layout.members.len() == 5, "{layout:?}");
        (4..7).for_each(|host| mesh.world.start(HostId(host)));
        mesh.pass(20 * SECOND).await;
        let report = mesh.peer(0).placement().unwrap();
        assert_eq!((report.members, report.zone_failures), (7, 1));
        assert!(mesh.get(5, "b/kept").await.is_ok());
    });
}

#[test]
fn a_listing_is_complete_without_two_of_five_zones_and_refused_without_a_third() {
    mesh_in_zones("abccddee", 1, async |mesh| {
        for n in 0..20 {
            put_number(&mesh, n).await;
        }
        kill(&mesh, 4..8).await;
        assert_eq!(count_names(&mesh).await, Ok(20));
        kill(&mesh, [3]).await;
        assert!(matches!(count_names(&mesh).await, Err(Error::NoQuorum { answered: 2, needed: 3, .. })));
    });
}

#[test]
fn the_status_tells_the_quorums_of_names_from_the_majority_of_members() {
    let cases: [(&[u32], _); 3] = [
        (&[4, 5, 6, 7], "every name still has its quorum"),
        (&[1, 2, 4], "too few for some names"),
        (&[1, 2, 3, 4], "too few to decide"),
    ];
    for (dead, words) in cases {
        mesh_in_zones("aabbcccc", 1, async |mesh| {
            write_until_switched(&mesh, &mut 0).await;
            kill(&mesh, dead.iter().copied()).await;
            let peer = mesh.peer(0);
            assert_eq!(peer.placement().unwrap().names_have_quorum, count_names(&mesh).await.is_ok());
            let notices = mesh.ask(async move { peer.status().await }).await.unwrap().notices;
            assert!(notices[0].contains(words), "{notices:?}");
        });
    }
}
