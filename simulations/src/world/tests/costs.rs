//! Listings and background work cost what is asked for or has changed, and not what is stored.

use std::collections::BTreeSet;

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use shoal_placement::{NamePlacement, PlacementKey};
use shoal_runtime::PutCondition;
use shoal_types::{Format, LiveDefinition, LiveKind, RoleChange};

use super::asking::{Mesh, SECOND, mesh_with, name};
use super::*;
use crate::RunCosts;
use crate::host::Death;
use crate::network::{Asked, HostSet, Rule};

/// The time between two rounds of anti-entropy.
const ROUND: Duration = Duration::from_secs(10);

/// Runs a test on a mesh whose garbage collection, which scans all registers, never runs.
fn mesh<F: Future<Output = ()>>(peers: usize, test: impl FnOnce(Mesh) -> F) {
    let configure = |config: &mut WorldConfig| {
        config.timing.grace = Duration::from_hours(24);
        config.timing.repair_interval = ROUND / 5;
    };
    mesh_with(peers, configure, 1, test);
}

impl Mesh {
    async fn put_small_objects(&self, count: usize, bytes: usize) {
        let peer = self.peer(0);
        let puts = stream::iter(0..count).map(move |n| {
            let (peer, body) = (peer.clone(), stream::iter([Ok(Bytes::from(vec![7; bytes]))]).boxed());
            async move { peer.put(name(&format!("b/{n:04}")), Format::Bytes, PutCondition::Always, body).await }
        });
        self.ask(puts.buffer_unordered(50).try_for_each(|_| std::future::ready(Ok(())))).await.unwrap();
    }

    async fn cost_of(&self, work: impl Future<Output = ()>) -> Asked {
        self.world.state().network.calls.asked = Some(Asked::default());
        work.await;
        self.world.state().network.calls.asked.take().unwrap()
    }

    async fn change_weight(&self, host: u32, weight: u32) {
        let before = self.peer(0).layout().unwrap().version;
        self.give_role(host, RoleChange { weight: Some(weight), ..RoleChange::default() }).await;
        while self.peer(0).layout().is_none_or(|layout| layout.version == before || layout.is_joint()) {
            self.pass(SECOND).await;
        }
    }

    fn take_costs(&self) -> RunCosts {
        self.world.state().network.traffic.take()
    }

    fn outdated_registers(&self) -> usize {
        self.world.hosts().into_iter().map(|host| self.world.state().ledger.registers.stale(host)).sum()
    }
}

#[test]
fn a_listing_is_sent_at_most_eight_entries_for_each_name_and_no_contents() {
    const PAGE: usize = 100;
    for peers in [5, 20] {
        mesh(peers, |mesh| async move {
            mesh.put_small_objects(3 * PAGE, 2_000).await;
            let cost = mesh.cost_of(async {
                for first in [0, PAGE, 2 * PAGE] {
                    let (peer, after) = (mesh.peer(1), first.checked_sub(1).map(|n| format!("b/{n:04}")));
                    let listing = async move { peer.list_without_contents("b/".into(), after, PAGE as u32).await };
                    let (page, _) = mesh.ask(listing).await.unwrap();
                    let listed = page.iter().map(|entry| (entry.name.to_string(), entry.manifest.bytes));
                    assert!(listed.eq((first..first + PAGE).map(|n| (format!("b/{n:04}"), 2_000))), "{page:?}");
                }
            });
            let Asked { entries, entry_bytes, .. } = cost.await;
            assert!((3 * 3 * PAGE..=8 * 3 * PAGE).contains(&entries), "{peers} peers: {entries} entries");
            assert!(entry_bytes < 300 * entries, "{peers} peers: {entry_bytes} bytes");
        });
    }
}

#[test]
fn a_change_of_members_reads_only_the_names_whose_acceptors_change() {
    const NAMES: usize = 200;
    mesh(8, |mesh| async move {
        mesh.put_small_objects(NAMES, 10).await;
        let acceptors = || {
            let placement = NamePlacement::of(&mesh.peer(0).layout().unwrap());
            let of = |n| placement.acceptors(PlacementKey::of_name(&format!("b/{n:04}"))).current;
            Vec::from_iter((0..NAMES).map(of).map(BTreeSet::from_iter))
        };
        let before = acceptors();
        let cost = mesh.cost_of(mesh.change_weight(7, 70)).await;
        let moved = before.iter().zip(acceptors()).filter(|(before, after)| *before != after).count();
        assert!((1..NAMES / 4).contains(&moved), "{moved} names have moved");
        // Each of its six acceptors reads a name from the five others, and may have to write it.
        assert!((moved..=60 * moved).contains(&cost.register_calls), "{moved} names: {cost:?}");
    });
}

#[test]
fn a_handover_of_names_resumes_after_an_outage() {
    const NAMES: usize = 300;
    mesh(6, |mesh| async move {
        mesh.put_small_objects(NAMES, 10).await;
        let whole = mesh.cost_of(mesh.change_weight(5, 0)).await.register_calls;

        // The same names move back, until all links break shortly before the end.
        mesh.world.state().network.calls.asked = Some(Asked::default());
        mesh.give_role(5, RoleChange { weight: Some(100), ..RoleChange::default() }).await;
        while mesh.world.state().network.calls.asked.as_ref().unwrap().register_calls < whole * 2 / 3 {
            mesh.pass(SECOND / 1000).await;
        }
        let all = || HostSet::of(mesh.world.hosts());
        let outage = mesh.world.impose(Rule::Block { from: all(), to: all() });
        mesh.pass(30 * SECOND).await;
        assert!(mesh.peer(0).layout().unwrap().is_joint());
        mesh.world.lift(outage);
        let rest = mesh.cost_of(async {
            while mesh.peer(0).layout().unwrap().is_joint() {
                mesh.pass(SECOND).await;
            }
        });
        let rest = rest.await.register_calls;
        assert!(rest < whole * 2 / 3, "{rest} calls after the outage, and {whole} for all names");
    });
}

#[test]
fn repair_beside_a_client_keeps_to_its_rate() {
    const CHUNKS: usize = 16;
    let configure = |config: &mut WorldConfig| config.chunk_bytes = 1 << 20;
    mesh_with(3, configure, 1, |mesh| async move {
        mesh.put_small_objects(1, 10).await;
        let peer = mesh.peer(0);
        mesh.ask(async move { peer.set_peer_repair_rate(4 << 20).await }).await.unwrap();
        mesh.world.crash(HostId(2), Death::Kill);
        let content = Bytes::from_iter((0..CHUNKS as u8).flat_map(|n| std::iter::repeat_n(n, 1 << 20)));
        mesh.put_bytes(0, "b/large", content, PutCondition::Always).await.unwrap();
        mesh.world.start(HostId(2));
        mesh.pass(SECOND / 10).await;
        let mut first_arrival = None;
        loop {
            // Its first gets may come before its links.
            let _ = mesh.get(2, "b/0000").await;
            mesh.pass(SECOND / 20).await;
            let copies = mesh.world.state().ledger.copies.on(HostId(2));
            match copies {
                0 => {}
                CHUNKS => break,
                _ => first_arrival = first_arrival.or(Some(mesh.world.now())),
            }
        }
        // In virtual time, four chunks a second take 3.75 s after the first.
        let took = mesh.world.now() - first_arrival.unwrap();
        assert!((3 * SECOND..6 * SECOND).contains(&took), "{took:?}");
    });
}

#[test]
fn anti_entropy_repairs_missed_writes_without_a_scan() {
    for (peers, names) in [(3, 30), (3, 300), (12, 300)] {
        mesh(peers, |mesh| async move {
            mesh.put_small_objects(names, 10).await;
            mesh.pass(2 * ROUND).await;
            mesh.take_costs();
            let cost = mesh.cost_of(async {
                let (one, all) = (HostSet::of([HostId(2)]), HostSet::of(mesh.world.hosts()));
                let cut_off = mesh.world.impose(Rule::Block { from: all, to: one });
                mesh.put_small_objects(20, 20).await;
                mesh.pass(3 * ROUND).await;
                mesh.world.lift(cut_off);
                assert!(mesh.outdated_registers() > 0);
                mesh.pass(4 * ROUND).await;
            });
            let cost = cost.await;
            assert_eq!(
                (mesh.outdated_registers(), mesh.take_costs().registers_scanned),
                (0, 0),
                "{peers} peers, {names} names"
            );
            assert!(cost.register_calls <= 30 * 20, "{peers} peers, {names} names: {cost:?}");
        });
    }
}

#[test]
fn the_deletion_of_tombstones_keeps_up_with_fifty_removals_a_second() {
    const RATE: usize = 50;
    const GRACE_SECONDS: usize = 8;
    let configure = |config: &mut WorldConfig| config.timing.grace = GRACE_SECONDS as u32 * SECOND;
    mesh_with(3, configure, 1, |mesh| async move {
        let names = 3 * GRACE_SECONDS * RATE;
        let held = || mesh.world.state().ledger.registers.held(HostId(1));
        let before = held();
        mesh.put_small_objects(names, 10).await;
        for n in 0..names {
            let (peer, name) = (mesh.peer(0), name(&format!("b/{n:04}")));
            tokio::spawn(async move { peer.remove(name, PutCondition::Always).await });
            mesh.pass(SECOND / RATE as u32).await;
        }
        let left = held() - before;
        assert!((GRACE_SECONDS * RATE..2 * GRACE_SECONDS * RATE).contains(&left), "{left} of {names} tombstones");
        mesh.pass(2 * GRACE_SECONDS as u32 * SECOND).await;
        assert_eq!(held(), before);
    });
}

#[test]
fn a_scrape_lists_streams_only_after_one_was_created() {
    for peers in [3, 12] {
        mesh(peers, |mesh| async move {
            // Returns the streams that the last peer reports, and its calls for listings.
            let scrape = async || {
                let peer = mesh.peer(peers as u32 - 1);
                mesh.take_costs();
                let reports = mesh.ask(async move { peer.monitored_live_reports().await }).await.unwrap();
                let listings = mesh.take_costs().messages.into_iter().filter(|cost| cost.message == "RegisterScan");
                (reports.len(), listings.map(|cost| cost.count as usize).sum::<usize>())
            };
            assert_eq!((scrape().await, scrape().await), ((0, peers - 1), (0, 0)));
            let (peer, source) = (mesh.peer(0), LiveDefinition::new(LiveKind::Source, ""));
            mesh.ask(async move { peer.create_live(name("live/source"), source).await }).await.unwrap();
            mesh.pass(SECOND).await;
            assert_eq!((scrape().await, scrape().await), ((1, peers - 1), (1, 0)));
        });
    }
}

#[test]
fn the_bytes_of_a_put_are_counted_for_its_chunks() {
    mesh(5, |mesh| async move {
        mesh.take_costs();
        mesh.put(0, "b/x", 1).await;
        let messages = mesh.take_costs().messages;
        assert_eq!(messages[0].message, "ChunkPut");
        assert!(messages.iter().any(|cost| cost.message == "Register" && cost.count >= 8), "{messages:?}");
    });
}
