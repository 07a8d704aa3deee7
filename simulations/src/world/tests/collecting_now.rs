//! A collection on demand frees all that is removed, and nothing that anybody writes or reads.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use parking_lot::Mutex;
use shoal_runtime::{ContentMd5, CopyVersion, Peer, PutCondition};
use shoal_types::{Attributes, BucketChange, Error, Format, RequestId, Result, RoleChange};

use super::asking::{CHUNKS, Mesh, SECOND, content, mesh_with, name, slowly};
use super::*;
use crate::host::Death;
use crate::network::{HostSet, Rule};
use crate::random::Random;
use crate::seeds;

const PEERS: u32 = 4;

/// Runs a test with a grace period that never ends in it.
fn mesh<F: Future<Output = ()>>(seed: u64, test: impl FnOnce(Mesh) -> F) {
    mesh_with(PEERS as usize, |config| config.timing.grace = 3_600 * SECOND, seed, test);
}

/// Returns the number of replicas that went.
async fn collect(mesh: &Mesh) -> Result<u64> {
    let peer = mesh.peer(0);
    let freed = mesh.ask(async move { peer.collect_garbage().await }).await?;
    Ok(freed.values().map(|garbage| garbage.chunks).sum())
}

#[test]
fn what_is_removed_is_counted_and_goes_at_once_unless_a_member_is_away() {
    mesh(1, |mesh| async move {
        mesh.put(0, "b/stays", 1).await;
        mesh.put(1, "b/goes", 2).await;
        mesh.remove(2, "b/goes").await;
        mesh.pass(SECOND).await;
        let peer = mesh.peer(3);
        let counted = mesh.ask(async move { peer.count_garbage().await }).await.unwrap();
        assert_eq!(counted.values().map(|garbage| garbage.bytes).sum::<u64>(), 3 * content(2).len() as u64);
        assert_eq!(mesh.copies(), 6 * CHUNKS);
        assert_eq!((collect(&mesh).await, mesh.copies()), (Ok(3 * CHUNKS as u64), 3 * CHUNKS));
        assert_eq!(mesh.get(2, "b/stays").await.unwrap(), content(1));
        mesh.remove(2, "b/stays").await;
        mesh.world.crash(HostId(3), Death::Kill);
        assert!(collect(&mesh).await.is_err() && mesh.copies() >= 3 * CHUNKS);
    });
}

#[test]
fn a_slow_put_and_a_slow_reader_keep_their_chunks() {
    mesh(2, |mesh| async move {
        mesh.put(0, "b/read", 2).await;
        let peer = mesh.peer(2);
        let reading = mesh.ask(async move { peer.get(name("b/read"), None).await }).await.unwrap().1;
        mesh.remove(3, "b/read").await;
        let (peer, body) = (mesh.peer(1), slowly(&mesh.world, 1, 6 * SECOND));
        let put =
            tokio::spawn(async move { peer.put(name("b/slow"), Format::Bytes, PutCondition::Always, body).await });
        while !put.is_finished() {
            assert_eq!(collect(&mesh).await, Ok(0));
        }
        assert_eq!(mesh.get(3, "b/slow").await.unwrap(), content(1));
        assert_eq!(mesh.ask(reading.try_collect::<Vec<_>>()).await.unwrap().concat(), content(2));
    });
}

#[test]
fn a_disk_that_fills_is_collected_without_a_command() {
    mesh(3, |mesh| async move {
        mesh.put(0, "b/stays", 1).await;
        mesh.put(1, "b/goes", 2).await;
        mesh.remove(2, "b/goes").await;
        mesh.pass(10 * SECOND).await;
        assert_eq!(mesh.copies(), 6 * CHUNKS);
        for host in 0..PEERS as usize {
            mesh.world.state().hosts[host].disk.set_free_bytes(Some(4096));
        }
        mesh.pass(15 * SECOND).await;
        assert_eq!(mesh.copies(), 3 * CHUNKS);
    });
}

/// The layout waited for room, and the collection for the layout.
#[test]
fn disks_without_room_for_the_share_of_a_member_that_dies_or_leaves_can_be_emptied() {
    const BYTES: usize = 1 << 20;
    for dies in [true, false] {
        let configure = |config: &mut WorldConfig| {
            (config.timing.grace, config.timing.repair_delay, config.chunk_bytes) =
                (3_600 * SECOND, 10 * SECOND, BYTES as _);
        };
        mesh_with(PEERS as usize, configure, 4, |mesh| async move {
            for n in 0..8 {
                mesh.put_bytes(0, &format!("b/{n}"), vec![n; BYTES].into(), PutCondition::Always).await.unwrap();
            }
            for host in 0..3 {
                mesh.world.state().hosts[host].disk.set_free_bytes(Some(BYTES as u64 * 3 / 4));
            }
            match dies {
                true => mesh.world.crash(HostId(3), Death::Kill),
                false => mesh.give_role(3, RoleChange { leaves: Some(true), ..RoleChange::default() }).await,
            }
            mesh.pass(30 * SECOND).await;
            assert_eq!(mesh.peer(0).layout().unwrap().is_joint(), !dies, "a living member waits for room");
            for n in 0..8 {
                assert_eq!(mesh.length(1, &format!("b/{n}")).await, Ok(BYTES));
            }
            for n in 1..8 {
                mesh.remove(1, &format!("b/{n}")).await;
            }
            // A peer that has left is started again.
            let mut has_gone = false;
            for _ in 0..600 {
                mesh.pass(SECOND / 10).await;
                has_gone |= mesh.running(3).is_none();
            }
            let copies = [0, 1, 2].map(|host| mesh.world.state().ledger.copies.on(HostId(host)));
            assert_eq!(copies, [1; 3], "dies: {dies}");
            assert!(has_gone, "dies: {dies}");
            assert_eq!(mesh.length(2, "b/0").await, Ok(BYTES));
        });
    }
}

#[test]
fn a_history_that_was_turned_off_is_freed_at_once() {
    mesh(5, |mesh| async move {
        for (history_s, freed) in [(86_400, 0), (0, 3 * CHUNKS as u64)] {
            let (peer, change) = (mesh.peer(0), BucketChange { history_s: Some(history_s), ..BucketChange::default() });
            mesh.ask(async move { peer.change_bucket("b".parse()?, change).await }).await.unwrap();
            mesh.put(1, "b/x", 1).await;
            mesh.put(1, "b/x", 2).await;
            mesh.pass(SECOND).await;
            assert_eq!(collect(&mesh).await, Ok(freed));
        }
    });
}

#[test]
fn collections_beside_puts_appends_copies_deaths_and_partitions_lose_nothing() {
    seeds::sample(1..=2).for_each(race);
}

#[test]
#[ignore = "slow: many seeds"]
fn collections_lose_nothing_with_many_seeds() {
    (3..60).for_each(race);
}

/// Writers use few contents, so that they often take up chunks that have just become garbage.
fn race(seed: u64) {
    mesh(seed, |mesh| async move {
        let (is_over, peers) = (Arc::new(AtomicBool::new(false)), Arc::new(Mutex::new(Vec::<Peer>::new())));
        let look = || *peers.lock() = (0..PEERS).filter_map(|host| mesh.running(host)).collect();
        look();
        let clients = Vec::from_iter((0..5).map(|client| {
            let (world, peers, is_over) = (mesh.world.clone(), peers.clone(), is_over.clone());
            let mut random = world.random(&[7, client]);
            tokio::spawn(async move {
                let mut freed = 0;
                while !is_over.load(Ordering::Relaxed) {
                    world.sleep(random.time_below(3 * SECOND)).await;
                    let all = peers.lock().clone();
                    let peer = &all[random.below(all.len() as u64) as usize];
                    let work = async {
                        match client {
                            0 => Ok(peer.collect_garbage().await?.values().map(|garbage| garbage.chunks).sum()),
                            _ => change(&world, peer, &mut random).await.map(|()| 0),
                        }
                    };
                    // A peer that is killed never answers.
                    let patience = std::pin::pin!(world.sleep(12 * SECOND));
                    if let futures::future::Either::Left((Ok::<u64, Error>(chunks), _)) =
                        futures::future::select(std::pin::pin!(work), patience).await
                    {
                        freed += chunks;
                    }
                }
                freed
            })
        }));
        let mut random = mesh.world.random(&[8]);
        for round in 0..4 {
            mesh.pass(20 * SECOND + random.time_below(5 * SECOND)).await;
            let victim = HostId(random.below(PEERS.into()) as u32);
            if round % 2 == 0 {
                mesh.world.crash(victim, Death::Kill);
                look();
                mesh.pass(random.time_below(SECOND)).await;
                mesh.world.start(victim);
            } else {
                let (one, all) = (|| HostSet::of([victim]), || HostSet::of(mesh.world.hosts()));
                let cuts =
                    [(one(), all()), (all(), one())].map(|(from, to)| mesh.world.impose(Rule::Block { from, to }));
                mesh.pass(random.time_below(10 * SECOND)).await;
                cuts.into_iter().for_each(|cut| mesh.world.lift(cut));
            }
            mesh.pass(3 * SECOND).await;
            look();
            require_whole(&mesh, seed).await;
        }
        is_over.store(true, Ordering::Relaxed);
        let freed: u64 = mesh.ask(futures::future::try_join_all(clients)).await.unwrap().into_iter().sum();
        assert!(freed > 0, "seed {seed}: no collection deleted anything");
        require_whole(&mesh, seed).await;
    });
}

const NAMES: u64 = 5;

/// Puts, uploads, appends to, copies, renames or removes one of a few objects.
async fn change(world: &World, peer: &Peer, random: &mut Random) -> Result<()> {
    let [object, other] = [(); 2].map(|()| name(&format!("b/{}", random.below(NAMES))));
    let byte = random.below(12) as u8;
    match random.below(7) {
        0 | 1 => {
            let body = slowly(world, byte, random.time_below(2 * SECOND));
            peer.put(object, Format::Bytes, PutCondition::Always, body).await.map(drop)
        }
        2 => {
            let body = stream::iter([Ok(Bytes::from(vec![byte; 5_000]))]).boxed();
            peer.append(object, None, RequestId::drawn(random.next_u64()), None, body).await.map(drop)
        }
        3 => peer.copy(other, object, CopyVersion::Now, PutCondition::Always).await.map(drop),
        4 => peer.rename(&other, object, PutCondition::Always).await.map(drop),
        5 => {
            let (upload, mut parts) = (peer.begin_upload(object, Attributes::default()).await?, Vec::new());
            for (number, bytes) in [(1, content(byte)), (2, vec![byte; 100].into())] {
                let part =
                    peer.stage_part(&upload, number, ContentMd5::Left, stream::iter([Ok(bytes)]).boxed()).await?;
                parts.push(peer.commit_part(part, None).await?);
            }
            peer.complete_upload(&upload, parts, Attributes::default(), PutCondition::Always).await.map(drop)
        }
        _ => peer.remove(object, PutCondition::Always).await.map(drop),
    }
}

/// Every object that has a name can be read to its end.
async fn require_whole(mesh: &Mesh, seed: u64) {
    for object in (0..NAMES).map(|n| format!("b/{n}")) {
        let read = mesh.length(0, &object).await;
        assert!(!matches!(read, Err(Error::ChunkLost { .. })), "seed {seed}: {object}: {read:?}");
    }
}
