//! The reported outcome of a write agrees with the table's log, whenever peers die.

use std::collections::BTreeSet;

use bytes::Bytes;
use futures::TryStreamExt;
use shoal_runtime::{Answer, PutCondition, Update};
use shoal_types::{JobId, JobOptions, JobState, JobWork, Query, RequestId, Result};

use super::asking::{Mesh, SECOND, mesh_of, name};
use super::*;
use crate::compute::log_name;
use crate::host::Death;

/// Its first stage takes seconds.
const WRITE: &str = "input = 'b/words'\noutput = 'b/t'\ngroups = 256\nmap = { seconds_per_gb = 2e6 }\n\
                     reduce = { tasks = 1, seconds_per_gb = 20.0 }";

/// An id that the user has named.
const NAMED: RequestId = RequestId::from_bytes([7; 16]);

const DAY: Duration = Duration::from_secs(86_400);

fn request(id: RequestId) -> (JobWork, JobOptions) {
    let options = JobOptions { request_id: Some(id), ..JobOptions::default() };
    (JobWork::Query(Query::new(WRITE)), options)
}

impl Mesh {
    /// Submits the write, for a client that dies with its peer.
    async fn begin_write(&self) -> JobId {
        self.begin_write_as(NAMED).await
    }

    async fn begin_write_as(&self, id: RequestId) -> JobId {
        let answer = self.submit_write(id).await;
        let job = answer.job;
        self.world.at_host(HostId(0), async move { drop(answer.updates.try_collect::<Vec<_>>().await) });
        job
    }

    async fn submit_write(&self, id: RequestId) -> Answer {
        let mut random = Random::from_seed(1);
        let words: Bytes = (0..8_192).map(|_| random.next_u64() as u8).collect();
        self.put_bytes(0, "b/words", words, PutCondition::Always).await.unwrap();
        let (peer, (work, options)) = (self.peer(0), request(id));
        self.ask(async move { peer.submit(work, options, Vec::new()).await.unwrap() }).await
    }

    async fn repeat_write(&self) -> Result<Vec<Update>> {
        self.repeat_write_as(NAMED).await
    }

    async fn repeat_write_as(&self, id: RequestId) -> Result<Vec<Update>> {
        let (peer, (work, options)) = (self.peer(1), request(id));
        self.ask(async move { peer.submit(work, options, Vec::new()).await?.updates.try_collect().await }).await
    }

    async fn commits(&self) -> usize {
        let has = async |version| usize::from(self.get(2, &log_name("b/t", version)).await.is_ok());
        has(0).await + has(1).await
    }

    async fn state_of(&self, job: JobId) -> JobState {
        let peer = self.peer(2);
        self.ask(async move { peer.job_details(job).await.unwrap().summary.state }).await
    }

    async fn pass_until_done(&self, job: JobId) {
        while self.state_of(job).await != JobState::Done {
            self.pass(SECOND / 10).await;
        }
    }

    /// Cuts the power of all peers for so long, and lets them sweep afterwards.
    pub(super) async fn black_out(&self, time: Duration) {
        self.world.hosts().into_iter().for_each(|host| self.world.crash(host, Death::Power));
        self.pass(time).await;
        self.world.hosts().into_iter().for_each(|host| self.world.start(host));
        self.pass(60 * SECOND).await;
    }

    async fn pass_until_commit(&self) {
        while !self.world.state().ledger.registers.knows(&name(&log_name("b/t", 0))) {
            self.pass(SECOND / 1_000).await;
        }
    }
}

#[test]
fn after_a_power_cut_a_write_is_done_if_the_log_has_it_and_a_late_repeat_makes_it_once() {
    let mut seen = BTreeSet::new();
    // The cut comes long before the commit, in the middle of it, and soon after it.
    for (seed, after_commit_ms) in (1..).zip([None, Some(0), Some(100)]) {
        let seen = &mut seen;
        mesh_of(3, seed, |mesh| async move {
            let job = mesh.begin_write().await;
            if let Some(ms) = after_commit_ms {
                mesh.pass_until_commit().await;
                mesh.pass(Duration::from_millis(ms)).await;
            }
            mesh.world.hosts().into_iter().for_each(|host| mesh.world.crash(host, Death::Power));
            mesh.world.hosts().into_iter().for_each(|host| mesh.world.start(host));
            mesh.pass(60 * SECOND).await;
            match (mesh.state_of(job).await, mesh.commits().await) {
                (JobState::Done, 1) => seen.insert("done"),
                (JobState::Failed(error), 0) if error.is_unknown_outcome() => seen.insert("unknown"),
                other => panic!("{other:?} after {after_commit_ms:?}"),
            };
            let peer = mesh.peer(0);
            let details = mesh.ask(async move { peer.job_details(job).await.unwrap() }).await;
            let kept_ms = details.kept_until_ms.unwrap() - details.summary.submitted_ms;
            assert!(kept_ms > JobOptions::DETACHED_KEEP_MS, "the repeat may come days later");
            for _ in 0..2 {
                mesh.repeat_write().await.unwrap();
                assert_eq!(mesh.commits().await, 1, "after {after_commit_ms:?}");
            }
        });
    }
    assert_eq!(seen, BTreeSet::from(["done", "unknown"]));
}

#[test]
fn a_write_is_remembered_for_hours_only_if_its_id_is_named_or_its_answer_may_be_lost() {
    let drawn = RequestId::drawn(7);
    for (id, is_cut, commits) in [(drawn, true, 1), (drawn, false, 2), (NAMED, false, 1)] {
        mesh_of(3, 1, |mesh| async move {
            mesh.pass_until_done(mesh.begin_write_as(id).await).await;
            mesh.pass(if is_cut { SECOND } else { 10 * SECOND }).await;
            mesh.black_out(7_200 * SECOND).await;
            mesh.repeat_write_as(id).await.unwrap();
            assert_eq!(mesh.commits().await, commits);
        });
    }
}

#[test]
fn a_removed_write_is_remembered_for_a_year_and_no_longer() {
    mesh_of(3, 1, |mesh| async move {
        let (job, peer) = (mesh.begin_write().await, mesh.peer(1));
        mesh.pass_until_done(job).await;
        mesh.ask(async move { peer.remove_job(job).await.unwrap() }).await;
        for (days, commits) in [(2, 1), (2, 1), (370, 2)] {
            mesh.black_out(days * DAY).await;
            let peer = mesh.peer(0);
            assert!(mesh.ask(async move { peer.job(job).await }).await.is_err());
            mesh.repeat_write().await.unwrap();
            assert_eq!(mesh.commits().await, commits, "after {days} days");
        }
    });
}

#[test]
fn a_write_that_is_cancelled_before_its_last_task_is_cancelled_and_stays_so() {
    mesh_of(3, 1, |mesh| async move {
        let (job, peer) = (mesh.begin_write().await, mesh.peer(0));
        mesh.pass(SECOND / 10).await;
        mesh.ask(async move { peer.cancel(job).await.unwrap() }).await;
        assert_eq!(mesh.state_of(job).await, JobState::Cancelled);
        assert!(mesh.repeat_write().await.is_err());
        assert_eq!(mesh.commits().await, 0);
    });
}

#[test]
fn a_write_whose_client_has_left_is_made_by_a_repeat() {
    mesh_of(3, 1, |mesh| async move {
        let answer = mesh.submit_write(NAMED).await;
        let job = answer.job;
        mesh.pass(SECOND / 10).await;
        drop(answer);
        mesh.pass(SECOND).await;
        assert_eq!(mesh.state_of(job).await, JobState::Cancelled);
        for _ in 0..2 {
            mesh.repeat_write().await.unwrap();
            assert_eq!(mesh.commits().await, 1);
        }
    });
}

#[test]
fn a_write_that_loses_its_quorum_after_the_commit_is_never_reported_as_failed() {
    mesh_of(3, 1, |mesh| async move {
        let job = mesh.begin_write().await;
        mesh.pass_until_commit().await;
        mesh.pass(SECOND / 10).await;
        [1, 2].into_iter().for_each(|host| mesh.world.crash(HostId(host), Death::Kill));
        mesh.pass(120 * SECOND).await;
        [1, 2].into_iter().for_each(|host| mesh.world.start(HostId(host)));
        mesh.pass(20 * SECOND).await;
        match mesh.state_of(job).await {
            JobState::Done => {}
            state => assert!(matches!(&state, JobState::Failed(error) if error.is_unknown_outcome()), "{state:?}"),
        }
        mesh.repeat_write().await.unwrap();
        assert_eq!(mesh.commits().await, 1);
    });
}
