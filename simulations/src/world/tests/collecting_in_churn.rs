//! Space is freed although the members are never all present, and no readable object loses a chunk.

use bytes::Bytes;
use futures::{StreamExt, stream};
use shoal_runtime::PutCondition;
use shoal_types::{ChunkId, Format};

use super::asking::{CHUNKS, GRACE, Mesh, SECOND, content, mesh_with, name, piece};
use super::*;
use crate::host::Death;
use crate::network::{HostSet, LinkQuality, Rule};

/// Runs a test on a mesh that keeps its absent members in the layout.
fn mesh<F: Future<Output = ()>>(peers: usize, seed: u64, test: impl FnOnce(Mesh) -> F) {
    let configure = |config: &mut WorldConfig| {
        (config.timing.repair_delay, config.timing.repair_interval) = (Duration::from_hours(1), 3 * SECOND);
    };
    mesh_with(peers, configure, seed, test);
}

fn copies_on(mesh: &Mesh, host: u32) -> usize {
    mesh.world.state().ledger.copies.on(HostId(host))
}

fn registers_on(mesh: &Mesh, host: u32) -> usize {
    mesh.world.state().ledger.registers.held(HostId(host))
}

#[test]
fn chunks_and_tombstones_are_deleted_while_some_member_is_always_away() {
    const PEERS: u32 = 9;
    mesh(PEERS as usize, 1, |mesh| async move {
        mesh.keep("single", 1, 0).await;
        mesh.put(0, "single/goes", 2).await;
        // A restart begins a grace period anew, so the holders of these chunks stay.
        let restarting: Vec<HostId> = (1..PEERS).filter(|host| copies_on(&mesh, *host) == 0).map(HostId).collect();
        let away = |turn: usize| restarting[turn % restarting.len()];
        mesh.put(0, "b/stays", 1).await;
        let registers = || (0..PEERS).map(|host| registers_on(&mesh, host)).sum::<usize>();
        let is_held = |chunk| (0..PEERS).any(|host| mesh.world.state().ledger.copies.is_here(HostId(host), chunk));
        let garbage = || (0..CHUNKS).filter(|n| is_held(ChunkId::of(&piece(2, *n)))).count();
        let registers_before = registers();
        assert_eq!(garbage(), CHUNKS);

        mesh.world.crash(away(0), Death::Kill);
        mesh.remove(0, "single/goes").await;
        // Each member is killed before the previous one returns.
        for turn in 0..16 {
            mesh.pass(6 * SECOND).await;
            mesh.world.crash(away(turn + 1), Death::Kill);
            mesh.pass(2 * SECOND).await;
            mesh.world.start(away(turn));
        }
        assert_eq!((garbage(), registers()), (0, registers_before - 5));
        assert_eq!(mesh.get(0, "b/stays").await.unwrap(), content(1));
    });
}

#[test]
fn a_write_that_only_an_absent_member_has_accepted_is_readable_when_it_returns() {
    mesh(3, 2, |mesh| async move {
        let (writer, others) = (HostSet::of([HostId(2)]), HostSet::of([HostId(0), HostId(1)]));
        let by = LinkQuality { latency: SECOND / 10, ..LinkQuality::default() };
        let slow = mesh.world.impose(Rule::Worse { between: writer, and: others, by });
        let (peer, body) = (mesh.peer(2), stream::iter([Ok::<Bytes, _>(content(1))]).boxed());
        tokio::spawn(async move { peer.put(name("b/undecided"), Format::Bytes, PutCondition::Always, body).await });
        while registers_on(&mesh, 2) == 0 {
            mesh.pass(SECOND / 100).await;
        }
        mesh.world.hosts().into_iter().for_each(|host| mesh.world.crash(host, Death::Kill));
        mesh.pass(SECOND).await;
        mesh.world.lift(slow);
        [0, 1].into_iter().for_each(|host| mesh.world.start(HostId(host)));
        mesh.pass(5 * GRACE).await;
        assert_eq!([0, 1].map(|host| (registers_on(&mesh, host), copies_on(&mesh, host))), [(0, CHUNKS); 2]);

        mesh.world.crash(HostId(1), Death::Kill);
        mesh.world.start(HostId(2));
        mesh.pass(3 * GRACE).await;
        assert_eq!(mesh.get(0, "b/undecided").await.unwrap(), content(1));
    });
}

/// The owners keep the answers of a round while they wait, so they do not learn of a put that they missed.
#[test]
fn a_waiting_round_does_not_delete_the_last_replica_of_what_was_put_again_elsewhere() {
    const PEERS: u32 = 9;
    // One of these times lies just before the round that would delete the chunks.
    for seconds_after_removal in [20, 23, 26] {
        mesh(PEERS as usize, 3, |mesh| async move {
            mesh.keep("b", 1, 0).await;
            mesh.put(0, "b/x", 1).await;
            let (owners, others): (Vec<u32>, Vec<u32>) = (0..PEERS).partition(|host| copies_on(&mesh, *host) > 0);
            let (writer, absent) = (others[0], HostId(others[1]));
            mesh.remove(writer, "b/x").await;
            mesh.pass(seconds_after_removal * SECOND).await;
            mesh.world.crash(absent, Death::Kill);
            mesh.pass(GRACE / 2).await;

            let (one, all) = (|| HostSet::of([HostId(owners[0])]), || HostSet::of(mesh.world.hosts()));
            let cuts = [(one(), all()), (all(), one())].map(|(from, to)| mesh.world.impose(Rule::Block { from, to }));
            mesh.pass(GRACE / 2).await;
            mesh.put(writer, "b/x", 1).await;
            cuts.into_iter().for_each(|cut| mesh.world.lift(cut));
            mesh.pass(2 * GRACE).await;
            assert_eq!(mesh.copies(), CHUNKS, "the surplus replicas are deleted while a member is away");

            mesh.world.start(absent);
            mesh.pass(GRACE).await;
            assert_eq!(mesh.get(writer, "b/x").await.unwrap(), content(1));
        });
    }
}
