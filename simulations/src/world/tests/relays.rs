//! Peers behind different NATs talk through an open member.

use shoal_types::{LinkRoute, PeerLink};

use super::asking::{CHUNKS, Mesh, SECOND, content, mesh_in};
use super::*;
use crate::host::Death;
use crate::seeds;

/// Runs a test on a new mesh: first the open hosts, then so many behind each NAT.
fn behind_nats(seed: u64, open: u32, nats: &[u32], test: impl AsyncFnOnce(Mesh)) {
    let hosts = (open + nats.iter().sum::<u32>()) as usize;
    let world = move || {
        let world = World::build(seed, config(), NetworkConfig::default(), specs(hosts));
        let mut hidden = (open..).map(HostId);
        for count in nats {
            world.add_nat(&hidden.by_ref().take(*count as usize).collect::<Vec<_>>());
        }
        world.hosts().into_iter().for_each(|host| world.start(host));
        world
    };
    mesh_in(world, async move |mesh| {
        mesh.pass(20 * SECOND).await;
        for host in 0..hosts as u32 {
            let (layout, live) = (mesh.peer(host).layout().unwrap(), mesh.peer(host).live_count());
            assert_eq!((layout.members.len(), layout.is_joint(), live), (hosts, false, hosts - 1), "at {host}");
        }
        test(mesh).await;
    });
}

async fn link(mesh: &Mesh, from: u32, to: u32) -> PeerLink {
    let (peer, to) = (mesh.peer(from), mesh.peer(to).id());
    let links = mesh.ask(async move { peer.links_of(peer.id()).await }).await.unwrap();
    links.into_iter().find(|link| link.peer == to).unwrap()
}

async fn relay_between(mesh: &Mesh, from: u32, to: u32) -> HostId {
    let link = link(mesh, from, to).await;
    assert!(link.round_trip_us.is_some(), "{link:?}");
    mesh.world.state().by_id[&link.relay.unwrap()]
}

async fn notices(mesh: &Mesh, host: u32) -> Vec<String> {
    let peer = mesh.peer(host);
    mesh.ask(async move { peer.status().await }).await.unwrap().notices
}

#[test]
fn a_relayed_pair_keeps_all_replicas_is_named_and_goes_direct_when_a_port_opens() {
    behind_nats(1, 1, &[1, 1], async |mesh| {
        mesh.put(1, "b/x", 1).await;
        assert_eq!((mesh.copies(), mesh.get(2, "b/x").await), (3 * CHUNKS, Ok(content(1))));
        let [relay, one, other] = [0, 1, 2].map(|host| HostId(host).name());
        for host in 0..3 {
            let told = notices(&mesh, host).await;
            let start = format!("{one} and {other} talk through {relay}; for a direct link, open TCP port ");
            assert!(matches!(&told[..], [notice] if notice.starts_with(&start)), "{told:?}");
        }
        mesh.world.remove_nat(1);
        mesh.pass(61 * SECOND).await;
        assert_eq!(link(&mesh, 1, 2).await.route, LinkRoute::Direct);
        assert!(notices(&mesh, 0).await.is_empty() && notices(&mesh, 2).await.is_empty());
    });
}

#[test]
fn the_death_of_a_relay_is_not_that_of_the_peers_behind_it() {
    let deaths = [Some(Death::Kill), Some(Death::Power), None];
    for (seed, death) in seeds::sample_of(deaths.len(), 1..=6).zip(deaths.into_iter().cycle()) {
        behind_nats(seed, 2, &[1; 6], async |mesh| {
            let relay = relay_between(&mesh, 2, 3).await;
            match death {
                Some(death) => mesh.world.crash(relay, death),
                None => mesh.world.pause(relay, 60 * SECOND),
            }
            for _ in 0..500 {
                mesh.pass(SECOND / 20).await;
                for (from, to) in (2..8).flat_map(|from| (2..8).map(move |to| (from, to))) {
                    assert!(from == to || mesh.peer(from).live().contains(&mesh.peer(to).id()), "seed {seed}");
                }
            }
            assert_ne!(relay_between(&mesh, 2, 3).await, relay);
            mesh.put(2, "b/x", 1).await;
        });
    }
}

#[test]
fn a_peer_behind_a_relay_is_missed_at_once_and_found_again_like_the_only_relay() {
    behind_nats(1, 1, &[1, 1], async |mesh| {
        for (victim, live, away) in [(2, 1, 1), (2, 1, 30), (0, 0, 1), (0, 0, 30)] {
            mesh.world.crash(HostId(victim), Death::Kill);
            mesh.pass(SECOND / 10).await;
            assert_eq!(mesh.peer(1).live_count(), live);
            mesh.pass(away * SECOND).await;
            mesh.world.start(HostId(victim));
            mesh.pass(20 * SECOND).await;
            assert_eq!([relay_between(&mesh, 1, 2).await, relay_between(&mesh, 2, 1).await], [HostId(0); 2]);
        }
    });
}

#[test]
fn two_offices_find_the_one_member_that_reaches_both() {
    behind_nats(1, 1, &[12, 12], async |mesh| {
        assert_eq!(link(&mesh, 1, 12).await.route, LinkRoute::Direct);
        assert_eq!(relay_between(&mesh, 1, 13).await, HostId(0));
        assert!(notices(&mesh, 0).await.last().unwrap().starts_with("144 pairs"));
    });
}

/// The office had links within itself, so it dialled nobody.
#[test]
fn an_office_finds_the_open_member_again_that_it_has_dropped_and_forgotten() {
    let world = || {
        let mut config = config();
        config.timing.swim.forget_down_after = 90 * SECOND;
        let world = World::build(1, config, NetworkConfig::default(), specs(4));
        world.add_nat(&[1, 2, 3].map(HostId));
        world.hosts().into_iter().for_each(|host| world.start(host));
        world
    };
    mesh_in(world, async |mesh| {
        mesh.pass(20 * SECOND).await;
        mesh.world.crash(HostId(0), Death::Kill);
        mesh.pass(150 * SECOND).await;
        let peer = mesh.peer(1);
        assert_eq!(mesh.ask(async move { peer.status().await }).await.unwrap().members.len(), 3);
        mesh.world.start(HostId(0));
        mesh.pass(40 * SECOND).await;
        assert_eq!((mesh.peer(0).live_count(), mesh.peer(1).layout().unwrap().members.len()), (3, 4));
    });
}
