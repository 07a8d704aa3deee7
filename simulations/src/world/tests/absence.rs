//! What a mesh does while a member is away for long.

use shoal_types::{Error, PeerId};

use super::asking::{CHUNKS, GRACE, Mesh, SECOND, content, mesh_with};
use super::*;
use crate::host::Death;

/// A mesh whose dead members may leave after five seconds.
fn mesh<F: Future<Output = ()>>(peers: usize, test: impl FnOnce(Mesh) -> F) {
    let configure = |config: &mut WorldConfig| {
        (config.timing.repair_delay, config.timing.repair_interval) = (5 * SECOND, 10 * SECOND);
    };
    mesh_with(peers, configure, 1, test);
}

fn id(mesh: &Mesh, host: u32) -> PeerId {
    mesh.world.state().hosts[host as usize].id
}

fn members(mesh: &Mesh) -> Vec<PeerId> {
    mesh.peer(0).layout().unwrap().everyone()
}

async fn kill(mesh: &Mesh, host: u32) {
    mesh.world.crash(HostId(host), Death::Kill);
    mesh.pass(25 * SECOND).await;
}

async fn set_delay(mesh: &Mesh, host: u32, seconds: u64) -> Result<(), Error> {
    let peer = mesh.peer(host);
    mesh.ask(async move { peer.set_repair_delay(seconds).await }).await.map(drop)
}

/// The layout shrank while one was off, and a majority of the machines had no quorum.
#[test]
fn a_majority_of_three_or_five_answers_whoever_was_away_before() {
    for peers in [3, 5] {
        mesh(peers as usize, |mesh| async move {
            kill(&mesh, peers - 1).await;
            mesh.put(0, "b/x", 1).await;
            for host in 1..=peers / 2 {
                kill(&mesh, host).await;
            }
            mesh.world.start(HostId(peers - 1));
            mesh.pass(10 * SECOND).await;
            assert_eq!(mesh.get(peers - 1, "b/x").await.unwrap(), content(1));
            mesh.put(0, "b/y", 2).await;
        });
    }
}

#[test]
fn a_member_that_is_given_up_frees_full_disks_and_joins_again_if_it_returns() {
    mesh(3, |mesh| async move {
        mesh.put(0, "b/stays", 1).await;
        mesh.put(0, "b/goes", 2).await;
        assert!(matches!(mesh.peer(0).remove_lost(id(&mesh, 2)), Err(Error::Invalid { .. })));
        kill(&mesh, 2).await;
        mesh.remove(0, "b/goes").await;
        for host in [0, 1] {
            mesh.world.state().hosts[host].disk.set_free_bytes(Some(8192));
        }
        mesh.pass(3 * GRACE).await;
        for (after_secs, is_offered) in [(0, false), (900, true)] {
            mesh.pass(std::time::Duration::from_secs(after_secs)).await;
            let peer = mesh.peer(0);
            let notices = mesh.ask(async move { peer.status().await }).await.unwrap().notices;
            assert_eq!(notices.iter().any(|it| it.contains("shoal leave --lost peer-2")), is_offered, "{notices:?}");
        }
        assert_eq!((members(&mesh).len(), mesh.copies()), (3, 6 * CHUNKS));

        mesh.peer(1).remove_lost(id(&mesh, 2)).unwrap();
        mesh.pass(2 * GRACE).await;
        assert_eq!((members(&mesh).len(), mesh.world.state().ledger.copies.on(HostId(0))), (2, CHUNKS));
        for host in [0, 1] {
            mesh.world.state().hosts[host].disk.set_free_bytes(None);
        }
        kill(&mesh, 1).await;
        assert!(matches!(mesh.peer(0).remove_lost(id(&mesh, 1)), Err(Error::NoQuorum { .. })));
        assert!(matches!(set_delay(&mesh, 0, 60).await, Err(Error::NoQuorum { .. })));
        [1, 2].into_iter().for_each(|host| mesh.world.start(HostId(host)));
        mesh.pass(GRACE).await;
        assert_eq!((members(&mesh).len(), mesh.get(2, "b/stays").await.unwrap()), (3, content(1)));
    });
}

#[test]
fn a_new_machine_takes_the_place_of_an_absent_member() {
    mesh(3, |mesh| async move {
        mesh.put(0, "b/x", 1).await;
        let lost = id(&mesh, 2);
        mesh.world.lose(HostId(2), Death::Power);
        mesh.pass(25 * SECOND).await;
        mesh.world.renew(HostId(2), &mut mesh.world.random(&[1]));
        mesh.world.start(HostId(2));
        mesh.pass(20 * SECOND).await;
        assert!(members(&mesh).len() == 3 && !members(&mesh).contains(&lost));
        assert_eq!(mesh.copies(), 3 * CHUNKS);
    });
}

#[test]
fn no_data_moves_within_the_repair_delay_also_by_peers_that_missed_its_change_or_restarted() {
    mesh(4, |mesh| async move {
        mesh.put(0, "b/x", 1).await;
        mesh.put(0, "b/y", 2).await;
        mesh.world.crash(HostId(1), Death::Kill);
        set_delay(&mesh, 0, 90).await.unwrap();
        mesh.world.start(HostId(1));
        mesh.pass(10 * SECOND).await;
        for host in mesh.world.hosts() {
            mesh.world.crash(host, Death::Power);
            mesh.world.start(host);
        }
        mesh.pass(30 * SECOND).await;
        assert!(mesh.world.state().ledger.copies.on(HostId(3)) > 0);
        let copies = mesh.copies();
        kill(&mesh, 3).await;
        mesh.pass(50 * SECOND).await;
        assert_eq!((members(&mesh).len(), mesh.copies()), (4, copies));
        mesh.pass(40 * SECOND).await;
        assert_eq!(members(&mesh).len(), 3);
        assert_eq!([0, 1, 2].map(|host| mesh.world.state().ledger.copies.on(HostId(host))), [2 * CHUNKS; 3]);
    });
}
