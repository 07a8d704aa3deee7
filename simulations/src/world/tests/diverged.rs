//! A cold copy of a mesh has run beside its originals. The invariant `synced-stays` fails if a copy votes among them.

use shoal_runtime::HistoryVerdict;

use super::asking::{Mesh, SECOND, content, mesh_of};
use crate::host::{Death, HostId};
use crate::mistakes::{RegisterFiles, read_registers, replace_registers};

fn stop(mesh: &Mesh, hosts: &[HostId]) {
    for host in hosts {
        mesh.world.hold(*host);
        mesh.world.crash(*host, Death::Kill);
    }
}

fn cold_copy(mesh: &Mesh) -> Vec<RegisterFiles> {
    let hosts = mesh.world.hosts();
    stop(mesh, &hosts);
    let copy = hosts.iter().map(|host| read_registers(&mesh.world, *host)).collect();
    hosts.iter().for_each(|host| mesh.world.release(*host));
    copy
}

/// Restarts all members from these directories, and lets the first one read from the others.
async fn run_from(mesh: &Mesh, directories: &[RegisterFiles]) {
    let hosts = mesh.world.hosts();
    stop(mesh, &hosts);
    for host in &hosts {
        replace_registers(&mesh.world, *host, &directories[host.index()]);
        mesh.world.release(*host);
    }
    mesh.pass(5 * SECOND).await;
    for n in 0..hosts.len() {
        assert!(mesh.get(0, &format!("b/absent-{n}")).await.is_err());
    }
    mesh.pass(3 * SECOND).await;
}

/// Returns the directories of a copy that has run, and leaves the originals running.
async fn diverge(mesh: &Mesh) -> Vec<RegisterFiles> {
    let backup = cold_copy(mesh);
    run_from(mesh, &backup).await;
    let copies = cold_copy(mesh);
    run_from(mesh, &backup).await;
    copies
}

/// Starts the first host from a directory, and checks that only this peer stops. Returns whether it stays refused.
async fn is_refused_for_good(mesh: &Mesh, directory: &RegisterFiles) -> bool {
    replace_registers(&mesh.world, HostId(0), directory);
    let starts = || mesh.world.state().hosts.iter().map(|host| host.incarnations).collect::<Vec<_>>();
    let before = starts();
    // The hold keeps a peer that has stopped from being started again.
    mesh.world.hold(HostId(0));
    mesh.pass(15 * SECOND).await;
    assert!(mesh.running(0).is_none(), "it runs among members of another history");
    assert_eq!(starts(), before);
    let peer = mesh.world.state().hosts[0].id;
    HistoryVerdict::read(&*mesh.world.open_store(HostId(0)).unwrap(), peer).unwrap().is_some()
}

#[test]
fn a_diverged_member_stops_without_a_verdict_and_the_others_go_on() {
    mesh_of(3, 1, async |mesh| {
        let copies = diverge(&mesh).await;
        mesh.put(0, "b/later", 1).await;
        assert!(!is_refused_for_good(&mesh, &copies[0]).await);
        assert_eq!(mesh.get(1, "b/later").await, Ok(content(1)));
    });
}

#[test]
fn members_that_are_not_its_witnesses_notice_a_diverged_member() {
    mesh_of(16, 1, async |mesh| {
        let copies = diverge(&mesh).await;
        let mut ring = mesh.world.hosts();
        ring.sort_by_key(|host| mesh.world.state().hosts[host.index()].id);
        let first = ring.iter().position(|host| *host == HostId(0)).unwrap();
        ring.rotate_left(first);
        stop(&mesh, &[&ring[1..7], &ring[10..]].concat());
        mesh.world.state().hosts[0].join = vec![ring[8]];
        assert!(!is_refused_for_good(&mesh, &copies[0]).await);
    });
}

#[test]
fn lifting_the_verdict_on_a_rollback_does_not_let_it_vote() {
    mesh_of(3, 1, async |mesh| {
        let backup = cold_copy(&mesh);
        run_from(&mesh, &backup).await;
        mesh.put(0, "b/later", 1).await;
        assert!(is_refused_for_good(&mesh, &backup[0]).await);
        HistoryVerdict::lift(&*mesh.world.open_store(HostId(0)).unwrap()).unwrap();
        let lifted = read_registers(&mesh.world, HostId(0));
        mesh.world.release(HostId(0));
        assert!(is_refused_for_good(&mesh, &lifted).await);
        assert_eq!(mesh.get(1, "b/later").await, Ok(content(1)));
    });
}
