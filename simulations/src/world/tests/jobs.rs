//! A detached job belongs to the mesh, and so do its record and its answer until they expire.

use bytes::Bytes;
use futures::TryStreamExt;
use shoal_runtime::{Peer, PutCondition, Update};
use shoal_types::{Error, JobId, JobOptions, JobWork, Query, Result};

use super::asking::{GRACE, Mesh, SECOND, mesh, mesh_of, mesh_with};
use super::*;
use crate::compute::{JobSpec, Row, decode_answer, expected};
use crate::host::Death;

/// An answer of so many rows is too long for its job's record.
pub(super) const SPEC: &str = "input = 'b/words'\ngroups = 1000\nreduce = { tasks = 2 }";

impl Mesh {
    /// Puts the input of [`SPEC`], and returns the job's rows.
    pub(super) async fn put_words(&self) -> Vec<Row> {
        let mut random = Random::from_seed(1);
        let words: Bytes = (0..16_384).map(|_| random.next_u64() as u8).collect();
        self.put_bytes(0, "b/words", words.clone(), PutCondition::Always).await.unwrap();
        expected(&JobSpec::parse(SPEC).unwrap(), [words.as_ref()])
    }

    async fn detach(&self, host: u32, spec: &str, keep_ms: Option<u64>) -> JobId {
        let (peer, work) = (self.peer(host), JobWork::Query(Query::new(spec)));
        let options = JobOptions { is_detached: true, keep_ms, ..JobOptions::default() };
        self.ask(async move { peer.submit(work, options, Vec::new()).await.unwrap().job }).await
    }

    pub(super) async fn result(&self, host: u32, job: JobId) -> Result<Vec<Row>> {
        self.ask(result_at(self.peer(host), job)).await
    }
}

pub(super) async fn result_at(peer: Peer, job: JobId) -> Result<Vec<Row>> {
    let updates: Vec<Update> = peer.job_result(job).await?.updates.try_collect().await?;
    let frame = |update| if let Update::Frame(frame) = update { Some(frame) } else { None };
    decode_answer(&updates.into_iter().filter_map(frame).collect::<Vec<_>>())
}

#[test]
fn an_answer_outlives_a_power_cut_and_leaves_no_chunk_when_it_expires() {
    mesh(1, |mesh| async move {
        let rows = mesh.put_words().await;
        let copies = mesh.copies();
        let job = mesh.detach(0, SPEC, Some(30_000)).await;
        mesh.pass(2 * SECOND).await;
        assert!(mesh.copies() > copies);
        let restart_all = async || {
            mesh.world.hosts().into_iter().for_each(|host| mesh.world.crash(host, Death::Power));
            mesh.world.hosts().into_iter().for_each(|host| mesh.world.start(host));
            mesh.pass(10 * SECOND).await;
        };
        restart_all().await;
        assert_eq!(mesh.result(3, job).await, Ok(rows));
        mesh.pass(20 * SECOND).await;
        assert!(matches!(mesh.result(2, job).await, Err(Error::NotFound { .. })));
        // A peer sweeps soon after its start.
        restart_all().await;
        mesh.pass(3 * GRACE).await;
        assert_eq!(mesh.copies(), copies);
    });
}

#[test]
fn standbys_that_have_restarted_still_take_a_job_over() {
    mesh_of(3, 1, |mesh| async move {
        let rows = mesh.put_words().await;
        // The peer with the lowest id would find the job by its sweep.
        let mut hosts = [0, 1, 2];
        hosts.sort_by_key(|host| mesh.peer(*host).id());
        let [first, second, coordinator] = hosts;
        let job = mesh.detach(coordinator, &format!("planning_seconds = 15\n{SPEC}"), None).await;
        for standby in [first, second].map(HostId) {
            mesh.world.crash(standby, Death::Kill);
            mesh.world.start(standby);
            mesh.pass(6 * SECOND).await;
        }
        mesh.world.crash(HostId(coordinator), Death::Kill);
        mesh.pass(11 * SECOND).await;
        assert!(mesh.world.coordinators().contains_key(&job), "no peer has taken it over");
        assert_eq!(mesh.result(first, job).await, Ok(rows));
    });
}

#[test]
fn a_peer_gets_all_its_tasks_of_a_stage_on_one_flow() {
    mesh(1, |mesh| async move {
        let rows = mesh.put_words().await;
        mesh.world.state().network.calls.asked = Some(Default::default());
        let job = mesh.detach(0, &SPEC.replace("tasks = 2", "tasks = 200"), None).await;
        assert_eq!(mesh.result(0, job).await, Ok(rows));
        let flows = mesh.world.state().network.calls.asked.take().unwrap().orders;
        // Three other peers, and two stages of more than one task.
        assert!((3..=6).contains(&flows), "{flows}");
    });
}

/// Runs a shuffle of 64 slow tasks with 2 GB for eight consumers, on four peers.
fn large_shuffle(meanwhile: impl AsyncFnOnce(&Mesh)) -> (usize, usize) {
    const SHUFFLE: &str = "input = 'b/text'\ngroups = 1000\nmap = { seconds_per_gb = 200 }\nreduce = { tasks = 8 }";
    let mut counts = (0, 0);
    let result = &mut counts;
    mesh_with(
        4,
        |config| config.bytes_scale = 2_048,
        1,
        |mesh| async move {
            let mut random = Random::from_seed(1);
            let text: Bytes = (0..64 * 4_096).map(|_| random.next_u64() as u8).collect();
            mesh.put_bytes(0, "b/text", text.clone(), PutCondition::Always).await.unwrap();
            mesh.world.state().network.calls.asked = Some(Default::default());
            let job = mesh.detach(0, SHUFFLE, None).await;
            meanwhile(&mesh).await;
            assert_eq!(mesh.result(0, job).await, Ok(expected(&JobSpec::parse(SHUFFLE).unwrap(), [text.as_ref()])));
            let asked = mesh.world.state().network.calls.asked.take().unwrap();
            *result = (asked.prefetched, asked.fetched);
        },
    );
    counts
}

#[test]
fn a_large_shuffle_moves_once_and_mostly_before_its_consumers_start() {
    let (prefetched, fetched) = large_shuffle(async |_| {});
    // Six of an output's eight buckets go to other peers, and the last stage reads eight outputs.
    assert!(prefetched >= 64 * 6 * 4 / 5 && prefetched + fetched <= 64 * 6 + 8, "{prefetched} and {fetched}");
}

#[test]
fn a_peer_that_dies_during_a_prefetch_changes_nothing_in_the_answer() {
    for seconds in [4, 12] {
        let (prefetched, _) = large_shuffle(async |mesh| {
            mesh.pass(seconds * SECOND).await;
            mesh.world.crash(HostId(2), Death::Kill);
        });
        assert!(prefetched > 0);
    }
}
