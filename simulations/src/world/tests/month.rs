//! What a mesh holds levels off while it takes appends, inserts and deletes.
//!
//! The mesh works in shifts of five minutes. Between them all wall clocks jump ahead, so what ages by the calendar
//! gets old, and no peer restarts.

use std::collections::BTreeMap;

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use shoal_runtime::PutCondition;
use shoal_types::{
    JobOptions, JobWork, LiveDefinition, LiveKind, LiveRef, Query, RegisterKind, RegisterSpan, RequestId, ViewMode,
    wire,
};

use super::asking::{Mesh, SECOND, mesh_with, name};
use super::*;
use crate::compute::Event;

const PEERS: u32 = 3;

/// Longer than the time between two sweeps of the records of jobs.
const SHIFT: Duration = Duration::from_secs(305);

const HOUR_MS: u64 = 3_600_000;

/// What all peers hold together, by its name.
type Holdings = BTreeMap<String, u64>;

#[test]
#[ignore = "slow: a long simulated time"]
fn files_records_disk_and_memory_level_off() {
    levels_off(4, 48 * HOUR_MS, 1);
}

#[test]
#[ignore = "slow: a month"]
fn files_records_disk_and_memory_level_off_within_a_month() {
    levels_off(64, 12 * HOUR_MS, 14);
}

/// Rows and tables are kept for `kept` shifts.
fn levels_off(shifts: u64, gap_ms: u64, kept: u64) {
    let configure = |config: &mut WorldConfig| {
        (config.timing.grace, config.timing.tick, config.bounds.finished_jobs) = (80 * SECOND, SECOND, 2);
    };
    mesh_with(PEERS as usize, configure, 1, |mesh| async move {
        mesh.pass(10 * SECOND).await;
        mesh.create_source_and_view(kept * gap_ms).await;
        let (mut random, mut holdings) = (mesh.world.random(&[9]), Vec::new());
        for shift in 0..shifts {
            for host in 0..PEERS {
                mesh.append_events(host, &mut random).await;
                mesh.insert(host, &format!("b/t{shift}"), &mut random).await;
            }
            if let Some(old) = shift.checked_sub(kept) {
                mesh.remove_below(format!("b/t{old}/")).await;
            }
            mesh.pass(SHIFT).await;
            holdings.push(mesh.holdings().await);
            println!("shift {shift}: {:?}", holdings[shift as usize]);
            let (now, ahead_ms) = (mesh.world.now(), ((shift + 1) * gap_ms).cast_signed());
            mesh.world.state().hosts.iter_mut().for_each(|host| host.clock.set(now, ahead_ms, 0));
        }
        // What grows with each shift doubles from the first half to the second.
        let (early, late) = holdings.split_at(holdings.len() / 2);
        for what in holdings[0].keys() {
            let peak = |half: &[Holdings]| half.iter().map(|it| it[what]).max().unwrap();
            assert!(peak(late) <= peak(early) * 3 / 2 + 3, "{what} grew from {} to {}", peak(early), peak(late));
        }
    });
}

impl Mesh {
    async fn create_source_and_view(&self, retention_ms: u64) {
        let peer = self.peer(0);
        self.ask(async move {
            let source =
                LiveDefinition { retention_ms: Some(retention_ms), ..LiveDefinition::new(LiveKind::Source, "") };
            peer.create_live(name("live/source"), source).await.unwrap();
            let id = peer.live_value(name("live/source")).await.unwrap().unwrap().id;
            let (mode, inputs) = (Some(ViewMode::Merged), vec![LiveRef { name: name("live/source"), id }]);
            let view = LiveDefinition { mode, inputs, ..LiveDefinition::new(LiveKind::View, "") };
            peer.create_live(name("live/view"), view).await.unwrap();
        })
        .await;
    }

    /// Appends so many that they need a chunk.
    async fn append_events(&self, host: u32, random: &mut Random) {
        let event = |number| Event { origin: host, number, time_us: random.below(1 << 40).cast_signed() };
        let body = stream::iter([wire::encode(&(0..300).map(event).collect::<Vec<_>>())]).boxed();
        let (peer, id) = (self.peer(host), RequestId::drawn(random.next_u64()));
        self.ask(async move { peer.append_rows(name("live/source"), None, Some(id), body).await }).await.unwrap();
    }

    /// Replaces an object, and adds its rows to a table.
    async fn insert(&self, host: u32, table: &str, random: &mut Random) {
        let words: Bytes = (0..8_192).map(|_| random.next_u64() as u8).collect();
        self.put_bytes(host, "b/words", words, PutCondition::Always).await.unwrap();
        let work = JobWork::Query(Query::new(format!("input = 'b/words'\noutput = '{table}'\ngroups = 256")));
        let options = JobOptions { request_id: Some(RequestId::drawn(random.next_u64())), ..JobOptions::default() };
        let peer = self.peer(host);
        let write = async move { peer.submit(work, options, Vec::new()).await?.updates.try_collect::<Vec<_>>().await };
        self.ask(write).await.unwrap();
    }

    async fn remove_below(&self, prefix: String) {
        let peer = self.peer(0);
        for entry in self.ask(async move { peer.list(prefix, None, 1_000).await }).await.unwrap().0 {
            self.remove(1, entry.name.as_str()).await;
        }
    }

    /// Memory counts by what holds it: tasks, outputs, and the entries of queues and caches.
    async fn holdings(&self) -> Holdings {
        let mut holdings = Holdings::new();
        let mut add = |what: &str, count: usize| *holdings.entry(what.to_owned()).or_default() += count as u64;
        let peer = self.peer(0);
        let source = self.ask(async move { peer.live_value(name("live/source")).await }).await.unwrap().unwrap();
        add("segments of the source", source.log.segments.len());
        add("replicas", self.copies());
        let hosts: Vec<_> = self.world.state().hosts.iter().map(|it| (it.running.clone(), it.disk.clone())).collect();
        for (running, disk) in hosts {
            let running = running.unwrap();
            assert_eq!(running.incarnation.number, 1, "no peer has restarted");
            add("bytes on disk", disk.counters().used_bytes as usize);
            for kind in RegisterKind::ALL {
                let registers = running.store.register_scan(&RegisterSpan::all(kind), None, 100_000).unwrap();
                add("registers", registers.len());
                add("bytes of registers", registers.iter().flat_map(|it| &it.value).map(Bytes::len).sum());
            }
            add("tasks", running.incarnation.running().into_values().sum());
            add("jobs with outputs", running.compute.kept().len());
            running.peer.unwrap().gauges().iter().for_each(|gauge| add(gauge.name, gauge.now));
        }
        holdings
    }
}
