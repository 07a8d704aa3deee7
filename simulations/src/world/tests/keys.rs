//! Every peer knows a key and its removal, and a job stays its key's.

use bytes::Bytes;
use futures::future::try_join_all;
use shoal_runtime::{JobListOptions, Peer, PutCondition};
use shoal_types::{Error, ErrorClass, JobOptions, JobWork, Query, RequestId, Result, Rights};

use super::asking::{Mesh, SECOND, mesh_of};
use super::jobs::result_at;
use super::*;
use crate::compute::{JobSpec, expected};
use crate::host::Death;

async fn new_key(peer: Peer, name: String, rights: Rights, lifetime_ms: Option<u64>) -> Result<String> {
    Ok(peer.create_key(name.parse()?, rights, lifetime_ms).await?.1.reveal())
}

impl Mesh {
    async fn new_key(&self, name: &str, rights: Rights, lifetime_ms: Option<u64>) -> String {
        self.ask(new_key(self.peer(0), name.into(), rights, lifetime_ms)).await.unwrap()
    }

    async fn show_key(&self, host: u32, token: &str) -> Result<Peer> {
        let (peer, token) = (self.peer(host), token.to_owned());
        self.ask(async move { peer.authenticate(&token, None).await }).await
    }

    async fn refuses_key(&self, host: u32, token: &str) -> bool {
        matches!(self.show_key(host, token).await, Err(Error::Unauthenticated { .. }))
    }
}

#[test]
fn keys_that_all_peers_make_at_once_work_everywhere_until_they_are_removed_or_expire() {
    mesh_of(3, 1, |mesh| async move {
        let made: Vec<_> =
            (0..12).map(|n| new_key(mesh.peer(n % 3), format!("k{n}"), Rights::default(), None)).collect();
        let tokens = mesh.ask(try_join_all(made)).await.unwrap();
        for (token, host) in tokens.iter().flat_map(|token| (0..3).map(move |host| (token, host))) {
            assert!(mesh.show_key(host, token).await.is_ok());
        }
        let peer = mesh.peer(1);
        mesh.ask(async move { peer.remove_key(&"k0".parse()?).await }).await.unwrap();
        for host in 0..3 {
            assert!(mesh.refuses_key(host, &tokens[0]).await);
        }
        let again = mesh.new_key("k0", Rights::default(), Some(20_000)).await;
        assert!(mesh.show_key(2, &again).await.is_ok() && mesh.refuses_key(2, &tokens[0]).await);
        mesh.pass(20 * SECOND).await;
        assert!(mesh.refuses_key(2, &again).await);
    });
}

#[test]
fn wrong_keys_wait_and_known_ones_need_neither_time_nor_a_quorum() {
    mesh_of(3, 2, |mesh| async move {
        let right = mesh.new_key("ada", Rights::default(), None).await;
        let wrong = format!("{}0", &right[..right.len() - 1]);
        let time_for = async |token: &str| {
            let began = mesh.world.now();
            (mesh.show_key(0, token).await.is_ok(), mesh.world.now() - began)
        };
        for _ in 0..5 {
            assert!(mesh.refuses_key(0, &wrong).await);
        }
        assert!(matches!(time_for(&wrong).await, (false, time) if time >= 2 * SECOND));
        assert!(matches!(time_for(&right).await, (true, time) if time < SECOND / 20));
        for host in [1, 2] {
            mesh.world.crash(HostId(host), Death::Kill);
        }
        mesh.pass(60 * SECOND).await;
        assert!(matches!(time_for(&right).await, (true, time) if time < SECOND / 20));
        // It may be a new one: the client is not told that it is wrong.
        let unknown = format!("shoal_{}_{}", "a".repeat(16), "a".repeat(32));
        assert_eq!(mesh.show_key(0, &unknown).await.err().map(|error| error.class()), Some(ErrorClass::Retry));
    });
}

#[test]
fn a_job_stays_that_of_its_key_through_a_takeover_and_is_shown_to_no_other() {
    const SPEC: &str = "planning_seconds = 15\ninput = 'b/words'\ngroups = 10\nreduce = { tasks = 2 }";
    mesh_of(3, 1, |mesh| async move {
        mesh.put_bytes(0, "b/words", Bytes::from(vec![1; 8192]), PutCondition::Always).await.unwrap();
        let rows = expected(&JobSpec::parse(SPEC).unwrap(), [&[1_u8; 8192][..]]);
        let rights = Rights { buckets: Some(["b".parse().unwrap()].into()), ..Rights::default() };
        let (ada, bob) = (mesh.new_key("ada", rights.clone(), None).await, mesh.new_key("bob", rights, None).await);
        let submit = async |host, token: &str| {
            let (peer, work) = (mesh.show_key(host, token).await.unwrap(), JobWork::Query(Query::new(SPEC)));
            let request_id = Some(RequestId::from_bytes([7; 16]));
            let options = JobOptions { is_detached: true, request_id, ..JobOptions::default() };
            mesh.ask(async move { peer.submit(work, options, Vec::new()).await.unwrap().job }).await
        };
        let job = submit(0, &ada).await;
        assert_eq!(submit(1, &ada).await, job);
        assert_ne!(submit(1, &bob).await, job);
        mesh.world.crash(HostId(0), Death::Kill);
        // First from the memory of the successor, and then from the record alone.
        for _ in 0..2 {
            mesh.pass(40 * SECOND).await;
            let (own, other) = (mesh.show_key(1, &ada).await.unwrap(), mesh.show_key(2, &bob).await.unwrap());
            assert_eq!(mesh.ask(result_at(own.clone(), job)).await.as_ref(), Ok(&rows));
            assert!(matches!(mesh.ask(result_at(other.clone(), job)).await, Err(Error::NotFound { .. })));
            let owner = mesh.peer(2);
            mesh.ask(async move {
                assert_eq!(own.job_details(job).await.unwrap().takeovers, 1);
                assert!(matches!(other.cancel(job).await, Err(Error::NotFound { .. })));
                let all = JobListOptions::default();
                assert_eq!(own.list_jobs(all).await.iter().map(|(it, _)| it.id).collect::<Vec<_>>(), [job]);
                assert_eq!(owner.job_key(job).await.unwrap().unwrap().as_str(), "ada");
                assert_eq!(owner.list_jobs(all).await.len(), 2);
            })
            .await;
            for host in [1, 2].map(HostId) {
                mesh.world.crash(host, Death::Power);
                mesh.world.start(host);
            }
        }
    });
}

#[test]
fn a_job_stops_with_its_key_also_after_a_takeover() {
    const SPEC: &str = "planning_seconds = 120\ninput = 'b/words'\ngroups = 10\nreduce = { tasks = 2 }";
    mesh_of(3, 1, |mesh| async move {
        mesh.put_bytes(0, "b/words", Bytes::from(vec![1; 8192]), PutCondition::Always).await.unwrap();
        let mut jobs = Vec::new();
        for (name, lifetime_ms) in [("removed", None), ("expired", Some(60_000))] {
            let token = mesh.new_key(name, Rights::default(), lifetime_ms).await;
            let (peer, work) = (mesh.show_key(0, &token).await.unwrap(), JobWork::Query(Query::new(SPEC)));
            let options = JobOptions { is_detached: true, ..JobOptions::default() };
            jobs.push(mesh.ask(async move { peer.submit(work, options, Vec::new()).await.unwrap().job }).await);
        }
        let peer = mesh.peer(1);
        mesh.ask(async move { peer.remove_key(&"removed".parse()?).await }).await.unwrap();
        mesh.world.crash(HostId(0), Death::Kill);
        mesh.pass(80 * SECOND).await;
        for (job, why) in jobs.into_iter().zip(["'removed' was removed", "'expired' has expired"]) {
            let error = mesh.ask(result_at(mesh.peer(1), job)).await.unwrap_err();
            assert!(error.to_string().contains(why), "{error}");
        }
    });
}
