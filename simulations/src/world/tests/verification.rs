//! A verified job gives the right answer although a peer flips bits, and names that peer.

use shoal_types::{JobId, JobOptions, JobTerms, JobWork, ProgramReport, Query};

use super::asking::{Mesh, SECOND, mesh_of};
use super::jobs::SPEC;
use crate::host::{Death, HostId};

impl Mesh {
    fn flip_bits(&self, host: u32) {
        self.world.state().hosts[host as usize].running.as_ref().unwrap().compute.flip_bit(host);
    }

    async fn submit_verified(&self, spec: &str) -> JobId {
        let mut terms = JobTerms::default();
        terms.verifies = true;
        let (peer, work) = (self.peer(0).with_terms(terms), JobWork::Query(Query::new(spec)));
        let options = JobOptions { is_detached: true, ..JobOptions::default() };
        self.ask(async move { peer.submit(work, options, Vec::new()).await.unwrap().job }).await
    }

    async fn verification_report(&self, job: JobId) -> ProgramReport {
        self.pass(SECOND).await;
        let peer = self.peer(1);
        self.ask(async move { peer.program_report(job).await.unwrap() }).await
    }
}

/// Each map task of this job takes about a second.
fn slow_spec() -> String {
    format!("{SPEC}\nmap = {{ seconds_per_gb = 250000.0 }}")
}

#[test]
fn whichever_peer_flips_a_bit_is_named_and_the_answer_is_right() {
    for faulty in 0..3 {
        mesh_of(3, u64::from(faulty), |mesh| async move {
            let rows = mesh.put_words().await;
            mesh.flip_bits(faulty);
            let job = mesh.submit_verified(SPEC).await;
            assert_eq!(mesh.result(1, job).await, Ok(rows));
            let warnings = Vec::from_iter(mesh.verification_report(job).await.warnings);
            let named = format!("({}) differs", mesh.peer(faulty).id().short());
            assert!(warnings.len() == 1 && warnings[0].contains(&named), "{warnings:?}");
        });
    }
}

#[test]
fn without_a_majority_the_job_fails() {
    for (peers, why) in [(2, "no third machine"), (3, "all differ")] {
        mesh_of(peers as usize, 1, |mesh| async move {
            mesh.put_words().await;
            (1..peers).for_each(|host| mesh.flip_bits(host));
            let job = mesh.submit_verified(SPEC).await;
            let error = mesh.result(0, job).await.unwrap_err();
            assert!(error.to_string().contains(why), "{error}");
        });
    }
}

#[test]
fn a_death_raises_no_alarm() {
    for tenths in [5, 15] {
        mesh_of(4, u64::from(tenths), |mesh| async move {
            let rows = mesh.put_words().await;
            let job = mesh.submit_verified(&slow_spec()).await;
            mesh.pass(SECOND * tenths / 10).await;
            mesh.world.crash(HostId(2), Death::Power);
            mesh.pass(30 * SECOND).await;
            assert_eq!(mesh.result(1, job).await, Ok(rows));
            let report = mesh.verification_report(job).await;
            assert!(report.warnings.is_empty() && report.counters.len() == 1, "{report:?}");
        });
    }
}

#[test]
fn a_successor_adopts_no_wrong_output() {
    for faulty in 1..4 {
        mesh_of(4, 1, |mesh| async move {
            let rows = mesh.put_words().await;
            mesh.flip_bits(faulty);
            let job = mesh.submit_verified(&slow_spec()).await;
            mesh.pass(SECOND * 3 / 2).await;
            mesh.world.crash(HostId(0), Death::Kill);
            mesh.pass(30 * SECOND).await;
            assert_eq!(mesh.result(1, job).await, Ok(rows));
        });
    }
}
